//! The settings that name an isolation level.

use std::sync::Arc;

use sql_error::{SqlError, code};
use txn::Isolation;

use super::Settings;

/// A level that may be asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IsolationLevel {
    /// As settings have it.
    pub name: &'static str,
    pub runs_as: Isolation,
}

impl IsolationLevel {
    /// The strongest first.
    pub const ALL: [IsolationLevel; 4] = [
        IsolationLevel { name: "serializable", runs_as: Isolation::Serializable },
        IsolationLevel { name: "repeatable read", runs_as: Isolation::RepeatableRead },
        IsolationLevel { name: "read committed", runs_as: Isolation::ReadCommitted },
        IsolationLevel { name: "read uncommitted", runs_as: Isolation::ReadCommitted },
    ];

    /// The level that is given as the value of a setting.
    pub fn parse(setting: &str, value: &str) -> Result<IsolationLevel, SqlError> {
        Self::ALL.into_iter().find(|level| level.name.eq_ignore_ascii_case(value)).ok_or_else(|| {
            SqlError::new(
                code::INVALID_PARAMETER_VALUE,
                format!("invalid value for parameter \"{setting}\": \"{value}\""),
            )
            .hint(format!("Available values: {}.", Self::ALL.map(|level| level.name).join(", ")))
        })
    }
}

impl Settings {
    /// The level of transactions that do not say otherwise.
    pub fn default_isolation(&self) -> IsolationLevel {
        let name = "default_transaction_isolation";
        let level = self.base.settings.changed(name).and_then(|value| IsolationLevel::parse(name, value).ok());
        level.unwrap_or(IsolationLevel::ALL[0])
    }

    /// Has `transaction_isolation` and `transaction_read_only` say this. They only tell what the session knows, so no rollback
    /// restores them and no plan depends on them.
    pub fn show_modes(&mut self, level: IsolationLevel, is_read_only: bool) {
        let modes = [
            ("transaction_isolation", level.name, IsolationLevel::ALL[0].name),
            ("transaction_read_only", if is_read_only { "on" } else { "off" }, "off"),
        ];
        for (name, value, default) in modes {
            if self.base.settings.changed(name).unwrap_or(default) != value {
                Arc::make_mut(&mut self.base).settings.tell(name, value);
            }
        }
    }
}
