//! Clauses of other databases, which the parser reads and PostgreSQL does not have.
//!
//! They are refused: a statement that passed over one would write other rows than were meant, as `DELETE FROM t LIMIT 1` would delete all.

use sql_error::SqlError;
use sqlparser::ast;

/// Refuses a statement that has such a clause.
///
/// # Errors
/// 42601, as PostgreSQL's.
pub fn refuse_foreign(statement: &ast::Statement) -> Result<(), SqlError> {
    let found = match statement {
        ast::Statement::Insert(insert) => first(&[
            (insert.or.is_some(), "OR"),
            (insert.ignore, "IGNORE"),
            (insert.replace_into, "REPLACE"),
            (insert.priority.is_some(), "PRIORITY"),
            (insert.partitioned.is_some() || !insert.after_columns.is_empty(), "PARTITION"),
            (!insert.assignments.is_empty(), "SET"),
            (insert.insert_alias.is_some(), "AS"),
            (insert.output.is_some(), "OUTPUT"),
        ]),
        ast::Statement::Update(update) => first(&[
            (update.or.is_some(), "OR"),
            (update.output.is_some(), "OUTPUT"),
            (!update.order_by.is_empty(), "ORDER"),
            (update.limit.is_some(), "LIMIT"),
        ]),
        ast::Statement::Delete(delete) => first(&[
            (!delete.tables.is_empty(), "FROM"),
            (delete.output.is_some(), "OUTPUT"),
            (!delete.order_by.is_empty(), "ORDER"),
            (delete.limit.is_some(), "LIMIT"),
        ]),
        ast::Statement::Truncate(truncate) => {
            first(&[(truncate.partitions.is_some(), "PARTITION"), (truncate.on_cluster.is_some(), "ON")])
        }
        _ => None,
    };
    match found {
        Some(word) => Err(SqlError::syntax(format!("syntax error at or near \"{word}\""))),
        None => Ok(()),
    }
}

fn first(clauses: &[(bool, &'static str)]) -> Option<&'static str> {
    clauses.iter().find(|(is_there, _)| *is_there).map(|(_, word)| *word)
}
