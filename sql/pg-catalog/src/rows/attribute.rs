//! Columns and their defaults.

use std::borrow::Cow;

use sql_catalog::pg_catalog::context::{collation_id, index_columns, listed_columns, shown_indexes};
use sql_catalog::pg_catalog::{Context, SEQUENCE_COLUMNS, SystemTable};
use sql_catalog::{Acl, ColumnDescriptor, ColumnTuning, Identity, Table};
use sql_context::{PostgresVersion, Row};
use sql_types::{Datum, PgType, Type, to_text};

use super::roles::acl;
use super::{Rows, TRUE, char, int2, int4, oid, option_list, optional, text, texts};
use crate::object_id::default_id;
use crate::{Printer, Selection};

/// One column of any relation.
struct Attribute<'a> {
    relation: u32,
    number: usize,
    name: Cow<'a, str>,
    ty: Type,
    /// The declared dimensions of an array, unless that is 1.
    dimensions: Option<u8>,
    not_null: bool,
    has_default: bool,
    missing: Option<&'a str>,
    tuning: Option<&'a ColumnTuning>,
    identity: &'static str,
    generated: &'static str,
    is_local: bool,
    inheritance_count: usize,
    acl: &'a Acl,
}

impl<'a> Attribute<'a> {
    fn plain(relation: u32, number: usize, name: impl Into<Cow<'a, str>>, ty: impl Into<Type>) -> Self {
        Attribute {
            relation,
            number,
            name: name.into(),
            ty: ty.into(),
            dimensions: None,
            not_null: false,
            has_default: false,
            missing: None,
            tuning: None,
            identity: "",
            generated: "",
            is_local: true,
            inheritance_count: 0,
            acl: &Acl(None),
        }
    }

    /// Version 15 has no virtual columns. Its pg_dump keeps their values if it takes them for stored ones, and prints the
    /// qualifiers of a NOT NULL constraint only if that is [listed apart](sql_catalog::TableDescriptor::listed_not_nulls).
    fn of(relation: u32, column: &'a ColumnDescriptor, version: PostgresVersion) -> Self {
        let is_current = version >= PostgresVersion::V18;
        Attribute {
            not_null: column.has_not_null() && (is_current || !column.not_null.has_qualifiers()),
            has_default: has_default(column),
            generated: match column.generated {
                Some(_) if column.is_computed_on_read && is_current => "v",
                Some(_) => "s",
                None => "",
            },
            missing: column.missing.as_deref(),
            tuning: Some(&column.tuning),
            is_local: !column.only_inherited,
            acl: &column.acl,
            identity: match column.identity {
                Some(Identity::Always) => "a",
                Some(Identity::ByDefault) => "d",
                None => "",
            },
            ..Attribute::plain(relation, column.id as usize, &column.name, column.full_type())
        }
    }
}

/// Whether `pg_attrdef` has a row: a generation expression counts, an identity's sequence does not. A hidden region
/// column's default is left out, because PostgreSQL could not restore it.
pub(crate) fn has_default(column: &ColumnDescriptor) -> bool {
    let is_listed = !column.hidden || column.is_hidden_expiration();
    column.generated.is_some() || (column.default.is_some() && column.identity.is_none() && is_listed)
}

const ATTRIBUTE_COLUMNS: [&str; 24] = [
    "attrelid",
    "attname",
    "atttypid",
    "attlen",
    "attnum",
    "atttypmod",
    "attstattarget",
    "attcacheoff",
    "attndims",
    "attbyval",
    "attalign",
    "attstorage",
    "attcompression",
    "attnotnull",
    "atthasdef",
    "atthasmissing",
    "attidentity",
    "attgenerated",
    "attislocal",
    "attinhcount",
    "attcollation",
    "attacl",
    "attoptions",
    "attmissingval",
];

pub(super) fn pg_attribute(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let mut rows = Rows::new(table, ATTRIBUTE_COLUMNS);
    for attribute in attributes(context, selection) {
        let (by_value, align, storage) = physical(attribute.ty.base);
        let declared = attribute.ty.declared();
        let missing = texts(attribute.missing.map(str::to_owned));
        rows.push([
            oid(attribute.relation),
            text(attribute.name),
            oid(declared.oid()),
            Datum::Int2(attribute.ty.base.typlen()),
            int2(attribute.number),
            Datum::Int4(declared_typmod(&attribute.ty)),
            statistics_target(table, attribute.tuning.and_then(|tuning| tuning.statistics_target).map(i32::from)),
            Datum::Int4(-1),
            array_dimensions(declared, attribute.dimensions),
            Datum::Bool(by_value),
            char(align),
            char(attribute.tuning.and_then(|tuning| tuning.storage).unwrap_or(storage)),
            attribute.tuning.and_then(|tuning| tuning.compression).map_or_else(|| text(""), char),
            Datum::Bool(attribute.not_null),
            Datum::Bool(attribute.has_default),
            Datum::Bool(attribute.missing.is_some()),
            text(attribute.identity),
            text(attribute.generated),
            Datum::Bool(attribute.is_local),
            int4(attribute.inheritance_count),
            oid(collation_id(&attribute.ty)),
            acl(context, attribute.acl),
            attribute.tuning.map_or(Datum::Null, |tuning| option_list(&tuning.options)),
            optional(missing.natural_type().map(|ty| to_text(&missing, ty, -1, &context.session.types))),
        ]);
    }
    rows.finish().into_iter().chain(dropped(table, context, selection)).collect()
}

/// `relnatts`: the highest number of a listed or dropped column. Before cluster version 6, row IDs were numbered among the
/// columns. A replaced one looks like a dropped column, so only the listed columns of such a table count.
pub(super) fn last_attribute_number(context: &Context, table: &Table) -> u32 {
    let counts = |id: &u32| match table.column_by_id(*id) {
        Some(column) => context.catalog.lists_column(table, column),
        None => table.named_at_version.is_some(),
    };
    (1..table.next_column_id).rfind(counts).unwrap_or(0)
}

/// A row for each number that the columns of a table or a composite type leave out: pg_dump wants none missing.
fn dropped(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        ["attrelid", "attname", "attnum", "atttypmod", "attalign", "attstorage", "attisdropped", "attislocal"],
    );
    if table.since >= PostgresVersion::V18 {
        rows = rows.with_fixed(table, [("attstattarget", Datum::Null)]);
    }
    let mut add = |relation: u32, id: u32| {
        let name = text(format!("........pg.dropped.{id}........"));
        rows.push([oid(relation), name, int2(id as usize), Datum::Int4(-1), char('i'), char('p'), TRUE, TRUE]);
    };

    for user in selection.tables(context) {
        (1..=last_attribute_number(context, user))
            .filter(|id| user.column_by_id(*id).is_none_or(|column| !context.catalog.lists_column(user, column)))
            .for_each(|id| add(user.id, id));
    }
    for ty in context.composites() {
        ty.dropped_attributes.iter().for_each(|attribute| add(ty.relation_id(), attribute.id));
    }
    rows.finish()
}

fn attributes<'c>(context: &'c Context, selection: &Selection) -> Vec<Attribute<'c>> {
    let mut all = Vec::new();
    for system in selection.system_tables(context) {
        let columns = system.columns.iter().enumerate();
        all.extend(columns.map(|(at, column)| Attribute {
            dimensions: (system.kind == 'v').then_some(0),
            ..Attribute::plain(system.oid, at + 1, column.name, column.ty)
        }));
    }
    for table in selection.tables(context) {
        all.extend(listed_columns(context, table).map(|column| Attribute {
            inheritance_count: context.catalog.column_inheritance_count(table, &column.name),
            dimensions: if table.kind().has_query() { Some(0) } else { column.array_dimensions },
            ..Attribute::of(table.id, column, context.session.settings.postgres_version())
        }));
        for index in shown_indexes(table) {
            let columns = index_columns(table, index);
            let names = context.catalog.index_column_names(table, columns.iter().map(|column| column.id));
            all.extend(columns.into_iter().zip(names).enumerate().map(|(at, (column, name))| {
                let tuning = column.is_virtual().then_some(&column.tuning);
                let dimensions = if column.is_virtual() { Some(0) } else { column.array_dimensions };
                Attribute { tuning, dimensions, ..Attribute::plain(index.id, at + 1, name, column.full_type()) }
            }));
        }
    }
    for ty in context.composites() {
        all.extend(ty.numbered_attributes().map(|(id, field)| Attribute {
            dimensions: ty.array_dimensions.iter().find(|(own, _)| *own == id).map(|(_, count)| *count),
            ..Attribute::plain(ty.relation_id(), id as usize, &field.name, field.ty.clone())
        }));
    }
    for sequence in context.sequences().filter(|sequence| selection.includes(sequence.id, &sequence.name)) {
        let columns = SEQUENCE_COLUMNS.iter().enumerate();
        all.extend(
            columns.map(|(at, (name, ty))| Attribute {
                not_null: true,
                ..Attribute::plain(sequence.id, at + 1, *name, *ty)
            }),
        );
    }
    all
}

/// `attstattarget` or `stxstattarget`. The default is -1 in version 15, and NULL in 18.
pub(super) fn statistics_target(table: &SystemTable, target: Option<i32>) -> Datum {
    target.or((table.since == PostgresVersion::V15).then_some(-1)).map_or(Datum::Null, Datum::Int4)
}

/// `attndims` or `typndims`.
pub(super) fn array_dimensions(ty: PgType, declared: Option<u8>) -> Datum {
    Datum::Int4(if ty.is_array() { declared.unwrap_or(1).into() } else { 0 })
}

/// The modifier that a type was declared with: that of a domain's base belongs to the domain.
pub(super) fn declared_typmod(ty: &Type) -> i32 {
    if ty.domain.is_some() { -1 } else { ty.typmod }
}

/// How PostgreSQL would store a value: by value or not, aligned to what, and how if it is large.
pub(super) fn physical(ty: PgType) -> (bool, char, char) {
    match (ty, ty.typlen()) {
        (PgType::MacAddr | PgType::MacAddr8, _) => (false, 'i', 'p'),
        (PgType::Path | PgType::Polygon, _) => (false, 'd', 'x'),
        (_, 1) => (true, 'c', 'p'),
        (_, 2) => (true, 's', 'p'),
        (_, 4) => (true, 'i', 'p'),
        (_, 8) => (true, 'd', 'p'),
        _ if matches!(ty, PgType::Interval | PgType::TimeTz) || ty.is_geometric() => (false, 'd', 'p'),
        (PgType::Name | PgType::Uuid, _) => (false, 'c', 'p'),
        (PgType::Int2Vector | PgType::OidVector | PgType::TsQuery, _) => (false, 'i', 'p'),
        (PgType::Tid, _) => (false, 's', 'p'),
        (ty, _) if ty.is_row() => (false, 'd', 'x'),
        _ if let Some(element) = ty.element() => (false, if physical(element).1 == 'd' { 'd' } else { 'i' }, 'x'),
        (PgType::Numeric | PgType::Inet | PgType::Cidr, _) => (false, 'i', 'm'),
        _ if ty.subtype().is_some_and(|subtype| subtype.typlen() == 8) => (false, 'd', 'x'),
        (_, -2) => (false, 'c', 'p'),
        _ => (false, 'i', 'x'),
    }
}

pub(super) fn pg_attrdef(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "adrelid", "adnum", "adbin"]);
    for user in selection.tables(context) {
        for column in listed_columns(context, user) {
            let default = column.default.as_ref().filter(|_| has_default(column));
            let Some(default) = default.or(column.generated.as_ref()) else { continue };
            rows.push([
                oid(default_id(user.id, column.id)),
                oid(user.id),
                int2(column.id as usize),
                text(Printer(context).expression(default, Some(user))),
            ]);
        }
    }
    rows.finish()
}
