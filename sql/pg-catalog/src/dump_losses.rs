//! Keeps a dump under version 15 from silently losing what would make its restore behave differently.
//!
//! `pg_dumpall` shows warnings. `pg_dump` hides them, so it gets an error. Both are recognized by the settings that they
//! always make, because their application name can be overridden.

use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{ColumnDescriptor, Table};
use sql_context::PostgresVersion;
use sql_context::names::is_temporary_schema;
use sql_error::{SqlError, code};

use crate::printer::Printer;

/// The number of memberships that a warning names.
const NAMED_MAX: usize = 10;

const HINT: &str = "Use pg_dump or pg_dumpall 18, with PGOPTIONS='-c postgresql_version=18'.";

/// For a scan of a system table. In version 15, every member can become its role, and inherits by its own attribute.
pub fn warn_of_dump_losses(table: &SystemTable, context: impl FnOnce() -> Context) {
    let Some(context) = (table.name == "pg_auth_members").then(context).filter(is_old_dump) else { return };

    let mut lost = Vec::new();
    for member in context.catalog.roles() {
        for of in member.memberships.iter().filter(|of| of.forbids_set || member.inherits_by(of) != member.inherits) {
            lost.push(format!("\"{}\" in \"{}\"", member.name, context.catalog.role_name(of.role)));
        }
    }
    if lost.len() > NAMED_MAX {
        let more = lost.drain(NAMED_MAX..).count();
        lost.push(format!("and {more} more"));
    }

    if !lost.is_empty() {
        let message =
            format!("a dump for PostgreSQL 15 loses the SET and INHERIT options of memberships: {}", lost.join(", "));
        context.session.activity.warn(SqlError::new(code::WARNING, message).hint(HINT));
    }
}

/// For `pg_get_expr`, which `pg_dump` calls only for the tables that it dumps. Version 15 of it skips the generation
/// expression of an inheritance child if a parent has one.
pub(crate) fn check_expression(context: &Context, text: Option<&str>, table_id: u32) -> Result<(), SqlError> {
    let is_pg_dump = context.session.settings.changed("synchronize_seqscans") == Some("off") && is_old_dump(context);
    let Some(child) = context.catalog.table(table_id).filter(|table| is_pg_dump && !table.is_partition()) else {
        return Ok(());
    };
    let expression = |table: &Table, column: &ColumnDescriptor| {
        column.generated.as_ref().map(|own| Printer(context).expression(own, Some(table)))
    };

    for column in child.columns.iter().filter(|column| column.is_nameable()) {
        let Some(own) = expression(child, column).filter(|own| Some(own.as_str()) == text) else { continue };
        let parents = child.parents.iter().filter_map(|id| context.catalog.table(*id));
        if parents.filter_map(|parent| expression(parent, parent.column(&column.name)?)).any(|other| other != own) {
            let message = format!(
                "a dump for PostgreSQL 15 would give column \"{}\" of {} its parent's generation expression",
                column.name,
                context.name_in_schema(child.schema_id, &child.name)
            );
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message).hint(HINT));
        }
    }
    Ok(())
}

fn is_old_dump(context: &Context) -> bool {
    context.version() < PostgresVersion::V18
        && context.session.search_path.iter().all(|schema| schema.is_empty() || is_temporary_schema(schema))
}
