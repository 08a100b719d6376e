//! Taking locks, heeding the replicated ones of others, and releasing them.
//!
//! A replicated lock keeps writers away until its transaction has committed, and in timestamps too:
//!
//! ```text
//!   T1 locks a at 10, writes b, commits at 20 ─▶ released ─▶ T2, which has waited since 12, writes a: at 21, not at 12
//! ```
//!
//! Otherwise a reader at 15 would see T2's write and not T1's, which the lock was to put first.

use bytes::Bytes;
use clock::Timestamp;

use super::{Evaluation, Refusal};
use crate::api::*;
use crate::concurrency::lock_table::Holding;
use crate::mutation::{self, Mutant};
use crate::mvcc::{self, Changes, RefreshOutcome, Resolution};

/// The most keys that one scan lists.
const LISTED_LOCKS_MAX: usize = 4_096;

impl Evaluation<'_> {
    /// Takes an unreplicated lock on a key that was read.
    pub(super) fn lock(&mut self, key: &Bytes, strength: LockStrength) -> Result<(), Refusal> {
        if strength == LockStrength::None || mutation::is(Mutant::LocksNotTaken) {
            return Ok(());
        }
        self.grant(key, Holding { unreplicated: strength, ..Holding::default() })
    }

    /// See [`BatchHeader::claims`]. A key that `was_found` at the snapshot is too old only if it has been deleted since.
    pub(super) fn claim(&mut self, key: &Bytes, strength: LockStrength, was_found: bool) -> Result<(), Refusal> {
        self.heed_intent(key)?;
        let minded = if was_found { LockStrength::KeyShare } else { LockStrength::NoKeyUpdate };
        let exists = match self.note_too_old(key, minded)? {
            true => mvcc::get(&self.overlay, key, &mvcc::ReadAt::timestamp(Timestamp::MAX))?.value.is_some(),
            false => was_found,
        };
        if exists || strength == LockStrength::KeyShare || mutation::is(Mutant::LocksNotTaken) {
            return Ok(());
        }

        self.heed_locks(key, strength)?;
        if self.input.locks.is_contested(key, self.txn_id(), strength) {
            // The lock table still lists a replicated lock that the engine has resolved.
            return Err(Refusal::Locks(key.clone(), Vec::new()));
        }
        self.out.locks.push((key.clone(), Holding { unreplicated: strength, ..Holding::default() }));
        Ok(())
    }

    /// See [`BatchHeader::lists_locks`].
    pub(super) fn list_locks(&self, scan: &Scan) -> ResponseKind {
        let keys = self.input.locks.held_by_others(&scan.start, &scan.end, self.txn_id(), LISTED_LOCKS_MAX);
        let rows = keys.into_iter().map(|key| KeyValue { key, value: Bytes::new() }).collect();
        ResponseKind::Rows(Rows { rows, ..Rows::default() })
    }

    /// Locks the rows of a scan. They are read again only if they may have intents or versions above the snapshot.
    pub(super) fn lock_rows(
        &mut self,
        rows: &[KeyValue],
        strength: LockStrength,
        may_have_newer: bool,
    ) -> Result<(), Refusal> {
        self.prefetch_rows(rows, may_have_newer)?;
        if may_have_newer || mutation::is(Mutant::LocksNotTaken) {
            return rows.iter().try_for_each(|row| self.lock(&row.key, strength));
        }

        rows.iter().try_for_each(|row| self.heed_locks(&row.key, strength))?;
        let holding = Holding { unreplicated: strength, ..Holding::default() };
        self.out.locks.extend(rows.iter().map(|row| (row.key.clone(), holding)));
        Ok(())
    }

    pub(super) fn acquire_lock(&mut self, lock: &AcquireLock) -> Result<(), Refusal> {
        let (txn, key) = (self.txn.expect("the shape of the batch was checked"), &lock.key);
        if let Some(after) = lock.skip_if_written_after
            && let Some(actual) = self.changed_after(key, after, lock.strength())?
        {
            let conflict = error_detail::Conflict { key: key.clone(), actual, other: None, waited_micros: 0 };
            return Err(KvError::LockUnavailable(conflict).into());
        }
        self.grant(key, Holding { replicated: lock.strength(), ..Holding::default() })?;
        if !mutation::is(Mutant::LocksNotReplicated) {
            mvcc::acquire_lock(&mut self.overlay, key, txn, lock.strength(), lock.sequence)?;
        }
        Ok(())
    }

    /// Reports the future commits of those who held the granted locks before: the new holder must see their writes.
    pub(super) fn observe_former_holders(&mut self) {
        if self.out.locks.is_empty() || mutation::is(Mutant::LockAheadOfCommit) {
            return;
        }

        // A commit that relied on a lock has marked its key as read.
        let (cache, now) = (self.input.cache, self.input.now);
        let released = cache.newest_release();
        if released > now
            && let Some(read) = self.out.locks.iter().map(|(key, _)| cache.newest_read(key).timestamp).max()
            && read > now
        {
            self.observe(read.min(released), false);
        }
    }

    fn grant(&mut self, key: &Bytes, holding: Holding) -> Result<(), Refusal> {
        let strength = holding.replicated.max(holding.unreplicated);
        self.heed_intent(key)?;
        self.heed_locks(key, strength)?;
        self.note_too_old(key, strength)?;
        self.out.locks.push((key.clone(), holding));
        Ok(())
    }

    fn heed_intent(&self, key: &Bytes) -> Result<(), Refusal> {
        match mvcc::find_intent(&self.overlay, key)?.filter(|intent| Some(intent.txn.id) != self.txn_id()) {
            Some(intent) => Err(Refusal::Intents(vec![mvcc::FoundIntent { key: key.clone(), txn: intent.txn }])),
            None => Ok(()),
        }
    }

    /// Makes the batch too old if such a lock would have prevented a write since its snapshot. Returns whether it did.
    fn note_too_old(&mut self, key: &Bytes, strength: LockStrength) -> Result<bool, Refusal> {
        let Some(newest) = self.changed_after(key, self.stand.read, strength)? else { return Ok(false) };

        // Above it, not at it: what is read under a lock is mostly written next.
        let actual = newest.next();
        if self.out.too_old.as_ref().is_none_or(|known| known.actual < actual) {
            self.out.too_old = Some(error_detail::Conflict { key: key.clone(), actual, other: None, waited_micros: 0 });
        }
        Ok(true)
    }

    /// Refuses a request whose transaction locked the key at sequence number `locked_at`, and has not held it ever since
    /// (`locks_hold`). A rival may have taken and released the lock in between without leaving a version.
    pub(super) fn check_lock_held(
        &self,
        key: &Bytes,
        strength: LockStrength,
        locked_at: Option<u32>,
    ) -> Result<(), Refusal> {
        let (Some(txn), Some(locked_at)) = (self.txn_id(), locked_at) else { return Ok(()) };
        // This check would mask the other two mutants.
        if [Mutant::LostLockUnchecked, Mutant::LocksNotTaken, Mutant::OverwriteUnchecked].into_iter().any(mutation::is)
        {
            return Ok(());
        }

        let covers = |lock: &mvcc::ReplicatedLock| {
            lock.txn.id == txn && lock.strength() >= strength && lock.txn.sequence <= locked_at
        };
        if self.input.locks.is_held_since(key, txn, strength, locked_at)
            || mvcc::find_intent(&self.overlay, key)?.is_some_and(|intent| intent.txn.id == txn)
            || mvcc::locks_on(&self.overlay, key)?.iter().any(covers)
        {
            return Ok(());
        }
        Err(KvError::LockLost(error_detail::Conflict {
            key: key.clone(),
            actual: Timestamp::MIN,
            other: None,
            waited_micros: 0,
        })
        .into())
    }

    /// The newest version above a snapshot that such a lock would have kept away.
    fn changed_after(
        &mut self,
        key: &[u8],
        after: Timestamp,
        lock: LockStrength,
    ) -> Result<Option<Timestamp>, Refusal> {
        let newest = mvcc::newest_version(&self.overlay, key)?.filter(|newest| *newest > after);
        let Some(to) = newest.filter(|_| lock == LockStrength::KeyShare) else { return Ok(newest) };
        // Its writer may have held a conflicting lock, to change a unique key of the row. Only the gateway can tell.
        self.observe(to, to <= self.input.now);
        let found = mvcc::refresh(
            &self.overlay,
            key,
            &crate::keys::next(key),
            after,
            &mvcc::ReadAt::timestamp(to),
            Changes::Deletions,
        )?;
        Ok(matches!(found, RefreshOutcome::Changed { .. }).then_some(to))
    }

    /// Refuses what wants a key so while another transaction has a replicated lock on it that conflicts.
    pub(super) fn heed_locks(&self, key: &Bytes, strength: LockStrength) -> Result<(), Refusal> {
        if self.unlocked.as_ref().is_some_and(|span| span.contains(key)) {
            return Ok(());
        }
        let mut locks = mvcc::locks_on(&self.overlay, key)?;
        locks.retain(|lock| Some(lock.txn.id) != self.txn_id() && lock.strength().conflicts_with(strength));
        if locks.is_empty() { Ok(()) } else { Err(Refusal::Locks(key.clone(), locks)) }
    }

    /// Resolves a transaction's replicated locks on a key, and answers the strongest that is left.
    pub(super) fn resolve_locks(&mut self, key: &[u8], resolution: &Resolution) -> Result<LockStrength, Refusal> {
        let (held, left) = mvcc::resolve_locks(&mut self.overlay, key, resolution)?;
        if held != LockStrength::None && resolution.status == TxnStatus::Committed {
            self.keep_writes_above(key, resolution.timestamp);
            self.input.cache.note_release(resolution.timestamp);
        }
        Ok(left)
    }
}
