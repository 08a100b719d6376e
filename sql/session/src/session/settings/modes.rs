//! The settings that name the modes of a transaction.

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
        one_of(Self::ALL, |level| level.name, setting, value)
    }
}

/// Who yields in a conflict or a deadlock: the lower one. Source: CockroachDB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    Low,
    Normal,
    High,
}

impl Priority {
    /// The priority that is given as the value of a setting.
    pub fn parse(setting: &str, value: &str) -> Result<Priority, SqlError> {
        one_of([Priority::Low, Priority::Normal, Priority::High], Priority::name, setting, value)
    }

    fn name(self) -> &'static str {
        match self {
            Priority::Low => "low",
            Priority::Normal => "normal",
            Priority::High => "high",
        }
    }

    /// What ranges compare. It rises with each earlier attempt, but never to that of the next priority.
    pub fn rank(self, attempts: u32) -> u32 {
        const RISE_MAX: u32 = 1 << 16;
        match self {
            Priority::Low => 0,
            Priority::Normal => 1 + attempts.min(RISE_MAX),
            Priority::High => 2 + RISE_MAX + attempts.min(RISE_MAX),
        }
    }
}

fn one_of<T: Copy, const N: usize>(
    all: [T; N],
    name: fn(T) -> &'static str,
    setting: &str,
    value: &str,
) -> Result<T, SqlError> {
    all.into_iter().find(|each| name(*each).eq_ignore_ascii_case(value)).ok_or_else(|| {
        SqlError::new(code::INVALID_PARAMETER_VALUE, format!("invalid value for parameter \"{setting}\": \"{value}\""))
            .hint(format!("Available values: {}.", all.map(name).join(", ")))
    })
}

/// What BEGIN and SET TRANSACTION say of a transaction.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Modes {
    pub isolation: IsolationLevel,
    pub is_read_only: bool,
    /// Only shown: every snapshot is a safe one, so that none is waited for.
    pub is_deferrable: bool,
    pub priority: Priority,
}

impl Settings {
    /// The modes of transactions that do not say otherwise.
    pub fn default_modes(&self) -> Modes {
        let changed = |name| self.base.settings.changed(name).map(|value| (name, value));
        let is_on = |name| changed(name).is_some_and(|(_, value)| value == "on");
        Modes {
            isolation: changed("default_transaction_isolation")
                .and_then(|(name, value)| IsolationLevel::parse(name, value).ok())
                .unwrap_or(IsolationLevel::ALL[0]),
            is_read_only: is_on("default_transaction_read_only"),
            is_deferrable: is_on("default_transaction_deferrable"),
            priority: changed("default_transaction_priority")
                .and_then(|(name, value)| Priority::parse(name, value).ok())
                .unwrap_or(Priority::Normal),
        }
    }

    /// Has `transaction_isolation` and its kin say this. They only tell what the session knows, so no rollback restores them and no
    /// plan depends on them.
    pub fn show_modes(&mut self, modes: Modes) {
        let modes = [
            ("transaction_isolation", modes.isolation.name, IsolationLevel::ALL[0].name),
            ("transaction_read_only", if modes.is_read_only { "on" } else { "off" }, "off"),
            ("transaction_deferrable", if modes.is_deferrable { "on" } else { "off" }, "off"),
            ("transaction_priority", modes.priority.name(), Priority::Normal.name()),
        ];
        for (name, value, default) in modes {
            if self.base.settings.changed(name).unwrap_or(default) != value {
                Arc::make_mut(&mut self.base).settings.tell(name, value);
            }
        }
    }
}
