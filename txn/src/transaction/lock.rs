//! Replicated locks: those that a client asks for by name, and may rely on.
//!
//! Taking one costs a round of consensus. It survives whatever happens to its range, and goes with its transaction, with a savepoint
//! that is rolled back to, or by [`Transaction::unlock`]. Nobody takes it away by priority; only a coordinator that stays silent loses
//! it, and its transaction then commits nothing.

use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{AcquireLock, Get, KvError, LockStrength, ReleaseLocks, Request, RequestKind, SequenceSpan};

use super::refresh::Attempts;
use super::{GetOptions, State, Transaction};
use crate::Error;
use crate::spans::point;

/// What to do about a key that another transaction holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitPolicy {
    /// Wait, for as long as the lock timeout allows.
    Wait,
    /// Fail with [`Error::LockTimeout`].
    NoWait,
    /// The same, and also where it was written after this snapshot: for a caller that will pass over it.
    Skip(Timestamp),
}

/// The locks of one call of [`Transaction::lock`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldLocks {
    sequence: u32,
}

/// Unless it is defused, takes its number out of those that count: a lock that its request may yet take is then not mistaken for one
/// that is asked for later.
struct Unanswered<'t>(&'t Transaction, u32);

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        self.0.state.lock().ignore(self.1);
    }
}

impl Transaction {
    /// The limit of [`Transaction::set_lock_timeout`].
    pub fn lock_timeout(&self) -> Option<Duration> {
        self.state.lock().lock_timeout
    }

    /// Locks keys, which need not exist. After an error some of them may be locked.
    ///
    /// # Errors
    /// As [`Transaction::get`] with a lock. After [`Error::LockTimeout`], which names the key, and after
    /// [`Error::Deadlock`] the transaction can go on.
    pub async fn lock(&self, keys: &[Bytes], strength: LockStrength, policy: WaitPolicy) -> Result<HeldLocks, Error> {
        self.require_sequential()?;
        if self.historical {
            return Err(Error::ReadOnly);
        }
        let cap_bytes = self.gateway.settings.intent_span_bytes;
        let sequence = {
            let mut state = self.state.lock();
            state.check_active()?;
            let needs_locks = keys.iter().any(|key| self.local_table_of(key).is_none());
            let Some(first) = keys.first().filter(|_| needs_locks) else {
                return Ok(HeldLocks { sequence: state.next_sequence() });
            };
            state.anchor_at(first);
            keys.iter().for_each(|key| state.replicated_locks.insert(point(key.clone()), cap_bytes));
            self.keep_alive(&mut state);
            state.next_sequence()
        };
        let skip_if_written_after = if let WaitPolicy::Skip(snapshot) = policy { Some(snapshot) } else { None };
        let acquire = |key: &Bytes| {
            let lock = AcquireLock { key: key.clone(), strength: strength as i32, sequence, skip_if_written_after };
            Request::from(RequestKind::AcquireLock(lock))
        };
        let (unanswered, mut attempts) = (Unanswered(self, sequence), Attempts::default());
        loop {
            let (mut header, moves) = self.open(LockStrength::None, Vec::new)?;
            header.no_wait = policy != WaitPolicy::Wait;
            match self.send(header, keys.iter().map(acquire).collect()).await {
                Ok(response) => {
                    self.state.lock().absorb(&response);
                    if skip_if_written_after.is_some() {
                        self.state.lock().note_revocable_locks(keys, self.gateway.settings.read_span_bytes);
                    }
                    // The last holder may have committed in the future, and the next snapshot must see its writes.
                    self.wait_to_read_at(response.observed_timestamp).await?;
                    std::mem::forget(unanswered);
                    return Ok(HeldLocks { sequence });
                }
                // Whoever gives up waiting has broken the circle; what it holds, it may keep.
                Err(error @ KvError::Deadlock(_)) => return Err(error.into()),
                Err(error @ KvError::LockUnavailable(_)) if policy != WaitPolicy::Wait => return Err(error.into()),
                Err(error) => {
                    if matches!(error, KvError::WriteTooOld(_)) {
                        // It has them for the time being, unreplicated.
                        let mut state = self.state.lock();
                        keys.iter().for_each(|key| state.locks.insert(point(key.clone()), cap_bytes));
                        state.lock_requests_open += 1;
                    }
                    self.recover(error, moves, &mut attempts).await?;
                }
            }
        }
    }

    /// Makes the unreplicated locks of rows exclusive, unless that means waiting. Returns whether it did.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn try_upgrade_locks(&self, keys: &[Bytes]) -> Result<bool, Error> {
        let lock = LockStrength::Exclusive;
        let mut keys = keys.to_vec();
        keys.retain(|key| self.local_table_of(key).is_none() && !self.state.lock().is_exclusive(key));
        if !self.try_lock(&keys, lock.into()).await? {
            return Ok(false);
        }

        let mut state = self.state.lock();
        state.note_granted(lock, &keys);
        keys.iter().for_each(|key| state.cache.note_lock(key, lock));
        Ok(true)
    }

    /// Takes unreplicated locks or claims, unless that means waiting. Returns whether it took all.
    pub(super) async fn try_lock(&self, keys: &[Bytes], options: GetOptions) -> Result<bool, Error> {
        let GetOptions { lock, is_claim, .. } = options;
        if keys.is_empty() {
            return Ok(true);
        }

        let (mut header, _) = self.open(lock, || keys.iter().cloned().map(point).collect())?;
        header.no_wait = true;
        header.claims = is_claim;
        let gets =
            keys.iter().map(|key| RequestKind::Get(Get { key: key.clone(), lock: lock as i32 }).into()).collect();
        self.state.lock().lock_requests_open += 1;
        let Ok(response) = self.send(header, gets).await else { return Ok(false) };

        // The last holder may have committed in the future.
        self.wait_to_read_at(response.observed_timestamp).await?;
        let mut state = self.state.lock();
        state.lock_requests_open -= 1;
        state.absorb(&response);
        super::merge_ranges(&mut state.lock_ranges, &response.ranges);
        Ok(true)
    }

    /// Makes the locks of rows exclusive. Restarts the statement if one has changed since the snapshot.
    ///
    /// Before it waits, it releases the locks that the statement has taken on the rows, and on the keys that they have
    /// `claimed`. Otherwise the holder of a key share lock would deadlock by updating its row.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn upgrade_locks(&self, keys: Vec<Bytes>, claimed: &[Bytes]) -> Result<(), Error> {
        if self.try_upgrade_locks(&keys).await? {
            return Ok(());
        }
        self.require_sequential()?;

        let unused = {
            let mut state = self.state.lock();
            let cap_bytes = self.gateway.settings.read_span_bytes;
            keys.iter().for_each(|key| state.statement_reads.insert(point(key.clone()), cap_bytes));
            let is_unused = |key: &&Bytes| state.granted.is_only_for_update_since(key, state.statement_sequence);
            Vec::from_iter(keys.iter().chain(claimed).filter(is_unused).cloned())
        };
        self.release_unwritten(unused).await;
        self.get_many(keys, LockStrength::Exclusive).await.map(drop)
    }

    /// Releases a lock before the end. REQUIRES: no other call has left a lock of the same strength on the key.
    ///
    /// # Errors
    /// Those of the range. The lock may then stay until the end.
    pub async fn unlock(&self, key: Bytes, HeldLocks { sequence }: HeldLocks) -> Result<(), Error> {
        let request = {
            let mut state = self.state.lock();
            state.ignore(sequence);
            state.going_back(point(key))
        };
        self.send(self.gateway.header(None), vec![request]).await?;
        Ok(())
    }

    /// Releases the unreplicated lock that reading a key took. REQUIRES: the transaction has not written the key.
    ///
    /// # Errors
    /// Those of the range. The lock may then stay until the end.
    pub async fn unlock_unreplicated(&self, key: Bytes) -> Result<(), Error> {
        self.state.lock().granted.forget(&key);
        self.state.lock().cache.forget(&key);

        let release = RequestKind::ReleaseLocks(ReleaseLocks::new(self.id(), point(key)));
        self.send(self.gateway.header(None), vec![release.into()]).await?;
        Ok(())
    }

    /// Changes how long each wait for a lock may take; `None`: as long as it takes.
    pub fn set_lock_timeout(&self, limit: Option<Duration>) {
        let mut state = self.state.lock();
        state.lock_timeout = limit;
        if let Some(reader) = state.recheck_reader.upgrade() {
            reader.set_lock_timeout(limit);
        }
    }

    /// Says that another transaction has the same client, and so waits whenever this one does. Deadlocks are then found through the
    /// locks that the other one has now or, if it has a replicated one, ever will.
    pub fn set_companion(&self, companion: &Transaction) {
        let meta = companion.state.lock().meta.clone();
        self.state.lock().companion = Some(Box::new(meta));
    }

    /// Why it cannot go on, as far as its coordinator has heard: another may have ended it.
    pub fn failure(&self) -> Option<Error> {
        self.state.lock().failure.clone()
    }
}

impl State {
    pub(super) fn note_granted<'a>(&mut self, lock: LockStrength, keys: impl IntoIterator<Item = &'a Bytes>) {
        for key in keys.into_iter().take_while(|_| lock != LockStrength::None) {
            self.vacant_locks.remove(key);
            self.granted.extend([key], lock, self.meta.sequence);
        }
    }

    /// A serializable SKIP LOCKED query relies on its locks instead of read spans. That is not enough if a partial
    /// rollback can release them, so the rows then count as read.
    fn note_revocable_locks(&mut self, keys: &[Bytes], cap_bytes: usize) {
        if self.is_serializable() && self.buffer.can_be_undone_in_part() {
            keys.iter().for_each(|key| self.statement_reads.insert(point(key.clone()), cap_bytes));
        }
    }

    /// Whether a key is locked exclusively, or was inserted without a lock.
    fn is_exclusive(&self, key: &[u8]) -> bool {
        let lock = LockStrength::Exclusive;
        self.granted.has(key, lock)
            || self.cache.get(key).is_some_and(|read| read.lock == lock)
            || (self.buffer.contains(key) && !self.granted.is_weaker_than(key, lock))
    }

    /// One number does not count.
    fn ignore(&mut self, sequence: u32) {
        let ignored = &mut self.meta.ignored;
        let at = ignored.partition_point(|span| span.above < sequence);
        ignored.insert(at, SequenceSpan { above: sequence - 1, through: sequence });
        ignored.dedup_by(|next, before| {
            let touches = next.above <= before.through;
            if touches {
                before.through = before.through.max(next.through);
            }
            touches
        });
    }
}
