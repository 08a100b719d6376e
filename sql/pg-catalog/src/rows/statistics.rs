//! Statistics and their objects. Values are shown only to a user who may read them in every row; those of `pg_stats_ext` only to the owner.

use sql_catalog::{ColumnDescriptor, ColumnSet, Privileges, StatisticsDescriptor};
use sql_context::Row;
use sql_types::{Datum, PgType, to_text};

use super::{Context, FALSE, Rows, SystemTable, char, int2, int4, oid, optional, text, texts};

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
        let Some(statistics) = context.catalog.statistics.of(table) else { continue };
        for column in table.columns.iter().filter(|column| roles.may_on_column(table, column, Privileges::SELECT)) {
            let Some(found) = statistics.column(column).filter(|_| !column.hidden) else { continue };
            let (distinct, all) = (found.distinct.unwrap_or(0.0), statistics.rows as f64);
            let declared = column
                .tuning
                .n_distinct()
                .filter(|_| column.tuning.distinct_among(statistics.rows).map(f64::round) == Some(distinct.round()));
            rows.push([
                optional(context.schema_name_of(table.schema_id)),
                text(&table.name),
                text(&column.name),
                FALSE,
                Datum::Float4(found.null_fraction as f32),
                int4(found.width),
                // Below zero it is a fraction of the rows.
                Datum::Float4(declared.unwrap_or(if distinct > all / 10.0 { -distinct / all } else { distinct }) as f32),
                array_text(&found.common_values, column, context),
                array(PgType::Float4, found.common_fractions.iter().map(|fraction| Datum::Float4(*fraction as f32))),
                array_text(&found.histogram, column, context),
            ]);
        }
    }
    rows.finish()
}

pub(super) fn pg_statistic_ext(table: &SystemTable, context: &Context) -> Vec<Row> {
    let names = ["oid", "stxrelid", "stxname", "stxnamespace", "stxowner", "stxstattarget", "stxkeys", "stxkind"];
    let mut rows = Rows::new(table, names);
    for (table, object) in context.statistics_objects() {
        rows.push([
            oid(object.id),
            oid(table.id),
            text(&object.name),
            oid(table.schema_id),
            oid(table.owner),
            Datum::Int4(-1),
            Datum::vector(PgType::Int2, object.columns.iter().map(|id| int2(*id as usize)).collect()),
            kinds(object),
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
        let Some(statistics) = context.catalog.statistics.of(table) else { continue };
        for (object, found) in statistics.extended(table) {
            let columns = Vec::from_iter(object.columns.iter().filter_map(|id| table.column_by_id(*id)));
            let numbers =
                |set: ColumnSet| Vec::from_iter(set.places().map(|at| object.columns[at].to_string())).join(", ");
            let matrix = |ty, of: &dyn Fn((&Datum, &&ColumnDescriptor)) -> Datum| {
                let lines =
                    Vec::from_iter(found.common.iter().map(|one| array(ty, one.values.iter().zip(&columns).map(of))));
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
                kinds(object),
                FALSE,
                in_braces(found.distinct.iter().map(|(set, count)| format!("\"{}\": {count}", numbers(*set)))),
                in_braces(
                    found.dependencies.iter().map(|one| {
                        format!("\"{} => {}\": {:.6}", numbers(one.from), object.columns[one.to], one.degree)
                    }),
                ),
                matrix(PgType::Text, &|(value, column)| {
                    optional(
                        (!value.is_null()).then(|| to_text(value, column.ty, column.typmod, &context.session.types)),
                    )
                }),
                matrix(PgType::Bool, &|(value, _)| Datum::Bool(value.is_null())),
                array(PgType::Float8, found.common.iter().map(|one| Datum::Float8(one.fraction))),
                array(PgType::Float8, found.common.iter().map(|one| Datum::Float8(one.base_fraction))),
            ]);
        }
    }
    rows.finish()
}

fn kinds(object: &StatisticsDescriptor) -> Datum {
    array(PgType::QChar, object.kinds.iter().map(|kind| char(kind.letter())))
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
fn array_text(values: &[Datum], column: &ColumnDescriptor, context: &Context) -> Datum {
    let settings = &context.session.types;
    let array = texts(values.iter().map(|value| to_text(value, column.ty, column.typmod, settings)));
    optional(array.natural_type().map(|ty| to_text(&array, ty, -1, settings)))
}
