//! The reads and locks of constraint checks.
//!
//! Locks make a check wait for the transactions that could change its result. They may be lost, and older gateways take
//! fewer of them, so no constraint depends on them: the commit [verifies](verify) every check.
//!
//! | Check | Waits by | The commit verifies |
//! |---|---|---|
//! | A unique key is free | a [claim] on it, and on the row that has it | that nobody has written the key |
//! | A parent exists | a key share lock on the [parent]'s row | that nobody has deleted the row or its entry |
//! | A removed key has no children | the exclusive lock on its row | that the search would still find none |
//! | No row conflicts with a new one | an [announcement] | the same |

mod announcement;
mod claim;
mod parent;
mod verify;

use std::sync::Arc;

use bytes::Bytes;
use clock::Timestamp;

pub use announcement::Announcement;
pub use verify::Recheck;

use super::{State, Transaction};
use crate::checks::Checked;

/// Leads from the entries of unique indexes to their rows, which have the locks.
pub trait RowKeys: Send + Sync {
    /// Whether all leaseholders know claims, and can weaken a lock. Older ones would lock existing entries, and waiting
    /// for a row could deadlock.
    fn has_claims(&self) -> bool;

    /// Whether a key is in a secondary index.
    fn is_entry(&self, key: &[u8]) -> bool;

    /// The key of the row that an entry belongs to. For a row, its own key.
    fn row_key(&self, key: &Bytes, value: &[u8]) -> Bytes;
}

/// A position among a transaction's checks.
#[derive(Clone, Copy, Debug)]
pub struct CheckMark(u32);

impl Transaction {
    /// Sets the layout of the tables that the next checks are about. Without one, every key is a row.
    pub fn set_row_keys(&self, row_keys: Arc<dyn RowKeys>) {
        self.state.lock().row_keys = Some(row_keys);
    }

    /// Whether it has met a version above a timestamp. Key share locks and claims report the updates that they tolerate.
    pub fn has_observed_after(&self, timestamp: Timestamp) -> bool {
        self.state.lock().observed > timestamp
    }

    /// Marks the start of a search that may have to be repeated.
    pub fn mark_checks(&self) -> CheckMark {
        CheckMark(self.state.lock().next_sequence() - 1)
    }

    /// Forgets the checks since a mark. REQUIRES: nothing was written since.
    pub fn forget_checks(&self, CheckMark(sequence): CheckMark) {
        // Concurrent statements may have added checks of their own.
        if !self.is_concurrent() {
            self.state.lock().drop_checks_above(sequence);
        }
    }
}

impl State {
    pub(super) fn has_claims(&self) -> bool {
        self.row_keys.as_ref().is_some_and(|rows| rows.has_claims())
    }

    /// Describes a check that has just been read. A postponed one may belong to the oldest open assumption.
    pub(super) fn checked_at(&self, at: Timestamp) -> Checked {
        let sequence = self.assumptions.open.first().map_or(self.meta.sequence, |oldest| oldest.id.0);
        Checked { at, sequence: if self.is_serializable() { 0 } else { sequence } }
    }

    pub(super) fn drop_checks_above(&mut self, sequence: u32) {
        if self.checks.drop_above(sequence) {
            // The cache remembers which rivals have been checked.
            self.cache.clear();
        }
    }

    /// Prepares to lock keys that will not be written. With the record at a written key, those who meet such a lock can
    /// find the commit, so the client need not wait for its release.
    pub(super) fn anchor_for_check(&mut self) {
        if self.meta.anchor.is_empty() {
            self.choose_anchor();
        }
        self.granted.check_anchor.get_or_insert_with(|| self.meta.anchor.clone());
    }
}
