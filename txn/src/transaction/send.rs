//! Sends a transaction's requests, and adds up what they cost.

use std::sync::atomic::Ordering;

use kv_types::api::{BatchHeader, BatchResponse, Cost, KvError, Request};

use super::Transaction;

impl Transaction {
    /// How many requests it has waited for one after the other. Those that are under way together count as one; heartbeats, and
    /// batches of a bulk load, as none.
    pub fn rounds(&self) -> u32 {
        self.rounds.load(Ordering::Relaxed)
    }

    /// What those requests have cost.
    pub fn cost(&self) -> Cost {
        *self.cost.lock()
    }

    pub(super) fn send(
        &self,
        mut header: BatchHeader,
        requests: Vec<Request>,
    ) -> impl Future<Output = Result<BatchResponse, KvError>> {
        header.no_wait |= self.is_concurrent();
        let may_wait = !header.no_wait;
        // Outside of the future, which would else hold the header twice, and have each of its callers copy that.
        let sent = self.traced(self.gateway.send(header, requests));
        async move {
            let root = self.root();
            let payer = root.as_deref().unwrap_or(self);
            let (round, begun) = (payer.rounds().saturating_add(1), payer.cost());
            let (abandoned, sent_at) = (Abandoned(self), tokio::time::Instant::now());
            let mut answer = sent.await;
            std::mem::forget(abandoned);
            payer.rounds.fetch_max(round, Ordering::Relaxed);

            let mut spent = Cost::default();
            match &mut answer {
                Ok(response) => spent = response.cost,
                Err(KvError::LockUnavailable(_) | KvError::Deadlock(_)) if may_wait => {
                    spent.add_lock_wait(sent_at.elapsed())
                }
                Err(error) => spent.lock_wait_micros = error.lock_wait_micros().map_or(0, |micros| *micros),
            }
            payer.cost.lock().add(begun, spent);
            answer
        }
    }
}

/// Dropped with a request whose answer nobody waits for any more. If that asks for a lock, it may get it after the rollback has released
/// all: so the rollback writes a record, which tells the next in line at once that the holder is gone.
struct Abandoned<'t>(&'t Transaction);

impl Drop for Abandoned<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.has_record |= state.lock_requests_open > 0 && !state.locks.is_empty();
    }
}
