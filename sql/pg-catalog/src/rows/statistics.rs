//! Statistics and their objects. Values are shown only to a user who may read them in every row; those of `pg_stats_ext` only to the owner.

use std::sync::Arc;

use sql_catalog::pg_catalog::builtin::{built_in_type_name, operators};
use sql_catalog::pg_catalog::context::collation_id;
use sql_catalog::{
    ColumnDescriptor, ColumnSet, ColumnStatistics, Privileges, StatisticsDescriptor, Table, TableStatistics,
};
use sql_context::Row;
use sql_types::{Datum, PgType, to_text};

use super::{Context, FALSE, Rows, SystemTable, char, int2, int4, oid, optional, text, texts};
use crate::define::statistics::expressions;

pub(super) fn pg_stats(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "schemaname",
        "tablename",
        "attname",
        "inherited",
        "null_frac",
        "avg_width",
        "n_distinct",
        "most_common_vals",
        "most_common_freqs",
        "histogram_bounds",
    ];
    let (mut rows, roles) = (Rows::new(table, names), context.roles());
    for table in context.tables().filter(|table| !roles.is_subject_to_policies(table)) {
        let Some(statistics) = shown(table, context) else { continue };
        for column in table.columns.iter().filter(|column| roles.may_on_column(table, column, Privileges::SELECT)) {
            let Some(found) = statistics.column(column).filter(|_| !column.hidden) else { continue };
            rows.push([
                optional(context.schema_name_of(table.schema_id)),
                text(&table.name),
                text(&column.name),
                FALSE,
                Datum::Float4(found.null_fraction as f32),
                int4(found.width),
                distinct_values(column, found, statistics.rows),
                array_text(&found.common_values, column.ty, column.typmod, context),
                array(PgType::Float4, found.common_fractions.iter().map(|fraction| Datum::Float4(*fraction as f32))),
                array_text(&found.histogram, column.ty, column.typmod, context),
            ]);
        }
    }
    rows.finish()
}

/// The data of `pg_stats`, with the most common values and the histogram in the first slots that are free.
pub(super) fn pg_statistic(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "starelid",
        "staattnum",
        "stanullfrac",
        "stawidth",
        "stadistinct",
        "stakind1",
        "staop1",
        "stacoll1",
        "stanumbers1",
        "stavalues1",
        "stakind2",
        "staop2",
        "stacoll2",
        "stavalues2",
    ];
    let mut rows = Rows::new(table, names);
    let roles = context.roles();

    for table in context.tables().filter(|table| !roles.is_subject_to_policies(table)) {
        let Some(statistics) = shown(table, context) else { continue };
        for column in table.columns.iter().filter(|column| roles.may_on_column(table, column, Privileges::SELECT)) {
            let Some(found) = statistics.column(column).filter(|_| !column.hidden) else { continue };
            let kinds = [(1, "=", &found.common_values), (2, "<", &found.histogram)];
            let mut slots =
                kinds.into_iter().filter(|(.., values)| !values.is_empty()).map(|(kind, symbol, values)| {
                    let collation = collation_id(&column.full_type());
                    [
                        int2(kind),
                        oid(operator_id(symbol, column.ty)),
                        oid(collation),
                        array_text(values, column.ty, column.typmod, context),
                    ]
                });
            let mut next = || slots.next().unwrap_or([int2(0), oid(0), oid(0), Datum::Null]);
            let [kind1, operator1, collation1, values1] = next();
            let [kind2, operator2, collation2, values2] = next();

            rows.push([
                oid(table.id),
                int2(column.id as usize),
                Datum::Float4(found.null_fraction as f32),
                int4(found.width),
                distinct_values(column, found, statistics.rows),
                kind1,
                operator1,
                collation1,
                array(PgType::Float4, found.common_fractions.iter().map(|fraction| Datum::Float4(*fraction as f32))),
                values1,
                kind2,
                operator2,
                collation2,
                values2,
            ]);
        }
    }
    rows.finish()
}

fn shown(table: &Table, context: &Context) -> Option<Arc<TableStatistics>> {
    context.catalog.statistics.of(table).filter(|_| context.catalog.shows_statistics_of(table.id))
}

/// The built-in operator that compares two values of a type; 0 if there is none.
fn operator_id(symbol: &str, ty: PgType) -> u32 {
    let declared = match ty.category() {
        _ if ty == PgType::Varchar => Some("text"),
        _ if ty == PgType::Cidr => Some("inet"),
        'A' => Some("anyarray"),
        'C' => Some("record"),
        'E' => Some("anyenum"),
        'R' => Some(if ty.range() == Some(ty) { "anyrange" } else { "anymultirange" }),
        _ => built_in_type_name(ty.oid()),
    };
    let mut named = operators().iter().filter(|operator| operator.symbol == symbol);
    named.find(|operator| operator.sides.map(built_in_type_name) == [declared; 2]).map_or(0, |operator| operator.id)
}

/// The number of distinct values. Below zero it is a fraction of the rows.
fn distinct_values(column: &ColumnDescriptor, found: &ColumnStatistics, rows: u64) -> Datum {
    let is_declared = column.tuning.distinct_among(rows).map(f64::round) == Some(found.distinct.unwrap_or(0.0).round());
    let declared = column.tuning.n_distinct().filter(|_| is_declared);
    Datum::Float4(declared.unwrap_or(estimated_distinct(found, rows)) as f32)
}

fn estimated_distinct(found: &ColumnStatistics, rows: u64) -> f64 {
    let (distinct, all) = (found.distinct.unwrap_or(0.0), rows as f64);
    if distinct > all / 10.0 { -distinct / all } else { distinct }
}

pub(super) fn pg_statistic_ext(system: &SystemTable, context: &Context) -> Vec<Row> {
    let names =
        ["oid", "stxrelid", "stxname", "stxnamespace", "stxowner", "stxstattarget", "stxkeys", "stxkind", "stxexprs"];
    let mut rows = Rows::new(system, names);
    for (table, object) in context.statistics_objects() {
        rows.push([
            oid(object.id),
            oid(table.id),
            text(&object.name),
            oid(table.schema_id),
            oid(table.owner),
            super::attribute::statistics_target(system, object.target.map(i32::from)),
            Datum::vector(PgType::Int2, object.columns.iter().map(|id| int2(*id as usize)).collect()),
            kinds(object),
            optional((!object.expressions.is_empty()).then(|| expressions(context, table, object).join(", "))),
        ]);
    }
    rows.finish()
}

pub(super) fn pg_stats_ext(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "schemaname",
        "tablename",
        "statistics_schemaname",
        "statistics_name",
        "statistics_owner",
        "attnames",
        "exprs",
        "kinds",
        "inherited",
        "n_distinct",
        "dependencies",
        "most_common_vals",
        "most_common_val_nulls",
        "most_common_freqs",
        "most_common_base_freqs",
    ];
    let (mut rows, roles) = (Rows::new(table, names), context.roles());
    for table in context.tables().filter(|table| roles.has(table.owner) && !roles.is_subject_to_policies(table)) {
        let Some(statistics) = shown(table, context) else { continue };
        for (object, found) in statistics.extended(table) {
            let columns = Vec::from_iter(object.columns.iter().filter_map(|id| table.column_by_id(*id)));
            let of_expressions = object.expression_ids().filter_map(|id| Some((statistics.expression(id)?.ty, -1)));
            let types = Vec::from_iter(columns.iter().map(|column| (column.ty, column.typmod)).chain(of_expressions));

            // Expressions are numbered from -1 down.
            let number =
                |at: usize| object.columns.get(at).map_or(columns.len() as i64 - 1 - at as i64, |id| i64::from(*id));
            let numbers = |set: ColumnSet| Vec::from_iter(set.places().map(|at| number(at).to_string())).join(", ");
            let matrix = |ty, of: &dyn Fn((&Datum, &(PgType, i32))) -> Datum| {
                let lines =
                    Vec::from_iter(found.common.iter().map(|one| array(ty, one.values.iter().zip(&types).map(of))));
                if lines.is_empty() {
                    Datum::Null
                } else {
                    Datum::nested_array(ty, lines).expect("they have one length")
                }
            };
            rows.push([
                optional(context.schema_name_of(table.schema_id)),
                text(&table.name),
                optional(context.schema_name_of(table.schema_id)),
                text(&object.name),
                optional(context.catalog.role(table.owner).map(|role| &role.name)),
                array(PgType::Name, columns.iter().map(|column| text(&column.name))),
                array(PgType::Text, expressions(context, table, object).iter().map(text)),
                kinds(object),
                FALSE,
                in_braces(found.distinct.iter().map(|(set, count)| format!("\"{}\": {count}", numbers(*set)))),
                in_braces(
                    found
                        .dependencies
                        .iter()
                        .map(|one| format!("\"{} => {}\": {:.6}", numbers(one.from), number(one.to), one.degree)),
                ),
                matrix(PgType::Text, &|(value, (ty, typmod))| {
                    optional((!value.is_null()).then(|| to_text(value, *ty, *typmod, &context.session.types)))
                }),
                matrix(PgType::Bool, &|(value, _)| Datum::Bool(value.is_null())),
                array(PgType::Float8, found.common.iter().map(|one| Datum::Float8(one.fraction))),
                array(PgType::Float8, found.common.iter().map(|one| Datum::Float8(one.base_fraction))),
            ]);
        }
    }
    rows.finish()
}

pub(super) fn pg_stats_ext_exprs(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = [
        "schemaname",
        "tablename",
        "statistics_schemaname",
        "statistics_name",
        "statistics_owner",
        "expr",
        "inherited",
        "null_frac",
        "avg_width",
        "n_distinct",
        "most_common_vals",
        "most_common_freqs",
        "histogram_bounds",
    ];
    let (mut rows, roles) = (Rows::new(table, names), context.roles());
    for table in context.tables().filter(|table| roles.has(table.owner) && !roles.is_subject_to_policies(table)) {
        let statistics = shown(table, context);
        for object in &table.statistics {
            for (id, expression) in object.expression_ids().zip(expressions(context, table, object)) {
                let found = statistics.as_ref().and_then(|all| Some((all.expression(id)?, all.rows)));
                let known = |of: &dyn Fn(&ColumnStatistics, u64) -> Datum| {
                    found.map_or(Datum::Null, |(found, rows)| of(found, rows))
                };
                rows.push([
                    optional(context.schema_name_of(table.schema_id)),
                    text(&table.name),
                    optional(context.schema_name_of(table.schema_id)),
                    text(&object.name),
                    optional(context.catalog.role(table.owner).map(|role| &role.name)),
                    text(&expression),
                    known(&|_, _| FALSE),
                    known(&|found, _| Datum::Float4(found.null_fraction as f32)),
                    known(&|found, _| int4(found.width)),
                    known(&|found, rows| Datum::Float4(estimated_distinct(found, rows) as f32)),
                    known(&|found, _| array_text(&found.common_values, found.ty, -1, context)),
                    known(&|found, _| {
                        array(PgType::Float4, found.common_fractions.iter().map(|own| Datum::Float4(*own as f32)))
                    }),
                    known(&|found, _| array_text(&found.histogram, found.ty, -1, context)),
                ]);
            }
        }
    }
    rows.finish()
}

fn kinds(object: &StatisticsDescriptor) -> Datum {
    let letters = object.kinds.iter().map(|kind| kind.letter()).chain(object.expressions.first().map(|_| 'e'));
    Datum::array(PgType::QChar, letters.map(char).collect())
}

/// NULL for none.
fn array(element: PgType, values: impl ExactSizeIterator<Item = Datum>) -> Datum {
    if values.len() == 0 { Datum::Null } else { Datum::array(element, values.collect()) }
}

/// Likewise.
fn in_braces(items: impl ExactSizeIterator<Item = String>) -> Datum {
    optional((items.len() > 0).then(|| format!("{{{}}}", Vec::from_iter(items).join(", "))))
}

/// Values as an array of them is written; NULL for none.
fn array_text(values: &[Datum], ty: PgType, typmod: i32, context: &Context) -> Datum {
    let settings = &context.session.types;
    let array = texts(values.iter().map(|value| to_text(value, ty, typmod, settings)));
    optional(array.natural_type().map(|ty| to_text(&array, ty, -1, settings)))
}
