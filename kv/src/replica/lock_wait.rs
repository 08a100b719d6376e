//! Runs and times a request's wait for a lock.

use std::time::Duration;

use traces::{Instrument, field};

use super::Replica;
use crate::api::{BatchRequest, KvError};
use crate::concurrency::lock_table::Blocked;
use crate::concurrency::{LockWaiter, QueuedRequest};

impl Replica {
    /// Returns how long it took.
    pub(super) async fn wait_for_lock(
        &self,
        queued: &QueuedRequest<'_>,
        blocked: Blocked,
        batch: &BatchRequest,
    ) -> Result<Duration, KvError> {
        let start_timer = || WaitTimer { replica: self, key: blocked.key.clone(), begun: crate::pace::now() };
        let timer = (!batch.header.no_wait).then(start_timer);
        let waiter = LockWaiter {
            queued,
            range_id: self.range_id,
            own_range: self,
            sender: &self.sender,
            tasks: &self.tasks,
            random: &self.random,
            push_delay: Duration::from_millis(self.settings.push_delay_ms),
        };
        let _span = traces::span!("lock wait", holder = blocked.conflict().other.map(field::display));
        // A long wait pushes the holder again and again, which would crowd out the trace's other spans.
        let waited = waiter.wait(blocked, batch).instrument(traces::suspended()).await;
        waited.map(|()| timer.map_or(Duration::ZERO, |timer| timer.begun.elapsed()))
    }
}

/// Reports a lock wait to the store, however it ends.
struct WaitTimer<'a> {
    replica: &'a Replica,
    key: bytes::Bytes,
    begun: tokio::time::Instant,
}

impl Drop for WaitTimer<'_> {
    fn drop(&mut self) {
        self.replica.events.waited_for_lock(self.replica.range_id, &self.key, self.begun.elapsed());
    }
}
