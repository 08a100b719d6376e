//! Takes the table locks of a client's statement.
//!
//! | mode | held as | consensus rounds |
//! |---|---|---|
//! | up to ROW EXCLUSIVE | a use in the transaction's [`Pin`] | 0 |
//! | SHARE UPDATE EXCLUSIVE, for DDL | the same, and the table's object lock, which excludes other DDL | 0 |
//! | any other | an entry of the stored list: see [`TableLocks`] | 1 |
//!
//! A statement is planned before it locks. If a table has changed in between, the error has `RetryScope::Statement`.

use std::sync::Arc;
use std::time::Duration;

use sql_context::SessionBase;
use sql_error::{SqlError, code};
use txn::Transaction;

use crate::deadlock::unless_deadlocked;
use crate::manager::Requester;
use crate::mutation::{self, Mutant};
use crate::table_locks::{Request, has_job};
use crate::{Catalog, CatalogManager, CatalogWriter, LockMode, Pin, TableLocks, TableUse, keys};

/// The parts of a transaction that locking needs. Its methods fail with 55P03, 40P01 and 40001.
pub struct Locker<'a> {
    /// The session that waits.
    pub session: &'a SessionBase,
    /// Its transaction.
    pub transaction: &'a Transaction,
    /// The transaction's weak locks.
    pub pin: &'a mut Pin,
    /// Its strong locks.
    pub locks: &'a mut TableLocks,
    /// The limit of each wait; zero for NOWAIT.
    pub lock_timeout: Option<Duration>,
    /// Whether the statement belongs to a routine, whose caller may be using the snapshot.
    pub is_nested: bool,
}

impl Locker<'_> {
    /// Takes ACCESS SHARE on `tables`, and the weak modes of `row_modes`.
    pub async fn use_tables(&mut self, tables: &[u32], row_modes: &[TableUse]) -> Result<(), SqlError> {
        while let Some(wanted) = self.try_use(tables, row_modes)? {
            Box::pin(self.wait(wanted, false)).await?;
            if !self.is_nested {
                // A transaction that has read nothing yet sees the holder's writes.
                self.transaction.renew_unused_snapshot();
            }
        }
        Ok(())
    }

    /// Registers all uses, or none. Returns one that is blocked.
    fn try_use(&mut self, tables: &[u32], row_modes: &[TableUse]) -> Result<Option<TableUse>, SqlError> {
        let before = self.pin.noted().len();
        tables.iter().for_each(|id| self.pin.note((*id, LockMode::AccessShare)));
        row_modes.iter().for_each(|wanted| self.pin.note(*wanted));
        let (used, new) = self.pin.noted().split_at(before);
        if new.is_empty() {
            return Ok(None);
        }

        let current = self.pin.manager.current();
        let is_current = current.version == self.pin.committed().version
            || self.transaction.is_historical()
            || mutation::is(Mutant::WaiterKeepsPlan);
        let outcome = match new.iter().rfind(|wanted| self.locks.is_blocked(&current, used, **wanted)) {
            None if !is_current => {
                new.iter().try_for_each(|(id, _)| self.pin.check_current(*id, &current)).map(|()| None)
            }
            blocked => Ok(blocked.copied()),
        };
        if !matches!(outcome, Ok(None)) {
            self.pin.truncate(before);
        }
        outcome
    }

    /// Takes a strong mode, as LOCK TABLE does.
    pub async fn lock_tables(&mut self, tables: &[u32], mode: LockMode) -> Result<(), SqlError> {
        let manager = self.pin.manager.clone();
        let mut missing = Vec::from_iter(tables.iter().copied());
        missing.retain(|id| self.pin.committed().table(*id).is_some() && self.locks.granted_at(*id, mode).is_none());

        if let Some(&first) = missing.first() {
            let request = Request {
                manager: &manager,
                requester: Requester { activity: &self.session.activity, is_job: false },
                used: self.pin.noted(),
                pin: Some(self.pin.id),
                tables: &missing,
                mode,
                lock_timeout: self.lock_timeout,
            };
            let acquired = unless_deadlocked(&manager, self.session, self.locks.acquire(&request)).await;
            acquired
                .map_err(|error| explain_timeout(error, &manager.current(), first, "in use by other transactions"))?;
        }

        // A restarted transaction keeps its locks, but its new pin notices only later removals.
        let current = manager.current();
        self.locks.check_held(&current)?;
        tables.iter().try_for_each(|id| self.pin.check_current(*id, &current))
    }

    /// Locks committed tables so that `writer` may change them, and moves the snapshot as `alter_sees_all` requires.
    pub async fn lock_for_change(
        &mut self,
        writer: &mut CatalogWriter,
        tables: &[u32],
        mode: LockMode,
    ) -> Result<(), SqlError> {
        // Transactions of the previous release cannot adopt a new version of a table that they have used.
        let mode = if self.pin.manager.has_object_locks() { mode } else { LockMode::AccessExclusive };

        if mode >= LockMode::Share {
            self.lock_tables(tables, mode).await?;
        } else {
            for &table in tables {
                self.lock_definition(writer, (table, mode)).await?;
            }
        }
        if mode > LockMode::Share {
            writer.touch(self.transaction, tables, mode).await?;
        }

        // The wait may have outlasted the privileges that the statement was checked with.
        writer.check_roles(self.session)?;

        let snapshot = Some(self.transaction.read_timestamp());
        let is_behind =
            |id: &u32| snapshot < self.locks.granted_at(*id, mode) || self.pin.is_newer(*id, self.transaction);
        if tables.iter().any(is_behind) && !mutation::is(Mutant::AlterAtOldSnapshot) {
            self.transaction.refresh_to_now().await?;
        }
        Ok(())
    }

    /// Takes a table's object lock and a use. It never holds one while it waits for the other: their holders may need both.
    async fn lock_definition(&mut self, writer: &mut CatalogWriter, wanted: TableUse) -> Result<(), SqlError> {
        let table = wanted.0;
        loop {
            if !writer.has_locked(table) && self.is_blocked(&self.pin.manager.current(), wanted, true) {
                // An earlier attempt of the statement may have left the object lock.
                self.transaction.unlock_unreplicated(keys::object_lock_key(table)).await?;
            }
            self.wait(wanted, true).await?;

            let before = writer.clone();
            writer.lock_objects(self.transaction, &[table]).await?;
            if self.try_use(&[], &[wanted])?.is_none() {
                return Ok(());
            }
            *writer = before;
        }
    }

    fn is_blocked(&self, catalog: &Catalog, wanted: TableUse, is_ddl: bool) -> bool {
        self.locks.is_blocked(catalog, self.pin.noted(), wanted) || (is_ddl && has_job(catalog, wanted.0))
    }

    async fn wait(&self, (table, mode): TableUse, is_ddl: bool) -> Result<(), SqlError> {
        let manager = &self.pin.manager;
        let is_blocked = |catalog: &Catalog| self.is_blocked(catalog, (table, mode), is_ddl);
        if !is_blocked(&manager.current()) {
            return Ok(());
        }

        let shown = if is_ddl { LockMode::ShareUpdateExclusive } else { mode };
        let tables = [table];
        let freed = manager.wait_while(&is_blocked, &tables, self.lock_timeout);
        let waited = reported(manager, self.session, (table, shown), freed).await;
        waited.map_err(|error| explain_timeout(error, &manager.current(), table, "locked by another transaction"))
    }
}

impl CatalogManager {
    /// Runs a client's wait for the job that changes a table, so that deadlocks through it are found.
    ///
    /// # Errors
    /// 40P01, and those of `finished`.
    pub async fn wait_for_job<T>(
        self: &Arc<Self>,
        session: &SessionBase,
        table: u32,
        finished: impl Future<Output = Result<T, SqlError>>,
    ) -> Result<T, SqlError> {
        reported(self, session, (table, LockMode::ShareUpdateExclusive), finished).await
    }
}

async fn reported<T>(
    manager: &Arc<CatalogManager>,
    session: &SessionBase,
    wanted: TableUse,
    wait: impl Future<Output = Result<T, SqlError>>,
) -> Result<T, SqlError> {
    let _report = manager.report_wait(Requester { activity: &session.activity, is_job: false }, wanted);
    unless_deadlocked(manager, session, wait).await
}

fn explain_timeout(error: SqlError, catalog: &Catalog, table: u32, state: &str) -> SqlError {
    match catalog.table(table).filter(|_| error.code == code::LOCK_NOT_AVAILABLE) {
        Some(table) if has_job(catalog, table.id) => {
            error.detail(format!("Relation \"{}\" is being changed by a job.", table.name)).hint("See SHOW JOBS.")
        }
        Some(table) => error.detail(format!("Relation \"{}\" is {state}.", table.name)),
        None => error,
    }
}
