//! A temporary index for a foreign key.
//!
//! Where triggers run between the events of a foreign key, each removed key is searched for separately. One scan, or one
//! batch of index lookups, then finds the referring rows of all those keys.
//!
//! Invariant: it lists a superset of the rows that refer to its keys. While it lives, every row that the session writes
//! to its table is offered to it, and a search reads the listed rows again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::SqlError;
use txn::Timestamp;

/// The size of an entry besides its bytes, roughly.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// The rows that may refer to some keys.
#[derive(Debug)]
pub(crate) struct Referrers {
    /// Row keys, by the encoded key that they refer to.
    rows: Mutex<BTreeMap<Vec<u8>, BTreeSet<Bytes>>>,
    /// The snapshot when its search began.
    pub built_at: Timestamp,
    held: Mutex<Hold>,
}

/// The indexes that a session's running statements use, each with the OID of its constraint.
#[derive(Debug, Default)]
pub(crate) struct LiveReferrers(Mutex<Vec<(u32, Weak<Referrers>)>>);

impl Referrers {
    pub fn new(keys: Vec<Vec<u8>>, built_at: Timestamp, memory: &ClientMemory) -> Result<Self, SqlError> {
        let held = memory.hold(keys.iter().map(|key| ENTRY_OVERHEAD_BYTES + key.len()).sum())?;
        let rows = keys.into_iter().map(|key| (key, BTreeSet::new())).collect();
        Ok(Referrers { rows: Mutex::new(rows), built_at, held: Mutex::new(held) })
    }

    /// Adds a row, if it refers to one of the keys.
    pub fn offer(&self, key: &[u8], row_key: &[u8]) -> Result<(), SqlError> {
        let is_new = self.rows.lock().get_mut(key).is_some_and(|rows| rows.insert(Bytes::copy_from_slice(row_key)));
        if is_new { self.held.lock().grow(ENTRY_OVERHEAD_BYTES + row_key.len()) } else { Ok(()) }
    }

    /// All rows that it lists.
    pub fn rows(&self) -> Vec<Bytes> {
        self.rows.lock().values().flatten().cloned().collect()
    }

    /// The rows that may refer to these keys, unless one of them is not covered.
    pub fn candidates<'k>(&self, keys: impl Iterator<Item = &'k Vec<u8>>) -> Option<Vec<Bytes>> {
        let (rows, mut found) = (self.rows.lock(), BTreeSet::new());
        for key in keys {
            found.extend(rows.get(key)?.iter().cloned());
        }
        Some(Vec::from_iter(found))
    }
}

impl LiveReferrers {
    /// Makes a filled index available until the result is dropped.
    pub fn register(&self, constraint: u32, referrers: Referrers) -> Arc<Referrers> {
        let (referrers, mut live) = (Arc::new(referrers), self.0.lock());
        live.retain(|(_, other)| other.strong_count() > 0);
        live.push((constraint, Arc::downgrade(&referrers)));
        referrers
    }

    pub fn of(&self, constraint: u32) -> Vec<Arc<Referrers>> {
        self.0.lock().iter().filter(|(own, _)| *own == constraint).filter_map(|(_, live)| live.upgrade()).collect()
    }
}
