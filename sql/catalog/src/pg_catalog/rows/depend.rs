//! What depends on what. pg_dump orders its statements by this.

use sql_context::Row;

use super::super::context::{attribute_number, index_columns, shown_columns, shown_indexes};
use super::super::{Context, SystemTable};
use super::attribute::default_id;
use super::{Rows, char, class_id, int4, oid};
use crate::Table;

/// The system table that has an object, its OID, and the number of a column or 0.
type Object = (&'static str, u32, u32);

/// Notes that one object depends on another: `n` as any may, `a` so that it goes with it, `i` as a part of it.
type Note<'a> = &'a mut dyn FnMut(Object, Object, char);

pub(super) fn pg_depend(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["classid", "objid", "objsubid", "refclassid", "refobjid", "refobjsubid", "deptype"]);
    let note: Note<'_> = &mut |one, on, kind| {
        let [column, on_column] = [one.2, on.2].map(|number| int4(number as usize));
        rows.push([class_id(one.0), oid(one.1), column, class_id(on.0), oid(on.1), on_column, char(kind)]);
    };
    for sequence in context.sequences() {
        note(("pg_class", sequence.id, 0), ("pg_namespace", sequence.schema_id, 0), 'n');
        let Some((table_id, column_id)) = sequence.owned_by else { continue };
        let column = context.catalog.table(table_id).and_then(|table| table.column_by_id(column_id));
        let is_identity = column.is_some_and(|column| column.identity.and(column.sequence_id) == Some(sequence.id));
        note(("pg_class", sequence.id, 0), ("pg_class", table_id, column_id), if is_identity { 'i' } else { 'a' });
    }
    for ty in context.types() {
        note(("pg_type", ty.id, 0), ("pg_namespace", ty.schema_id, 0), 'n');
        ty.dependencies().for_each(|on| note(("pg_type", ty.id, 0), ("pg_type", on, 0), 'n'));
        let named = ty.domain().and_then(|domain| domain.default.as_ref()).map(|text| context.named_relations(text));
        named.into_iter().flatten().for_each(|(_, on)| note(("pg_type", ty.id, 0), ("pg_class", on, 0), 'n'));
    }
    for user in context.tables() {
        note(("pg_class", user.id, 0), ("pg_namespace", user.schema_id, 0), 'n');
        of_columns(user, context, note);
        of_constraints(user, note);
        of_view(user, note);
    }
    rows.finish()
}

fn of_columns(table: &Table, context: &Context, note: Note<'_>) {
    for column in shown_columns(table) {
        let (own, default) = (("pg_class", table.id, column.id), ("pg_attrdef", default_id(table.id, column.id), 0));
        if let Some(ty) = column.full_type().declared().user_oid() {
            note(own, ("pg_type", ty, 0), 'n');
        }
        if let Some(text) = &column.default {
            note(default, own, 'a');
            context.named_relations(text).into_iter().for_each(|(_, on)| note(default, ("pg_class", on, 0), 'n'));
        }
    }
}

fn of_constraints(table: &Table, note: Note<'_>) {
    for index in shown_indexes(table) {
        let is_constraint = index.constraint || index.id == table.primary.id;
        let dependent = (if is_constraint { "pg_constraint" } else { "pg_class" }, index.id, 0);
        if is_constraint {
            note(("pg_class", index.id, 0), dependent, 'i');
        }
        for column in index_columns(table, index) {
            note(dependent, ("pg_class", table.id, attribute_number(column) as u32), 'a');
        }
    }
    for check in &table.checks {
        note(("pg_constraint", check.id, 0), ("pg_class", table.id, 0), 'a');
    }
    for key in &table.foreign_keys {
        let dependent = ("pg_constraint", key.id, 0);
        note(dependent, ("pg_class", key.referenced_index, 0), 'n');
        for (own, referenced) in key.columns.iter().zip(&key.referenced_columns) {
            note(dependent, ("pg_class", table.id, *own), 'a');
            note(dependent, ("pg_class", key.referenced_table, *referenced), 'n');
        }
    }
}

/// It is the view's rule that depends on what the query names.
fn of_view(table: &Table, note: Note<'_>) {
    let (Some(view), rule) = (&table.view, ("pg_rewrite", table.id, 0)) else { return };
    note(rule, ("pg_class", table.id, 0), 'i');
    for read in &view.reads {
        let columns = if read.columns.is_empty() { &[0][..] } else { &read.columns };
        columns.iter().for_each(|column| note(rule, ("pg_class", read.table, *column), 'n'));
    }
    view.types.iter().for_each(|ty| note(rule, ("pg_type", *ty, 0), 'n'));
}
