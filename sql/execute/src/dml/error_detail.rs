//! The row values that a constraint violation may show.
//!
//! Privileges are checked where the error is raised, because an exception handler can read the detail too. They are
//! checked again when the error leaves code that ran as another role.

use sql_catalog::pg_catalog::Context;
use sql_catalog::{Catalog, ColumnDescriptor, EnabledRoles, Privileges, RelationRef, Table};
use sql_context::interrupt::guarded;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_pg_catalog::Printer;
use sql_types::{Datum, to_text};

/// PostgreSQL's limit for each value of a failing row.
const MAX_SHOWN_BYTES: usize = 64;

/// Removes the detail of an error that was raised as another role, unless the caller may read all of its table.
pub fn redaction_for(caller: Context) -> impl Fn(SqlError) -> SqlError + Send + Sync + 'static {
    move |error| for_caller(error, &caller.catalog, &caller.catalog.enabled_in(&caller.session))
}

fn for_caller(error: SqlError, catalog: &Catalog, caller: &EnabledRoles) -> SqlError {
    let Some((schema_id, name)) = error.schema_id.zip(error.table.as_ref()) else { return error };
    match catalog.relation(schema_id, name) {
        Some(RelationRef::Table(id)) if catalog.table(id).is_some_and(|table| caller.sees_all_of(table)) => error,
        _ => error.without_detail(),
    }
}

/// `(a, b)=(1, x)` for the columns in these positions, if the current user may read all of them.
pub fn key(table: &Table, positions: &[usize], values: &[Datum], context: FunctionContext<'_>) -> Option<String> {
    let roles = context.catalog.enabled_in(context.session);
    if roles.is_subject_to_policies(table) || roles.require_on_columns(table, positions, Privileges::SELECT).is_err() {
        return None;
    }

    let owned = context.to_owned();
    let columns = positions.iter().map(|position| &table.columns[*position]);
    let (names, values): (Vec<_>, Vec<_>) = columns
        .zip(values)
        .map(|(column, value)| (Printer(&owned).column_label(table, column), text(column, value, context)))
        .unzip();
    Some(format!("({})=({})", names.join(", "), values.join(", ")))
}

/// Adds the values of a row that the current user may read, or has `assigned` in the statement.
pub(super) fn with_failing_row(
    error: SqlError,
    table: &Table,
    row: &[Datum],
    assigned: &[usize],
    context: FunctionContext<'_>,
) -> SqlError {
    let roles = context.catalog.enabled_in(context.session);
    let error = error.table_in(table.schema_id, &table.name);
    let is_shown =
        |at: &&usize| assigned.contains(*at) || roles.may_on_column(table, &table.columns[**at], Privileges::SELECT);
    let shown = table.visible_positions.iter().filter(is_shown).map(|at| (&table.columns[*at], &row[*at]));
    let (names, values): (Vec<_>, Vec<_>) =
        shown.map(|(column, value)| (column.name.as_str(), clipped(text(column, value, context)))).unzip();

    if roles.sees_all_of(table) {
        error.detail(format!("Failing row contains ({}).", values.join(", ")))
    } else if names.is_empty() || roles.is_subject_to_policies(table) {
        error
    } else {
        error.detail(format!("Failing row contains ({}) = ({}).", names.join(", "), values.join(", ")))
    }
}

fn text(column: &ColumnDescriptor, value: &Datum, context: FunctionContext<'_>) -> String {
    if column.is_computed_on_read {
        return "virtual".to_owned();
    }
    if value.is_null() {
        return "null".to_owned();
    }
    // The statement fails anyway, so a value that is too large to show is left out.
    guarded(|| Ok(to_text(value, column.ty, column.typmod, &context.session.types)))
        .unwrap_or_else(|_| "...".to_owned())
}

fn clipped(mut value: String) -> String {
    if value.len() > MAX_SHOWN_BYTES {
        value.truncate(value.floor_char_boundary(MAX_SHOWN_BYTES));
        value.push_str("...");
    }
    value
}
