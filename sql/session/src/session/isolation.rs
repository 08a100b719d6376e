//! The modes of a transaction: its isolation level, and whether it only reads.
//!
//! The default is SERIALIZABLE. What the levels do is `txn`'s business; a transaction that changes a definition is serializable from
//! there on, whatever it has asked for.

use sql_error::{SqlError, code};
use sqlparser::ast::{self, TransactionIsolationLevel};

use super::Session;
use super::settings::IsolationLevel;

impl Session {
    /// The level of the transaction that is open, or would be.
    pub(super) fn isolation(&self) -> IsolationLevel {
        self.open.isolation.unwrap_or_else(|| self.settings.default_isolation())
    }

    /// Whether the transaction that is open, or would be, only reads.
    pub(super) fn is_read_only(&self) -> bool {
        self.open.read_only.unwrap_or_else(|| self.settings.read_only_by_default())
    }

    /// Takes in the modes of BEGIN or SET TRANSACTION.
    pub(super) fn set_modes(&mut self, modes: &[ast::TransactionMode]) -> Result<(), SqlError> {
        for mode in modes {
            match mode {
                ast::TransactionMode::AccessMode(access) => {
                    let read_only = *access == ast::TransactionAccessMode::ReadOnly;
                    if !read_only && self.open.statements > 0 && self.is_read_only() {
                        let message = "transaction read-write mode must be set before any query";
                        return Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, message));
                    }
                    self.open.read_only = Some(read_only);
                }
                ast::TransactionMode::IsolationLevel(level) => self.set_isolation(level_of(*level))?,
            }
        }
        Ok(())
    }

    /// Sets the level of the open transaction.
    pub(super) fn set_isolation(&mut self, level: IsolationLevel) -> Result<(), SqlError> {
        if level != self.isolation() {
            if self.open.statements > 0 {
                let message = "SET TRANSACTION ISOLATION LEVEL must be called before any query";
                return Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, message));
            }
            self.open.handle.iter().for_each(|handle| handle.transaction.set_isolation(level.runs_as));
        }
        self.open.isolation = Some(level);
        Ok(())
    }

    /// SET SESSION CHARACTERISTICS: for the transactions to come.
    pub(super) fn set_default_modes(&mut self, modes: &[ast::TransactionMode]) -> Result<(), SqlError> {
        for mode in modes {
            let (name, value) = match mode {
                ast::TransactionMode::AccessMode(access) => {
                    let read_only = *access == ast::TransactionAccessMode::ReadOnly;
                    ("default_transaction_read_only", if read_only { "on" } else { "off" })
                }
                ast::TransactionMode::IsolationLevel(level) => ("default_transaction_isolation", level_of(*level).name),
            };
            self.settings.set(name, Some(value), false, &mut self.parameter_changes)?;
        }
        Ok(())
    }
}

fn level_of(level: TransactionIsolationLevel) -> IsolationLevel {
    match level {
        TransactionIsolationLevel::Serializable => IsolationLevel::ALL[0],
        TransactionIsolationLevel::RepeatableRead | TransactionIsolationLevel::Snapshot => IsolationLevel::ALL[1],
        TransactionIsolationLevel::ReadCommitted => IsolationLevel::ALL[2],
        TransactionIsolationLevel::ReadUncommitted => IsolationLevel::ALL[3],
    }
}
