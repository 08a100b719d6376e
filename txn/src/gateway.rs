//! What the transactions of one node share: the way to the ranges, the clock, the settings and the heartbeats.

use std::sync::Arc;

use bytes::Bytes;
use clock::{Hlc, Random, Tasks};
use futures::future::BoxFuture;
use kv_types::api::{BatchHeader, BatchRequest, BatchResponse, KvError, Request, Sender, TxnMeta, WorkClass};
use parking_lot::Mutex;

use crate::heartbeat::Heartbeats;
use crate::{Settings, SharedCounts};

/// What every transaction of a gateway shares.
pub(crate) struct Gateway {
    pub sender: Arc<dyn Sender>,
    pub hlc: Arc<Hlc>,
    pub tasks: Tasks,
    pub random: Random,
    pub node_id: u64,
    pub settings: Settings,
    pub heartbeats: Arc<Heartbeats>,
    pub counts: SharedCounts,
    /// A permit for each unused byte of [`Settings::shared_buffer_bytes`].
    pub shared_buffer: Arc<tokio::sync::Semaphore>,
    /// The parallel commits whose records are STAGING still, and that no task has taken yet.
    pub staged: Mutex<Vec<StagedCommit>>,
}

/// A transaction that has committed implicitly.
pub(crate) struct StagedCommit {
    /// Its write timestamp is the commit's.
    pub txn: TxnMeta,
    /// The keys that it wrote.
    pub writes: Vec<Bytes>,
}

impl Gateway {
    /// The header of a batch of a transaction, or of none.
    pub fn header(&self, txn: Option<TxnMeta>) -> BatchHeader {
        BatchHeader {
            txn,
            timeout_ms: u64::try_from(self.settings.request_timeout.as_millis()).unwrap_or(u64::MAX),
            ..BatchHeader::default()
        }
    }

    pub fn send(&self, header: BatchHeader, requests: Vec<Request>) -> BoxFuture<'_, Result<BatchResponse, KvError>> {
        let mut batch = BatchRequest { header, requests };
        if batch.is_bulk() {
            // Marked here, because the parts into which the router splits it may be small.
            batch.header.set_work_class(WorkClass::Bulk);
        }
        self.sender.send(batch)
    }
}
