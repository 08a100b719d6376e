//! Shorthands for the errors of this crate.

use sql_catalog::Table;
use sql_error::{SqlError, code};
use sqlparser::tokenizer::Location;

pub(crate) type Result<T, E = SqlError> = std::result::Result<T, E>;

/// Refuses the first of these clauses that is there.
pub(crate) fn refuse_any(clauses: &[(bool, &str)]) -> Result<()> {
    clauses.iter().find(|(is_there, _)| *is_there).map_or(Ok(()), |(_, name)| Err(SqlError::unsupported(name)))
}

pub(crate) fn fail<T>(code: &'static str, message: impl Into<String>) -> Result<T> {
    Err(SqlError::new(code, message))
}

/// The error for a part of a stored tree that the catalog no longer has.
pub(crate) fn missing(kind: &str) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, format!("a stored definition refers to a {kind} that does not exist"))
}

/// Gives an error a position in a statement's text, unless it has one.
pub(crate) fn placed(error: SqlError, text: &str, location: Location) -> SqlError {
    match sql_parser::position_of(text, location) {
        Some(position) if error.position.is_none() => error.position(position),
        _ => error,
    }
}

/// The error for a recursive query that names itself where it must not.
pub(crate) fn misplaced_recursion(name: &str, place: &str) -> SqlError {
    SqlError::new(code::INVALID_RECURSION, format!("recursive reference to query \"{name}\" must not appear {place}"))
}

/// The error for the name after ON CONFLICT ON CONSTRAINT.
pub(crate) fn missing_constraint(name: &str, table: &Table) -> SqlError {
    SqlError::new(code::UNDEFINED_OBJECT, format!("constraint \"{name}\" for table \"{}\" does not exist", table.name))
}
