//! Locks the tables of a planned statement, and checks that its snapshot can read them.

use std::sync::Arc;

use sql_catalog::{Catalog, Locker, Table, TableUse, dropped, table_changed};
use sql_error::{SqlError, code};
use sql_schema::DdlState;
use txn::{Database, Isolation};

use super::Session;
use super::plan::{Plan, Planned};

impl Session {
    /// The transaction's locks and schema changes. REQUIRES: it has begun.
    pub(super) fn locker(&mut self) -> (Locker<'_>, &mut Option<DdlState>) {
        let handle = self.open.handle.as_mut().expect("the statement has begun the transaction");
        let locker = Locker {
            session: self.settings.base(),
            transaction: &handle.transaction,
            pin: &mut handle.pin,
            locks: &mut self.open.locked,
            lock_timeout: self.settings.timeouts().lock,
            is_nested: self.calls.is_within(),
        };
        (locker, &mut handle.ddl)
    }

    /// [`Session::use_tables`] for a plan.
    pub(crate) async fn use_planned(&mut self, planned: &Planned) -> Result<(), SqlError> {
        let pinned =
            self.open.handle.as_ref().filter(|handle| handle.ddl.is_none()).map(|handle| handle.catalog.version);
        debug_assert!(
            planned.catalog_version == 0 || pinned.is_none_or(|pinned| pinned == planned.catalog_version),
            "plan_follows_pin: planned by version {}, pinned {pinned:?}",
            planned.catalog_version
        );
        if planned.calls_routines {
            self.require_lease()?;
        }
        self.note_past_reads(&planned.past_reads);
        let is_query = matches!(planned.plan, Plan::Rows(_) | Plan::Cursor(_)) && planned.row_modes.is_empty();
        self.lock_and_cover(&planned.tables, &planned.row_modes, is_query).await
    }

    /// Registers whether the tables that a plan uses are all that its transaction will read.
    pub(super) fn declare_reads(&mut self, planned: &Planned, is_alone: bool) {
        // Temporary tables are not locked. A historical read may also check the tables of policies.
        let is_known = is_alone && planned.has_known_reads && self.temporary.is_none();
        if let Some(handle) = &mut self.open.handle {
            handle.pin.set_has_all_tables(is_known && handle.access.is_none());
        }
    }

    /// Prepares to read tables, and to lock or change the rows of some.
    ///
    /// # Errors
    /// As [`Locker::use_tables`] and [`sql_catalog::Pin::cover_tables`].
    pub(crate) async fn use_tables(&mut self, tables: &[u32], row_modes: &[TableUse]) -> Result<(), SqlError> {
        self.lock_and_cover(tables, row_modes, false).await
    }

    async fn lock_and_cover(&mut self, tables: &[u32], row_modes: &[TableUse], is_query: bool) -> Result<(), SqlError> {
        let Some(handle) = &self.open.handle else { return Ok(()) };
        if handle.access.is_some() {
            return Box::pin(self.use_past_tables(tables, row_modes)).await;
        }

        check_imported_snapshot(self, tables)?;
        if self.open.cut_off.is_some() && tables.iter().any(|id| handle.catalog.table(*id).is_some()) {
            self.require_lease()?;
        }

        let (mut locker, ddl) = self.locker();
        locker.use_tables(tables, row_modes).await?;

        let Locker { transaction, pin, is_nested, .. } = locker;
        if ddl.is_some() {
            pin.check_none_retained(tables)?;
        }
        if pin.needs_cover(transaction) {
            Box::pin(pin.cover_tables(transaction, tables, is_query && ddl.is_none())).await?;
        }

        // A routine may have built an index at a newer snapshot than that of its caller.
        if let Some(ddl) = ddl.as_ref().filter(|_| is_nested && transaction.isolation() == Isolation::ReadCommitted)
            && transaction.read_timestamp() < ddl.filled_at
            && ddl.fresh.iter().any(|(table, _)| tables.contains(table))
        {
            Box::pin(transaction.refresh_to_now()).await?;
        }
        Ok(())
    }

    async fn use_past_tables(&mut self, tables: &[u32], row_modes: &[TableUse]) -> Result<(), SqlError> {
        let as_of = self.open_handle().transaction.read_timestamp();
        let tables = &self.without_local_tables(tables, as_of)?;

        let pin = &self.open_handle().pin;
        let before = pin.noted().len();
        let first_used = Vec::from_iter(tables.iter().copied().filter(|id| !pin.has_used(*id)));
        if self.open.as_of.as_ref().is_none_or(|as_of| as_of.locks_tables) {
            self.locker().0.use_tables(tables, row_modes).await?;
        }

        let handle = self.open.handle.as_mut().expect("the statement has begun the transaction");
        let current = self.shared.manager.current();
        let outdated = still_there(&self.shared.database, &handle.catalog, &current, &first_used).await;
        if let Some(outdated) = outdated.transpose() {
            // The transaction may go on from a savepoint, and must then be stopped again.
            handle.pin.truncate(before);
            return Err(table_changed(&*outdated?));
        }

        self.check_historical_access(tables).await
    }
}

/// Refuses tables that the transaction would read at another time than that of its imported snapshot.
fn check_imported_snapshot(session: &Session, tables: &[u32]) -> Result<(), SqlError> {
    let Some(handle) = session.open.handle.as_ref().filter(|_| session.open.imported_snapshot.is_some()) else {
        return Ok(());
    };

    let is_new = |id: &u32| handle.ddl.as_ref().is_some_and(|ddl| ddl.created.contains(id));
    match tables.iter().filter(|id| !is_new(id)).find_map(|id| handle.catalog().table(*id)) {
        Some(table) => {
            let what = format!("using \"{}\" after CREATE TABLE AS in an imported snapshot", table.name);
            Err(SqlError::unsupported(what).hint("Read it before that statement, or in another transaction."))
        }
        None => Ok(()),
    }
}

/// Fails if the rows that a historical read needs have been garbage collected. Returns a table that has lost an index
/// since the statement was planned.
async fn still_there(
    database: &Database,
    past: &Catalog,
    current: &Catalog,
    tables: &[u32],
) -> Result<Option<Arc<Table>>, SqlError> {
    for table in tables.iter().filter_map(|id| past.table(*id)) {
        let now = current.table(table.id);
        let has = |index_id| now.is_some_and(|now| now.has_index_at(index_id));
        if !has(table.primary.index_id) {
            if dropped::is_kept(database, table.id, table.primary.index_id).await? {
                continue;
            }
            let message = format!("the rows that relation \"{}\" had at that time are gone", table.name);
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .detail("It was dropped, truncated or rewritten since, longer ago than its gc.ttlseconds."));
        }
        // One that has lost an index is planned for anew, without it.
        if !table.all_indexes().all(|index| has(index.index_id)) {
            return Ok(Some(table.clone()));
        }
    }
    Ok(None)
}
