//! Warns a dump of the objects that the catalogs of version 15 cannot describe, if their restore would behave differently.
//!
//! A dump is recognized by its empty search path, which `pg_dump` and `pg_dumpall` always set. The warning is no error,
//! because the owner of one table must not be able to stop the dumps of a database.

use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{ColumnDescriptor, Table};
use sql_context::PostgresVersion;
use sql_context::names::is_temporary_schema;
use sql_error::{SqlError, code};

use crate::printer::Printer;

/// The number of objects that a warning names.
const NAMED_MAX: usize = 10;

/// Sends the warnings for a scan of a system table.
pub fn warn_of_dump_losses(table: &SystemTable, context: impl FnOnce() -> Context) {
    let (what, find): (&str, fn(&Context) -> Vec<String>) = match table.name {
        "pg_auth_members" => ("the SET and INHERIT options of memberships", memberships),
        "pg_attrdef" => ("the generation expressions of inheritance children", own_expressions),
        _ => return,
    };

    let context = context();
    let is_dump = context.session.search_path.iter().all(|schema| schema.is_empty() || is_temporary_schema(schema));
    if !is_dump || context.version() >= PostgresVersion::V18 {
        return;
    }

    let mut lost = find(&context);
    if lost.len() > NAMED_MAX {
        let more = lost.drain(NAMED_MAX..).count();
        lost.push(format!("and {more} more"));
    }
    if !lost.is_empty() {
        let message = format!("a dump for PostgreSQL 15 loses {what}: {}", lost.join(", "));
        let hint = "Use pg_dump or pg_dumpall 18, with PGOPTIONS='-c postgresql_version=18'.";
        context.session.activity.warn(SqlError::new(code::WARNING, message).hint(hint));
    }
}

/// In version 15, every member can become its role, and inherits by its own attribute.
fn memberships(context: &Context) -> Vec<String> {
    let mut lost = Vec::new();
    for member in context.catalog.roles() {
        for of in member.memberships.iter().filter(|of| of.forbids_set || member.inherits_by(of) != member.inherits) {
            lost.push(format!("\"{}\" in \"{}\"", member.name, context.catalog.role_name(of.role)));
        }
    }
    lost
}

/// `pg_dump` 15 skips a child's expression if a parent has one. It keeps that of a partition.
fn own_expressions(context: &Context) -> Vec<String> {
    let expression = |table: &Table, column: &ColumnDescriptor| {
        column.generated.as_ref().map(|own| Printer(context).expression(own, Some(table)))
    };

    let mut lost = Vec::new();
    for child in context.tables().filter(|table| !table.parents.is_empty() && !table.is_partition()) {
        for column in child.columns.iter().filter(|column| column.generated.is_some() && column.is_nameable()) {
            let parents = child.parents.iter().filter_map(|id| context.catalog.table(*id));
            let mut inherited = parents.filter_map(|parent| expression(parent, parent.column(&column.name)?));
            if inherited.any(|text| Some(text) != expression(child, column)) {
                lost.push(format!(
                    "column \"{}\" of {}",
                    column.name,
                    context.name_in_schema(child.schema_id, &child.name)
                ));
            }
        }
    }
    lost
}
