//! The uncommitted schema changes of a transaction.

use std::collections::BTreeSet;

use sql_catalog::CatalogWriter;

/// What a transaction has changed in the catalog.
#[derive(Clone)]
pub struct DdlState {
    /// Holds the changed descriptors.
    pub writer: CatalogWriter,
    /// Tables that it has made itself, which nobody else can use and it need not lock.
    pub created: BTreeSet<u32>,
    /// Tables and indexes (table, index) that nobody else can see before the commit.
    pub fresh: BTreeSet<(u32, u32)>,
    /// Indexes (table, index) that nobody uses after the commit.
    pub stale: BTreeSet<(u32, u32)>,
    /// It has changed something that has no lock, so that the other nodes may not know of a change: the commit waits until they do.
    pub is_awaited: bool,
    /// The sequences that it has altered without RESTART, in order.
    pub handovers: Vec<sql_execute::CounterHandover>,
}

impl DdlState {
    /// Nothing yet.
    pub fn new(writer: CatalogWriter) -> Self {
        DdlState {
            writer,
            created: BTreeSet::new(),
            fresh: BTreeSet::new(),
            stale: BTreeSet::new(),
            is_awaited: false,
            handovers: Vec::new(),
        }
    }

    /// After the commit: the indexes (table, index) that nobody has ever seen, those of statements that were repeated among them.
    pub fn unused(mut self) -> BTreeSet<(u32, u32)> {
        let catalog = &self.writer.catalog;
        let is_used = |table: u32, index: u32| catalog.table(table).is_some_and(|table| table.has_index_at(index));
        self.fresh.retain(|(table, index)| !is_used(*table, *index));
        self.fresh
    }
}
