//! Notices when a search for referencing rows may have missed one.
//!
//! Below SERIALIZABLE, each request of a search reads the newest data. If a row gets a new primary key between the read of
//! its index entry and its own read, the entry leads nowhere. The commit would find the orphan and fail, so the search is
//! repeated instead.

use std::sync::atomic::{AtomicUsize, Ordering};

/// Entries of a corrupt index never lead to a row.
const REPEATS_MAX: usize = 8;

/// Counts the index entries whose rows a transaction's searches did not find.
#[derive(Debug, Default)]
pub(crate) struct VanishedRows(AtomicUsize);

/// Follows the attempts of one search.
pub(crate) struct Attempts<'a> {
    vanished: &'a VanishedRows,
    known: usize,
    made: usize,
}

impl VanishedRows {
    pub fn add(&self, rows: usize) {
        self.0.fetch_add(rows, Ordering::Relaxed);
    }

    /// Call it before the first attempt.
    pub fn watch(&self) -> Attempts<'_> {
        Attempts { vanished: self, known: self.0.load(Ordering::Relaxed), made: 0 }
    }
}

impl Attempts<'_> {
    /// Ends an attempt. Returns whether another may find more rows.
    pub fn should_repeat(&mut self) -> bool {
        let before = std::mem::replace(&mut self.known, self.vanished.0.load(Ordering::Relaxed));
        self.made += 1;
        self.known > before && self.made <= REPEATS_MAX
    }
}
