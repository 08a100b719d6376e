//! Checks a table's row TTL whenever the table is written.
//!
//! The expiry is stored as text, so DDL that would change the meaning of a name in it is refused.

use kv_types::version::Feature;
use sql_bind::{Binder, Site};
use sql_catalog::definition::Reference;
use sql_catalog::{EXPIRATION_COLUMN, RowTtl, TableDescriptor};
use sql_error::{SqlError, code};
use sql_types::PgType;

use crate::context::Ddl;
use crate::definitions::{draft, functions};

const ROW_TTL: Feature = Feature::v6("row TTL");

pub(crate) fn check(ddl: &Ddl<'_>, table: &TableDescriptor) -> Result<(), SqlError> {
    if !table.options.iter().any(|(name, _)| RowTtl::has_option(name)) {
        return Ok(());
    }
    ddl.node.cluster.require(ROW_TTL)?;

    let invalid = |message: &str| SqlError::new(code::INVALID_PARAMETER_VALUE, message);
    let Some(ttl) = table.row_ttl() else {
        return Err(invalid("the options of row TTL need ttl_expire_after or ttl_expiration_expression")
            .hint("RESET (ttl) removes them all."));
    };
    if table.view.is_some() || ddl.catalog().is_temporary(table.schema_id) {
        return Err(SqlError::unsupported("row TTL on a materialized view or a temporary table"));
    }
    // A dump adds the key after the table.
    let old = ddl.table_by_id(table.id);
    if !table.has_primary_key && old.as_ref().is_none_or(|old| old.has_primary_key || old.row_ttl().is_none()) {
        let message = format!("rows of table \"{}\" do not expire until it has a primary key", table.name);
        ddl.activity.warn(SqlError::new(code::WARNING, message));
    }
    sql_extensions::pg_cron::check_schedule(ttl.cron)?;
    check_expiration_column(old.as_ref().map(|old| old.descriptor()), table)?;

    let Err(error) = check_expression(ddl, table, ttl.expression) else { return Ok(()) };
    if old.is_some_and(|old| old.row_ttl().is_some_and(|old| old.expression == ttl.expression)) {
        let message = format!("the ttl_expiration_expression of table \"{}\" would become invalid", table.name);
        return Err(SqlError::new(code::DEPENDENT_OBJECTS_STILL_EXIST, message)
            .detail(error.message.clone())
            .hint("RESET (ttl) first, and set it again afterwards."));
    }
    Err(SqlError::new(error.code, format!("invalid ttl_expiration_expression: {}", error.message)))
}

/// The column of `ttl_expire_after` changes only with that option.
fn check_expiration_column(old: Option<&TableDescriptor>, table: &TableDescriptor) -> Result<(), SqlError> {
    let Some(lifetime) = table.expire_after() else { return Ok(()) };
    if table.of_type.is_some() {
        return Err(SqlError::unsupported("ttl_expire_after on a typed table"));
    }

    let default = |table: &TableDescriptor| {
        let column = &table.columns[table.renewed_position()?];
        column.default.clone().filter(|_| !column.nullable)
    };
    let old = old.filter(|old| old.expire_after() == Some(lifetime));
    if default(table).is_some() && old.is_none_or(|old| default(old) == default(table)) {
        return Ok(());
    }

    let message = format!("cannot change column \"{EXPIRATION_COLUMN}\" of a table with ttl_expire_after");
    Err(SqlError::new(code::INVALID_TABLE_DEFINITION, message).hint("Change or reset the option instead."))
}

fn check_expression(ddl: &Ddl<'_>, table: &TableDescriptor, text: &str) -> Result<(), SqlError> {
    let (context, expression) = (ddl.context(), sql_parser::parse_expression(text)?);
    let mut binder = Binder::new(functions(&context), text, &[]);
    let (definition, bound) = binder.resolve_expression(&expression, Site::Expiry(&draft(table)))?;

    if bound.ty.base != PgType::TimestampTz {
        return Err(SqlError::new(code::DATATYPE_MISMATCH, "it must have the type timestamp with time zone"));
    }
    if definition.references().iter().any(|reference| !matches!(reference, Reference::OwnColumn(_))) {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "it may use only columns and built-in functions"));
    }
    Ok(())
}
