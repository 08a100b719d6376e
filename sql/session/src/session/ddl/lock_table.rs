//! LOCK TABLE. There are two ways to hold a table, where PostgreSQL has eight.
//!
//! | mode | held as by | others |
//! |---|---|---|
//! | ACCESS SHARE, ROW SHARE, ROW EXCLUSIVE | a statement that uses it | may not alter it, nor lock it in a stronger mode |
//! | the stronger ones | ALTER TABLE | may not use it at all, not even to read |

use sql_bind::{find_table, name_parts};
use sql_error::{SqlError, code};
use sqlparser::ast::{Lock, LockTableMode};

use crate::session::{Outcome, Session, done};

impl Session {
    pub(crate) async fn lock_tables(&mut self, lock: &Lock) -> Result<Outcome, SqlError> {
        use LockTableMode::{AccessShare, RowExclusive, RowShare};
        self.require_block("LOCK TABLE")?;
        let is_weak = matches!(lock.lock_mode, Some(AccessShare | RowShare | RowExclusive));
        if lock.nowait && !is_weak {
            return Err(SqlError::unsupported("LOCK TABLE … NOWAIT in a mode stronger than ROW EXCLUSIVE"));
        }
        for target in &lock.tables {
            let parts = name_parts(&target.name)?;
            if !is_weak {
                self.table_to_change(&parts).await?;
                continue;
            }
            let (_, catalog, view) = self.ddl();
            let table = find_table(&catalog, &view, &parts)?;
            if lock.nowait && table.lock.is_some() && !self.open.locked.contains(table.id) {
                let message = format!("could not obtain lock on relation \"{}\"", table.name);
                return Err(SqlError::new(code::LOCK_NOT_AVAILABLE, message));
            }
            self.use_tables(&[table.id]).await?;
        }
        done("LOCK TABLE")
    }
}
