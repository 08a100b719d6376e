//! `information_schema`.

mod columns;
mod constraints;
mod data_types;
mod privileges;
mod routines;
mod usage;
mod user_types;
mod visibility;

use std::sync::Arc;

use sql_catalog::pg_catalog::context::shown_columns;
use sql_catalog::pg_catalog::{Context, SystemTable, layout};
use sql_catalog::{Command, ObjectKind, SUPERUSER_OID, Table, WritePath};
use sql_context::Row;
use sql_types::{Datum, format_type};

use super::{LookupMaker, Maker, Rows, optional, text};
use crate::deparse::Style;
use crate::{Printer, Selection};

/// The row builder of an `information_schema` table that has lookup columns.
pub(super) fn lookup_maker(table: &SystemTable) -> Option<LookupMaker> {
    Some(match table.name {
        "tables" => tables,
        "columns" => columns::columns,
        "table_constraints" => constraints::table_constraints,
        "key_column_usage" => constraints::key_column_usage,
        _ => return None,
    })
}

/// What makes the rows of any other `information_schema` table.
pub(super) fn maker(table: &SystemTable) -> Option<Maker> {
    Some(match table.name {
        "domains" => user_types::domains,
        "domain_constraints" => user_types::domain_constraints,
        "column_domain_usage" => user_types::column_domain_usage,
        "user_defined_types" => user_types::user_defined_types,
        "attributes" => user_types::attributes,
        "domain_udt_usage" => user_types::domain_udt_usage,
        "data_type_privileges" => data_types::data_type_privileges,
        "element_types" => data_types::element_types,
        "udt_privileges" | "role_udt_grants" => privileges::udt_privileges,
        "views" => views,
        "view_table_usage" | "view_column_usage" => usage::view_usage,
        "routine_column_usage" | "routine_routine_usage" | "routine_sequence_usage" | "routine_table_usage" => {
            usage::routine_usage
        }
        "view_routine_usage" => usage::view_routine_usage,
        "column_udt_usage" => usage::column_udt_usage,
        "column_column_usage" => usage::column_column_usage,
        "triggered_update_columns" => usage::triggered_update_columns,
        "usage_privileges" | "role_usage_grants" => privileges::usage_privileges,
        "schemata" => schemata,
        "sequences" => sequences,
        "constraint_column_usage" => constraints::constraint_column_usage,
        "constraint_table_usage" => constraints::constraint_table_usage,
        "referential_constraints" => constraints::referential_constraints,
        "check_constraints" => constraints::check_constraints,
        "information_schema_catalog_name" => catalog_name,
        "enabled_roles" => privileges::enabled_roles,
        "applicable_roles" | "administrable_role_authorizations" => privileges::applicable_roles,
        "table_privileges" | "role_table_grants" => privileges::table_privileges,
        "column_privileges" | "role_column_grants" => privileges::column_privileges,
        "routine_privileges" | "role_routine_grants" => privileges::routine_privileges,
        "routines" => routines::routines,
        "parameters" => routines::parameters,
        "triggers" => routines::triggers,
        "collations" => collations,
        "collation_character_set_applicability" => collation_character_sets,
        "character_sets" => character_sets,
        _ => return None,
    })
}

/// The database's name, which the standard calls a catalog.
fn catalog(context: &Context) -> Datum {
    text(context.session.database.as_str())
}

fn schema(context: &Context, schema_id: u32) -> Datum {
    optional(context.schema_name_of(schema_id))
}

/// The tables and views that the current user has to do with, but for materialized ones, which the standard does not know.
fn standard_tables(context: &Context) -> impl Iterator<Item = &Arc<Table>> {
    let (roles, all) = (context.roles(), context.tables());
    all.filter(|table| !table.is_materialized_view())
        .filter(move |table| roles.has(table.owner) || roles.may_on_any_column(table, ObjectKind::Table.privileges()))
}

/// The standard's booleans.
fn yes_or_no(value: bool) -> Datum {
    text(if value { "YES" } else { "NO" })
}

fn tables(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        ["table_catalog", "table_schema", "table_name", "table_type", "is_insertable_into", "is_typed"],
    );
    for system in selection.system_tables(context) {
        let kind = if system.kind == 'v' { "VIEW" } else { "BASE TABLE" };
        let no = yes_or_no(false);
        rows.push([catalog(context), text(system.schema), text(system.name), text(kind), no.clone(), no]);
    }
    for user in standard_tables(context).filter(|user| selection.includes(user.id, &user.name)) {
        rows.push([
            catalog(context),
            schema(context, user.schema_id),
            text(user.name.as_str()),
            text(match &user.view {
                Some(_) => "VIEW",
                None if context.catalog.is_temporary(user.schema_id) => "LOCAL TEMPORARY",
                None => "BASE TABLE",
            }),
            yes_or_no(WritePath::of(&context.catalog, user, Command::Insert, false).is_ok_and(|path| path.is_usable())),
            yes_or_no(user.of_type.is_some()),
        ]);
    }
    rows.finish()
}

fn views(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "table_catalog",
        "table_schema",
        "table_name",
        "view_definition",
        "check_option",
        "is_updatable",
        "is_insertable_into",
        "is_trigger_updatable",
        "is_trigger_deletable",
        "is_trigger_insertable_into",
    ];
    let mut rows = Rows::new(table, names);
    let roles = context.roles();
    let mut push = |schema: Datum, name: &str, view: Option<&Arc<Table>>| {
        let takes = |command| {
            view.is_some_and(|view| {
                WritePath::of(&context.catalog, view, command, false).is_ok_and(|path| path.is_usable())
            })
        };
        let by_trigger = |command| yes_or_no(view.is_some_and(|view| view.has_instead_of(command)));
        rows.push([
            catalog(context),
            schema,
            text(name),
            optional(
                view.filter(|view| roles.has(view.owner)).and_then(|view| Printer(context).view(view, Style::Plain)),
            ),
            text(view.and_then(|view| view.check_option()).unwrap_or("none").to_uppercase()),
            yes_or_no(takes(Command::Update)),
            yes_or_no(takes(Command::Insert)),
            by_trigger(Command::Update),
            by_trigger(Command::Delete),
            by_trigger(Command::Insert),
        ]);
    };
    for system in layout::tables().filter(|system| system.kind == 'v' && context.has_system_table(system)) {
        push(text(system.schema), system.name, None);
    }
    for view in standard_tables(context).filter(|table| table.is_plain_view()) {
        push(schema(context, view.schema_id), &view.name, Some(view));
    }
    rows.finish()
}

fn schemata(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["catalog_name", "schema_name", "schema_owner"]);
    for built_in in ["pg_catalog", "information_schema"] {
        rows.push([catalog(context), text(built_in), text(context.catalog.role_name(SUPERUSER_OID))]);
    }
    let roles = context.roles();
    for schema in context
        .schemas()
        .filter(|schema| roles.has(schema.owner) || roles.may(schema.securable(), ObjectKind::Schema.privileges()))
    {
        rows.push([catalog(context), text(schema.name.as_str()), text(context.catalog.role_name(schema.owner))]);
    }
    rows.finish()
}

/// Sequences, but for those of identity columns, which the standard does not count.
fn sequences(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        [
            "sequence_catalog",
            "sequence_schema",
            "sequence_name",
            "data_type",
            "numeric_precision",
            "numeric_precision_radix",
            "numeric_scale",
            "start_value",
            "minimum_value",
            "maximum_value",
            "increment",
            "cycle_option",
        ],
    );
    let roles = context.roles();
    for sequence in context.sequences().filter(|sequence| {
        roles.has(sequence.owner) || roles.may(sequence.securable(), ObjectKind::Sequence.privileges())
    }) {
        let owner = sequence.owned_by.and_then(|(table_id, column_id)| {
            context.catalog.table(table_id).and_then(|table| table.column_by_id(column_id))
        });
        if owner.is_some_and(|column| column.identity.is_some()) {
            continue;
        }
        rows.push([
            catalog(context),
            schema(context, sequence.schema_id),
            text(sequence.name.as_str()),
            text(format_type(sequence.ty, -1)),
            Datum::Int4(i32::from(sequence.ty.typlen()) * 8),
            Datum::Int4(2),
            Datum::Int4(0),
            text(sequence.start.to_string()),
            text(sequence.min.to_string()),
            text(sequence.max.to_string()),
            text(sequence.increment.to_string()),
            yes_or_no(sequence.cycle),
        ]);
    }
    rows.finish()
}

fn catalog_name(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["catalog_name"]);
    rows.push([catalog(context)]);
    rows.finish()
}

fn character_sets(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["character_set_name", "character_repertoire", "form_of_use", "default_collate_catalog"]);
    rows.push([text("UTF8"), text("UCS"), text("UTF8"), catalog(context)]);
    rows.finish()
}

fn collations(table: &SystemTable, context: &Context) -> Vec<Row> {
    collation_rows(table, context, "pad_attribute", "NO PAD")
}

fn collation_character_sets(table: &SystemTable, context: &Context) -> Vec<Row> {
    collation_rows(table, context, "character_set_name", "UTF8")
}

/// A row for each collation, with one more column that is the same for all.
fn collation_rows(table: &SystemTable, context: &Context, column: &'static str, value: &str) -> Vec<Row> {
    let mut rows = Rows::new(table, ["collation_catalog", "collation_schema", "collation_name", column]);
    for collation in layout::table("pg_catalog", "pg_collation")
        .into_iter()
        .flat_map(|all| super::rows(all, context, &Selection::All))
    {
        let schema = collation[2].as_i64().and_then(|id| context.schema_name_of(id as u32));
        rows.push([catalog(context), super::optional(schema), collation[1].clone(), text(value)]);
    }
    rows.finish()
}
