//! `data_type_privileges` and `element_types`: the types of columns, attributes, domains, parameters and results.

use sql_catalog::{ObjectKind, Privileges};
use sql_types::PgType;

use super::columns::{data_type, type_identifier};
use super::routines::{specific_name, usable};
use super::{Context, Datum, Row, Rows, SystemTable, catalog, schema, shown_columns, standard_tables, text};

pub(super) fn data_type_privileges(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["object_catalog", "object_schema", "object_name", "object_type", "dtd_identifier"]);
    for_each_use(context, &mut |schema_id, name, kind, number, _| {
        rows.push([catalog(context), schema(context, schema_id), name, text(kind), text(number.to_string())]);
    });
    rows.finish()
}

pub(super) fn element_types(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "object_catalog",
        "object_schema",
        "object_name",
        "object_type",
        "collection_type_identifier",
        "data_type",
        "udt_catalog",
        "udt_schema",
        "udt_name",
        "dtd_identifier",
    ];
    let mut rows = Rows::new(table, names);
    for_each_use(context, &mut |schema_id, name, kind, number, ty| {
        let Some(element) = ty.element() else { return };
        let [udt_catalog, udt_schema, udt_name] = type_identifier(context, element);
        rows.push([
            catalog(context),
            schema(context, schema_id),
            name,
            text(kind),
            text(number.to_string()),
            data_type(element),
            udt_catalog,
            udt_schema,
            udt_name,
            text(format!("a{number}")),
        ]);
    });
    rows.finish()
}

/// Takes an object's schema, name and kind, a position within the object, and the type at that position.
type Visit<'a> = &'a mut dyn FnMut(u32, Datum, &str, u32, PgType);

/// Visits the uses of types in the objects that the current user has access to.
fn for_each_use(context: &Context, visit: Visit<'_>) {
    let roles = context.roles();
    for table in standard_tables(context) {
        for column in shown_columns(table) {
            if roles.has(table.owner) || roles.may_on_column(table, column, ObjectKind::Column.privileges()) {
                visit(table.schema_id, text(&*table.name), "TABLE", column.id, column.full_type().declared());
            }
        }
    }

    for ty in context.types().filter(|ty| roles.has(ty.owner) || roles.may(ty.securable(), Privileges::USAGE)) {
        if let Some(domain) = ty.domain() {
            visit(ty.schema_id, text(&*ty.name), "DOMAIN", 1, domain.over.declared());
        }
        for (number, field) in ty.numbered_attributes().map(|(id, field)| (id as _, field)) {
            visit(ty.schema_id, text(&*ty.name), "USER-DEFINED TYPE", number, field.ty.declared());
        }
    }

    for routine in &Vec::from_iter(usable(context)) {
        let parameters = (1..).zip(routine.parameters.iter().map(|parameter| parameter.ty.pg_type()));
        for (number, ty) in parameters.chain((!routine.is_procedure).then(|| (0, routine.result.pg_type()))) {
            visit(routine.schema_id, specific_name(routine), "ROUTINE", number, ty);
        }
    }
}
