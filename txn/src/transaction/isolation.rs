//! The levels below SERIALIZABLE.
//!
//! | | its snapshot | verified at the commit timestamp |
//! |---|---|---|
//! | SERIALIZABLE | one, which moves while nothing that it has read changes | all that it has read |
//! | REPEATABLE READ | the same | that nobody has written what it writes since; its [`crate::checks`] |
//! | READ COMMITTED | a new one for each statement, which moves likewise | the same, since the statement that wrote it |
//!
//! A statement of READ COMMITTED locks what it is to write. If that was written since its snapshot, it keeps the lock and is executed
//! again at a later one, so that its client sees no conflict. Those locks are unreplicated, so each write verifies its own: see
//! [`crate::granted_locks`].
//!
//! Source: CockroachDB's READ COMMITTED, save that there a write is an intent at once, and constraints rely on replicated locks.

use clock::Timestamp;
use kv_types::api::{Isolation, LockStrength};

use super::{State, Transaction};
use crate::Error;

impl Transaction {
    /// Its level now.
    pub fn isolation(&self) -> Isolation {
        self.state.lock().meta.isolation()
    }

    /// Changes the level. From `Serializable` on, what the statement in hand has read is verified, and all that comes after it.
    pub fn set_isolation(&self, isolation: Isolation) {
        let mut state = self.state.lock();
        state.meta.set_isolation(isolation);
        state.cache.clear();
    }

    /// Announces that the client's last statement has ended. Below SERIALIZABLE the snapshot can then move freely.
    pub fn end_statements(&self) {
        let mut state = self.state.lock();
        if !state.is_serializable() {
            state.forget_reads();
        }
    }

    /// Changes the priority. REQUIRES: it holds no lock yet, since those who wait for one go by the priority that it was taken with.
    pub fn set_priority(&self, priority: u32) {
        self.state.lock().meta.priority = priority;
    }

    /// The lock that is worth taking on a key before it is written for the first time, so that two who insert it take turns. A
    /// serializable transaction is tried again instead.
    pub fn lock_for_insert(&self) -> LockStrength {
        if self.state.lock().is_serializable() { LockStrength::None } else { LockStrength::NoKeyUpdate }
    }

    /// Takes a new snapshot if nothing has come of the one there is, and answers whether it did: whoever has waited for a lock wants
    /// to see what its last holder has done.
    pub fn renew_unused_snapshot(&self) -> bool {
        let mut state = self.state.lock();
        let is_unused = state.reads.is_empty() && state.statement_reads.is_empty() && state.meta.sequence == 0;
        is_unused && !state.shares_snapshot() && self.renew_snapshot(&mut state)
    }

    /// The current snapshot as it was taken, before any refresh. At READ COMMITTED that is the statement's.
    pub fn initial_snapshot(&self) -> Timestamp {
        let state = self.state.lock();
        state.initial_snapshot.min(state.meta.read_timestamp)
    }

    /// Its snapshot. Above READ COMMITTED, the transaction then fails rather than move that snapshot past a changed row.
    pub fn pin_snapshot(&self) -> Timestamp {
        let mut state = self.state.lock();
        let snapshot = state.meta.read_timestamp;
        state.is_exported = true;
        if state.shares_snapshot() {
            // Other readers at that timestamp have no uncertainty, and it must see the same rows.
            state.meta.uncertainty_limit = snapshot;
        }
        snapshot
    }

    /// Its [pinned](Transaction::pin_snapshot) snapshot, once every node may be asked to read there.
    ///
    /// # Errors
    /// [`Error::Clock`].
    pub async fn export_snapshot(&self) -> Result<Timestamp, Error> {
        let snapshot = self.pin_snapshot();
        self.gateway.hlc.wait_until_past(snapshot).await?;
        Ok(snapshot)
    }

    /// Takes a new snapshot, and forgets what was read; not while an earlier statement still reads the one there is.
    pub(super) fn renew_snapshot(&self, state: &mut State) -> bool {
        if self.historical || state.reading_on > 0 {
            return false;
        }
        match self.gateway.hlc.now() {
            Ok(now) => {
                let meta = &mut state.meta;
                meta.write_timestamp = meta.write_timestamp.max(now);
                let is_due = self.gateway.hlc.time_until(meta.write_timestamp).is_ok_and(|left| left.is_zero());
                meta.read_timestamp = if is_due { meta.write_timestamp } else { meta.read_timestamp.max(now) };
                meta.uncertainty_limit = self.gateway.hlc.uncertainty_limit().max(meta.read_timestamp);
                state.initial_snapshot = meta.read_timestamp;
                state.moves += 1;
                state.forget_reads();
            }
            Err(error) => _ = state.failure.get_or_insert(error.into()),
        }
        true
    }
}

impl State {
    pub(super) fn is_serializable(&self) -> bool {
        self.meta.isolation() == Isolation::Serializable
    }

    pub(super) fn forget_reads(&mut self) {
        self.reads.clear();
        self.statement_reads.clear();
    }
}
