//! What befalls the requests of a node's coordinators, and not the node: their heartbeats are starved, or one of them is cut off in the
//! middle of a parallel commit. That takes a few milliseconds, which a fault at a random time all but never hits.
//!
//! ```text
//!   [puts, EndTxn staging] ─┬─ all arrives, and is answered      ┐
//!                           ├─ all arrives, the answer is lost   ├─▶ nothing more of that transaction, until it can be recovered
//!                           └─ its last write comes late         ┘   but some of its marks, so that others write over those intents
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_methods::async_methods;
use clock::Random;
use kv::api::{BatchRequest, BatchResponse, GlobalRange, KvError, Request, RequestKind, Sender, TxnId};
use parking_lot::Mutex;
use tokio::time::Instant;

/// For how long a coordinator is cut off: longer than others are patient with it.
const STALL: Duration = Duration::from_millis(3_500);

/// Sends what a node's coordinators send; see the module.
pub(super) struct Coordinators {
    sender: Arc<dyn Sender>,
    is_starved: Arc<AtomicBool>,
    /// The share of parallel commits that stall.
    stalls: f64,
    random: Random,
    stalled_until: Mutex<BTreeMap<TxnId, Instant>>,
}

impl Coordinators {
    pub fn new(sender: Arc<dyn Sender>, is_starved: Arc<AtomicBool>, stalls: f64, random: Random) -> Self {
        Coordinators { sender, is_starved, stalls, random, stalled_until: Mutex::default() }
    }

    fn end_of_stall(&self, txn: TxnId) -> Option<Instant> {
        self.stalled_until.lock().get(&txn).copied()
    }

    async fn stall(&self, txn: TxnId, mut batch: BatchRequest) -> Result<BatchResponse, KvError> {
        let until = Instant::now() + STALL;
        self.stalled_until.lock().insert(txn, until);
        let lost = Err(KvError::ambiguous("its coordinator was cut off"));
        match self.random.range(0, 3) {
            0 => self.sender.send(batch).await,
            1 => self.sender.send(batch).await.and(lost),
            _ => {
                let last_write = batch.requests.remove(batch.requests.len() - 2);
                let late = BatchRequest { header: batch.header.clone(), requests: vec![last_write] };
                let mut staged = self.sender.send(batch).await?;
                tokio::time::sleep_until(until).await;
                let written = self.sender.send(late).await?;
                staged.write_timestamp = staged.write_timestamp.max(written.write_timestamp);
                Ok(staged)
            }
        }
    }
}

#[async_methods]
impl Sender for Coordinators {
    fn global_range(&self, key: &[u8]) -> Option<GlobalRange> {
        self.sender.global_range(key)
    }

    fn supports(&self, feature: kv::version::Feature) -> bool {
        self.sender.supports(feature)
    }

    async fn send(&self, mut batch: BatchRequest) -> Result<BatchResponse, KvError> {
        // Only the periodic ones: a commit waits for the others, by the router's timeout.
        let is_heartbeat = |request: &Request| match &request.kind {
            Some(RequestKind::HeartbeatTxn(beat)) => !beat.withdraw && !beat.committing,
            _ => false,
        };
        if self.is_starved.load(Ordering::Relaxed) && batch.requests.iter().all(is_heartbeat) {
            // The coordinator gives it up after a while.
            return std::future::pending().await;
        }
        batch.requests.retain(|request| match &request.kind {
            Some(RequestKind::MarkCommitted(mark)) if self.end_of_stall(mark.txn).is_some() => self.random.chance(0.5),
            _ => true,
        });
        let txn = batch.header.txn.as_ref().map(|txn| txn.id);
        let ended = batch.requests.iter().filter_map(|request| match &request.kind {
            Some(RequestKind::RecoverTxn(verdict)) => Some(verdict.txn.id),
            _ => None,
        });
        if let Some(until) = ended.chain(txn).filter_map(|txn| self.end_of_stall(txn)).max() {
            tokio::time::sleep_until(until).await;
        }
        let Some(txn) = txn else { return self.sender.send(batch).await };
        let stages = |request: &Request| matches!(&request.kind, Some(RequestKind::EndTxn(end)) if end.stage);
        if batch.requests.last().is_some_and(stages) && self.random.chance(self.stalls) {
            return self.stall(txn, batch).await;
        }
        self.sender.send(batch).await
    }
}
