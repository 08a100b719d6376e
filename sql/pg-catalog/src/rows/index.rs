//! Indexes.

use sql_catalog::pg_catalog::OperatorClass;
use sql_catalog::pg_catalog::context::{attribute_number, index_columns, shown_indexes};
use sql_catalog::pg_catalog::{Context, SystemTable};
use sql_catalog::{ColumnDescriptor, IndexDescriptor};
use sql_context::Row;
use sql_types::{Datum, PgType};

use super::{Rows, TRUE, int2, oid, optional, text};
use crate::define::index::{definition, expressions, predicate};
use crate::deparse::Style;
use crate::{Printer, Selection};

/// The bits of `pg_index.indoption`.
const DESCENDING: usize = 1;
const NULLS_FIRST: usize = 2;

pub(super) fn pg_index(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let with_expressions =
        selection.tables(context).filter(|user| user.columns.iter().any(ColumnDescriptor::is_virtual));
    let context = &crate::legacy::with_resolved(context, with_expressions.map(|user| user.id));

    let mut rows = Rows::new(
        table,
        [
            "indexrelid",
            "indrelid",
            "indnatts",
            "indnkeyatts",
            "indisunique",
            "indisprimary",
            "indimmediate",
            "indisclustered",
            "indisreplident",
            "indisvalid",
            "indisready",
            "indislive",
            "indkey",
            "indcollation",
            "indclass",
            "indoption",
            "indnullsnotdistinct",
            "indisexclusion",
            "indexprs",
            "indpred",
        ],
    );
    for user in selection.tables(context) {
        for index in shown_indexes(user) {
            let columns = index_columns(user, index);
            let keys = &columns[..index.declared_columns().len().min(columns.len())];
            let collations = index.declared_columns().iter().map(|part| user.key_collation(part));
            let options = index.declared_columns().iter().map(|part| {
                int2(if part.descending { DESCENDING } else { 0 } | if part.nulls_first { NULLS_FIRST } else { 0 })
            });
            rows.push([
                oid(index.id),
                oid(user.id),
                int2(columns.len()),
                int2(keys.len()),
                Datum::Bool(index.is_declared_unique()),
                Datum::Bool(user.is_primary_constraint(index)),
                Datum::Bool(index.deferrability.is_immediate()),
                Datum::Bool(index.is_clustered),
                Datum::Bool(index.is_replica_identity),
                Datum::Bool(context.catalog.is_index_valid(user, index)),
                Datum::Bool(!index.is_invalid),
                TRUE,
                Datum::vector(PgType::Int2, columns.iter().map(|column| int2(attribute_number(column))).collect()),
                Datum::vector(
                    PgType::Oid,
                    collations.map(|collation| oid(collation.map_or(0, |own| own.oid()))).collect(),
                ),
                Datum::vector(PgType::Oid, keys.iter().map(|column| oid(class_id(context, index, column))).collect()),
                Datum::vector(PgType::Int2, options.collect()),
                Datum::Bool(index.nulls_not_distinct),
                Datum::Bool(index.exclusion.is_some()),
                optional(expressions(context, user, index, Style::Plain)),
                optional(predicate(user, index).map(|condition| Printer(context).expression(condition, Some(user)))),
            ]);
        }
    }
    rows.finish()
}

fn class_id(context: &Context, index: &IndexDescriptor, column: &ColumnDescriptor) -> u32 {
    // An exclusion constraint may be without `btree_gist`.
    let is_listed = |class: &&OperatorClass| class.extension.is_none() || context.extension_of_class(class).is_some();
    OperatorClass::of_column(index, column)
        .ok()
        .filter(is_listed)
        .or_else(|| OperatorClass::find(sql_catalog::IndexMethod::Btree, column.ty, None).ok())
        .map_or(0, |class| class.id)
}

pub(super) fn pg_indexes(table: &SystemTable, context: &Context, selection: &Selection) -> Vec<Row> {
    let mut rows = Rows::new(table, ["schemaname", "tablename", "indexname", "indexdef"]);
    for user in selection.tables(context) {
        for index in shown_indexes(user) {
            rows.push([
                optional(context.schema_name_of(user.schema_id)),
                text(user.name.as_str()),
                text(index.name.as_str()),
                text(definition(context, user, index, Style::Plain)),
            ]);
        }
    }
    rows.finish()
}

/// The indexes. Their block counts are NULL.
pub(super) fn pg_statio_indexes(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["relid", "indexrelid", "schemaname", "relname", "indexrelname"]);
    for user in context.tables() {
        let schema = optional(context.schema_name_of(user.schema_id));
        for index in shown_indexes(user) {
            rows.push([oid(user.id), oid(index.id), schema.clone(), text(&*user.name), text(&*index.name)]);
        }
    }
    rows.finish()
}
