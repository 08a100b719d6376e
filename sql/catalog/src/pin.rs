//! A transaction's view of the committed catalog.
//!
//! Each statement adopts the node's newest catalog, which may be newer than the transaction's snapshot.
//!
//! Invariant (`snapshot_covers_index`): no statement reads an index at a snapshot older than the index. Otherwise:
//!
//! ```text
//!   snapshot at 10 ─▶ another session builds an index at 11 ─▶ a scan of the index at 10 finds no rows
//! ```
//!
//! The snapshot is refreshed if possible. If not, a query does without new secondary indexes, and all else fails.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use sql_context::activity::Activity;
use sql_error::{RetryScope, SqlError, code};
use txn::{Expiration, Isolation, LeasedReads, ScanRequest, Timestamp, Transaction};

use crate::manager::{ALWAYS_OLDER, PinId, PinRecord};
use crate::mutation::{self, Mutant};
use crate::queued_use::QueuedUse;
use crate::{Catalog, CatalogManager, CatalogWriter, Descriptor, LockMode, PrivateObjects, Table, TableUse, keys};

/// Registers the tables that an open transaction uses, until it is dropped.
pub struct Pin {
    /// The session's private objects, which its schema changes start from.
    pub private: Option<Arc<PrivateObjects>>,
    pub(crate) manager: Arc<CatalogManager>,
    /// Its identity, by which a running statement locks sequences.
    pub id: PinId,
    /// The lock that a statement has waited for. It keeps the statement's turn while that is planned again.
    pub(crate) turn: Option<QueuedUse>,
    /// The catalog of the current statement, without the transaction's own changes.
    committed: Arc<Catalog>,
    /// At or above the commit timestamp of `committed`.
    committed_at: Timestamp,
    /// A catalog that is no newer than the snapshot.
    at_snapshot: Arc<Catalog>,
    /// Tables whose secondary indexes are hidden unless `at_snapshot` has them.
    hidden: BTreeSet<u32>,
    /// Partitions whose concurrent detach began while the transaction was using them. Its reads must stay repeatable.
    retained_partitions: BTreeSet<u32>,
    /// `hidden` has grown since the last adoption.
    must_adopt: bool,
    /// Shared with each [`FrozenCatalog`].
    freezes: Option<Arc<()>>,
    /// A copy of the registered uses, which needs no mutex.
    noted: Vec<TableUse>,
    /// A copy of [`PinRecord::has_all_tables`].
    has_all_tables: bool,
    /// When the catalog of the first use was known to be the newest.
    read_at: Timestamp,
    expiration: Expiration,
    /// Every table lock since `read_at` has rewritten its descriptor. Those of the previous release do not.
    has_object_locks: bool,
}

/// Keeps a [`Pin`] from adopting newer catalogs, until it is dropped.
pub struct FrozenCatalog {
    _count: Arc<()>,
}

impl Pin {
    /// Pins the node's current catalog for a transaction that is about to begin.
    pub fn new(manager: &Arc<CatalogManager>, by: &Arc<Activity>) -> Pin {
        let mut pins = manager.pins.lock();
        let id = PinId(pins.next);
        pins.next += 1;
        pins.open.insert(id, PinRecord::new(by.clone()));

        let committed = manager.current();
        Pin {
            private: None,
            manager: manager.clone(),
            id,
            turn: None,
            at_snapshot: committed.clone(),
            committed,
            committed_at: pins.first_read_at,
            hidden: BTreeSet::new(),
            retained_partitions: BTreeSet::new(),
            must_adopt: false,
            freezes: None,
            noted: Vec::new(),
            has_all_tables: false,
            read_at: pins.read_at,
            has_object_locks: pins.has_object_locks,
            expiration: pins.expiration.clone(),
        }
    }

    /// The catalog of the current statement, without the transaction's own changes.
    pub fn committed(&self) -> &Arc<Catalog> {
        &self.committed
    }

    /// A writer for the transaction's first schema change.
    pub fn writer(&self) -> CatalogWriter {
        let mut writer = CatalogWriter::new(&self.manager, self.committed.clone());
        if let Some(private) = &self.private {
            writer.catalog = private.over(&self.committed);
        }
        writer
    }

    /// Moves to the node's newest catalog. Returns the catalog to plan by, if that has changed.
    pub fn adopt(&mut self, transaction: &Transaction) -> Option<Arc<Catalog>> {
        let is_current = self.manager.version() == self.committed.version && !self.must_adopt;
        if is_current || self.freezes.as_ref().is_some_and(|count| Arc::strong_count(count) > 1) {
            return None;
        }

        // At READ COMMITTED the snapshot goes back when a routine returns or a cursor is resumed.
        if transaction.isolation() != Isolation::ReadCommitted && !self.is_ahead_of(transaction) {
            self.at_snapshot = self.committed.clone();
            self.hidden.clear();
        }

        let pins = self.manager.pins.lock();
        let previous = std::mem::replace(&mut self.committed, self.manager.current());
        self.committed_at = pins.first_read_at;
        if pins.open.get(&self.id).is_none_or(|record| record.uses(|_| true).next().is_none()) {
            self.read_at = pins.read_at;
            self.expiration = pins.expiration.clone();
        }
        drop(pins);

        self.must_adopt = false;
        if transaction.isolation() != Isolation::ReadCommitted && !mutation::is(Mutant::DetachHidesReadRows) {
            let used = self.noted.iter().map(|(id, _)| *id).filter(|id| !is_detach_pending(&previous, *id));
            self.retained_partitions.extend(used.filter(|id| is_detach_pending(&self.committed, *id)));
        }

        let mut catalog = self.without_hidden_indexes();
        for id in &self.retained_partitions {
            let catalog = Arc::make_mut(&mut catalog);
            catalog.retained_partitions.insert(*id);
            // No cached plan fits it.
            catalog.version = 0;
        }
        Some(catalog)
    }

    /// Checks that none of these tables has a retained partition. The catalog of a transaction with DDL retains none.
    ///
    /// # Errors
    /// 40001.
    pub fn check_none_retained(&self, tables: &[u32]) -> Result<(), SqlError> {
        let partitions = self.retained_partitions.iter().filter_map(|id| self.committed.table(*id));
        let mut parents = partitions.filter_map(|partition| self.committed.partition_parent(partition));
        parents.find(|parent| tables.contains(&parent.id)).map_or(Ok(()), |parent| Err(table_changed(parent)))
    }

    /// Keeps the current catalog for a DDL statement and the routines that it calls.
    pub fn freeze(&mut self) -> FrozenCatalog {
        FrozenCatalog { _count: self.freezes.get_or_insert_default().clone() }
    }

    /// Whether the catalog may be newer than the transaction's snapshot.
    pub fn is_ahead_of(&self, transaction: &Transaction) -> bool {
        self.committed.version != self.at_snapshot.version && transaction.read_timestamp() < self.committed_at
    }

    /// Whether a table may have changed after the snapshot.
    pub(crate) fn is_newer(&self, table: u32, transaction: &Transaction) -> bool {
        self.is_ahead_of(transaction) && version_of(&self.at_snapshot, table) != version_of(&self.committed, table)
    }

    /// Fails if `current` has another version of a table than the statement was planned with.
    pub(crate) fn check_current(&self, table: u32, current: &Catalog) -> Result<(), SqlError> {
        match self.committed.table(table) {
            Some(known) if version_of(current, table) != Some(known.version) => {
                Err(table_changed(known).retrying(RetryScope::Statement))
            }
            _ => Ok(()),
        }
    }

    /// Whether [`Pin::cover_tables`] has anything to do.
    pub fn needs_cover(&self, transaction: &Transaction) -> bool {
        (!self.hidden.is_empty() || self.is_ahead_of(transaction)) && !mutation::is(Mutant::IndexNewerThanSnapshot)
    }

    /// Establishes `snapshot_covers_index` for the tables of a statement. Only a query `may_hide` indexes.
    ///
    /// # Errors
    /// 40001. With [`RetryScope::Statement`], planning the statement again helps.
    pub async fn cover_tables(
        &mut self,
        transaction: &Transaction,
        tables: &[u32],
        may_hide: bool,
    ) -> Result<(), SqlError> {
        let committed = self.committed.clone();
        for table in tables.iter().filter_map(|id| committed.table(*id)) {
            if self.hidden.contains(&table.id) && !may_hide {
                return Err(table_changed(table));
            }
            if self.is_newer(table.id, transaction) {
                // A historical read must not find rows that its definition of the table cannot decode.
                transaction.commit_not_before(self.committed_at);
                self.cover_table(transaction, table, may_hide).await?;
            }
        }
        Ok(())
    }

    async fn cover_table(&mut self, transaction: &Transaction, table: &Table, may_hide: bool) -> Result<(), SqlError> {
        let old = self.at_snapshot.table(table.id).cloned();
        let has_rows = old.as_ref().is_some_and(|old| has_same_rows(old, table)) && self.keeps_partitions(table);
        let has_indexes = self.hidden.contains(&table.id)
            || old.as_ref().is_some_and(|old| table.indexes.iter().all(|index| can_read(old, index.index_id)));
        if table.is_plain_view() || (has_rows && has_indexes) {
            return Ok(());
        }

        if transaction.try_refresh_to_now().await? {
            assert!(!self.is_ahead_of(transaction), "snapshot_covers_index: a refresh stayed below the catalog");
            return Ok(());
        }
        if transaction.isolation() == Isolation::ReadCommitted {
            return Err(table_changed(table).retrying(RetryScope::Statement));
        }
        if has_rows && may_hide {
            self.hidden.insert(table.id);
            self.must_adopt = true;
            return Err(table_changed(table).retrying(RetryScope::Statement));
        }

        // As in PostgreSQL, a table is empty before its creation. A bulk load may have left rows there, though.
        if old.is_none() && self.is_empty_at(table, transaction.read_timestamp()).await? {
            return Ok(());
        }
        Err(table_changed(table))
    }

    /// Whether the rows that a partitioned table had at the snapshot are still where its bounds say. A new partition
    /// takes over keys from the default one.
    fn keeps_partitions(&self, table: &Table) -> bool {
        let (old, new) = (&self.at_snapshot, &self.committed);
        let is_lost =
            |id| is_detach_pending(new, id) && !is_detach_pending(old, id) && !self.retained_partitions.contains(&id);
        !table.is_partitioned()
            || mutation::is(Mutant::SnapshotOutlivesBounds)
            || (old.children_are_in(new, table.id)
                && !old.children(table.id).any(|child| is_lost(child.id))
                && (old.default_partition(table.id).is_none() || new.children_are_in(old, table.id)))
    }

    async fn is_empty_at(&self, table: &Table, snapshot: Timestamp) -> Result<bool, SqlError> {
        let past = self.manager.database.begin(txn::TxnOptions { as_of: Some(snapshot), ..Default::default() })?;
        let (start, end) = table.span();

        let mut next = Some(ScanRequest { max_rows: 1, ..ScanRequest::over(start, end) });
        while let Some(request) = next {
            let page = past.scan(&request).await?;
            if !page.rows.is_empty() {
                return Ok(false);
            }
            next = page.resume.map(|rest| request.resumed(rest));
        }
        Ok(true)
    }

    fn without_hidden_indexes(&self) -> Arc<Catalog> {
        let mut catalog = self.committed.clone();
        for id in &self.hidden {
            let Some((old, new)) = self.at_snapshot.table(*id).zip(self.committed.table(*id)) else { continue };
            let mut table = new.descriptor().clone();
            table.indexes.retain(|index| can_read(old, index.index_id));

            let catalog = Arc::make_mut(&mut catalog);
            catalog.insert(Descriptor::Table(Box::new(table)));
            // No cached plan fits it.
            catalog.version = 0;
        }
        catalog
    }

    /// The times at which a new pin's catalog is known to have been the newest.
    pub fn known_current(&self) -> RangeInclusive<Timestamp> {
        self.committed_at..=self.read_at
    }

    /// Whether the lease that it was taken under reaches a snapshot.
    pub fn covers(&self, snapshot: Timestamp) -> bool {
        snapshot <= self.expiration.get()
    }

    /// Whether the transaction has used a table.
    pub fn has_used(&self, table: u32) -> bool {
        self.noted.contains(&(table, LockMode::AccessShare))
    }

    /// The registered uses, oldest first.
    pub fn noted(&self) -> &[TableUse] {
        &self.noted
    }

    /// All its locks, including those on sequences.
    pub fn locks(&self) -> Vec<TableUse> {
        self.manager.pins.lock().open.get(&self.id).into_iter().flat_map(PinRecord::granted).collect()
    }

    /// The keys to verify beyond the lease: the descriptors in use, unless the commit verifies them.
    ///
    /// A writer also relies on the descriptor of its `database`, which says whether changes must be recorded. The creation of a
    /// slot does not wait for a node without a lease (`slot_starts_at_snapshot`).
    pub fn leased_reads(&self, database: u32, is_verified: impl Fn(u32) -> bool) -> LeasedReads {
        let used = self.noted.iter().filter(|(id, mode)| *mode == LockMode::AccessShare && !is_verified(*id));
        let mut keys = Vec::with_capacity(self.noted.len() + 2);
        keys.extend(used.map(|(id, _)| keys::descriptor_key(*id)));
        if let Some(record) = self.manager.pins.lock().open.get(&self.id) {
            let drawn = record.sequences.keys().filter(|(_, mode)| *mode == LockMode::RowExclusive).map(|(id, _)| *id);
            let shared = drawn.filter(|id| self.committed.sequence(*id).is_some() && !is_verified(*id));
            keys.extend(shared.map(keys::descriptor_key));
        }
        keys.extend((!keys.is_empty() && !self.has_object_locks).then(keys::explicit_locks_key));

        let writes = self.noted.iter().any(|(_, mode)| mode.conflicts_with(LockMode::Share));
        keys.extend(writes.then(|| keys::descriptor_key(database)));
        LeasedReads { keys, read_at: self.read_at, expiration: self.expiration.clone() }
    }

    /// Registers that the transaction reads at this timestamp, or later.
    pub fn reads_from(&self, snapshot: Timestamp) {
        if let Some(record) = self.manager.pins.lock().open.get_mut(&self.id) {
            record.snapshot = Some(snapshot);
        }
    }

    /// Registers whether the transaction will read no tables but those that it uses now.
    pub fn set_has_all_tables(&mut self, has_all_tables: bool) {
        if std::mem::replace(&mut self.has_all_tables, has_all_tables) != has_all_tables
            && let Some(record) = self.manager.pins.lock().open.get_mut(&self.id)
        {
            record.has_all_tables = has_all_tables;
        }
    }

    /// Stops holding back garbage collection, because a durable record protects all that the transaction reads.
    pub fn forget_snapshot(&self) {
        if let Some(record) = self.manager.pins.lock().open.get_mut(&self.id) {
            record.snapshot = None;
        }
    }

    /// Registers the uses that are not registered yet.
    pub(crate) fn note(&mut self, uses: impl Iterator<Item = TableUse>) {
        /// With more uses, as on a partitioned table, a linear search for each would take quadratic time.
        const SEARCHES_MAX: usize = 32;

        let before = self.noted.len();
        let mut known = (uses.size_hint().0 > SEARCHES_MAX).then(|| BTreeSet::from_iter(self.noted.iter().copied()));
        for table in uses {
            if known.as_mut().map_or_else(|| !self.noted.contains(&table), |known| known.insert(table)) {
                self.noted.push(table);
            }
        }

        if self.noted.len() > before
            && let Some(record) = self.manager.pins.lock().open.get_mut(&self.id)
        {
            record.tables.extend(self.noted[before..].iter().map(|table| (*table, self.committed.version)));
        }
    }

    /// Makes every stored request wait for all uses but the first `count`, which have passed some.
    pub(crate) fn backdate(&self, count: usize) {
        if let Some(record) = self.manager.pins.lock().open.get_mut(&self.id) {
            record.tables[count..].iter_mut().for_each(|(_, since)| *since = ALWAYS_OLDER);
        }
    }

    /// Withdraws all uses but the first `count`.
    pub fn truncate(&mut self, count: usize) {
        self.withdraw(count, |_| true);
    }

    /// Releases the locks of a subtransaction, which began with `count` uses.
    ///
    /// A serializable transaction keeps ACCESS SHARE. Its reads still count, and their verification would not notice
    /// that the table was truncated or rewritten.
    pub fn roll_back_to(&mut self, count: usize, isolation: Isolation) {
        self.turn = None;
        self.withdraw(count, |mode| mode != LockMode::AccessShare || isolation != Isolation::Serializable);
    }

    fn withdraw(&mut self, count: usize, is_meant: impl Fn(LockMode) -> bool) {
        if count >= self.noted.len() {
            return;
        }
        self.noted.extract_if(count.., |(_, mode)| is_meant(*mode)).for_each(drop);

        let mut pins = self.manager.pins.lock();
        let Some(record) = pins.open.get_mut(&self.id) else { return };
        let oldest = record.tables.extract_if(count.., |((_, mode), _)| is_meant(*mode)).map(|(_, since)| since).min();
        self.manager.uses_ended(&pins, oldest);
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        let mut pins = self.manager.pins.lock();
        let record = pins.open.remove(&self.id);
        self.manager.uses_ended(&pins, record.iter().flat_map(|record| record.uses(|_| true)).map(|(_, since)| since));
        drop(pins);
    }
}

/// The error for a transaction that cannot go on with a table's new definition.
pub fn table_changed(table: &Table) -> SqlError {
    let message = format!("restart transaction: relation \"{}\" was altered since it began", table.name);
    let error = SqlError::new(code::SERIALIZATION_FAILURE, message);
    error.hint("Roll back, and try the transaction again.").retrying(RetryScope::Transaction)
}

fn version_of(catalog: &Catalog, table: u32) -> Option<u64> {
    catalog.table(table).map(|table| table.version)
}

fn is_detach_pending(catalog: &Catalog, table: u32) -> bool {
    catalog.table(table).is_some_and(|table| table.is_detach_pending)
}

fn can_read(table: &Table, index_id: u32) -> bool {
    table.indexes.iter().any(|index| index.index_id == index_id)
}

/// Whether rows from the time of `old` are valid rows of `new`. Plans rely on NOT NULL and on partition bounds.
fn has_same_rows(old: &Table, new: &Table) -> bool {
    let mut required = new.columns.iter().filter(|column| !column.nullable);
    old.primary.index_id == new.primary.index_id
        && (!new.is_partition() || (&old.parents, &old.partition_bound) == (&new.parents, &new.partition_bound))
        && (keeps_labels(old, new) || mutation::is(Mutant::SnapshotOutlivesRegion))
        && required.all(|column| old.column_by_id(column.id).map_or(column.missing.is_some(), |old| !old.nullable))
}

/// Whether no enum has lost a label. A dropped region is empty now, but may have rows at an older snapshot.
fn keeps_labels(old: &Table, new: &Table) -> bool {
    old.types.iter().all(|old| {
        let Some(new) = new.types.iter().find(|new| new.id == old.id) else { return true };
        // Both lists are in key order.
        let mut remaining = new.labels().iter();
        old.labels().iter().all(|label| remaining.any(|kept| kept.id == label.id))
    })
}
