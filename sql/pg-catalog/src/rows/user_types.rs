//! User-defined types in `pg_type`, `pg_enum`, `pg_range` and `pg_constraint`.

use sql_catalog::pg_catalog::context::collation_id;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{NotNullConstraint, PG_CATALOG_OID, TypeDefinition, TypeDescriptor};
use sql_context::{PostgresVersion, Row};
use sql_types::{Datum, PgType, Type};

use super::attribute::{array_dimensions, declared_typmod, physical};
use super::roles::acl;
use super::{ARRAY_FUNCTIONS, ARRAY_SUBSCRIPTS, Rows, TRUE, builtin, char, extension, int4, oid, optional, text};
use crate::Printer;

/// The OIDs of PostgreSQL's functions for text input, text output, binary input and binary output.
const ENUM_FUNCTIONS: [u32; 4] = [3506, 3507, 3532, 3533];
const RECORD_FUNCTIONS: [u32; 4] = [2290, 2291, 2402, 2403];
const RANGE_FUNCTIONS: [u32; 4] = [3834, 3835, 3836, 3837];
const MULTIRANGE_FUNCTIONS: [u32; 4] = [4231, 4232, 4233, 4234];
/// A domain has these for input, and those of its base for output.
const DOMAIN_INPUT: [u32; 2] = [2597, 2598];

const TYPE_COLUMNS: [&str; 29] = [
    "oid",
    "typname",
    "typnamespace",
    "typowner",
    "typlen",
    "typbyval",
    "typtype",
    "typcategory",
    "typisdefined",
    "typdelim",
    "typrelid",
    "typsubscript",
    "typelem",
    "typarray",
    "typinput",
    "typoutput",
    "typreceive",
    "typsend",
    "typalign",
    "typstorage",
    "typnotnull",
    "typbasetype",
    "typtypmod",
    "typndims",
    "typcollation",
    "typdefaultbin",
    "typdefault",
    "typacl",
    "typanalyze",
];

pub(super) fn pg_type(table: &SystemTable, context: &Context) -> Vec<Row> {
    let context = &crate::legacy::with_resolved(context, context.types().map(|ty| ty.id));
    let (built_in, mut rows) = (builtin::rows(table), Rows::new(table, TYPE_COLUMNS));
    let of_extensions = extension::pg_type(table, context);
    let first_function = table.columns.iter().position(|column| column.name == "typinput").unwrap_or_default();
    let functions = |base: PgType| match base {
        PgType::UserArray(..) => ARRAY_FUNCTIONS.map(oid),
        _ if base.is_multirange() => MULTIRANGE_FUNCTIONS.map(oid),
        _ if base.range().is_some() => RANGE_FUNCTIONS.map(oid),
        PgType::User(..) => if base.is_row() { RECORD_FUNCTIONS } else { ENUM_FUNCTIONS }.map(oid),
        _ => {
            let row = built_in.iter().chain(&of_extensions).find(|row| row[0] == oid(base.oid()));
            std::array::from_fn(|at| row.map_or(oid(0), |row| row[first_function + at].clone()))
        }
    };
    for ty in context.types().chain(context.row_types()).chain(context.used_system_row_types()) {
        let own = ty.pg_type();
        for declared in std::iter::once(own).chain(own.array()) {
            let base = ty.domain().filter(|_| declared == own).map_or(declared, |domain| domain.over.base);
            rows.push(type_row(context, ty, (declared, base), functions(base)));
        }
    }
    rows.finish()
}

/// The row of a type or of its array type, whose values are of the type `base`.
fn type_row(
    context: &Context,
    ty: &TypeDescriptor,
    (declared, base): (PgType, PgType),
    [mut input, output, mut receive, send]: [Datum; 4],
) -> [Datum; TYPE_COLUMNS.len()] {
    let is_array = declared.is_array();
    let domain = ty.domain().filter(|_| !is_array);
    if domain.is_some() {
        [input, receive] = DOMAIN_INPUT.map(oid);
    }
    let kind = match ty.definition {
        _ if is_array => 'b',
        TypeDefinition::Enum(_) => 'e',
        TypeDefinition::Composite(_) => 'c',
        TypeDefinition::Domain(_) => 'd',
        TypeDefinition::Range(_) => 'r',
        TypeDefinition::Multirange(_) => 'm',
    };
    let over: Option<&Type> = domain.map(|domain| &domain.over);
    let default = optional(domain.and_then(|domain| Some(Printer(context).expression(domain.default.as_ref()?, None))));
    let (by_value, align, storage) = physical(base);
    [
        oid(declared.oid()),
        text(context.type_place(declared).1),
        // Dump and migration tools skip system types.
        oid(if context.catalog.is_unlisted_type(ty.id) { PG_CATALOG_OID } else { ty.schema_id }),
        oid(ty.owner),
        Datum::Int2(base.typlen()),
        Datum::Bool(by_value),
        char(kind),
        char(base.category()),
        TRUE,
        char(','),
        oid(if declared.is_row() {
            SystemTable::of_row_type(ty.id).map_or(ty.relation_id(), |own| own.oid)
        } else {
            0
        }),
        oid(if is_array { ARRAY_SUBSCRIPTS } else { 0 }),
        oid(declared.element().map_or(0, PgType::oid)),
        oid(declared.array().map_or(0, PgType::oid)),
        input,
        output,
        receive,
        send,
        char(align),
        char(storage),
        Datum::Bool(domain.is_some_and(|domain| domain.not_null)),
        oid(over.map_or(0, |over| over.declared().oid())),
        Datum::Int4(over.map_or(-1, declared_typmod)),
        over.map_or(int4(0), |over| array_dimensions(over.declared(), ty.array_dimensions.first().map(|own| own.1))),
        oid(ty.domain().map_or(0, |domain| collation_id(&domain.over))),
        default.clone(),
        default,
        if is_array { Datum::Null } else { acl(context, &ty.acl) },
        oid(analyze_function(base)),
    ]
}

/// The OID of PostgreSQL's function that gathers the statistics of a type, or 0.
fn analyze_function(ty: PgType) -> u32 {
    match ty {
        _ if ty.is_array() && !ty.is_vector() => 3816,
        _ if ty.is_multirange() => 4242,
        _ if ty.range().is_some() => 3916,
        PgType::TsVector => 3688,
        _ => 0,
    }
}

pub(super) fn pg_enum(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["oid", "enumtypid", "enumsortorder", "enumlabel"]);
    for ty in context.types() {
        let TypeDefinition::Enum(labels) = &ty.definition else { continue };
        for (number, label) in (1_u32..).zip(labels) {
            rows.push([
                oid(label.id),
                oid(ty.id),
                Datum::Float4(label.sort_order.unwrap_or(number as f32)),
                text(&*label.label),
            ]);
        }
    }
    rows.finish()
}

pub(super) fn pg_range(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows =
        Rows::new(table, ["rngtypid", "rngsubtype", "rngmultitypid", "rngcollation", "rngsubopc", "rngsubdiff"]);
    for ty in context.types() {
        let TypeDefinition::Range(range) = &ty.definition else { continue };
        let subtype = Type { collation: range.collation, ..range.subtype.ty().into() };
        rows.push([
            oid(ty.id),
            oid(subtype.base.oid()),
            oid(ty.id + PgType::MULTIRANGE_OFFSET),
            oid(collation_id(&subtype)),
            oid(range.operator_class),
            oid(range.difference.unwrap_or(0)),
        ]);
    }
    rows.finish()
}

/// The name of a domain's NOT NULL constraint, which the catalogs list from version 17 on.
pub(super) fn listed_not_null(context: &Context, ty: &TypeDescriptor) -> Option<String> {
    ty.domain()
        .filter(|_| context.session.settings.postgres_version() >= PostgresVersion::V18)?
        .not_null_constraint(&ty.name)
}

/// The rows of `pg_constraint` that are about domains.
pub(super) fn domain_constraints(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = ["oid", "conname", "connamespace", "contype", "convalidated", "contypid", "conislocal", "conbin"];
    let mut rows = Rows::new(table, names)
        .with_fixed(table, ["confupdtype", "confdeltype", "confmatchtype"].map(|name| (name, char(' '))))
        .with_fixed(table, [("conenforced", TRUE)]);
    for ty in context.types() {
        for check in ty.domain().into_iter().flat_map(|domain| &domain.checks) {
            let (name, is_valid, condition) = (
                text(&*check.name),
                Datum::Bool(!check.not_valid),
                text(Printer(context).expression(&check.expression, None)),
            );
            rows.push([oid(check.id), name, oid(ty.schema_id), char('c'), is_valid, oid(ty.id), TRUE, condition]);
        }
        if let Some(name) = listed_not_null(context, ty) {
            let id = NotNullConstraint::oid(ty.id, 0);
            rows.push([oid(id), text(name), oid(ty.schema_id), char('n'), TRUE, oid(ty.id), TRUE, Datum::Null]);
        }
    }
    rows.finish()
}
