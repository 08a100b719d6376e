//! The uncommitted schema changes of a transaction.

use std::collections::BTreeSet;

use imbl::OrdSet;
use sql_catalog::{CatalogManager, CatalogWriter, Committed, TableLocks, dropped};
use sql_coordination::NodeSequences;
use sql_error::SqlError;
use txn::{Timestamp, Transaction};

/// What a transaction has changed in the catalog. It is cloned before every statement, so its sets are persistent.
#[derive(Clone)]
pub struct DdlState {
    /// Holds the changed descriptors.
    pub writer: CatalogWriter,
    /// Tables that it has made itself, which nobody else can use and it need not lock.
    pub created: OrdSet<u32>,
    /// Tables and indexes (table, index) that nobody else can see before the commit.
    pub fresh: OrdSet<(u32, u32)>,
    /// Indexes (table, index) that nobody uses after the commit.
    pub stale: OrdSet<(u32, u32)>,
    /// Reads below this timestamp may miss the rows of `fresh` indexes.
    pub filled_at: Timestamp,
    /// The sequences that it has altered without RESTART, in order.
    pub handovers: Vec<sql_coordination::CounterHandover>,
}

impl DdlState {
    /// Nothing yet.
    pub fn new(writer: CatalogWriter) -> Self {
        DdlState {
            writer,
            created: OrdSet::new(),
            fresh: OrdSet::new(),
            stale: OrdSet::new(),
            filled_at: Timestamp::MIN,
            handovers: Vec::new(),
        }
    }

    /// After the commit: the indexes (table, index) that nobody has ever seen, those of statements that were repeated among them.
    pub fn unused(self) -> BTreeSet<(u32, u32)> {
        let catalog = &self.writer.catalog;
        let is_used = |table: u32, index: u32| catalog.table(table).is_some_and(|table| table.has_index_at(index));
        self.fresh.iter().copied().filter(|(table, index)| !is_used(*table, *index)).collect()
    }

    /// Commits the transaction with these changes. If any is stored, the commit also releases `locks`.
    ///
    /// # Errors
    /// As [`CatalogWriter::commit`]. The caller rolls back.
    pub async fn commit(
        &mut self,
        manager: &CatalogManager,
        sequences: &NodeSequences,
        transaction: &Transaction,
        locks: &mut TableLocks,
    ) -> Result<Committed, SqlError> {
        transaction.end_statements();
        if !self.writer.is_empty() {
            // All DDL waits while this commit holds the version key, so it must not wait for rows or loads then.
            transaction.finish_bulk().await?;
            transaction.spill().await?;
        }

        for &(table, index) in self.stale.iter().filter(|index| !self.fresh.contains(*index)) {
            let is_used = self.writer.catalog.table(table).is_some_and(|table| table.has_index_at(index));
            assert!(!is_used, "catalog_is_consistent: index {index} of table {table} is dropped but still in use");
            if !transaction.is_local(table) {
                dropped::record(transaction, &manager.current(), table, index).await?;
            }
        }
        for handover in &self.handovers {
            Box::pin(handover.finish(sequences, transaction)).await?;
        }
        self.writer.commit(transaction, locks).await
    }
}
