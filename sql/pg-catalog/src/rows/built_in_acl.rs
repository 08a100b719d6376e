//! The privileges on built-in objects: their ACL columns, `pg_init_privs` and `pg_parameter_acl`.

use std::borrow::Cow;

use sql_catalog::pg_catalog::BuiltInFunction;
use sql_catalog::{BuiltIn, FIRST_USER_ID, INFORMATION_SCHEMA_OID, PG_CATALOG_OID, SUPERUSER_OID};
use sql_context::{PostgresVersion, Row};
use sql_types::Datum;

use super::roles::{acl, acl_of};
use super::{Context, Rows, SystemTable, char, class_id, layout, oid, text};

/// Sets the ACL column in the rows that describe built-in objects.
pub(super) fn fill(table: &SystemTable, context: &Context, rows: &mut [Cow<'static, [Datum]>]) {
    let position = |name: &str| table.columns.iter().position(|column| column.name == name);
    let acl_columns = ["relacl", "attacl", "nspacl", "lanacl", "typacl", "proacl"];
    let Some(acl_column) = acl_columns.into_iter().find_map(position) else { return };
    let number_column = position("attnum").unwrap_or(0);

    // Most system tables have the same ACL, so its text is reused.
    let mut previous = (sql_catalog::Acl(None), Datum::Null);
    for row in rows {
        let [id, number] = [0, number_column].map(|column| row[column].as_i64().unwrap_or(0) as u32);
        let object = match table.name {
            _ if id >= FIRST_USER_ID => continue,
            "pg_class" if layout::table_by_oid(id).is_some() => BuiltIn::Relation(id),
            "pg_attribute" => column(context, id, number),
            "pg_namespace" if matches!(id, PG_CATALOG_OID | INFORMATION_SCHEMA_OID) => BuiltIn::Schema(id),
            "pg_language" => BuiltIn::Language(id),
            "pg_type" => BuiltIn::Type(id),
            "pg_proc" => BuiltIn::Function(id),
            _ => continue,
        };

        let current = context.catalog.built_in_acl(context.session.database_id, &object);
        if current.is_default() {
            continue;
        }
        if current != previous.0 {
            previous.1 = acl_of(context, object.securable(&current));
            previous.0 = current;
        }
        row.to_mut()[acl_column] = previous.1.clone();
    }
}

/// The column of a system table that has this number in the session's version.
fn column(context: &Context, id: u32, number: u32) -> BuiltIn {
    let layout = layout::table_by_oid(id).and_then(|table| table.in_version(context.version()));
    let renumbered = layout.filter(|layout| layout.since > PostgresVersion::V15);
    let found =
        renumbered.and_then(|layout| BuiltIn::columns_of(layout).into_iter().nth(number.checked_sub(1)? as usize));
    found.unwrap_or(BuiltIn::Column(id, number))
}

/// pg_dump writes the difference between these ACLs and the current ones.
pub(super) fn pg_init_privs(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["objoid", "classoid", "privtype", "initprivs"]);
    let Some(database) = context.catalog.database_by_id(context.session.database_id) else { return Vec::new() };

    let tables = layout::tables().filter(|table| table.schema == "pg_catalog" && context.has_system_table(table));
    let objects = tables
        .map(|table| BuiltIn::Relation(table.oid))
        .chain(BuiltInFunction::all().map(|function| BuiltIn::Function(function.id)))
        .chain([BuiltIn::Schema(PG_CATALOG_OID)]);
    for object in objects {
        let initial = object.initial_acl();
        if let Some((class, id, _)) = object.address().filter(|_| !initial.is_default()) {
            let origin = if object.extension().is_some() { 'e' } else { 'i' };
            rows.push([oid(id), class_id(class), char(origin), acl_of(context, object.securable(&initial))]);
        }
    }

    for schema in context.schemas().filter(|schema| schema.name == "public") {
        // One that a user has created again has neither the owner nor the comment.
        let initial = database.public_schema(schema.id);
        if schema.owner == initial.owner || schema.comment == initial.comment {
            rows.push([oid(schema.id), class_id("pg_namespace"), char('i'), acl(context, &initial.acl)]);
        }
    }
    rows.finish()
}

pub(super) fn pg_parameter_acl(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "parname", "paracl"]);
    for (parameter, list) in context.catalog.role(SUPERUSER_OID).into_iter().flat_map(|role| &role.parameter_acls.0) {
        let id = parameter.address().map_or(0, |(_, id, _)| id);
        rows.push([oid(id), text(parameter.name()), acl(context, list)]);
    }
    rows.finish()
}
