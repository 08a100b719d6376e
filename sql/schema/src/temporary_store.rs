//! The temporary objects of one session, between its transactions.
//!
//! A committed temporary table is either [private](PrivateObjects) with [local rows](LocalTables), or stored and
//! replicated like any other table. A transaction that changes one half makes the other follow before it commits.

use std::collections::BTreeSet;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_catalog::{Catalog, CatalogManager, PrivateObjects};
use sql_context::memory::Hold;
use sql_coordination::NodeSequences;
use sql_error::SqlError;
use txn::{LocalTables, Timestamp, Transaction};

/// The memory limit for a session's local rows. Their history takes the rest of it.
const LOCAL_BYTES_MAX: usize = 4 << 20;

/// See the module.
pub struct TemporaryStore {
    /// The committed rows of private tables.
    pub rows: Arc<LocalTables>,
    /// The committed descriptors of private objects.
    pub private: Option<Arc<PrivateObjects>>,
    manager: Arc<CatalogManager>,
    sequences: Arc<NodeSequences>,
    memory: Hold,
    /// Objects that may have rows, counters or statistics to free.
    objects: BTreeSet<u32>,
    /// Those that the open transaction has created, changed or dropped.
    changed: BTreeSet<u32>,
}

impl TemporaryStore {
    /// An empty store, whose rows are charged to `memory`.
    pub fn new(manager: Arc<CatalogManager>, sequences: Arc<NodeSequences>, memory: Hold) -> Self {
        TemporaryStore {
            rows: Arc::default(),
            private: None,
            manager,
            sequences,
            memory,
            objects: BTreeSet::new(),
            changed: BTreeSet::new(),
        }
    }

    /// Adds the private objects to a stored catalog.
    pub fn over(&self, stored: Arc<Catalog>) -> Arc<Catalog> {
        self.private.as_ref().map(|private| private.over(&stored)).unwrap_or(stored)
    }

    /// Records a change of a temporary object. `catalog` includes it.
    pub(crate) fn note_change(&mut self, transaction: &Transaction, catalog: &Catalog, id: u32) {
        self.objects.insert(id);
        self.changed.insert(id);
        if catalog.is_private(id) && catalog.table(id).is_some() {
            self.rows.register(id, transaction.read_timestamp());
            transaction.use_local(&self.rows);
        }
    }

    /// The tables that must be stored at the commit: those whose rows have moved to the ranges or do not fit in memory.
    pub(crate) fn oversized(&mut self, transaction: &Transaction) -> BTreeSet<u32> {
        let mut tables = transaction.replicated_tables();
        let (written, added_bytes) = transaction.local_writes();

        let bytes = self.rows.bytes() + added_bytes;
        if Shortcut::TemporaryTableOverflow.is_taken_at(bytes, LOCAL_BYTES_MAX + 1)
            || self.memory.resize(bytes).is_err()
        {
            tables.extend(written);
        }
        tables
    }

    /// Moves the rows of all tables that `catalog` has as stored. REQUIRES: the transaction commits next.
    pub(crate) async fn replicate_stored(
        &mut self,
        transaction: &Transaction,
        catalog: &Catalog,
    ) -> Result<(), SqlError> {
        for &id in &self.objects {
            if !catalog.is_private(id) && catalog.table(id).is_some() && self.rows.history_start(id).is_some() {
                self.changed.insert(id);
                transaction.replicate(id).await?;
            }
        }
        Ok(transaction.seal_local().await?)
    }

    /// After a commit with an unknown outcome: discards all private objects if it changed a temporary one, which may
    /// now be stored as well. Returns whether it did.
    pub fn discard_if_changed(&mut self) -> bool {
        if std::mem::take(&mut self.changed).is_empty() {
            return false;
        }
        self.rows = Arc::default();
        self.private.take().is_some()
    }

    /// Adopts the catalog of a transaction that has committed, or keeps the old one. Frees the data of objects that no
    /// longer exist. Returns whether plans may be outdated.
    pub fn end_transaction(&mut self, committed: Option<&Arc<Catalog>>, now: Timestamp) -> bool {
        if let Some(catalog) = committed {
            self.private = PrivateObjects::of(catalog);
        }
        if self.changed.is_empty() {
            self.fit_history();
            return false;
        }

        let catalog = committed.cloned().unwrap_or_else(|| self.over(self.manager.current()));
        for id in std::mem::take(&mut self.changed) {
            let counter = catalog.sequence(id).map(|sequence| sequence.counter().id);
            self.sequences.temporary.release(id, counter);

            if let Some(table) = catalog.table(id).filter(|_| catalog.is_private(id)) {
                self.rows.retain_indexes(id, |index| table.has_index_at(index));
                self.rows.register(id, now);
            } else if counter.is_none() {
                self.rows.remove(id);
                catalog.statistics.release_private(id);
                self.objects.remove(&id);
            }
        }

        self.fit_history();
        true
    }

    /// Reserves memory for the rows, and for as much of their history as fits.
    fn fit_history(&mut self) {
        let bytes = self.rows.bytes();
        let history_bytes = self.rows.trim_history(LOCAL_BYTES_MAX.saturating_sub(bytes));
        if self.memory.resize(bytes + history_bytes).is_err() {
            self.rows.trim_history(0);
            // The commit has reserved at least this much.
            let _ = self.memory.resize(bytes);
        }
    }
}

impl Drop for TemporaryStore {
    fn drop(&mut self) {
        let catalog = self.manager.current();
        for &id in &self.objects {
            self.sequences.temporary.release(id, None);
            catalog.statistics.release_private(id);
        }
    }
}
