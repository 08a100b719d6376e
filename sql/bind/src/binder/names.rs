//! Identifiers.

use std::sync::Arc;

use sql_catalog::{Catalog, RelationRef, Table};
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_types::unicode;
use sqlparser::ast::{Ident, ObjectName};

/// An identifier as PostgreSQL takes it: folded to lower case unless quoted.
pub fn normalize(ident: &Ident) -> String {
    match ident.quote_style {
        Some(_) => ident.value.clone(),
        None => unicode::lowercase(&ident.value),
    }
}

/// The parts of a possibly qualified name.
///
/// # Errors
/// 42601 for parts that are not identifiers.
pub fn name_parts(name: &ObjectName) -> Result<Vec<String>, SqlError> {
    name.0
        .iter()
        .map(|part| part.as_ident().map(normalize).ok_or_else(|| SqlError::syntax(format!("\"{name}\" is not a name"))))
        .collect()
}

/// The table or the materialized view of a possibly qualified name.
///
/// # Errors
/// As [`find_relation`]; 42809 for a plain view.
pub fn find_table(catalog: &Catalog, view: &SessionView, parts: &[String]) -> Result<Arc<Table>, SqlError> {
    let table = find_relation(catalog, view, parts)?;
    if table.is_plain_view() { Err(no_table(&table.name)) } else { Ok(table) }
}

fn no_table(name: &str) -> SqlError {
    SqlError::new(code::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a table"))
}

/// The table or the view of a possibly qualified name.
///
/// # Errors
/// 42P01 when there is no such relation, 42809 when it is of another kind; 3F000 for an unknown schema, 42501 for one that may not be used.
pub fn find_relation(catalog: &Catalog, view: &SessionView, parts: &[String]) -> Result<Arc<Table>, SqlError> {
    let names: Vec<&str> = parts.iter().map(String::as_str).collect();
    let name = || parts.join(".");
    match catalog.resolve_for(view, &names)? {
        Some(RelationRef::Table(id)) => catalog.table(id).cloned().ok_or_else(|| undefined_table(&name())),
        Some(_) => Err(no_table(&name())),
        None => Err(undefined_table(&name())),
    }
}

pub(super) fn undefined_table(name: &str) -> SqlError {
    SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"))
}
