//! The limits that a role can have. Each is stored as one of the role's settings.

use sql_error::{SqlError, code};

/// The value of a limit that does not apply.
pub const UNLIMITED: usize = usize::MAX;
/// The setting that names the role whose share another role uses.
pub const SHARED_WITH: &str = "role_limit.shared_with";

const CONFIGURATION_LIMIT_EXCEEDED: &str = "53400";

/// One of a role's limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Bytes of memory on a node.
    Memory,
    /// Bytes of temporary files on a node.
    TempFiles,
    /// Bytes of descriptors in the cluster. Only uncommitted and private ones are charged to a share.
    Definitions,
    /// Milliseconds for each statement.
    StatementTime,
    /// Prepared transactions in the cluster.
    PreparedTransactions,
    /// Ranges of the role's tables, beyond which it cannot split them.
    Ranges,
    /// The role's claim to CPU time and admission slots, relative to other roles.
    Weight,
}

/// Whether a setting, named in lower case, is about a role's limits.
pub fn is_role_limit(name: &str) -> bool {
    name == SHARED_WITH || Limit::ALL.iter().any(|limit| limit.name() == name)
}

/// Refuses a limit as a setting of a session or a routine, where it would have no effect.
///
/// # Errors
/// 55P02.
pub fn refuse_in_session(name: &str) -> Result<(), SqlError> {
    if !is_role_limit(&name.to_ascii_lowercase()) {
        return Ok(());
    }
    Err(SqlError::new("55P02", format!("parameter \"{name}\" can only be set with ALTER ROLE")))
}

impl Limit {
    /// All limits, in the order of their discriminants.
    pub const ALL: [Limit; 7] = [
        Limit::Memory,
        Limit::TempFiles,
        Limit::Definitions,
        Limit::StatementTime,
        Limit::PreparedTransactions,
        Limit::Ranges,
        Limit::Weight,
    ];

    /// The name of its setting.
    pub fn name(self) -> &'static str {
        match self {
            Limit::Memory => "role_limit.memory",
            Limit::TempFiles => "role_limit.temp_files",
            Limit::Definitions => "role_limit.definitions",
            Limit::StatementTime => "role_limit.statement_time",
            Limit::PreparedTransactions => "role_limit.prepared_transactions",
            Limit::Ranges => "role_limit.ranges",
            Limit::Weight => "role_limit.weight",
        }
    }

    /// Converts a number in the base unit of its setting.
    pub fn value_of_setting(self, number: usize) -> usize {
        match self {
            Limit::StatementTime if number == 0 => UNLIMITED,
            _ if self.is_size() => number.saturating_mul(1024),
            _ => number,
        }
    }

    /// The error for a role that would exceed this value: 53200 for memory, and otherwise 53400.
    pub fn refusal(self, role: &str, value: usize) -> SqlError {
        let value = if self.is_size() { format!("{} kB", value / 1024) } else { value.to_string() };
        let reason = format!("\"{role}\" would exceed {} ({value})", self.name());
        let error = match self {
            Limit::Memory => SqlError::new(code::OUT_OF_MEMORY, "out of memory").detail(format!("Role {reason}.")),
            _ => SqlError::new(CONFIGURATION_LIMIT_EXCEEDED, format!("role {reason}")),
        };
        error.hint("A superuser can raise the limit with ALTER ROLE. See pg_role_limits.")
    }

    /// How far a request may exceed the limit. A role without memory must still be able to parse ROLLBACK or DISCARD.
    pub(super) fn overdraft(self, request: usize) -> usize {
        if self == Limit::Memory && request <= 16 << 10 { 256 << 10 } else { 0 }
    }

    fn is_size(self) -> bool {
        matches!(self, Limit::Memory | Limit::TempFiles | Limit::Definitions)
    }
}
