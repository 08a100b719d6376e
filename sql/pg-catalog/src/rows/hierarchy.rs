//! `pg_inherits` and `pg_partitioned_table`.

use sql_catalog::partition_dump::has_portable_routing;
use sql_catalog::pg_catalog::context::{attribute_number, collation_id, shown_indexes};
use sql_catalog::pg_catalog::{Context, OperatorClass, SystemTable};
use sql_catalog::{ColumnDescriptor, IndexMethod, PartitionStrategy, TableDescriptor};
use sql_context::Row;
use sql_types::{Datum, PgType};

use super::{Rows, int2, int4, oid, optional, text};
use crate::Printer;

/// The hash operator class `enum_ops`.
const ENUM_HASH_CLASS: u32 = 10_070;

pub(super) fn pg_inherits(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(table, ["inhrelid", "inhparent", "inhseqno", "inhdetachpending"]);
    for child in context.tables() {
        for (position, parent) in child.parents.iter().enumerate() {
            rows.push([oid(child.id), oid(*parent), int4(position + 1), Datum::Bool(child.is_detach_pending)]);
        }
        for (index, parent) in shown_indexes(child).filter_map(|index| Some((index.id, index.parent?))) {
            rows.push([oid(index), oid(parent), int4(1), Datum::Bool(false)]);
        }
    }
    rows.finish()
}

pub(super) fn pg_partitioned_table(table: &SystemTable, context: &Context) -> Vec<Row> {
    let mut rows = Rows::new(
        table,
        ["partrelid", "partstrat", "partnatts", "partdefid", "partattrs", "partclass", "partcollation", "partexprs"],
    );
    for user in context.tables() {
        let Some(key) = &user.partition_key else { continue };
        let columns = || user.declared_partition_columns().map(|(column, _)| column);
        let vector = |ty, value: fn(&ColumnDescriptor) -> Datum| Datum::vector(ty, columns().map(value).collect());
        let expressions = columns().filter_map(|column| column.generated.as_ref());
        let expressions =
            Vec::from_iter(expressions.map(|expression| Printer(context).expression(expression, Some(user))));

        rows.push([
            oid(user.id),
            text(&key.strategy.name()[..1]),
            int2(key.columns.len()),
            oid(context.catalog.default_partition(user.id).map_or(0, |default| default.id)),
            vector(PgType::Int2, |column| int2(attribute_number(column))),
            Datum::vector(PgType::Oid, key_classes(context, user).into_iter().map(oid).collect()),
            vector(PgType::Oid, |column| oid(collation_id(&column.full_type()))),
            optional((!expressions.is_empty()).then(|| expressions.join(", "))),
        ]);
    }
    rows.finish()
}

/// pg_dump loads a table through its root only if it finds [`ENUM_HASH_CLASS`] here. Other tables that need this list the
/// class after those of their keys.
fn key_classes(context: &Context, table: &TableDescriptor) -> Vec<u32> {
    let is_hash = table.partition_key.as_ref().is_some_and(|key| key.strategy == PartitionStrategy::Hash);
    let mut classes =
        Vec::from_iter(table.declared_partition_columns().map(|(column, class)| match column.ty.category() {
            _ if let Some(class) = class => class,
            'E' if is_hash => ENUM_HASH_CLASS,
            _ => OperatorClass::find(IndexMethod::Btree, column.ty, None).map_or(0, |class| class.id),
        }));

    if !classes.contains(&ENUM_HASH_CLASS)
        && !has_portable_routing(&context.catalog, context.session.database_id, table)
    {
        classes.push(ENUM_HASH_CLASS);
    }
    classes
}
