//! The modes of a transaction: its isolation level, its priority, and whether it only reads.
//!
//! The default is SERIALIZABLE. What the levels do is `txn`'s business; a transaction that changes a definition is serializable from
//! there on, whatever it has asked for.

use sql_context::settings::Modes;
use sql_error::{SqlError, code};
use sql_parser::TransactionMode;

use super::Session;

impl Session {
    /// Those of the transaction that is open, or would be.
    pub(super) fn modes(&self) -> Modes {
        self.open.modes.unwrap_or(self.settings.frequent().default_modes)
    }

    /// Takes in the modes of BEGIN or SET TRANSACTION. A later default is for transactions that begin later.
    pub(super) fn set_modes(&mut self, modes: &[TransactionMode]) -> Result<(), SqlError> {
        self.open.modes = Some(self.modes());
        modes.iter().try_for_each(|mode| self.set_mode(mode.setting, Some(mode.value)).map(drop))
    }

    /// Sets a mode of the open transaction by the name of its setting, to the default for `None`. Answers whether it is such a name.
    ///
    /// # Errors
    /// 22023 for a bad value; 25001 when it is too late.
    pub(super) fn set_mode(&mut self, name: &str, value: Option<&str>) -> Result<bool, SqlError> {
        let (old, defaults) = (self.modes(), self.settings.frequent().default_modes.as_settings());
        let Some((_, default)) = defaults.into_iter().find(|(mode, _)| *mode == name) else { return Ok(false) };
        let new = old.with(name, value.unwrap_or(default))?.unwrap_or(old);
        let too_late = match name {
            "transaction_deferrable" => Some("SET TRANSACTION [NOT] DEFERRABLE must be called"),
            _ if new.isolation != old.isolation => Some("SET TRANSACTION ISOLATION LEVEL must be called"),
            _ if new.priority != old.priority => Some("SET TRANSACTION PRIORITY must be called"),
            _ => (old.is_read_only && !new.is_read_only).then_some("transaction read-write mode must be set"),
        };
        if let Some(what) = too_late.filter(|_| self.open.statements > 0) {
            return Err(SqlError::new(code::ACTIVE_SQL_TRANSACTION, format!("{what} before any query")));
        }
        if let Some(handle) = &self.open.handle {
            if new.isolation != old.isolation {
                handle.transaction.set_isolation(new.isolation.runs_as);
            }
            if new.priority != old.priority {
                handle.transaction.set_priority(new.priority.rank(self.open.attempts));
            }
        }
        if let Some(imported) = self.open.imported_snapshot.as_mut().filter(|_| name == "transaction_read_only") {
            imported.may_write &= !new.is_read_only;
        }
        self.open.modes = Some(new);
        Ok(true)
    }

    /// Has the open transaction only read, or not, whatever it has done so far.
    pub(super) fn force_read_only(&mut self, is_read_only: bool) {
        self.open.modes = Some(Modes { is_read_only, ..self.modes() });
    }

    /// SET SESSION CHARACTERISTICS: for the transactions to come.
    pub(super) fn set_default_modes(&mut self, modes: &[TransactionMode]) -> Result<(), SqlError> {
        for &TransactionMode { setting, value } in modes {
            self.settings.set(&format!("default_{setting}"), Some(value), false, &mut self.parameter_changes)?;
        }
        Ok(())
    }
}
