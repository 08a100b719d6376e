//! `pg_partition_tree`, `pg_partition_ancestors` and `pg_partition_root`, of tables and indexes.

use std::sync::Arc;

use PgType::{Bool, Int4, Regclass};
use sql_catalog::{Catalog, Table};
use sql_types::{Datum, PgType};

use super::registry::{Arg, Registry, Ret, fields_of};

const COLUMNS: &[(&str, PgType)] = &[("relid", Regclass), ("parentrelid", Regclass), ("isleaf", Bool), ("level", Int4)];

/// A table, and its own OID or that of one of its indexes.
type Member<'a> = (&'a Arc<Table>, u32);

pub(super) fn register(r: &mut Registry) {
    r.strict("pg_partition_root", &[Regclass], Regclass, |call, a| {
        let catalog = call.context.catalog;
        Ok(ancestors(catalog, find(catalog, &a[0])).pop().unwrap_or_default())
    })
    .stable();
    r.set("pg_partition_ancestors", &[Arg::Is(Regclass)], Ret::Columns(&COLUMNS[..1]), |call, a| {
        let catalog = call.context.catalog;
        Ok(Box::new(ancestors(catalog, find(catalog, &a[0])).into_iter().map(Ok)))
    })
    .stable();
    r.set("pg_partition_tree", &[Arg::Is(Regclass)], Ret::Columns(COLUMNS), |call, a| {
        let catalog = call.context.catalog;
        let rows = find(catalog, &a[0]).map(|top| tree_rows(catalog, top)).unwrap_or_default();
        let fields = fields_of(COLUMNS);
        Ok(Box::new(rows.into_iter().map(move |values| Datum::record(fields.clone(), values))))
    })
    .stable();
}

/// `None` unless the relation is partitioned or a partition.
fn find<'a>(catalog: &'a Catalog, relation: &Datum) -> Option<Member<'a>> {
    let Datum::Oid(id) = *relation else { return None };
    let of_index = || catalog.tables().find(|table| table.all_indexes().any(|index| index.id == id));
    let table = catalog.table(id).or_else(of_index)?;
    (table.is_partitioned() || (table.is_partition() && table.id == id) || parent(catalog, (table, id)).is_some())
        .then_some((table, id))
}

fn parent<'a>(catalog: &'a Catalog, (table, id): Member<'a>) -> Option<Member<'a>> {
    let parent = catalog.partition_parent(table).filter(|_| !table.is_detach_pending)?;
    Some((parent, if id == table.id { parent.id } else { table.all_indexes().find(|index| index.id == id)?.parent? }))
}

/// The OIDs from a member up to the root.
fn ancestors<'a>(catalog: &'a Catalog, first: Option<Member<'a>>) -> Vec<Datum> {
    std::iter::successors(first, |member| parent(catalog, *member)).map(|(_, id)| Datum::Oid(id)).collect()
}

fn tree_rows<'a>(catalog: &'a Catalog, (top, id): Member<'a>) -> Vec<Vec<Datum>> {
    let members = match id == top.id {
        true => catalog.visible_tree(id).into_iter().map(|table| (table, table.id)).collect(),
        false => catalog.part_tree(top.id, id),
    };
    let depth = |table: &Table| catalog.partition_ancestors(table).len() as i32;

    let row = |(table, id): Member<'a>| {
        let parent = parent(catalog, (table, id)).map_or(Datum::Null, |(_, id)| Datum::Oid(id));
        vec![Datum::Oid(id), parent, Datum::Bool(!table.is_partitioned()), Datum::Int4(depth(table) - depth(top))]
    };
    members.into_iter().map(row).collect()
}
