//! `pg_stats`. It shows values, and so only of the columns of which the user may read every row.

use sql_context::Row;
use sql_types::{Datum, PgType, to_text};

use super::{Context, FALSE, Rows, SystemTable, int4, optional, text, texts};
use crate::{ColumnDescriptor, Privileges};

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
            let fractions =
                Vec::from_iter(found.common_fractions.iter().map(|fraction| Datum::Float4(*fraction as f32)));
            rows.push([
                optional(context.schema_name_of(table.schema_id)),
                text(&table.name),
                text(&column.name),
                FALSE,
                Datum::Float4(found.null_fraction as f32),
                int4(found.width),
                // Below zero it is a fraction of the rows.
                Datum::Float4(if distinct > all / 10.0 { -distinct / all } else { distinct } as f32),
                array_text(&found.common_values, column, context),
                if fractions.is_empty() { Datum::Null } else { Datum::array(PgType::Float4, fractions) },
                array_text(&found.histogram, column, context),
            ]);
        }
    }
    rows.finish()
}

/// Values as an array of them is written; NULL for none.
fn array_text(values: &[Datum], column: &ColumnDescriptor, context: &Context) -> Datum {
    let settings = &context.session.types;
    let array = texts(values.iter().map(|value| to_text(value, column.ty, column.typmod, settings)));
    optional(array.natural_type().map(|ty| to_text(&array, ty, -1, settings)))
}
