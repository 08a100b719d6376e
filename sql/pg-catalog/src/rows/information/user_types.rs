//! Domains and composite types in `information_schema`.

use sql_functions::{Sizes, interval_fields};
use sql_types::Type;

use super::columns::{collation_identifier, data_type, type_identifier};
use super::visibility::usable_types;
use super::{Context, Datum, Row, Rows, SystemTable, catalog, schema, shown_columns, text, yes_or_no};
use crate::Printer;
use crate::rows::{int4, optional};

/// The columns that describe a type, in the order of [`described`].
const DESCRIPTION: [&str; 11] = [
    "data_type",
    "character_maximum_length",
    "character_octet_length",
    "numeric_precision",
    "numeric_precision_radix",
    "numeric_scale",
    "datetime_precision",
    "interval_type",
    "collation_catalog",
    "collation_schema",
    "collation_name",
];

fn described(context: &Context, ty: &Type) -> Vec<Datum> {
    [data_type(ty.declared())]
        .into_iter()
        .chain(Sizes::listed(ty.declared(), ty.typmod))
        .chain([optional(interval_fields(ty.declared(), ty.typmod))])
        .chain(collation_identifier(context, ty))
        .collect()
}

/// Groups of columns, or of their values, side by side.
fn joined<T: Clone, const N: usize>(groups: &[&[T]]) -> [T; N] {
    groups.concat().try_into().ok().expect("the groups have as many as the row")
}

pub(super) fn domains(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = ["domain_catalog", "domain_schema", "domain_name", "udt_catalog", "udt_schema", "udt_name"];
    let mut rows = Rows::<19>::new(table, joined(&[&names, &DESCRIPTION, &["domain_default", "dtd_identifier"]]));
    for (ty, domain) in usable_types(context).filter_map(|ty| Some((ty, ty.domain()?))) {
        let over = &domain.over;
        let default = domain.default.as_ref().map(|default| Printer(context).expression(default, None));
        let [own, of_base] = [ty.pg_type(), over.declared()].map(|ty| type_identifier(context, ty));
        rows.push(joined(&[&own, &of_base, &described(context, over), &[optional(default), text("1")]]));
    }
    rows.finish()
}

pub(super) fn domain_constraints(table: &SystemTable, context: &Context) -> Vec<Row> {
    let own = ["constraint_catalog", "constraint_schema", "constraint_name", "is_deferrable", "initially_deferred"];
    let mut rows = Rows::<8>::new(table, joined(&[&own, &["domain_catalog", "domain_schema", "domain_name"]]));
    for ty in usable_types(context) {
        let checks = ty.domain().into_iter().flat_map(|domain| &domain.checks).map(|check| check.name.clone());
        for name in checks.chain(crate::rows::user_types::listed_not_null(context, ty)) {
            let own = [catalog(context), schema(context, ty.schema_id), text(name), yes_or_no(false), yes_or_no(false)];
            rows.push(joined(&[&own, &type_identifier(context, ty.pg_type())]));
        }
    }
    rows.finish()
}

pub(super) fn column_domain_usage(table: &SystemTable, context: &Context) -> Vec<Row> {
    let own = ["table_catalog", "table_schema", "table_name", "column_name"];
    let mut rows = Rows::<7>::new(table, joined(&[&own, &["domain_catalog", "domain_schema", "domain_name"]]));
    let roles = context.roles();
    for user in context.tables() {
        for column in shown_columns(user) {
            let declared = column.full_type().declared();
            let ty = declared.user_oid().and_then(|id| context.catalog.type_by_id(id));
            if column.domain.is_some() && !declared.is_array() && ty.is_some_and(|ty| roles.has(ty.owner)) {
                let own = [catalog(context), schema(context, user.schema_id), text(&*user.name), text(&*column.name)];
                rows.push(joined(&[&own, &type_identifier(context, declared)]));
            }
        }
    }
    rows.finish()
}

pub(super) fn user_defined_types(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = ["user_defined_type_catalog", "user_defined_type_schema", "user_defined_type_name"];
    let mut rows = Rows::<5>::new(table, joined(&[&names, &["user_defined_type_category", "is_instantiable"]]));
    for ty in usable_types(context).filter(|ty| ty.pg_type().is_row()) {
        rows.push(joined(&[&type_identifier(context, ty.pg_type()), &[text("STRUCTURED"), yes_or_no(true)]]));
    }
    rows.finish()
}

pub(super) fn attributes(table: &SystemTable, context: &Context) -> Vec<Row> {
    let of_type = ["udt_catalog", "udt_schema", "udt_name"];
    let of_field = ["attribute_udt_catalog", "attribute_udt_schema", "attribute_udt_name"];
    let own = ["attribute_name", "ordinal_position", "dtd_identifier", "is_nullable", "is_derived_reference_attribute"];
    let mut rows = Rows::<22>::new(table, joined(&[&of_type, &of_field, &own, &DESCRIPTION]));
    for ty in usable_types(context).filter(|ty| ty.pg_type().is_row()) {
        for (number, field) in ty.numbered_attributes().map(|(id, field)| (id as _, field)) {
            let [of_type, of_field] = [ty.pg_type(), field.ty.declared()].map(|ty| type_identifier(context, ty));
            let own = [text(&*field.name), int4(number), text(number.to_string()), yes_or_no(true), yes_or_no(false)];
            rows.push(joined(&[&of_type, &of_field, &own, &described(context, &field.ty)]));
        }
    }
    rows.finish()
}

pub(super) fn domain_udt_usage(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = ["udt_catalog", "udt_schema", "udt_name", "domain_catalog", "domain_schema", "domain_name"];
    let (mut rows, roles) = (Rows::new(table, names), context.roles());
    for (ty, domain) in usable_types(context).filter_map(|ty| Some((ty, ty.domain()?))) {
        let base = domain.over.declared();
        let user_base = base.user_oid().and_then(|id| context.catalog.type_by_id(id));
        if roles.has(user_base.map_or(sql_catalog::SUPERUSER_OID, |base| base.owner)) {
            rows.push(joined(&[&type_identifier(context, base), &type_identifier(context, ty.pg_type())]));
        }
    }
    rows.finish()
}
