//! The constraint views of `information_schema`. NOT NULL counts as a check there, as PostgreSQL has it.

use sql_catalog::pg_catalog::context::{index_columns, shown_indexes};
use sql_catalog::{Deferrability, ForeignKeyDescriptor, IndexDescriptor, NotNullConstraint, Table};
use sql_context::PostgresVersion;
use sql_context::names::quote_identifier;

use super::visibility::{modifiable_tables, sees_column};
use super::{Context, Datum, Row, Rows, SystemTable, catalog, schema, text, yes_or_no};

use crate::rows::{int4, optional};
use crate::{Printer, Selection};

/// The indexes that stand for PRIMARY KEY and UNIQUE.
fn keys(table: &Table) -> impl Iterator<Item = &IndexDescriptor> {
    shown_indexes(table).filter(|index| index.constraint && index.is_declared_unique())
}

/// The foreign keys of a table, each with the table and the index that it refers to.
fn foreign_keys<'c>(
    context: &'c Context,
    table: &'c Table,
) -> impl Iterator<Item = (&'c ForeignKeyDescriptor, &'c Table, &'c IndexDescriptor)> {
    table.foreign_keys.iter().filter(|key| !table.is_provisional(key.id)).filter_map(|key| {
        let referenced = context.catalog.table(key.referenced_table)?;
        Some((key, &**referenced, referenced.all_indexes().find(|index| index.id == key.referenced_index)?))
    })
}

/// The NOT NULL constraints of a table. Version 15 makes up names from OIDs.
fn not_nulls<'t>(context: &Context, table: &'t Table) -> Vec<NotNullConstraint<'t>> {
    let mut constraints = table.not_nulls();
    for own in constraints.iter_mut().filter(|own| !is_version_18(context) && !own.column.not_null.has_qualifiers()) {
        own.name = format!("{}_{}_{}_not_null", table.schema_id, table.id, own.column.id);
    }
    constraints
}

fn is_version_18(context: &Context) -> bool {
    context.session.settings.postgres_version() >= PostgresVersion::V18
}

/// `check_clause`, which has lost a pair of parentheses in version 17.
fn check_clause(context: &Context, condition: String) -> String {
    if is_version_18(context) { condition } else { format!("({condition})") }
}

pub(super) fn table_constraints(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "constraint_catalog",
            "constraint_schema",
            "constraint_name",
            "table_catalog",
            "table_schema",
            "table_name",
            "constraint_type",
            "is_deferrable",
            "initially_deferred",
            "enforced",
            "nulls_distinct",
        ],
    );
    for user in modifiable_tables(context).filter(|user| selection.includes(user.id, &user.name)) {
        let mut push =
            |name: &str, kind: &str, when: Deferrability, is_enforced: bool, nulls_distinct: Option<bool>| {
                let place = schema(context, user.schema_id);
                rows.push([
                    catalog(context),
                    place.clone(),
                    text(name),
                    catalog(context),
                    place,
                    text(user.name.as_str()),
                    text(kind),
                    yes_or_no(!when.is_immediate()),
                    yes_or_no(when == Deferrability::InitiallyDeferred),
                    yes_or_no(is_enforced),
                    nulls_distinct.map_or(Datum::Null, yes_or_no),
                ]);
            };
        for index in keys(user) {
            match user.is_primary_constraint(index) {
                true => push(&index.name, "PRIMARY KEY", index.deferrability, true, None),
                false => push(&index.name, "UNIQUE", index.deferrability, true, Some(!index.nulls_not_distinct)),
            }
        }
        for key in user.foreign_keys.iter().filter(|key| !user.is_provisional(key.id)) {
            push(&key.name, "FOREIGN KEY", key.deferrability, !key.not_enforced, None);
        }
        for check in &user.checks {
            push(&check.name, "CHECK", Deferrability::NotDeferrable, !check.not_enforced, None);
        }
        for constraint in not_nulls(context, user) {
            push(&constraint.name, "CHECK", Deferrability::NotDeferrable, true, None);
        }
    }
    rows.finish()
}

pub(super) fn key_column_usage(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "constraint_catalog",
            "constraint_schema",
            "constraint_name",
            "table_catalog",
            "table_schema",
            "table_name",
            "column_name",
            "ordinal_position",
            "position_in_unique_constraint",
        ],
    );
    let roles = context.roles();
    for user in selection.tables(context) {
        let place = schema(context, user.schema_id);
        let mut push = |constraint: &str, at: usize, column_id: u32, in_unique: Option<usize>| {
            if !user.column_by_id(column_id).is_some_and(|column| sees_column(&roles, user, column)) {
                return;
            }
            rows.push([
                catalog(context),
                place.clone(),
                text(constraint),
                catalog(context),
                place.clone(),
                text(user.name.as_str()),
                optional(user.column_by_id(column_id).map(|column| &*column.name)),
                int4(at + 1),
                in_unique.map_or(Datum::Null, |at| int4(at + 1)),
            ]);
        };
        for index in keys(user) {
            index.declared_column_ids().enumerate().for_each(|(at, id)| push(&index.name, at, id, None));
        }
        for (key, _, index) in foreign_keys(context, user) {
            for (at, (own, referenced)) in key.columns.iter().zip(&key.referenced_columns).enumerate() {
                push(&key.name, at, *own, index.declared_column_ids().position(|id| id == *referenced));
            }
        }
    }
    rows.finish()
}

pub(super) fn referential_constraints(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "constraint_catalog",
            "constraint_schema",
            "constraint_name",
            "unique_constraint_catalog",
            "unique_constraint_schema",
            "unique_constraint_name",
            "match_option",
            "update_rule",
            "delete_rule",
        ],
    );
    for user in modifiable_tables(context) {
        for (key, referenced, index) in foreign_keys(context, user) {
            let of_unique = |value: Datum| if index.constraint { value } else { Datum::Null };
            rows.push([
                catalog(context),
                schema(context, user.schema_id),
                text(&*key.name),
                of_unique(catalog(context)),
                of_unique(schema(context, referenced.schema_id)),
                of_unique(text(&*index.name)),
                text(if key.is_match_full { "FULL" } else { "NONE" }),
                text(key.on_update.spelling().0),
                text(key.on_delete.spelling().0),
            ]);
        }
    }
    rows.finish()
}

pub(super) fn constraint_column_usage(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "table_catalog",
            "table_schema",
            "table_name",
            "column_name",
            "constraint_catalog",
            "constraint_schema",
            "constraint_name",
        ],
    );
    let roles = context.roles();
    for user in context.tables() {
        let place = schema(context, user.schema_id);
        let mut push = |of: &Table, column: &str, constraint: &str| {
            if !roles.has(of.owner) {
                return;
            }
            rows.push([
                catalog(context),
                schema(context, of.schema_id),
                text(of.name.as_str()),
                text(column),
                catalog(context),
                place.clone(),
                text(constraint),
            ]);
        };
        for index in keys(user) {
            index_columns(user, index)
                .into_iter()
                .take(index.declared_columns().len())
                .for_each(|column| push(user, &column.name, &index.name));
        }
        for (key, referenced, index) in foreign_keys(context, user) {
            index_columns(referenced, index)
                .into_iter()
                .take(index.declared_columns().len())
                .for_each(|column| push(referenced, &column.name, &key.name));
        }
        for check in &user.checks {
            let columns = check.expression.own_columns().into_iter().filter_map(|id| user.column_by_id(id));
            columns.for_each(|column| push(user, &column.name, &check.name));
        }
        for constraint in user.listed_not_nulls(context.session.settings.postgres_version()) {
            push(user, &constraint.column.name, &constraint.name);
        }
    }
    rows.finish()
}

/// The table of each key, and the one that each foreign key refers to.
pub(super) fn constraint_table_usage(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        ["table_catalog", "table_schema", "table_name", "constraint_catalog", "constraint_schema", "constraint_name"],
    );
    let roles = context.roles();
    for user in context.tables() {
        let place = schema(context, user.schema_id);
        let foreign = foreign_keys(context, user).map(|(key, referenced, _)| (referenced, &key.name));
        let all = keys(user).map(|index| (&**user, &index.name)).chain(foreign);
        for (used, constraint) in all.filter(|(used, _)| roles.has(used.owner)) {
            rows.push([
                catalog(context),
                schema(context, used.schema_id),
                text(used.name.as_str()),
                catalog(context),
                place.clone(),
                text(constraint.as_str()),
            ]);
        }
    }
    rows.finish()
}

pub(super) fn check_constraints(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["constraint_catalog", "constraint_schema", "constraint_name", "check_clause"]);
    let roles = context.roles();
    for user in context.tables().filter(|user| roles.has(user.owner)) {
        let place = schema(context, user.schema_id);
        let mut push = |name: &str, clause: String| {
            rows.push([catalog(context), place.clone(), text(name), text(clause)]);
        };
        for check in &user.checks {
            push(&check.name, check_clause(context, Printer(context).expression(&check.expression, Some(user))));
        }
        for NotNullConstraint { name, column, .. } in not_nulls(context, user) {
            push(&name, format!("{} IS NOT NULL", quote_identifier(&column.name)));
        }
    }
    for ty in context.types().filter(|ty| roles.has(ty.owner)) {
        for check in ty.domain().into_iter().flat_map(|domain| &domain.checks) {
            let clause = check_clause(context, Printer(context).expression(&check.expression, None));
            rows.push([catalog(context), schema(context, ty.schema_id), text(&*check.name), text(clause)]);
        }
        if let Some(name) = crate::rows::user_types::listed_not_null(context, ty) {
            rows.push([catalog(context), schema(context, ty.schema_id), text(name), text("VALUE IS NOT NULL")]);
        }
    }
    rows.finish()
}
