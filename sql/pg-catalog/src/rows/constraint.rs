//! Constraints.

use sql_catalog::pg_catalog::context::{attribute_number, index_columns, shown_indexes};
use sql_catalog::pg_catalog::input_type;
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{Deferrability, ForeignKeyDescriptor, IndexDescriptor, NotNullConstraint, Table};
use sql_context::{PostgresVersion, Row};
use sql_types::{Datum, PgType};

use super::builtin::operators;
use super::{Rows, char, int2, int4, oid, optional, text};
use crate::{Printer, Selection};

/// The columns of `pg_constraint` that there is something to say in.
const TOLD: [&str; 27] = [
    "oid",
    "conname",
    "connamespace",
    "contype",
    "condeferrable",
    "condeferred",
    "convalidated",
    "conrelid",
    "conindid",
    "confrelid",
    "confupdtype",
    "confdeltype",
    "confmatchtype",
    "conparentid",
    "coninhcount",
    "conislocal",
    "connoinherit",
    "conkey",
    "confkey",
    "confdelsetcols",
    "conbin",
    "conpfeqop",
    "conppeqop",
    "conffeqop",
    "conexclop",
    "conenforced",
    "conperiod",
];

pub(super) fn pg_constraint(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let numbers = |ids: Vec<usize>| Datum::array(PgType::Int2, ids.into_iter().map(int2).collect());
    let of_ids = |ids: &[u32]| numbers(ids.iter().map(|id| *id as usize).collect());
    let mut rows = Rows::new(table, TOLD);
    for user in selection.tables(context) {
        for (id, name, when) in user.constraints().filter(|(id, ..)| !user.is_provisional(*id)) {
            let index = shown_indexes(user).find(|index| index.id == id);
            let check = user.checks.iter().find(|check| check.id == id);
            let foreign = user.foreign_keys.iter().find(|key| key.id == id);
            let (kind, key, not_valid) = match (index, check, foreign) {
                (Some(index), ..) => {
                    let columns = index_columns(user, index).into_iter().take(index.declared_columns().len());
                    (key_kind(user, index, table.since), numbers(columns.map(attribute_number).collect()), false)
                }
                (_, Some(check), _) => ('c', of_ids(&check.expression.own_columns()), check.not_valid),
                (.., Some(key)) => ('f', of_ids(&key.columns), key.not_valid),
                _ if user.triggers.iter().any(|own| own.constraint.is_some_and(|own| own.id == id)) => {
                    ('t', Datum::Null, false)
                }
                _ => continue,
            };
            let [across, referenced, own] =
                foreign.and_then(|key| equality_operators(context, user, key)).unwrap_or_default();
            let [parent, inheritance_count, is_local, no_inherit] = inheritance(context, user, id);
            rows.push([
                oid(id),
                text(name),
                oid(user.schema_id),
                char(kind),
                Datum::Bool(!when.is_immediate()),
                Datum::Bool(when == Deferrability::InitiallyDeferred),
                Datum::Bool(!not_valid),
                oid(user.id),
                oid(index.map(|index| index.id).or(foreign.map(|key| key.referenced_index)).unwrap_or(0)),
                oid(foreign.map_or(0, |key| key.referenced_table)),
                char(foreign.map_or(' ', |key| key.on_update.spelling().1)),
                char(foreign.map_or(' ', |key| key.on_delete.spelling().1)),
                char(foreign.map_or(' ', |key| if key.is_match_full { 'f' } else { 's' })),
                parent,
                inheritance_count,
                is_local,
                no_inherit,
                key,
                foreign.map_or(Datum::Null, |key| of_ids(&key.referenced_columns)),
                foreign
                    .filter(|key| !key.set_on_delete.is_empty())
                    .map_or(Datum::Null, |key| of_ids(&key.set_on_delete)),
                optional(check.map(|check| Printer(context).expression(&check.expression, Some(user)))),
                across,
                referenced,
                own,
                index.and_then(|index| exclusion_operators(user, index)).unwrap_or_default(),
                Datum::Bool(
                    !check.is_some_and(|check| check.not_enforced) && !foreign.is_some_and(|key| key.not_enforced),
                ),
                Datum::Bool(
                    index.is_some_and(IndexDescriptor::is_temporal_key) || foreign.is_some_and(|key| key.has_period),
                ),
            ]);
        }
    }
    [rows.finish(), not_nulls(table, context, selection), super::user_types::domain_constraints(table, context)]
        .concat()
}

/// `contype`. pg_dump 15 would print a temporal key without WITHOUT OVERLAPS, unless it takes it for an exclusion constraint.
fn key_kind(table: &Table, index: &IndexDescriptor, version: PostgresVersion) -> char {
    match index.exclusion {
        Some(_) if !index.is_temporal_key() || version < PostgresVersion::V18 => 'x',
        _ if table.is_primary_constraint(index) => 'p',
        _ => 'u',
    }
}

fn not_nulls(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let names = [
        "oid",
        "conname",
        "connamespace",
        "convalidated",
        "conrelid",
        "coninhcount",
        "conislocal",
        "connoinherit",
        "conkey",
    ];
    let kind = if table.since >= PostgresVersion::V18 { 'n' } else { 'c' };
    let mut rows = Rows::new(table, names)
        .with_fixed(table, ["confupdtype", "confdeltype", "confmatchtype"].map(|name| (name, char(' '))))
        .with_fixed(table, [("contype", char(kind)), ("conenforced", super::TRUE)]);

    for user in selection.tables(context) {
        for NotNullConstraint { id, name, column } in user.listed_not_nulls(table.since) {
            let count = context.catalog.not_null_inheritance_count(user, &column.name);
            rows.push([
                oid(id),
                text(name),
                oid(user.schema_id),
                Datum::Bool(!column.nullable),
                oid(user.id),
                int4(count),
                Datum::Bool(column.not_null.is_local || count == 0),
                Datum::Bool(column.not_null.no_inherit),
                Datum::array(PgType::Int2, vec![int2(column.id as usize)]),
            ]);
        }
    }
    rows.finish()
}

/// `conparentid`, `coninhcount`, `conislocal` and `connoinherit` of a table's constraint.
fn inheritance(context: &Context, table: &Table, id: u32) -> [Datum; 4] {
    if let Some(check) = table.checks.iter().find(|check| check.id == id) {
        let count = context.catalog.check_inheritance_count(table, &check.name);
        return [oid(0), int4(count), Datum::Bool(!check.only_inherited), Datum::Bool(check.no_inherit)];
    }

    let parent = context.catalog.parent_constraint(table.id, id);
    let is_cloned = table.is_partitioned() && table.foreign_keys.iter().any(|key| key.id == id);
    let is_local = parent.is_none();
    [oid(parent.unwrap_or(0)), int4(usize::from(!is_local)), Datum::Bool(is_local), Datum::Bool(is_local && !is_cloned)]
}

/// The operators that compare referenced with referencing columns, and each side with itself.
fn equality_operators(context: &Context, table: &Table, key: &ForeignKeyDescriptor) -> Option<[Datum; 3]> {
    let types =
        |table: &Table, ids: &[u32]| Vec::from_iter(ids.iter().filter_map(|id| Some(table.column_by_id(*id)?.ty)));
    let referenced = types(context.catalog.table(key.referenced_table)?, &key.referenced_columns);
    let own = types(table, &key.columns);
    let symbol = |place: usize| if key.has_period && place + 1 == own.len() { "&&" } else { "=" };
    Some([(&referenced, &own), (&referenced, &referenced), (&own, &own)].map(|(left, right)| {
        let pairs = left.iter().zip(right).enumerate();
        Datum::array(PgType::Oid, pairs.map(|(place, (left, right))| operator(symbol(place), *left, *right)).collect())
    }))
}

fn exclusion_operators(table: &Table, index: &IndexDescriptor) -> Option<Datum> {
    let pairs = index.exclusion.as_ref()?.operators.iter().zip(index_columns(table, index));
    Some(Datum::array(PgType::Oid, pairs.map(|(symbol, column)| operator(symbol, column.ty, column.ty)).collect()))
}

/// The OID of the operator for two types. If there is none, the right side is cast to the type of the left.
fn operator(symbol: &str, left: PgType, right: PgType) -> Datum {
    let find = |sides: [u32; 2]| operators().iter().find(|known| known.symbol == symbol && known.sides == sides);
    let found = find([left, right].map(input_type)).or_else(|| find([input_type(left); 2]));
    found.map_or(Datum::Null, |operator| oid(operator.id))
}
