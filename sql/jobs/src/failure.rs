//! A job's errors: which are retried, and how they are stored.

use serde::{Deserialize, Serialize};
use sql_error::{RetryScope, SqlError, code, known_sqlstate};

/// Whether the same work may succeed later. Errors raised by user routines never count, whatever their SQLSTATE.
pub(crate) fn is_transient(error: &SqlError) -> bool {
    const TRANSIENT: [&str; 7] = [
        code::SERIALIZATION_FAILURE,
        code::STATEMENT_COMPLETION_UNKNOWN,
        code::DEADLOCK_DETECTED,
        code::LOCK_NOT_AVAILABLE,
        code::SYSTEM_ERROR,
        code::DISK_FULL,
        code::ADMIN_SHUTDOWN,
    ];
    error.retry != RetryScope::None || TRANSIENT.contains(&error.code)
}

/// The fields of a [`SqlError`] that reach the client, except its position: a job parses no statement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StoredError {
    #[serde(rename = "sqlstate")]
    sqlstate: String,
    /// Whether a routine chose the SQLSTATE.
    #[serde(rename = "is_raised")]
    is_raised: bool,
    #[serde(rename = "message")]
    message: String,
    #[serde(rename = "detail")]
    detail: Option<String>,
    #[serde(rename = "hint")]
    hint: Option<String>,
    #[serde(rename = "context")]
    context: Option<String>,
    #[serde(rename = "schema")]
    schema: Option<String>,
    #[serde(rename = "table")]
    table: Option<String>,
    #[serde(rename = "column")]
    column: Option<String>,
    #[serde(rename = "constraint")]
    constraint: Option<String>,
    #[serde(rename = "schema_id")]
    schema_id: Option<u32>,
    #[serde(rename = "data_type", default, skip_serializing_if = "Option::is_none")]
    data_type: Option<String>,
}

impl From<&SqlError> for StoredError {
    fn from(error: &SqlError) -> Self {
        StoredError {
            sqlstate: error.sqlstate().to_owned(),
            is_raised: error.code == code::RAISE_EXCEPTION,
            message: error.message.clone(),
            detail: error.detail.clone(),
            hint: error.hint.clone(),
            context: error.context.clone(),
            schema: error.schema.clone(),
            table: error.table.clone(),
            column: error.column.clone(),
            constraint: error.constraint.clone(),
            schema_id: error.schema_id,
            data_type: error.data_type.clone().filter(|name| !name.is_empty()),
        }
    }
}

impl From<StoredError> for SqlError {
    fn from(stored: StoredError) -> Self {
        let mut error = match known_sqlstate(&stored.sqlstate) {
            Some(code) if !stored.is_raised => SqlError::new(code, stored.message),
            _ => SqlError::raised(&stored.sqlstate, stored.message),
        };
        if let (Some(schema_id), Some(table)) = (stored.schema_id, &stored.table) {
            error = error.table_in(schema_id, table);
        }

        let fields: [(Option<String>, fn(SqlError, String) -> SqlError); 8] = [
            (stored.detail, SqlError::detail),
            (stored.hint, SqlError::hint),
            (stored.context, SqlError::context),
            (stored.schema, SqlError::schema),
            (stored.table, SqlError::table),
            (stored.column, SqlError::column),
            (stored.constraint, SqlError::constraint),
            (stored.data_type, SqlError::data_type),
        ];
        for (value, set) in fields {
            if let Some(value) = value {
                error = set(error, value);
            }
        }
        error
    }
}
