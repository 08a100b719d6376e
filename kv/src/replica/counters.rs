//! Writes the positions of [counters](crate::counters) before a planned handover, so that it leaves no gaps.

use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use parking_lot::Mutex;

use super::Replica;
use super::send::Phase;
use crate::api::{BatchHeader, BatchRequest, Increment, Request, RequestKind};
use crate::mvcc;

/// A gap is better than a late handover.
const WRITE_TIMEOUT: Duration = Duration::from_millis(500);

impl Replica {
    /// Lowers each bound to its position, if that is possible at once.
    pub(crate) async fn return_reserves(&self) {
        let requests = self.reserve_returns();
        if requests.is_empty() {
            return;
        }

        let batch = BatchRequest { header: BatchHeader::default(), requests };
        let phase = Mutex::new(Phase::Begun);
        let written = tokio::time::timeout(WRITE_TIMEOUT, Box::pin(self.run_rounds(&batch, &phase))).await;
        if !matches!(written, Ok(Ok(_))) {
            tracing::debug!(range = self.range_id, "failed to write the positions of counters");
        }
    }

    fn reserve_returns(&self) -> Vec<Request> {
        let mut unused = self.counters.unused();
        if unused.is_empty() {
            return Vec::new();
        }

        let (descriptor, reader) = (self.descriptor(), self.engine.snapshot());
        unused.retain(|(key, version): &(Bytes, Timestamp)| {
            descriptor.contains(key) && mvcc::newest_version(&*reader, key).is_ok_and(|newest| newest == Some(*version))
        });
        let write = |(key, _)| Request::from(RequestKind::Increment(Increment { key, by: 0, reserve_max: 0 }));
        unused.into_iter().map(write).collect()
    }
}
