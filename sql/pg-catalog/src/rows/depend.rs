//! What depends on what. pg_dump orders its statements by this.

use sql_catalog::pg_catalog::OF_TRIGRAMS;
use sql_catalog::pg_catalog::context::{attribute_number, index_columns, shown_columns, shown_indexes};
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{RoutineType, Table, TablePart};
use sql_context::Row;

use super::attribute::default_id;
use super::{Rows, char, class_id, int4, oid};

/// The system table that has an object, its OID, and the number of a column or 0.
type Object = (&'static str, u32, u32);

/// Notes that one object depends on another: `n` as any may, `a` so that it goes with it, `i` as a part of it, `e` of an extension.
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
        if let Some(domain) = ty.domain() {
            let texts = domain.default.iter().chain(domain.checks.iter().map(|check| &check.expression));
            texts.for_each(|text| of_calls(("pg_type", ty.id, 0), text, context, note));
        }
    }
    for routine in context.routines() {
        let own = ("pg_proc", routine.id, 0);
        note(own, ("pg_namespace", routine.schema_id, 0), 'n');
        routine.user_types().for_each(|on| note(own, ("pg_type", on, 0), 'n'));
        for ty in routine.types() {
            if let RoutineType::Row(table) = ty {
                note(own, ("pg_class", table, 0), 'n');
            }
        }
    }
    context.extensions().for_each(|own| note(("pg_extension", own.id, 0), ("pg_namespace", own.schema_id, 0), 'n'));
    for (id, name, _) in OF_TRIGRAMS {
        if let Some(own) = context.extension_of_class(name) {
            ["pg_opclass", "pg_opfamily"]
                .into_iter()
                .for_each(|class| note((class, id, 0), ("pg_extension", own.id, 0), 'e'));
        }
    }
    for user in context.tables() {
        for index in &user.indexes {
            context
                .extension_of_index(index)
                .iter()
                .for_each(|on| note(("pg_class", index.id, 0), ("pg_extension", *on, 0), 'n'));
        }
        note(("pg_class", user.id, 0), ("pg_namespace", user.schema_id, 0), 'n');
        of_columns(user, context, note);
        of_constraints(user, note);
        user.checks.iter().for_each(|check| of_calls(("pg_constraint", check.id, 0), &check.expression, context, note));
        of_definitions(user, context, note);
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
            of_calls(default, text, context, note);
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

/// A routine or an extension.
fn function(context: &Context, id: u32) -> Object {
    (if context.catalog.routine(id).is_some() { "pg_proc" } else { "pg_extension" }, id, 0)
}

fn of_calls(dependent: Object, expression: &str, context: &Context, note: Note<'_>) {
    context.functions_in(expression).for_each(|(id, ..)| note(dependent, function(context, id), 'n'));
}

/// Of its triggers, its policies, its statistics objects and its query. It is a view's rule that depends on what the query names.
fn of_definitions(table: &Table, context: &Context, note: Note<'_>) {
    let own = ("pg_class", table.id, 0);
    for trigger in &table.triggers {
        note(("pg_trigger", trigger.id, 0), own, 'a');
        if sql_catalog::BuiltInTrigger::of_oid(trigger.function).is_none() {
            note(("pg_trigger", trigger.id, 0), ("pg_proc", trigger.function, 0), 'n');
        }
    }
    table.row_security.policies.iter().for_each(|policy| note(("pg_policy", policy.id, 0), own, 'a'));
    for object in &table.statistics {
        let dependent = ("pg_statistic_ext", object.id, 0);
        object.columns.iter().for_each(|column| note(dependent, ("pg_class", table.id, *column), 'a'));
        note(dependent, ("pg_namespace", table.schema_id, 0), 'n');
    }
    table.view.iter().for_each(|_| note(("pg_rewrite", table.id, 0), own, 'i'));
    for (part, definition) in table.definitions() {
        let dependent = match part {
            TablePart::Trigger(id) => ("pg_trigger", id, 0),
            TablePart::Policy(id) => ("pg_policy", id, 0),
            _ => ("pg_rewrite", table.id, 0),
        };
        for read in &definition.reads {
            let columns = if read.columns.is_empty() { &[0][..] } else { &read.columns };
            columns.iter().for_each(|column| note(dependent, ("pg_class", read.table, *column), 'n'));
        }
        for (_, on) in context.named_relations(&definition.query) {
            note(dependent, ("pg_class", on, 0), 'n');
        }
        definition.types.iter().for_each(|ty| note(dependent, ("pg_type", *ty, 0), 'n'));
        definition.routines.iter().for_each(|id| note(dependent, function(context, *id), 'n'));
    }
}
