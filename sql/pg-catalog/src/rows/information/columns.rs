//! `information_schema.columns`.

use sql_catalog::{ColumnDescriptor, Command, Identity, WritePath};
use sql_functions::{Sizes, interval_fields};
use sql_types::{Collation, PgType, Type, format_type};

use super::visibility::sees_column;
use super::{Context, Datum, Row, Rows, SystemTable, catalog, schema, shown_columns, standard_tables, text, yes_or_no};
use crate::rows::{has_default, optional};
use crate::{Printer, Selection};

const NAMES: [&str; 36] = [
    "table_catalog",
    "table_schema",
    "table_name",
    "column_name",
    "ordinal_position",
    "column_default",
    "is_nullable",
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
    "domain_catalog",
    "domain_schema",
    "domain_name",
    "udt_catalog",
    "udt_schema",
    "udt_name",
    "dtd_identifier",
    "is_self_referencing",
    "is_identity",
    "identity_generation",
    "identity_start",
    "identity_increment",
    "identity_maximum",
    "identity_minimum",
    "identity_cycle",
    "is_generated",
    "generation_expression",
    "is_updatable",
];

/// The table a column is of, as far as the rows repeat it.
struct Place<'a> {
    schema: Datum,
    table: &'a str,
    /// `None` for a system table.
    owner: Option<&'a sql_catalog::TableDescriptor>,
    updatable: bool,
}

pub(super) fn columns(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let mut rows = Rows::new(table, NAMES);
    for system in selection.system_tables(context) {
        let place = Place { schema: text(system.schema), table: system.name, owner: None, updatable: false };
        for (at, column) in system.columns.iter().enumerate() {
            let plain = ColumnDescriptor::new(at as u32 + 1, column.name, &column.ty.into());
            rows.push(column_row(context, &place, &plain));
        }
    }
    let roles = context.roles();
    for user in standard_tables(context).filter(|user| selection.includes(user.id, &user.name)) {
        let mut place =
            Place { schema: schema(context, user.schema_id), table: &user.name, owner: Some(user), updatable: false };
        let path = WritePath::of(&context.catalog, user, Command::Update, false).ok();
        for (position, column) in
            shown_columns(user).enumerate().filter(|(_, column)| sees_column(&roles, user, column))
        {
            place.updatable = path.as_ref().is_some_and(|path| path.positions(position).is_ok());
            rows.push(column_row(context, &place, column));
        }
    }
    rows.finish()
}

fn column_row(context: &Context, place: &Place<'_>, column: &ColumnDescriptor) -> [Datum; NAMES.len()] {
    let number = Datum::Int4(column.id as i32);
    let declared = column.full_type();
    let domain = context.catalog.domains_of(declared.declared()).next().map(|(_, domain)| domain);
    let shown = domain.map_or(&declared, |domain| &domain.over);
    let [domain_catalog, domain_schema, domain_name] = match domain {
        Some(_) => type_identifier(context, declared.declared()),
        None => [Datum::Null, Datum::Null, Datum::Null],
    };
    let [udt_catalog, udt_schema, udt_name] = type_identifier(context, shown.declared());
    let [collation_catalog, collation_schema, collation_name] = collation_identifier(context, &declared);
    let [characters, octets, precision, radix, scale, datetime] = Sizes::listed(shown.declared(), shown.typmod);
    let default = column.default.as_ref().filter(|_| has_default(column));
    let default = default.map(|default| Printer(context).expression(default, None));
    let sequence = column.identity.and(column.sequence_id).and_then(|id| context.catalog.sequence(id));
    let bound = |value: fn(&sql_catalog::SequenceDescriptor) -> i64| {
        optional(sequence.map(|sequence| value(sequence).to_string()))
    };
    let generation = column.identity.map(|identity| match identity {
        Identity::Always => "ALWAYS",
        Identity::ByDefault => "BY DEFAULT",
    });
    [
        catalog(context),
        place.schema.clone(),
        text(place.table),
        text(column.name.as_str()),
        number.clone(),
        optional(default),
        yes_or_no(!column.has_not_null() && domain.is_none_or(|domain| !domain.not_null)),
        data_type(shown.declared()),
        characters,
        octets,
        precision,
        radix,
        scale,
        datetime,
        optional(interval_fields(column.ty, column.typmod)),
        collation_catalog,
        collation_schema,
        collation_name,
        domain_catalog,
        domain_schema,
        domain_name,
        udt_catalog,
        udt_schema,
        udt_name,
        text(column.id.to_string()),
        yes_or_no(false),
        yes_or_no(column.identity.is_some()),
        optional(generation),
        bound(|sequence| sequence.start),
        bound(|sequence| sequence.increment),
        bound(|sequence| sequence.max),
        bound(|sequence| sequence.min),
        yes_or_no(sequence.is_some_and(|sequence| sequence.cycle)),
        text(if column.generated.is_some() { "ALWAYS" } else { "NEVER" }),
        optional(column.generated.as_ref().map(|expression| Printer(context).expression(expression, place.owner))),
        yes_or_no(place.updatable),
    ]
}

/// What the standard calls a type.
pub(super) fn data_type(ty: PgType) -> Datum {
    match ty {
        PgType::User(..) => text("USER-DEFINED"),
        ty if ty.is_array() && !matches!(ty, PgType::Int2Vector | PgType::OidVector) => text("ARRAY"),
        ty if ty.is_from_extension() => text("USER-DEFINED"),
        ty => text(format_type(ty, -1)),
    }
}

/// The database, schema and name of a type's collation; NULL for the default one.
pub(super) fn collation_identifier(context: &Context, ty: &Type) -> [Datum; 3] {
    match context.catalog.object(ty.effective_collation().oid()).filter(|one| one.id != Collation::Default.oid()) {
        Some(one) => {
            [catalog(context), text(context.schema_name_of(one.schema_id).unwrap_or_default()), text(&*one.name)]
        }
        None => Default::default(),
    }
}

/// A type's database, schema and name.
pub(super) fn type_identifier(context: &Context, ty: PgType) -> [Datum; 3] {
    let (schema_id, name) = context.type_place(ty);
    [catalog(context), schema(context, schema_id), text(name)]
}
