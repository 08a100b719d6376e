//! What the executor does for each [kind](IndexKind) of index, apart from encoding its initial entries.
//!
//! | | Ordered and inverted | Vector |
//! |---|---|---|
//! | Build | the initial entries | the same, then [`finish_build`] or upkeep |
//! | Write | the difference of the old and new row's initial entries | [`MovableEntries`] |
//! | Check | the initial entries | those that the locators lead to |
//!
//! Searches follow the planner's paths: see `executor::spans`.

use std::sync::Arc;

use bytes::Bytes;
use sql_catalog::{IndexDescriptor, IndexKind, Table};
use sql_error::SqlError;
use sql_types::Datum;
use txn::KeyValue;

use crate::Running;
use crate::codec::placement::IndexedRow;
use crate::codec::{Entry, index_entries, row_key_of_entry};
use crate::vector;

/// Makes an index that has its initial entries fit for queries. REQUIRES: all writers maintain it.
///
/// # Errors
/// As any transaction.
pub async fn finish_build(running: &Running, table: &Arc<Table>, index: &IndexDescriptor) -> Result<(), SqlError> {
    match index.kind() {
        IndexKind::Ordered | IndexKind::Inverted => Ok(()),
        IndexKind::Vector => vector::organize(&running.resources, running.functions(), table, index).await,
    }
}

/// The key of the row that a key of a secondary index belongs to; `None` for keys of the index's own structure.
pub(crate) fn row_key_of(table: &Table, index: &IndexDescriptor, entry: &KeyValue) -> Option<Bytes> {
    match index.kind() {
        IndexKind::Ordered | IndexKind::Inverted => Some(row_key_of_entry(table, &entry.value)),
        IndexKind::Vector => vector::row_key_of(table, index, &entry.key),
    }
}

/// The rows that leave and enter indexes which [move their entries](IndexKind::moves_entries).
#[derive(Default)]
pub(crate) struct MovableEntries<'r> {
    pub removed: Vec<IndexedRow<'r>>,
    pub added: Vec<IndexedRow<'r>>,
}

impl<'r> MovableEntries<'r> {
    /// Those of deleted rows.
    pub fn of_deleted(table: &'r Table, rows: impl Iterator<Item = &'r [Datum]> + Clone) -> Self {
        let indexes = table.indexes.iter().filter(|index| index.kind().moves_entries());
        let removed = indexes.flat_map(|index| rows.clone().map(move |row| (index, row))).collect();
        MovableEntries { removed, added: Vec::new() }
    }

    pub async fn remove(&self, running: &Running, table: &Table) -> Result<(), SqlError> {
        if self.removed.is_empty() { Ok(()) } else { Box::pin(vector::remove(running, table, &self.removed)).await }
    }

    /// REQUIRES: the removals are done, since a row may take the key of another.
    pub async fn add(&self, running: &Running, table: &Table) -> Result<(), SqlError> {
        if self.added.is_empty() { Ok(()) } else { Box::pin(vector::add(running, table, &self.added)).await }
    }
}

/// Computes the entries that stored rows must have now.
pub(crate) struct ExpectedEntries<'a> {
    table: &'a Table,
    vectors: vector::Resolver<'a>,
}

impl<'a> ExpectedEntries<'a> {
    pub fn new(running: &'a Running, table: &'a Table) -> Self {
        ExpectedEntries { table, vectors: vector::Resolver::new(running) }
    }

    /// For each row, its entries in key order.
    pub async fn of(&mut self, index: &IndexDescriptor, rows: &[&[Datum]]) -> Result<Vec<Vec<Entry>>, SqlError> {
        match index.kind() {
            IndexKind::Ordered | IndexKind::Inverted => {
                rows.iter().map(|row| Ok(index_entries(self.table, index, row)?.collect())).collect()
            }
            IndexKind::Vector => {
                self.vectors.entries(self.table, &Vec::from_iter(rows.iter().map(|row| (index, *row)))).await
            }
        }
    }
}
