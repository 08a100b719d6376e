//! How a transaction comes to use a table, or to alter it, beside those who do the other.
//!
//! | it meets | and |
//! |---|---|
//! | a lock of LOCK TABLE in a mode that conflicts | waits, and goes on |
//! | a table that is being altered, or was since it began | begins anew if it has done nothing yet, else fails with 40001 |

use std::sync::Arc;
use std::time::Duration;

use sql_catalog::{Catalog, ExplicitLock, LockMode, Table, TableUse, dropped};
use sql_error::{RetryScope, SqlError, code};
use txn::Database;

use super::Session;
use super::plan::Planned;
use super::table_locks::TableLocks;

/// Why a table cannot be used now.
pub(super) enum Obstacle {
    Locked(ExplicitLock),
    /// It is being altered, or was since the transaction began.
    Altered(Arc<Table>),
}

impl Session {
    /// Notes that the transaction uses what a plan does; as [`Session::use_tables`].
    pub(crate) async fn use_planned(&mut self, planned: &Planned) -> Result<(), SqlError> {
        let pinned =
            self.open.handle.as_ref().filter(|handle| handle.ddl.is_none()).map(|handle| handle.catalog.version);
        debug_assert!(
            planned.catalog_version == 0 || pinned.is_none_or(|pinned| pinned == planned.catalog_version),
            "plan_follows_pin: planned by version {}, pinned {pinned:?}",
            planned.catalog_version
        );
        self.use_tables(&planned.tables, &planned.row_modes).await
    }

    /// Notes that the transaction reads tables, and locks or changes the rows of some.
    ///
    /// # Errors
    /// 40001 to be retried when one has changed since the transaction began; 55P03 when one stays locked.
    pub(crate) async fn use_tables(&mut self, tables: &[u32], row_modes: &[TableUse]) -> Result<(), SqlError> {
        loop {
            match self.try_use_tables(tables, row_modes).await? {
                Some(Obstacle::Locked(lock)) => Box::pin(self.wait_behind(&lock, row_modes)).await?,
                Some(Obstacle::Altered(table)) => return Err(Box::pin(self.restart_behind(&table)).await?),
                None => break,
            }
        }

        if let Some(handle) = &mut self.open.handle
            && let Some(access) = &mut handle.access.historical
        {
            let (session, is_nested) = (self.settings.base(), self.calls.is_within());
            Box::pin(access.check(&self.shared, &handle.transaction, &handle.catalog, session, tables, is_nested))
                .await?;
        }
        Ok(())
    }

    /// The same without waiting. Where there is an obstacle, nothing is noted.
    pub(super) async fn try_use_tables(
        &mut self,
        tables: &[u32],
        row_modes: &[TableUse],
    ) -> Result<Option<Obstacle>, SqlError> {
        let (Some(handle), locked) = (&mut self.open.handle, &self.open.locked) else { return Ok(None) };
        // Whoever locks a table waits for the transactions that use it already.
        let before = handle.pin.noted().len();
        tables.iter().for_each(|id| handle.pin.note((*id, LockMode::AccessShare)));
        row_modes.iter().for_each(|wanted| handle.pin.note(*wanted));
        let (used, new) = handle.pin.noted().split_at(before);
        if new.is_empty() {
            return Ok(None);
        }
        let current = self.shared.manager.current();
        let first_used: Vec<u32> =
            new.iter().filter(|(_, mode)| *mode == LockMode::AccessShare).map(|(id, _)| *id).collect();
        let obstacle =
            if let Some(lock) = current.explicit_locks.iter().find(|lock| locked.must_wait_for(lock, used, new)) {
                Some(Obstacle::Locked(lock.clone()))
            } else if handle.transaction.is_historical() {
                Box::pin(still_there(&self.shared.database, &handle.catalog, &current, &first_used))
                    .await?
                    .map(Obstacle::Altered)
            } else {
                let known = first_used.iter().filter(|id| !locked.contains(**id));
                let is_altered = |known: &&Arc<Table>| {
                    known.lock.is_some() || current.table(known.id).is_none_or(|now| now.version != known.version)
                };
                known.filter_map(|id| handle.catalog.table(*id)).find(is_altered).cloned().map(Obstacle::Altered)
            };
        if obstacle.is_some() {
            // The transaction may go on from a savepoint, and must then be stopped again.
            handle.pin.truncate(before);
        }
        Ok(obstacle)
    }

    /// Waits until a lock is gone. A transaction that has read nothing yet sees what its holder has written.
    async fn wait_behind(&mut self, lock: &ExplicitLock, row_modes: &[TableUse]) -> Result<(), SqlError> {
        let wanted = row_modes.iter().filter(|(table, _)| *table == lock.table).max();
        let _reported = self.report_wait(wanted.copied().unwrap_or((lock.table, LockMode::AccessShare)));
        self.wait_for_table(self.shared.manager.wait_released(lock, self.settings.timeouts().lock)).await?;
        if !self.calls.is_within() {
            self.open_handle().transaction.renew_unused_snapshot();
        }
        Ok(())
    }

    /// The error that has the transaction begin anew once nobody alters the table any more.
    async fn restart_behind(&mut self, table: &Table) -> Result<SqlError, SqlError> {
        // Whoever waits must not be waited for.
        if !self.open.explicit || self.open.statements == 0 {
            if let Some(handle) = self.open.handle.take() {
                handle.transaction.rollback().await;
            }
            let unlocked = self.shared.manager.wait_unlocked(table, self.settings.timeouts().lock);
            let _reported = self.report_wait((table.id, LockMode::AccessShare));
            self.wait_for_table(unlocked).await?;
        }
        Ok(altered_since_begin(table))
    }

    /// Locks an existing table against everybody else, so that this transaction can alter it.
    pub(crate) async fn lock_for_ddl(&mut self, table: &Table) -> Result<(), SqlError> {
        self.calls.refuse_if_in_use(table)?;
        let is_first = self.open.statements == 0 && !self.calls.is_within();
        let handle = self.open.handle.as_mut().expect("the statement in hand has begun the transaction");
        if handle.ddl.as_ref().is_some_and(|ddl| ddl.created.contains(&table.id)) {
            return Ok(());
        }
        if handle
            .catalog()
            .schema_by_id(table.schema_id)
            .is_some_and(|schema| schema.name == handle.view.temporary_schema)
        {
            // Nobody else can use it.
            return self.begin_ddl().await;
        }
        if self.open.locked.contains(table.id) {
            return self.take_in_locked(table.id).await;
        }
        Box::pin(self.lock_descriptor(table, self.settings.timeouts().lock)).await?;
        if is_first && self.open_handle().ddl.is_none() {
            // Nothing was done yet: a snapshot above the lock saves going over it again.
            let old = self.open.handle.take();
            self.discard(old).await;
            self.handle().await?;
        }
        self.take_in_locked(table.id).await
    }

    /// Takes the lock itself, after waiting so long at most for those in the way.
    pub(super) async fn lock_descriptor(&mut self, table: &Table, patience: Option<Duration>) -> Result<(), SqlError> {
        let (wanted, used) = ((table.id, LockMode::AccessExclusive), self.open_handle().pin.noted().to_vec());
        let request = self.report_wait(wanted);
        // Whoever has it by LOCK TABLE may want to alter it too, and must not find it locked for that.
        for lock in &self.shared.manager.current().explicit_locks {
            if self.open.locked.must_wait_for(lock, &used, &[wanted]) {
                self.wait_for_table(self.shared.manager.wait_released(lock, patience)).await?;
            }
        }
        self.open_handle().pin.note((table.id, LockMode::AccessShare));
        let handle = self.open.handle.as_ref().expect("the statement in hand has begun the transaction");
        let lock = TableLocks::ask(&self.shared, table.id);
        if let Err(error) = self.wait_for_table(lock.take(table, &handle.pin, patience)).await {
            self.open_handle().pin.truncate(used.len());
            // The lock may stand all the same: the answer to writing it was lost, or what should have removed it failed.
            lock.release().await;
            return Err(error);
        }
        self.open.locked.join(lock, request);
        Ok(())
    }

    /// Reads a locked table as it is now.
    ///
    /// # Errors
    /// 40001 when the lock was lost.
    pub(super) async fn take_in_locked(&mut self, table: u32) -> Result<(), SqlError> {
        self.begin_ddl().await?;
        let (handle, locked) = (self.open.handle.as_mut(), &self.open.locked);
        let handle = handle.expect("the statement in hand has begun the transaction");
        let ddl = handle.ddl.as_mut().ok_or_else(|| SqlError::internal("the catalog is changed unprepared"))?;
        // It may be set later than the transaction began.
        handle.transaction.set_lock_timeout(self.settings.timeouts().lock);
        let Some(lock) = ddl.writer.take_in(&handle.transaction, table).await? else { return Ok(()) };
        if lock.is_some_and(|lock| locked.holds(table, &lock)) {
            return Ok(());
        }
        let message = "restart transaction: the lock on a relation that it changes was lost";
        Err(SqlError::new(code::SERIALIZATION_FAILURE, message)
            .detail("The other nodes did not hear from this one for so long that they thought it dead.")
            .hint("Roll back, and try the transaction again."))
    }
}

/// Whether what a transaction of the past is to read is still there: the rows of a table that was dropped, truncated or rewritten
/// are cleared once their time is over. Gives a table that is being altered at the moment, for which to wait;
/// whoever wants to alter one from here on waits for the transaction.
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
        if now.is_some_and(|now| now.lock.is_some()) || !table.all_indexes().all(|index| has(index.index_id)) {
            return Ok(Some(table.clone()));
        }
    }
    Ok(None)
}

/// The error that has a transaction begin anew, with the table as it is now.
pub(super) fn altered_since_begin(table: &Table) -> SqlError {
    let message = format!("restart transaction: relation \"{}\" was altered since it began", table.name);
    let error = SqlError::new(code::SERIALIZATION_FAILURE, message);
    error.hint("Roll back, and try the transaction again.").retrying(RetryScope::Transaction)
}
