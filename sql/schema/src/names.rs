//! Resolves the names in DDL statements, and chooses schemas and names for new objects.

use std::sync::Arc;

use sql_bind::name_parts;
use sql_catalog::{Catalog, IndexDescriptor, Privileges, RelationRef, SchemaDescriptor, Table, pg_catalog};
use sql_context::SessionView;
use sql_context::names::{generated_name, is_temporary_schema};
use sql_error::{SqlError, code};
use sqlparser::ast;

/// The schema and name of a new permanent object. Requires CREATE on the schema.
pub(crate) fn place(catalog: &Catalog, view: &SessionView, name: &ast::ObjectName) -> Result<(u32, String), SqlError> {
    let (schema, own) = target_schema(catalog, view, name)?;
    catalog.enabled_in(view).require(schema.securable(), Privileges::CREATE)?;
    Ok((schema.id, own))
}

/// As [`place`], without the privilege.
pub(crate) fn target_schema<'c>(
    catalog: &'c Catalog,
    view: &SessionView,
    name: &ast::ObjectName,
) -> Result<(&'c SchemaDescriptor, String), SqlError> {
    let mut parts = name_parts(name)?;
    catalog.check_database_qualifier(view.database_id, &parts)?;
    let own = parts.pop().unwrap_or_default();
    let missing =
        |schema: &str| SqlError::new(code::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist"));
    let schema = match parts.pop() {
        Some(schema) => {
            if matches!(schema.as_str(), "pg_catalog" | "information_schema") {
                return Err(SqlError::denied(format!("permission denied to create \"{schema}.{own}\"")));
            }
            if schema == "pg_temp" || is_temporary_schema(&schema) {
                return Err(SqlError::unsupported("creating this in a temporary schema"));
            }
            catalog.schema(view.database_id, &schema).ok_or_else(|| missing(&schema))?
        }
        None => catalog
            .usable_path(view)
            .iter()
            .filter(|schema| **schema != view.temporary_schema)
            .find_map(|schema| catalog.schema(view.database_id, schema))
            .ok_or_else(|| SqlError::new(code::INVALID_SCHEMA_NAME, "no schema has been selected to create in"))?,
    };
    Ok((schema.as_ref(), own))
}

/// Requires the privilege to add a name to a schema. A session always has it on its temporary schema.
pub(crate) fn require_create(context: &pg_catalog::Context, schema_id: u32) -> Result<(), SqlError> {
    let schema = context.catalog.schema_by_id(schema_id).filter(|_| !context.catalog.is_temporary(schema_id));
    schema.map_or(Ok(()), |schema| context.roles().require(schema.securable(), Privileges::CREATE))
}

/// PostgreSQL's generated name `table_columns_label`, with a number appended if it is taken.
pub(crate) fn free_name(table: &str, columns: &str, label: &str, is_free: impl Fn(&String) -> bool) -> String {
    std::iter::once(label.to_owned())
        .chain((1..).map(|number| format!("{label}{number}")))
        .map(|label| generated_name(table, columns, &label))
        .find(is_free)
        .expect("the numbers do not end")
}

/// The error for a name that is in use.
pub(crate) fn exists_already(name: &str) -> SqlError {
    SqlError::new(code::DUPLICATE_TABLE, format!("relation \"{name}\" already exists"))
}

/// Resolves a relation name. Also returns the name for messages.
pub(crate) fn resolve(
    catalog: &Catalog,
    view: &SessionView,
    name: &ast::ObjectName,
) -> Result<(Option<RelationRef>, String), SqlError> {
    let parts = name_parts(name)?;
    let names: Vec<&str> = parts.iter().map(String::as_str).collect();
    Ok((catalog.resolve_for(view, &names)?, parts.join(".")))
}

/// Resolves the name of a table, or of an index together with its table.
///
/// # Errors
/// As [`sql_bind::find_table`].
pub fn table_or_index(
    catalog: &Catalog,
    view: &SessionView,
    name: &ast::ObjectName,
) -> Result<(Arc<Table>, Option<IndexDescriptor>), SqlError> {
    if let (Some(RelationRef::Index { table, index }), _) = resolve(catalog, view, name)?
        && let Some(table) = catalog.table(table)
    {
        return Ok((table.clone(), table.all_indexes().find(|known| known.id == index).cloned()));
    }
    Ok((sql_bind::find_table(catalog, view, &name_parts(name)?)?, None))
}

/// Refuses a name that a relation in the schema has.
pub(crate) fn check_relation_name(catalog: &Catalog, schema_id: u32, name: &str) -> Result<(), SqlError> {
    catalog.relation(schema_id, name).map_or(Ok(()), |_| Err(exists_already(name)))
}
