//! What uses the tables, columns, types and routines that the current user owns. Each row has its view's columns in their order.

use sql_catalog::{Table, ViewDefinition};

use super::columns::type_identifier;
use super::routines::specific_name;
use super::visibility::modifiable_tables;
use super::{Context, Datum, Row, SystemTable, catalog, schema, shown_columns, standard_tables, text};

/// `view_table_usage`, or `view_column_usage`.
pub(super) fn view_usage(table: &SystemTable, context: &Context) -> Vec<Row> {
    let (roles, mut rows) = (context.roles(), Vec::new());
    for (view, query) in views(context) {
        for read in &query.reads {
            let Some(used) = context.catalog.table(read.table).filter(|used| roles.has(used.owner)) else { continue };
            let both = [identifier(context, view), identifier(context, used)].concat();
            if table.name == "view_table_usage" {
                rows.push(both);
            } else {
                let columns = shown_columns(used).filter(|column| read.columns.contains(&column.id));
                rows.extend(columns.map(|column| [&both[..], &[text(&*column.name)]].concat()));
            }
        }
    }
    rows
}

pub(super) fn view_routine_usage(_: &SystemTable, context: &Context) -> Vec<Row> {
    let (roles, mut rows) = (context.roles(), Vec::new());
    for (view, query) in views(context) {
        for used in
            query.routines.iter().filter_map(|id| context.catalog.routine(*id)).filter(|used| roles.has(used.owner))
        {
            rows.push(
                [identifier(context, view), [catalog(context), schema(context, used.schema_id), specific_name(used)]]
                    .concat(),
            );
        }
    }
    rows
}

pub(super) fn column_udt_usage(_: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Vec::new();
    for table in owned_tables(context) {
        for column in shown_columns(table) {
            rows.push(
                [&type_identifier(context, column.ty)[..], &identifier(context, table), &[text(&*column.name)]]
                    .concat(),
            );
        }
    }
    rows
}

pub(super) fn column_column_usage(_: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Vec::new();
    for table in owned_tables(context) {
        for (dependent, expression) in
            shown_columns(table).filter_map(|column| Some((column, column.generated.as_ref()?)))
        {
            for used in expression.own_columns().into_iter().filter_map(|id| table.column_by_id(id)) {
                rows.push([&identifier(context, table)[..], &[text(&*used.name), text(&*dependent.name)]].concat());
            }
        }
    }
    rows
}

pub(super) fn triggered_update_columns(_: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Vec::new();
    for table in modifiable_tables(context) {
        let of_table = identifier(context, table);
        for trigger in &table.triggers {
            for column in trigger.columns.iter().filter_map(|id| table.column_by_id(*id)) {
                rows.push([&of_table[..2], &[text(&*trigger.name)], &of_table, &[text(&*column.name)]].concat());
            }
        }
    }
    rows
}

fn views(context: &Context) -> impl Iterator<Item = (&Table, &ViewDefinition)> {
    context.tables().filter(|table| table.is_plain_view()).filter_map(|view| Some((&**view, view.view.as_ref()?)))
}

fn owned_tables(context: &Context) -> impl Iterator<Item = &Table> {
    let roles = context.roles();
    standard_tables(context).filter(move |table| roles.has(table.owner)).map(|table| &**table)
}

/// A table's database, schema and name.
fn identifier(context: &Context, table: &Table) -> [Datum; 3] {
    [catalog(context), schema(context, table.schema_id), text(&*table.name)]
}
