//! Fences a commit by replicated locks that its own record does not protect.
//!
//! A holder loses its replicated locks only by being aborted for silence, and a writer's commit finds that in its record. Two
//! commits do not: one that writes nothing, and one that relies on the locks of another transaction, as with advisory locks.
//!
//! ```text
//!   holder's last heartbeat ───── nobody can abort the holder ─────┤ abort ─▶ a rival gets the lock, and reads
//!                                   ▲ the fenced commit
//! ```
//!
//! Invariant (`locks_hold`): a fenced transaction commits at a timestamp at which the holder is known to be alive. A rival
//! reads above that, so it either sees the commit or pushes it past its deadline, however long the request is delayed.

use std::sync::Arc;

use clock::Timestamp;
use kv_types::api::{MISSED_HEARTBEATS, RetryReason};

use super::Transaction;
use crate::heartbeat::beat_once;
use crate::mutation::{self, Mutant};
use crate::{Conflict, Error};

impl Transaction {
    /// Makes the commit fail with [`Error::Retry`] if `holder` has lost its replicated locks by then. There can be several.
    pub fn fence_by(&self, holder: Arc<Transaction>) {
        if !mutation::is(Mutant::CommitNotFenced) {
            self.state.lock().fences.push(holder);
        }
    }

    /// Confirms the fences, if there are any, and returns the highest timestamp at which to commit.
    ///
    /// That is the snapshot, not the end of the holder's time: the holder may release its locks while the commit is in flight.
    pub(super) async fn fence_deadline(&self) -> Result<Option<Timestamp>, Error> {
        let holders = self.state.lock().fences.clone();
        for holder in &holders {
            Box::pin(self.confirm_alive(holder)).await?;
        }
        Ok((!holders.is_empty()).then(|| self.read_timestamp()))
    }

    /// For a commit without writes: confirms the fence and the transaction's own replicated locks.
    pub(super) async fn confirm_locks(&self) -> Result<(), Error> {
        self.fence_deadline().await?;

        let has_locks = !self.state.lock().replicated_locks.is_empty();
        if has_locks { Box::pin(self.confirm_alive(self)).await } else { Ok(()) }
    }

    /// Panics if a fenced commit landed where its holder was not known to be alive.
    pub(super) fn assert_fenced(&self, committed: Timestamp) {
        let holders = self.state.lock().fences.clone();
        for holder in holders {
            assert!(committed <= holder.alive_until(), "locks_hold: a commit at {committed} is beyond its fence");
        }
    }

    /// Fails this transaction unless `holder` is alive now. Sends nothing while the holder's heartbeats are on time.
    ///
    /// # Errors
    /// [`Error::Retry`].
    pub async fn confirm_alive(&self, holder: &Transaction) -> Result<(), Error> {
        let now = self.gateway.hlc.now()?.max(self.read_timestamp());
        if holder.alive_until() < now {
            // A heartbeat vouches for a limited time, which may end before a future commit.
            let vouched = self.gateway.settings.heartbeat_interval * (MISSED_HEARTBEATS - 1);
            self.gateway.hlc.reach(now.minus(vouched)).await?;
            beat_once(holder, &self.gateway.sender, &self.gateway.hlc).await;
        }
        if now <= holder.alive_until() && holder.failure().is_none() {
            return Ok(());
        }

        let message = "its node was silent for too long".to_owned();
        let conflict = Conflict { reason: RetryReason::LockLost, message, ..Conflict::pushed(Timestamp::MIN) };
        Err(self.fail(Error::Retry(Box::new(conflict))))
    }

    /// No pusher whose clock is at or below this can abort the transaction for silence.
    fn alive_until(&self) -> Timestamp {
        let state = self.state.lock();
        state.heard.max(state.meta.begin_timestamp).plus(self.gateway.settings.heartbeat_interval * MISSED_HEARTBEATS)
    }
}
