//! Rows that must be written one after the other share their requests all the same: what they will ask for is read before the first, and
//! the rows that they refer to are looked for after the last.
//!
//! A key is forgotten when it is written, so that each row meets those before it. REQUIRES: all writes meanwhile are told of.

use std::collections::BTreeMap;

use bytes::Bytes;
use sql_context::Row;
use sql_error::SqlError;
use txn::{GetOptions, LockStrength, Transaction};

/// How much one round reads, about. The keys that it does not come to are read when they are asked for.
const FETCHED_BYTES: usize = 2 << 20;

/// The values by which new rows refer to others, by the constraint and the key that must exist. Each comes with
/// the index of its first row.
pub(super) type References = BTreeMap<(u32, Bytes), (usize, Row)>;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Prefetched {
    /// Each with the lock that it was read under.
    values: BTreeMap<Bytes, (Option<Bytes>, LockStrength)>,
    pub references: References,
}

impl Prefetched {
    pub async fn fetch(
        &mut self,
        transaction: &Transaction,
        mut keys: Vec<Bytes>,
        lock: LockStrength,
    ) -> Result<(), SqlError> {
        keys.retain(|key| self.get(key, lock).is_none());
        let found = transaction.get_within(&keys, GetOptions { lock, ..GetOptions::default() }, FETCHED_BYTES).await?;
        self.values.extend(keys.into_iter().zip(found).map(|(key, value)| (key, (value, lock))));
        Ok(())
    }

    /// What a read with this lock would answer, if that is known and it would add nothing.
    pub fn get(&self, key: &Bytes, lock: LockStrength) -> Option<&Option<Bytes>> {
        self.values.get(key).filter(|(_, held)| *held >= lock).map(|(value, _)| value)
    }

    pub fn forget(&mut self, key: &Bytes) {
        self.values.remove(key);
    }
}
