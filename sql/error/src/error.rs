//! What a client is told when a statement fails.
//!
//! One error type, shaped like PostgreSQL's error response: SQLSTATE, message, detail, hint, position. There is exactly
//! one map from the errors of the transaction layer to SQLSTATE, and it stands in this file.
//!
//! Sources: PostgreSQL 15 manual, appendix A (error codes) and "Error and Notice Message Fields".

use std::fmt;
use std::panic::Location;

/// The SQLSTATE codes this crate answers with, named as in PostgreSQL's appendix A.
pub mod code {
    #![allow(missing_docs, reason = "the names are PostgreSQL's own")]
    pub const WARNING: &str = "01000";
    pub const PRIVILEGE_NOT_REVOKED: &str = "01006";
    pub const PRIVILEGE_NOT_GRANTED: &str = "01007";
    pub const INVALID_GRANT_OPERATION: &str = "0LP01";
    pub const FEATURE_NOT_SUPPORTED: &str = "0A000";
    pub const STACKED_DIAGNOSTICS_WITHOUT_HANDLER: &str = "0Z002";
    pub const CASE_NOT_FOUND: &str = "20000";
    pub const CARDINALITY_VIOLATION: &str = "21000";
    pub const DATA_EXCEPTION: &str = "22000";
    pub const STRING_DATA_RIGHT_TRUNCATION: &str = "22001";
    pub const NUMERIC_VALUE_OUT_OF_RANGE: &str = "22003";
    pub const ERROR_IN_ASSIGNMENT: &str = "22005";
    pub const INVALID_PARAMETER_VALUE: &str = "22023";
    pub const ARRAY_SUBSCRIPT_ERROR: &str = "2202E";
    pub const INVALID_REGULAR_EXPRESSION: &str = "2201B";
    pub const INVALID_TEXT_REPRESENTATION: &str = "22P02";
    pub const BAD_COPY_FILE_FORMAT: &str = "22P04";
    pub const SEQUENCE_LIMIT_EXCEEDED: &str = "2200H";
    pub const INVALID_TABLESAMPLE_ARGUMENT: &str = "2202H";
    pub const NOT_NULL_VIOLATION: &str = "23502";
    pub const RESTRICT_VIOLATION: &str = "23001";
    pub const FOREIGN_KEY_VIOLATION: &str = "23503";
    pub const EXCLUSION_VIOLATION: &str = "23P01";
    pub const INVALID_FOREIGN_KEY: &str = "42830";
    pub const UNIQUE_VIOLATION: &str = "23505";
    pub const CHECK_VIOLATION: &str = "23514";
    pub const INVALID_CURSOR_STATE: &str = "24000";
    pub const ACTIVE_SQL_TRANSACTION: &str = "25001";
    pub const READ_ONLY_SQL_TRANSACTION: &str = "25006";
    pub const NO_ACTIVE_SQL_TRANSACTION: &str = "25P01";
    pub const IN_FAILED_SQL_TRANSACTION: &str = "25P02";
    pub const TRANSACTION_TIMEOUT: &str = "25P04";
    pub const INVALID_SQL_STATEMENT_NAME: &str = "26000";
    pub const TRIGGERED_DATA_CHANGE_VIOLATION: &str = "27000";
    pub const INVALID_PASSWORD: &str = "28P01";
    pub const DEPENDENT_OBJECTS_STILL_EXIST: &str = "2BP01";
    pub const INVALID_AUTHORIZATION_SPECIFICATION: &str = "28000";
    pub const INVALID_CURSOR_NAME: &str = "34000";
    pub const FUNCTION_EXECUTED_NO_RETURN_STATEMENT: &str = "2F005";
    pub const INVALID_CATALOG_NAME: &str = "3D000";
    pub const INVALID_SCHEMA_NAME: &str = "3F000";
    pub const INVALID_SAVEPOINT_SPECIFICATION: &str = "3B001";
    pub const SERIALIZATION_FAILURE: &str = "40001";
    pub const STATEMENT_COMPLETION_UNKNOWN: &str = "40003";
    pub const DEADLOCK_DETECTED: &str = "40P01";
    pub const INSUFFICIENT_PRIVILEGE: &str = "42501";
    pub const RESERVED_NAME: &str = "42939";
    pub const DUPLICATE_FUNCTION: &str = "42723";
    pub const INVALID_FUNCTION_DEFINITION: &str = "42P13";
    pub const SYNTAX_ERROR: &str = "42601";
    pub const NAME_TOO_LONG: &str = "42622";
    pub const AMBIGUOUS_COLUMN: &str = "42702";
    pub const AMBIGUOUS_FUNCTION: &str = "42725";
    pub const DUPLICATE_ALIAS: &str = "42712";
    pub const AMBIGUOUS_ALIAS: &str = "42P09";
    pub const GROUPING_ERROR: &str = "42803";
    pub const WINDOWING_ERROR: &str = "42P20";
    pub const INVALID_RECURSION: &str = "42P19";
    pub const TOO_MANY_COLUMNS: &str = "54011";
    pub const TOO_MANY_ARGUMENTS: &str = "54023";
    pub const NULL_VALUE_NOT_ALLOWED: &str = "22004";
    pub const INVALID_FRAME_OFFSET: &str = "22013";
    pub const INVALID_ESCAPE_SEQUENCE: &str = "22025";
    pub const INVALID_ROW_COUNT_IN_LIMIT: &str = "2201W";
    pub const INVALID_ROW_COUNT_IN_OFFSET: &str = "2201X";
    pub const UNDEFINED_COLUMN: &str = "42703";
    pub const UNDEFINED_OBJECT: &str = "42704";
    pub const DUPLICATE_OBJECT: &str = "42710";
    pub const DUPLICATE_COLUMN: &str = "42701";
    pub const DATATYPE_MISMATCH: &str = "42804";
    pub const WRONG_OBJECT_TYPE: &str = "42809";
    pub const GENERATED_ALWAYS: &str = "428C9";
    pub const UNDEFINED_FUNCTION: &str = "42883";
    pub const UNDEFINED_TABLE: &str = "42P01";
    pub const UNDEFINED_PARAMETER: &str = "42P02";
    pub const DUPLICATE_CURSOR: &str = "42P03";
    pub const DUPLICATE_DATABASE: &str = "42P04";
    pub const DUPLICATE_PREPARED_STATEMENT: &str = "42P05";
    pub const DUPLICATE_SCHEMA: &str = "42P06";
    pub const DUPLICATE_TABLE: &str = "42P07";
    pub const INVALID_COLUMN_DEFINITION: &str = "42611";
    pub const INVALID_COLUMN_REFERENCE: &str = "42P10";
    pub const INVALID_CURSOR_DEFINITION: &str = "42P11";
    pub const INVALID_TABLE_DEFINITION: &str = "42P16";
    pub const INVALID_OBJECT_DEFINITION: &str = "42P17";
    pub const INDETERMINATE_DATATYPE: &str = "42P18";
    pub const CANNOT_COERCE: &str = "42846";
    pub const WITH_CHECK_OPTION_VIOLATION: &str = "44000";
    pub const DISK_FULL: &str = "53100";
    pub const IO_ERROR: &str = "58030";
    pub const UNDEFINED_FILE: &str = "58P01";
    pub const DATA_CORRUPTED: &str = "XX001";
    pub const TOO_MANY_CONNECTIONS: &str = "53300";
    pub const PROGRAM_LIMIT_EXCEEDED: &str = "54000";
    pub const STATEMENT_TOO_COMPLEX: &str = "54001";
    pub const OBJECT_NOT_IN_PREREQUISITE_STATE: &str = "55000";
    pub const OBJECT_IN_USE: &str = "55006";
    pub const LOCK_NOT_AVAILABLE: &str = "55P03";
    pub const OUT_OF_MEMORY: &str = "53200";
    pub const QUERY_CANCELED: &str = "57014";
    pub const ADMIN_SHUTDOWN: &str = "57P01";
    pub const SYSTEM_ERROR: &str = "58000";
    pub const RAISE_EXCEPTION: &str = "P0001";
    pub const NO_DATA_FOUND: &str = "P0002";
    pub const TOO_MANY_ROWS: &str = "P0003";
    pub const ASSERT_FAILURE: &str = "P0004";
    pub const INTERNAL_ERROR: &str = "XX000";
}

/// What helps when a transaction could not be serialized.
const TRY_AGAIN: &str = "Roll back, and try the transaction again.";

/// An error as the client sees it. The fields are reached through [`std::ops::Deref`].
#[derive(Clone, PartialEq, Eq)]
pub struct SqlError(Box<ErrorFields>);

/// The fields of a [`SqlError`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ErrorFields {
    /// SQLSTATE, five characters: what has happened, as far as this system acts on it.
    pub code: &'static str,
    /// The SQLSTATE that a routine has raised it with. Only handlers and the client go by that; see [`SqlError::sqlstate`].
    raised_as: Option<String>,
    /// What was expected and what was found, one sentence.
    pub message: String,
    /// More about this occurrence.
    pub detail: Option<String>,
    /// What to do about it.
    pub hint: Option<String>,
    /// Where in the statement's text: the character, counted from 1.
    pub position: Option<u32>,
    /// Where in the data or the work in hand.
    pub context: Option<String>,
    /// The schema of the table it is about.
    pub schema: Option<String>,
    /// That schema's OID, by which the session finds its name.
    pub schema_id: Option<u32>,
    /// The table it is about.
    pub table: Option<String>,
    /// The column it is about.
    pub column: Option<String>,
    /// The data type it is about.
    pub data_type: Option<String>,
    /// The constraint it is about.
    pub constraint: Option<String>,
    /// The function of PostgreSQL's that raises it, where drivers go by that.
    pub routine: Option<&'static str>,
    /// The place in our source that corresponds to `routine`.
    pub location: Option<&'static Location<'static>>,
    /// Executing the statement again may help, nothing of it having reached the client. Never leaves the session.
    pub retry: RetryScope,
    /// What stood in the way, as the layer below knows it: put in words by the session, and gone then.
    pub conflict: Option<Box<txn::Conflict>>,
    /// A key whose range is in an unreachable region. The session names its table and index.
    pub unavailable_key: Option<Box<[u8]>>,
    /// If an index or constraint that is not public has caused it, the OID of the table that a job is changing.
    pub unfinished_change: Option<u32>,
}

/// How much must be executed again for an error to go away.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RetryScope {
    /// Nothing helps.
    #[default]
    None,
    /// The statement, in the same transaction, which has refreshed its reads.
    Statement,
    /// The whole transaction.
    Transaction,
}

impl SqlError {
    /// An error with the given SQLSTATE and message.
    pub fn new(code: &'static str, message: impl Into<String>) -> Self {
        SqlError(Box::new(ErrorFields { code, message: message.into(), ..ErrorFields::default() }))
    }

    /// What RAISE makes, with any SQLSTATE.
    pub fn raised(sqlstate: &str, message: impl Into<String>) -> Self {
        let mut error = SqlError::new(code::RAISE_EXCEPTION, message);
        error.0.raised_as = Some(sqlstate.to_owned());
        error
    }

    /// The SQLSTATE that the client is told.
    pub fn sqlstate(&self) -> &str {
        self.raised_as.as_deref().unwrap_or(self.code)
    }

    /// Whether a statement may go on after this error. It may not if it must be retried, or if its transaction, its
    /// connection or the server has failed.
    pub fn is_recoverable(&self) -> bool {
        self.retry == RetryScope::None && !matches!(&self.code[..2], "08" | "40" | "57" | "58" | "XX")
    }

    /// 42501.
    pub fn denied(message: impl Into<String>) -> Self {
        SqlError::new(code::INSUFFICIENT_PRIVILEGE, message)
    }

    /// Something this system refuses by name.
    pub fn unsupported(what: impl fmt::Display) -> Self {
        SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("{what} is not supported"))
    }

    /// No cluster setting has this name.
    pub fn no_cluster_setting(name: &str) -> Self {
        SqlError::new(code::UNDEFINED_OBJECT, format!("unrecognized cluster setting \"{name}\""))
            .hint("SHOW CLUSTER SETTINGS lists them.")
    }

    /// The session has no cursor of this name.
    pub fn no_cursor(name: &str) -> Self {
        SqlError::new(code::INVALID_CURSOR_NAME, format!("cursor \"{name}\" does not exist"))
    }

    /// A prepared statement would now give other columns. Drivers know it by its routine, and prepare the statement again.
    pub fn changed_result() -> Self {
        SqlError::new(code::FEATURE_NOT_SUPPORTED, "cached plan must not change result type")
            .routine("RevalidateCachedQuery")
    }

    /// Something would write in a transaction that only reads.
    pub fn read_only(what: impl fmt::Display) -> Self {
        SqlError::new(code::READ_ONLY_SQL_TRANSACTION, format!("cannot execute {what} in a read-only transaction"))
    }

    /// A broken promise inside: never the client's fault.
    pub fn internal(what: impl fmt::Display) -> Self {
        SqlError::new(code::INTERNAL_ERROR, what.to_string())
    }

    /// A syntax error.
    pub fn syntax(message: impl Into<String>) -> Self {
        SqlError::new(code::SYNTAX_ERROR, message)
    }

    /// The statement was cancelled by its user.
    pub fn cancelled() -> Self {
        SqlError::new(code::QUERY_CANCELED, "canceling statement due to user request")
    }

    /// 57P01: the session ends, since somebody says so or its node stops.
    pub fn terminated() -> Self {
        SqlError::new(code::ADMIN_SHUTDOWN, "terminating connection due to administrator command")
    }

    /// 22012.
    pub fn division_by_zero() -> Self {
        Self::new("22012", "division by zero")
    }

    /// `lock_timeout` went by.
    pub fn lock_timeout() -> Self {
        SqlError::new(code::LOCK_NOT_AVAILABLE, "canceling statement due to lock timeout")
    }

    /// A statement was sent in a failed transaction.
    pub fn in_failed_transaction() -> Self {
        SqlError::new(
            code::IN_FAILED_SQL_TRANSACTION,
            "current transaction is aborted, commands ignored until end of transaction block",
        )
    }

    /// Adds a detail.
    #[must_use]
    pub fn detail(mut self, detail: impl Into<String>) -> Self {
        self.0.detail = Some(detail.into());
        self
    }

    /// Adds the source fields: PostgreSQL's name for the reporting function, and the caller's file and line.
    #[must_use]
    #[track_caller]
    pub fn routine(mut self, name: &'static str) -> Self {
        self.0.routine = Some(name);
        self.0.location = Some(Location::caller());
        self
    }

    /// Adds a hint.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hint = Some(hint.into());
        self
    }

    /// Adds the position in the statement's text, counted from 1.
    #[must_use]
    pub fn position(mut self, position: u32) -> Self {
        self.0.position = Some(position);
        self
    }

    /// Without a place, for an error in another text than the statement's.
    #[must_use]
    pub fn without_position(mut self) -> Self {
        self.0.position = None;
        self
    }

    /// Without its detail, for whoever may not see the values in it.
    #[must_use]
    pub fn without_detail(mut self) -> Self {
        self.0.detail = None;
        self
    }

    /// Adds a line on where it was met, below those that are there.
    #[must_use]
    pub fn context(mut self, context: impl Into<String>) -> Self {
        self.0.context = Some(self.0.context.take().into_iter().chain([context.into()]).collect::<Vec<_>>().join("\n"));
        self
    }

    /// Names the table.
    #[must_use]
    pub fn table(mut self, table: impl Into<String>) -> Self {
        self.0.table = Some(table.into());
        self
    }

    /// Names the table, and the OID of its schema.
    #[must_use]
    pub fn table_in(mut self, schema_id: u32, table: impl Into<String>) -> Self {
        self.0.schema_id = Some(schema_id);
        self.table(table)
    }

    /// Names the table's schema.
    #[must_use]
    pub fn schema(mut self, schema: impl Into<String>) -> Self {
        self.0.schema = Some(schema.into());
        self
    }

    /// Names the column.
    #[must_use]
    pub fn column(mut self, column: impl Into<String>) -> Self {
        self.0.column = Some(column.into());
        self
    }

    /// Names the data type.
    #[must_use]
    pub fn data_type(mut self, name: impl Into<String>) -> Self {
        self.0.data_type = Some(name.into());
        self
    }

    /// Names the constraint.
    #[must_use]
    pub fn constraint(mut self, constraint: impl Into<String>) -> Self {
        self.0.constraint = Some(constraint.into());
        self
    }

    /// 40001.
    fn in_conflict(conflict: Box<txn::Conflict>) -> Self {
        let message = format!("restart transaction: {}", conflict.what());
        SqlError::new(code::SERIALIZATION_FAILURE, message).hint(TRY_AGAIN).met(conflict)
    }

    fn met(mut self, conflict: Box<txn::Conflict>) -> Self {
        self.0.conflict = Some(conflict);
        self
    }

    /// The error with its message and its detail put in other words.
    #[must_use]
    pub fn reworded(mut self, reword: impl Fn(&str) -> String) -> Self {
        self.0.message = reword(&self.0.message);
        self.0.detail = self.0.detail.as_deref().map(reword);
        self
    }

    /// What stood in the way, if nobody has put it in words yet.
    pub fn take_conflict(&mut self) -> Option<Box<txn::Conflict>> {
        self.0.conflict.take()
    }

    /// Attributes it to an index or constraint that a job is adding to this table, or dropping from it.
    #[must_use]
    pub fn of_unfinished_change(mut self, table_id: u32) -> Self {
        if self.retry == RetryScope::None && matches!(&self.code[..2], "22" | "23" | "54" | "P0") {
            self.0.unfinished_change = Some(table_id);
        }
        self
    }

    /// The error to raise instead of handling this one, if the constraint behind it may never take effect.
    pub fn retry_after_change(&self) -> Option<SqlError> {
        let table_id = self.unfinished_change?;
        let message = "could not serialize access due to an unfinished schema change";
        let mut error = SqlError::new(code::SERIALIZATION_FAILURE, message)
            .detail(format!("The outcome depends on a constraint that is being added or dropped: {}.", self.message))
            .hint("Try the transaction again when the change has ended. See SHOW JOBS.");
        error.0.unfinished_change = Some(table_id);
        Some(error.retrying(RetryScope::Transaction))
    }

    /// Says how much to execute again.
    #[must_use]
    pub fn retrying(mut self, scope: RetryScope) -> Self {
        self.0.retry = scope;
        self
    }
}

/// The one map from the transaction layer to SQLSTATE.
impl From<txn::Error> for SqlError {
    fn from(error: txn::Error) -> Self {
        use txn::Error;
        let message = error.to_string();
        match error {
            Error::StatementRetry(conflict) => SqlError::in_conflict(conflict).retrying(RetryScope::Statement),
            Error::Retry(conflict) => SqlError::in_conflict(conflict).retrying(RetryScope::Transaction),
            Error::Deadlock(conflict) => SqlError::new(code::DEADLOCK_DETECTED, "deadlock detected")
                .hint(TRY_AGAIN)
                .met(conflict)
                .retrying(RetryScope::Transaction),
            Error::LockTimeout(conflict) => SqlError::lock_timeout().met(conflict),
            Error::KeyExists(_) => SqlError::new(code::UNIQUE_VIOLATION, message),
            Error::Ambiguous(_) => SqlError::new(code::STATEMENT_COMPLETION_UNKNOWN, message)
                .hint("Read what the transaction would have written before trying it again."),
            Error::Unavailable { missing_nodes, key, .. } => {
                let mut error = SqlError::new(code::SYSTEM_ERROR, message);
                error.0.unavailable_key = key;
                if missing_nodes.is_empty() {
                    return error;
                }
                let nodes: Vec<String> = missing_nodes.iter().map(u64::to_string).collect();
                error.detail(format!("No answer from node(s) {}.", nodes.join(", ")))
            }
            Error::DiskFull(_) => SqlError::new(code::DISK_FULL, message),
            Error::BelowGcThreshold { .. } => SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message),
            Error::TooLarge { .. } => SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message),
            Error::AsOfFuture { .. } => SqlError::new(code::INVALID_PARAMETER_VALUE, message),
            Error::ReadOnly => SqlError::new(code::READ_ONLY_SQL_TRANSACTION, message),
            Error::Clock(_) => SqlError::new(code::SYSTEM_ERROR, message),
            Error::Finished | Error::Refuted | Error::Internal(_) => SqlError::new(code::INTERNAL_ERROR, message),
        }
    }
}

impl std::ops::Deref for SqlError {
    type Target = ErrorFields;
    fn deref(&self) -> &ErrorFields {
        &self.0
    }
}

impl fmt::Debug for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for SqlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for SqlError {}

impl From<kv_types::zone::InvalidZone> for SqlError {
    fn from(error: kv_types::zone::InvalidZone) -> Self {
        match error {
            kv_types::zone::InvalidZone::Unsupported(_) => {
                SqlError::new(code::FEATURE_NOT_SUPPORTED, error.to_string())
            }
            _ => SqlError::new(code::INVALID_PARAMETER_VALUE, error.to_string()),
        }
    }
}

impl From<kv_types::version::FeatureGated> for SqlError {
    fn from(error: kv_types::version::FeatureGated) -> Self {
        SqlError::new(code::FEATURE_NOT_SUPPORTED, error.to_string())
            .hint("Finish the upgrade first. SHOW NODES lists the versions of each node.")
    }
}

/// As much of a text as a message shows: its first characters, and three dots if there are more.
pub fn shortened(text: &str, characters: usize) -> String {
    match text.char_indices().nth(characters) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
