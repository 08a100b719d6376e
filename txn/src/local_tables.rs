//! The committed rows of tables that only one client can see, in the gateway's memory.
//!
//! The client runs one transaction at a time, so the rows need no locks. For a historical read, a table undoes its
//! latest changes in place. The next read or write of the present redoes them.

use std::collections::{BTreeMap, VecDeque};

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
    /// The memory of the current rows.
    bytes: usize,
    /// All changes after `history_start`, oldest first.
    history: VecDeque<Change>,
    history_start: Timestamp,
    history_bytes: usize,
    /// The number of changes at the end of `history` that `rows` lacks.
    undone: usize,
}

#[derive(Debug)]
struct Change {
    committed_at: Timestamp,
    key: Bytes,
    /// The value before the change, or after it while the change is undone.
    other: Option<Bytes>,
}

impl LocalTables {
    /// Adds an empty table, or restarts the history of a known one. REQUIRES: the ranges hold no row of it.
    pub fn register(&self, table: u32, now: Timestamp) {
        let mut tables = self.tables.lock();
        let table = tables.entry(table).or_default();
        table.trim_history(0);
        table.history_start = table.history_start.max(now);
    }

    /// The earliest time at which a table can be read; `None` if it is not local.
    pub fn history_start(&self, table: u32) -> Option<Timestamp> {
        self.tables.lock().get(&table).map(|table| table.history_start)
    }

    /// Forgets the oldest changes, until the rest fit in so many bytes. Returns the memory of the rest.
    pub fn trim_history(&self, bytes_max: usize) -> usize {
        let mut tables = self.tables.lock();
        let mut tables = Vec::from_iter(tables.values_mut());
        tables.sort_by_key(|table| table.history_bytes);

        let mut used = 0;
        for table in tables {
            table.trim_history(bytes_max - used);
            used += table.history_bytes;
        }
        used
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

        table.trim_history(0);
        table.rows.retain(|key, _| table_and_index(key).is_some_and(|(_, index)| is_used(index)));
        table.bytes = table.rows.iter().map(|(key, value)| write_cost(key, value.len())).sum();
    }

    pub(crate) fn get(&self, table: u32, key: &[u8], time: Timestamp) -> Option<Bytes> {
        self.tables.lock().get_mut(&table)?.rows_at(time).get(key).cloned()
    }

    /// The rows in a span, for as long as `wants` accepts them.
    pub(crate) fn scan(
        &self,
        table: u32,
        span: impl std::ops::RangeBounds<Bytes>,
        reverse: bool,
        time: Timestamp,
        wants: impl FnMut(&KeyValue) -> bool,
    ) -> Vec<KeyValue> {
        let mut tables = self.tables.lock();
        let Some(table) = tables.get_mut(&table) else { return Vec::new() };

        let rows =
            table.rows_at(time).range(span).map(|(key, value)| KeyValue { key: key.clone(), value: value.clone() });
        if reverse { rows.rev().take_while(wants).collect() } else { rows.take_while(wants).collect() }
    }

    /// Applies the writes of a committed transaction. A value of `None` deletes its key.
    pub(crate) fn apply(&self, writes: Vec<(Bytes, Option<Bytes>)>, commit_timestamp: Timestamp) {
        let mut tables = self.tables.lock();
        for (key, value) in writes {
            let table = table_and_index(&key).and_then(|(table, _)| tables.get_mut(&table));
            let table = table.expect("local_or_replicated: a local write belongs to a local table");

            // Copied, because a slice would keep its whole source buffer alive.
            table.write(Bytes::copy_from_slice(&key), value.as_deref().map(Bytes::copy_from_slice), commit_timestamp);
        }
    }
}

impl LocalTable {
    /// REQUIRES: `time` is not before `history_start`.
    fn rows_at(&mut self, time: Timestamp) -> &BTreeMap<Bytes, Bytes> {
        let applied = self.history.len() - self.undone;
        let wanted = self.history.partition_point(|change| change.committed_at <= time);

        // At most one of the two ranges has elements.
        for at in (wanted..applied).rev().chain(applied..wanted) {
            self.history[at].toggle(&mut self.rows);
        }
        self.undone = self.history.len() - wanted;
        &self.rows
    }

    fn write(&mut self, key: Bytes, value: Option<Bytes>, commit_timestamp: Timestamp) {
        self.rows_at(Timestamp::MAX);
        let latest = self.history.back().map_or(self.history_start, |change| change.committed_at);
        let mut change = Change { committed_at: commit_timestamp.max(latest), key, other: value };

        self.bytes += change.row_bytes();
        change.toggle(&mut self.rows);
        self.bytes -= change.row_bytes();

        self.history_bytes += change.bytes();
        self.history.push_back(change);
    }

    fn trim_history(&mut self, bytes_max: usize) {
        self.rows_at(Timestamp::MAX);
        while self.history_bytes > bytes_max
            && let Some(change) = self.history.pop_front()
        {
            self.history_bytes -= change.bytes();
            self.history_start = change.committed_at;
        }
        if self.history.is_empty() {
            self.history.shrink_to_fit();
        }
    }
}

impl Change {
    /// Applies it, or undoes it if it is applied.
    fn toggle(&mut self, rows: &mut BTreeMap<Bytes, Bytes>) {
        self.other = match self.other.take() {
            Some(value) => rows.insert(self.key.clone(), value),
            None => rows.remove(&self.key),
        };
    }

    fn row_bytes(&self) -> usize {
        self.other.as_ref().map_or(0, |value| write_cost(&self.key, value.len()))
    }

    fn bytes(&self) -> usize {
        write_cost(&self.key, self.other.as_ref().map_or(0, Bytes::len))
    }
}

/// The IDs in the key of an index entry.
pub(crate) fn table_and_index(key: &[u8]) -> Option<(u32, u32)> {
    let (table, index, _) = decode_index_prefix(key)?;
    Some((table.try_into().ok()?, index.try_into().ok()?))
}
