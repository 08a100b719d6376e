//! What uses the tables, columns, types and routines that the current user owns. Each row has its view's columns in their order.

use std::collections::BTreeSet;

use sql_catalog::definition::Reference;
use sql_catalog::{SUPERUSER_OID, Table, ViewDefinition};
use sql_types::PgType;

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

/// `routine_table_usage` and its like: the objects in parameter defaults and standard bodies.
pub(super) fn routine_usage(view: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Vec::new();
    for routine in context.routines() {
        let defaults = routine.parameters.iter().flat_map(|parameter| &parameter.default);
        let trees = defaults.chain(routine.resolved_statements()).filter_map(|stored| stored.resolved());
        let names = [specific_name(routine), text(&*routine.name)];
        let own = names.map(|name| [catalog(context), schema(context, routine.schema_id), name]).concat();
        for reference in BTreeSet::from_iter(trees.flat_map(|tree| tree.references())) {
            let used = used_object(view, context, reference);
            rows.extend(used.map(|used| [&own[..view.columns.len() - used.len()], &used].concat()));
        }
    }
    rows
}

/// The last columns of a row of such a view, if it lists this object.
fn used_object(view: &SystemTable, context: &Context, reference: Reference) -> Option<Row> {
    let (owner, schema_id, names) = match (view.name, reference) {
        ("routine_table_usage", Reference::Relation(id)) => {
            context.catalog.table(id).map(|used| (used.owner, used.schema_id, vec![text(&*used.name)]))?
        }
        ("routine_column_usage", Reference::Column(id, column)) => {
            let used = context.catalog.table(id)?;
            (used.owner, used.schema_id, vec![text(&*used.name), text(&*used.column_by_id(column)?.name)])
        }
        ("routine_sequence_usage", Reference::Object(_, id)) => {
            context.catalog.sequence(id).map(|used| (used.owner, used.schema_id, vec![text(&*used.name)]))?
        }
        ("routine_routine_usage", Reference::Routine(id)) => {
            context.catalog.routine(id).map(|used| (used.owner, used.schema_id, vec![specific_name(used)]))?
        }
        _ => return None,
    };
    context.roles().has(owner).then(|| [vec![catalog(context), schema(context, schema_id)], names].concat())
}

pub(super) fn column_udt_usage(_: &SystemTable, context: &Context) -> Vec<Row> {
    let roles = context.roles();
    let owner_of =
        |ty: PgType| ty.user_oid().and_then(|id| context.catalog.type_by_id(id)).map_or(SUPERUSER_OID, |ty| ty.owner);

    let mut rows = Vec::new();
    for table in context.tables().filter(|table| !table.is_materialized_view()) {
        for column in shown_columns(table).filter(|column| roles.has(owner_of(column.ty))) {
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
