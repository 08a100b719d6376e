//! LOCK TABLE, in PostgreSQL's eight [modes](LockMode).

use std::sync::Arc;
use std::time::Duration;

use sql_bind::{find_relation, name_parts};
use sql_catalog::{LockMode, Privileges, Table};
use sql_error::{SqlError, code};
use sqlparser::ast::{Lock, LockTableMode};

use crate::session::table_use::{Obstacle, altered_since_begin};
use crate::session::{Outcome, Session, done};

impl Session {
    pub(crate) async fn lock_tables(&mut self, lock: &Lock) -> Result<Outcome, SqlError> {
        self.require_block("LOCK TABLE")?;
        let mode = mode_of(lock);
        for target in &lock.tables {
            let parts = name_parts(&target.name)?;
            let mut locked = None;
            // Whoever it has waited for may have dropped the table, or given its name to another.
            let table = loop {
                let table = self.ddl().find_to_change(|catalog, view| find_relation(catalog, view, &parts)).await?;
                self.roles().require(table.securable(), needed_for(mode))?;
                if mode.is_weak() || locked.replace(table.id) == Some(table.id) {
                    break table;
                }
                self.lock_strongly(&table, mode, lock.nowait).await?;
            };
            for table in self.with_bases(table, mode)? {
                if !mode.is_weak() && locked != Some(table.id) {
                    self.lock_strongly(&table, mode, lock.nowait).await?;
                }
                self.lock_weakly(&table, if mode.is_weak() { mode } else { LockMode::AccessShare }, lock.nowait)
                    .await?;
            }
        }
        done("LOCK TABLE")
    }

    /// A table; or a view with all that it reads, which whoever reads for the view must be allowed to lock.
    fn with_bases(&mut self, table: Arc<Table>, mode: LockMode) -> Result<Vec<Arc<Table>>, SqlError> {
        let (catalog, mut all, mut next) = (self.catalog(), vec![table], 0);
        while let Some(view) = all.get(next).cloned() {
            next += 1;
            let reads = view.view.iter().filter(|_| view.is_plain_view()).flat_map(|query| &query.reads);
            for base in reads.filter_map(|read| catalog.table(read.table)) {
                let reader = if view.has_option("security_invoker") { self.view().user().id } else { view.owner };
                catalog.enabled_roles(reader, self.activity.database_id).require(base.securable(), needed_for(mode))?;
                if all.iter().all(|known| known.id != base.id) {
                    all.push(base.clone());
                }
            }
        }
        Ok(all)
    }

    async fn lock_weakly(&mut self, table: &Table, mode: LockMode, nowait: bool) -> Result<(), SqlError> {
        let (tables, modes) = ([table.id], [(table.id, mode)]);
        if !nowait {
            return self.use_tables(&tables, &modes).await;
        }
        if !self.shared.manager.current().explicit_locks.is_empty() {
            // This node may not have heard yet that one was released.
            self.shared.manager.release_explicit_locks(&[]).await?;
        }
        match self.try_use_tables(&tables, &modes).await? {
            None => Ok(()),
            Some(Obstacle::Altered(_)) if !self.shared.manager.is_locked(table.id).await? => {
                Err(altered_since_begin(table))
            }
            Some(_) => Err(not_available(table)),
        }
    }

    /// Takes an explicit lock. As in PostgreSQL, a snapshot that nothing has been read at is taken only afterwards.
    pub(super) async fn lock_strongly(&mut self, table: &Table, mode: LockMode, nowait: bool) -> Result<(), SqlError> {
        let patience = if nowait { Some(Duration::ZERO) } else { self.settings.timeouts().lock };
        let handle = self.open.handle.as_ref().expect("the statement in hand has begun the transaction");
        let request = self.report_wait((table.id, mode));
        let locked = self.open.locked.lock_explicitly(&self.shared, (table, mode), &handle.pin, patience);
        match self.wait_for_table(locked).await {
            Err(error) if nowait && error.code == code::LOCK_NOT_AVAILABLE => return Err(not_available(table)),
            locked => self.open.locked.join(locked?, request),
        }
        if self.calls.is_within() {
            // A routine reads at its caller's snapshot, which is moved if what that has read still holds.
            return Ok(handle.transaction.refresh_to_now().await?);
        }
        handle.transaction.renew_unused_snapshot();
        self.move_to_present().await
    }
}

/// Any one of these will do.
fn needed_for(mode: LockMode) -> Privileges {
    Privileges::of_letters(match mode {
        LockMode::AccessShare => "r",
        LockMode::RowExclusive => "awdD",
        _ => "wdD",
    })
}

fn mode_of(lock: &Lock) -> LockMode {
    match lock.lock_mode {
        Some(LockTableMode::AccessShare) => LockMode::AccessShare,
        Some(LockTableMode::RowShare) => LockMode::RowShare,
        Some(LockTableMode::RowExclusive) => LockMode::RowExclusive,
        Some(LockTableMode::ShareUpdateExclusive) => LockMode::ShareUpdateExclusive,
        Some(LockTableMode::Share) => LockMode::Share,
        Some(LockTableMode::ShareRowExclusive) => LockMode::ShareRowExclusive,
        Some(LockTableMode::Exclusive) => LockMode::Exclusive,
        Some(LockTableMode::AccessExclusive) | None => LockMode::AccessExclusive,
    }
}

fn not_available(table: &Table) -> SqlError {
    SqlError::new(code::LOCK_NOT_AVAILABLE, format!("could not obtain lock on relation \"{}\"", table.name))
}
