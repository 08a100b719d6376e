//! The committed rows of tables that only one client can see, in the gateway's memory.
//!
//! The client runs one transaction at a time, so the rows need neither versions nor locks.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::KeyValue;
use kv_types::keys::decode_index_prefix;
use parking_lot::Mutex;

use crate::buffer::write_cost;

/// One client's local tables. See [`Transaction::use_local`](crate::Transaction::use_local).
#[derive(Debug, Default)]
pub struct LocalTables {
    tables: Mutex<BTreeMap<u32, LocalTable>>,
}

#[derive(Debug, Default)]
struct LocalTable {
    rows: BTreeMap<Bytes, Bytes>,
    bytes: usize,
    changed_at: Timestamp,
}

impl LocalTables {
    /// Adds an empty table, or marks a known one as changed. REQUIRES: the ranges hold no row of it.
    pub fn register(&self, table: u32, now: Timestamp) {
        self.tables.lock().entry(table).or_default().changed_at = now;
    }

    /// When a table last changed; `None` if it is not local. Its earlier contents are unknown.
    pub fn changed_at(&self, table: u32) -> Option<Timestamp> {
        self.tables.lock().get(&table).map(|table| table.changed_at)
    }

    /// The memory that all rows take.
    pub fn bytes(&self) -> usize {
        self.tables.lock().values().map(|table| table.bytes).sum()
    }

    /// Removes a table with its rows.
    pub fn remove(&self, table: u32) {
        self.tables.lock().remove(&table);
    }

    /// Removes the entries of a table's indexes that are no longer in use.
    pub fn retain_indexes(&self, table: u32, is_used: impl Fn(u32) -> bool) {
        let mut tables = self.tables.lock();
        let Some(table) = tables.get_mut(&table) else { return };

        table.rows.retain(|key, _| table_and_index(key).is_some_and(|(_, index)| is_used(index)));
        table.bytes = table.rows.iter().map(|(key, value)| write_cost(key, value.len())).sum();
    }

    pub(crate) fn get(&self, table: u32, key: &[u8]) -> Option<Bytes> {
        self.tables.lock().get(&table)?.rows.get(key).cloned()
    }

    /// The rows in a span, for as long as `wants` accepts them.
    pub(crate) fn scan(
        &self,
        table: u32,
        span: impl std::ops::RangeBounds<Bytes>,
        reverse: bool,
        wants: impl FnMut(&KeyValue) -> bool,
    ) -> Vec<KeyValue> {
        let tables = self.tables.lock();
        let Some(table) = tables.get(&table) else { return Vec::new() };

        let rows = table.rows.range(span).map(|(key, value)| KeyValue { key: key.clone(), value: value.clone() });
        if reverse { rows.rev().take_while(wants).collect() } else { rows.take_while(wants).collect() }
    }

    /// Applies the writes of a committed transaction. A value of `None` deletes its key.
    pub(crate) fn apply(&self, writes: Vec<(Bytes, Option<Bytes>)>, now: Timestamp) {
        let mut tables = self.tables.lock();
        for (key, value) in writes {
            let table = table_and_index(&key).and_then(|(table, _)| tables.get_mut(&table));
            let table = table.expect("local_or_replicated: a local write belongs to a local table");
            table.changed_at = now;

            if let Some(old) = table.rows.remove(&key) {
                table.bytes -= write_cost(&key, old.len());
            }
            if let Some(value) = value {
                // Copied, because a slice would keep its whole source buffer alive.
                table.bytes += write_cost(&key, value.len());
                table.rows.insert(Bytes::copy_from_slice(&key), Bytes::copy_from_slice(&value));
            }
        }
    }
}

/// The IDs in the key of an index entry.
pub(crate) fn table_and_index(key: &[u8]) -> Option<(u32, u32)> {
    let (table, index, _) = decode_index_prefix(key)?;
    Some((table.try_into().ok()?, index.try_into().ok()?))
}
