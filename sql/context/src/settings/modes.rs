//! The settings that name the modes of a transaction.

use sql_error::{SqlError, code};
use txn::Isolation;

use super::boolean;

/// A level that may be asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IsolationLevel {
    /// As settings have it.
    pub name: &'static str,
    /// The level that it gets, which may be a stronger one.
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
    fn parse(setting: &str, value: &str) -> Result<IsolationLevel, SqlError> {
        one_of(Self::ALL, |level| level.name, setting, value)
    }
}

/// Who yields in a conflict or a deadlock: the lower one. Source: CockroachDB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// Yields to all others.
    Low,
    /// The default.
    Normal,
    /// Yields to none of the others.
    High,
}

impl Priority {
    /// The priority that is given as the value of a setting.
    fn parse(setting: &str, value: &str) -> Result<Priority, SqlError> {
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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Modes {
    /// `transaction_isolation`.
    pub isolation: IsolationLevel,
    /// `transaction_read_only`.
    pub is_read_only: bool,
    /// `transaction_deferrable`. Only shown: every snapshot is a safe one, so that none is waited for.
    pub is_deferrable: bool,
    /// `transaction_priority`.
    pub priority: Priority,
}

impl Default for Modes {
    fn default() -> Self {
        Modes {
            isolation: IsolationLevel::ALL[0],
            is_read_only: false,
            is_deferrable: false,
            priority: Priority::Normal,
        }
    }
}

impl Modes {
    /// The names of their settings, each with its value as SHOW prints it.
    pub fn as_settings(self) -> [(&'static str, &'static str); 4] {
        let on_or_off = |is_on| if is_on { "on" } else { "off" };
        [
            ("transaction_isolation", self.isolation.name),
            ("transaction_read_only", on_or_off(self.is_read_only)),
            ("transaction_deferrable", on_or_off(self.is_deferrable)),
            ("transaction_priority", self.priority.name()),
        ]
    }

    /// The same with the mode of such a setting changed; `None` if there is no such mode.
    ///
    /// # Errors
    /// 22023 for a bad value.
    pub fn with(self, name: &str, value: &str) -> Result<Option<Modes>, SqlError> {
        Ok(Some(match name {
            "transaction_isolation" => Modes { isolation: IsolationLevel::parse(name, value)?, ..self },
            "transaction_read_only" => Modes { is_read_only: boolean(name, value)?, ..self },
            "transaction_deferrable" => Modes { is_deferrable: boolean(name, value)?, ..self },
            "transaction_priority" => Modes { priority: Priority::parse(name, value)?, ..self },
            _ => return Ok(None),
        }))
    }
}
