//! Identifiers, and the relations and collations that they name.

use std::sync::Arc;

use sql_catalog::{Catalog, RelationRef, Table, pg_catalog};
use sql_context::{ObjectClass, SessionView};
use sql_error::{SqlError, code};
use sql_types::{Collation, PgType, unicode};
use sqlparser::ast::{Expr as Ast, Ident, ObjectName};

use crate::errors::{Result, fail};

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

pub(crate) fn undefined_table(name: &str) -> SqlError {
    SqlError::new(code::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"))
}

/// The collation that a COLLATE clause names for values of a type.
///
/// # Errors
/// 42704 for an unknown collation, 42804 for a type that has none.
pub fn find_collation(catalog: &Catalog, session: &SessionView, name: &ObjectName, ty: PgType) -> Result<Collation> {
    let found = catalog.find_object(session, ObjectClass::Collation, &name_parts(name)?)?;
    let collation = Collation::from_oid(found.id);
    match check_collatable(ty) {
        // Released programs give these to any type, where they have no effect.
        Err(_) if collation.is_standard() => Ok(Collation::Default),
        checked => checked.map(|()| collation),
    }
}

pub(crate) fn check_collatable(ty: PgType) -> Result<()> {
    if ty.or_text().is_collatable() {
        return Ok(());
    }
    fail(code::DATATYPE_MISMATCH, format!("collations are not supported by type {ty}"))
}

/// The relation that a statement writes.
pub(crate) fn find_target(catalog: &Catalog, session: &SessionView, name: &ObjectName) -> Result<Arc<Table>> {
    let parts = name_parts(name)?;
    find_relation(catalog, session, &parts).map_err(|error| {
        let schema = parts.iter().nth_back(1).map_or("pg_catalog", String::as_str);
        match parts.last().and_then(|last| pg_catalog::table(schema, last)) {
            Some(table) if error.code == code::UNDEFINED_TABLE && !table.is_searched_last() => {
                SqlError::unsupported(format!("writing to the system catalog \"{}\"", table.name))
            }
            _ if error.code == code::INVALID_SCHEMA_NAME => undefined_table(&parts.join(".")),
            _ => error,
        }
    })
}

/// The position of a column that a statement names as a target.
pub fn find_column(table: &Table, name: &str) -> Result<usize, SqlError> {
    let missing = || {
        SqlError::new(
            code::UNDEFINED_COLUMN,
            format!("column \"{name}\" of relation \"{}\" does not exist", table.name),
        )
    };
    table.position(name).ok_or_else(missing)
}

/// What stands within parentheses.
pub(crate) fn unnested(mut expr: &Ast) -> &Ast {
    while let Ast::Nested(inner) = expr {
        expr = inner;
    }
    expr
}

/// The function that tells which command a MERGE has applied to a row.
pub(crate) const MERGE_ACTION: &str = "merge_action";
