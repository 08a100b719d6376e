//! LOCK TABLE. There are two ways to hold a table, where PostgreSQL has eight.
//!
//! | mode | held as by | others |
//! |---|---|---|
//! | ACCESS SHARE, ROW SHARE, ROW EXCLUSIVE | a statement that uses it | may not alter it, nor lock it in a stronger mode |
//! | the stronger ones | ALTER TABLE | may not use it at all, not even to read |
//!
//! A stronger mode takes its turn among the definitions of its database, as ALTER TABLE does. So with NOWAIT it also fails while
//! another transaction changes a definition there, or holds another table in such a mode.

use std::time::Duration;

use sql_bind::{find_table, name_parts};
use sql_catalog::Privileges;
use sql_error::{SqlError, code};
use sqlparser::ast::{Lock, LockTableMode};

use crate::session::transaction::altered_since_begin;
use crate::session::{Outcome, Session, done};

/// How long NOWAIT waits for its turn among the definitions: one that has just ended may not have released its locks yet.
const CATALOG_PATIENCE: Option<Duration> = Some(Duration::from_millis(250));

impl Session {
    pub(crate) async fn lock_tables(&mut self, lock: &Lock) -> Result<Outcome, SqlError> {
        use LockTableMode::{AccessShare, RowExclusive, RowShare};
        self.require_block("LOCK TABLE")?;
        let is_weak = matches!(lock.lock_mode, Some(AccessShare | RowShare | RowExclusive));
        for target in &lock.tables {
            let parts = name_parts(&target.name)?;
            let table = self.find_to_change(|catalog, view| find_table(catalog, view, &parts)).await?;
            let letters = match lock.lock_mode {
                Some(AccessShare) => "r",
                Some(RowExclusive) => "awdD",
                _ => "wdD",
            };
            self.roles().require(table.securable(), Privileges::of_letters(letters))?;
            match (is_weak, lock.nowait) {
                (true, nowait) => self.lock_weakly(&parts, nowait).await?,
                (false, false) => self.locked_table(table.id).await.map(|_| ())?,
                (false, true) => match self.try_lock_strongly(&parts).await {
                    Err(error) if error.code == code::LOCK_NOT_AVAILABLE => return Err(not_available(&parts)),
                    locked => locked?,
                },
            }
        }
        done("LOCK TABLE")
    }

    async fn lock_weakly(&mut self, parts: &[String], nowait: bool) -> Result<(), SqlError> {
        let (_, catalog, view) = self.ddl();
        let id = find_table(&catalog, &view, parts)?.id;
        if !nowait {
            return self.use_tables(&[id]).await;
        }
        let Some(table) = self.try_use_tables(&[id]).await? else { return Ok(()) };
        Err(if self.shared.manager.is_locked(id).await? { not_available(parts) } else { altered_since_begin(&table) })
    }

    async fn try_lock_strongly(&mut self, parts: &[String]) -> Result<(), SqlError> {
        self.handle().await?.transaction.set_lock_timeout(CATALOG_PATIENCE);
        let table = self.find_to_change(|catalog, view| find_table(catalog, view, parts)).await?;
        // Its turn comes first: a table that it had locked without getting its turn would stay locked past a savepoint.
        self.begin_ddl().await?;
        self.lock_for_ddl_within(&table, Some(Duration::ZERO)).await?;
        let gone = || SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", table.name));
        self.table_by_id(table.id).map(|_| ()).ok_or_else(gone)
    }
}

fn not_available(parts: &[String]) -> SqlError {
    SqlError::new(code::LOCK_NOT_AVAILABLE, format!("could not obtain lock on relation \"{}\"", parts.join(".")))
}
