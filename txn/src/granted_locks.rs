//! The unreplicated locks that a transaction was granted, and has not yet replaced by intents.
//!
//! They live in a leaseholder's memory and are lost if it fails. Each write therefore tells its range since when it expects
//! to hold the key, and the range refuses the write otherwise (`locks_hold`). Taking a lost lock again does not hide the
//! loss, because the new lock has a later sequence number.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use kv_types::api::{LockStrength, Refresh, Request, RequestKind, Span, UNREPLICATED_LOCKS_MAX};
use shortcuts::Shortcut;

use crate::spans::successor;

/// The most locks that are tracked. Well below what a range keeps, so every tracked lock was really taken.
const TRACKED_MAX: usize = UNREPLICATED_LOCKS_MAX / 2;

/// The same in a transaction of one statement, which nothing follows that could rely on its locks.
const TRACKED_FOR_ONE_STATEMENT: usize = 1_024;

#[derive(Debug)]
struct Grant {
    strength: LockStrength,
    /// The transaction's sequence number when it first took the lock.
    locked_at: u32,
    /// A foreign key check relies on it.
    is_referenced: bool,
    /// For each strength from `KeyShare` up, the number of savepoints that had been set when the lock reached it.
    reached_at: [u32; 4],
}

/// Granted locks by key.
#[derive(Debug, Default)]
pub(crate) struct GrantedLocks {
    grants: BTreeMap<Bytes, Grant>,
    /// The transaction's sequence number when it last took a lock that is not tracked.
    untracked_at: Option<u32>,
    /// How many savepoints have been set, including those that are gone.
    savepoints: u32,
    /// The keys that were recently locked or strengthened, each with the number of savepoints at that time.
    recent: Vec<(u32, Bytes)>,
    /// See [`crate::Transaction::set_single_statement`].
    pub is_single_statement: bool,
    /// How many keys foreign key checks have asked to lock, counting repetitions.
    pub references: usize,
    /// See [`crate::Transaction::require_parent_locks`].
    pub requires_parent_locks: bool,
    /// The keys of the announcements that have not been retracted.
    pub announced: BTreeSet<Bytes>,
    /// A value could not be announced since the last spill.
    pub has_unannounced: bool,
    /// The transaction's anchor when a check first locked a key that it does not write.
    pub check_anchor: Option<Bytes>,
}

impl GrantedLocks {
    /// Records locking reads that were answered while the transaction was at `sequence`.
    pub fn extend<'a>(&mut self, keys: impl IntoIterator<Item = &'a Bytes>, strength: LockStrength, sequence: u32) {
        let limit = if self.is_single_statement { TRACKED_FOR_ONE_STATEMENT } else { TRACKED_MAX };
        for key in keys {
            if self.untracked_at.is_some()
                || self.grants.len() >= limit
                || Shortcut::UntrackedLocks.is_taken_at(self.grants.len(), limit)
            {
                self.untracked_at = Some(sequence);
                return;
            }

            if self.savepoints > 0 && !self.has(key, strength) {
                if self.recent.len() >= TRACKED_MAX {
                    self.recent.drain(..TRACKED_MAX / 2);
                }
                self.recent.push((self.savepoints, Bytes::copy_from_slice(key)));
            }

            // Copied, because a key of a response would keep the whole response alive.
            let grant = self.grants.entry(Bytes::copy_from_slice(key)).or_insert(Grant {
                strength,
                locked_at: sequence,
                is_referenced: false,
                reached_at: [self.savepoints; 4],
            });
            grant.reached_at[grant.strength as usize..].fill(self.savepoints);
            grant.strength = grant.strength.max(strength);
            grant.is_referenced |= strength == LockStrength::KeyShare;
        }
    }

    /// Whether a lock was taken at or after this sequence number whose loss would matter, and go unnoticed, or an
    /// announcement is missing.
    pub fn has_untracked_since(&self, sequence: u32) -> bool {
        !self.is_single_statement && (self.has_unannounced || self.untracked_at.is_some_and(|at| at >= sequence))
    }

    /// Whether locks must soon be replaced by intents, for all of them to stay tracked.
    pub fn is_nearly_full(&self) -> bool {
        self.untracked_at.is_none() && self.grants.len() >= TRACKED_MAX / 4 * 3
    }

    /// Whether the key is locked, but less strongly than this.
    pub fn is_weaker_than(&self, key: &[u8], strength: LockStrength) -> bool {
        self.grants.get(key).is_some_and(|grant| grant.strength < strength)
    }

    /// Whether the key is known to be locked at least so strongly.
    pub fn has(&self, key: &[u8], strength: LockStrength) -> bool {
        self.grants.get(key).is_some_and(|grant| grant.strength >= strength)
    }

    /// Whether the key was first locked at or after a sequence number, and not by a foreign key check.
    pub fn is_only_for_update_since(&self, key: &[u8], sequence: u32) -> bool {
        self.grants.get(key).is_some_and(|grant| grant.locked_at >= sequence && !grant.is_referenced)
    }

    /// Makes each write conditional on the lock that was granted for it, if any.
    pub fn mark(&self, requests: &mut [Request]) {
        for request in requests {
            match &mut request.kind {
                Some(RequestKind::Put(put)) => (put.expects_lock, put.locked_at) = self.condition(&put.key, false),
                Some(RequestKind::Delete(delete)) => {
                    (delete.expects_lock, delete.locked_at) = self.condition(&delete.key, true)
                }
                _ => {}
            }
        }
    }

    /// The same for the checks of foreign keys, which lock a key without writing it.
    pub fn mark_checks(&self, checks: &mut [Refresh]) {
        for check in checks.iter_mut().filter(|check| check.only_deletions && check.span.end.is_empty()) {
            check.locked_at = self.grants.get(&check.span.start).map(|grant| grant.locked_at);
        }
    }

    fn condition(&self, key: &[u8], deletes: bool) -> (bool, Option<u32>) {
        let grant = self.grants.get(key).filter(|grant| grant.strength >= LockStrength::of_write(deletes));
        (grant.is_some(), grant.map(|grant| grant.locked_at))
    }

    /// Returns the number of a new savepoint.
    pub fn set_savepoint(&mut self) -> u32 {
        self.savepoints += 1;
        self.savepoints
    }

    /// Removes and returns the keys that are known to have been locked or strengthened since a savepoint.
    pub fn take_recent(&mut self, savepoint: u32) -> Vec<Bytes> {
        let first = self.recent.partition_point(|(at, _)| *at < savepoint);
        self.recent.drain(first..).map(|(_, key)| key).collect()
    }

    /// Takes the locks in a span back to their strengths at a savepoint. Returns those that change.
    pub fn roll_back(&mut self, span: &Span, savepoint: u32) -> Vec<(Bytes, LockStrength)> {
        let end = if span.end.is_empty() { successor(&span.start) } else { span.end.clone() };
        let mut weakened = Vec::new();
        for (key, grant) in self.grants.range_mut(span.start.clone()..end) {
            let reached = grant.reached_at[..grant.strength as usize].partition_point(|at| *at < savepoint);
            let former = LockStrength::try_from(reached as i32).unwrap_or(grant.strength);
            if former < grant.strength {
                grant.strength = former;
                weakened.push((key.clone(), former));
            }
        }

        for (key, _) in weakened.iter().filter(|(_, former)| *former == LockStrength::None) {
            self.grants.remove(key);
        }
        weakened
    }

    /// Forgets the lock on a key that now has an intent.
    pub fn forget(&mut self, key: &[u8]) {
        self.grants.remove(key);
    }

    /// Forgets the locks in a span that is being released.
    pub fn forget_span(&mut self, span: &Span) {
        let end = if span.end.is_empty() { successor(&span.start) } else { span.end.clone() };
        self.grants.extract_if(span.start.clone()..end, |_, _| true).for_each(drop);
    }
}
