//! The errors of a connection to a publisher.

use std::fmt::Display;

use sql_error::SqlError;

const CONNECTION_FAILURE: &str = "08006";
const PROTOCOL_VIOLATION: &str = "08P01";

/// Whether the publisher was unreachable or went away, as opposed to refusing a command or sending nonsense.
pub fn is_connection_failure(error: &SqlError) -> bool {
    error.sqlstate() == CONNECTION_FAILURE
}

pub(crate) fn connection_failure(message: impl Into<String>) -> SqlError {
    SqlError::new(CONNECTION_FAILURE, message)
}

pub(crate) fn connection_lost(reason: impl Display) -> SqlError {
    connection_failure(format!("lost the connection to the publisher: {reason}"))
}

pub(crate) fn malformed(what: impl Display) -> SqlError {
    SqlError::new(PROTOCOL_VIOLATION, format!("invalid message from the publisher: {what}"))
}

pub(crate) fn unexpected(tag: u8) -> SqlError {
    malformed(format_args!("unexpected message type \"{}\"", tag.escape_ascii()))
}
