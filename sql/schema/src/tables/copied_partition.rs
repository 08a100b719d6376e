//! Partitions that RESTORE or CREATE DATABASE … TEMPLATE has copied, under a key that depends on OIDs.
//!
//! Queries do not rely on the bounds of such a key. Unique constraints do, and so do the foreign keys to them.

use sql_bind::oid_dependence::routing_depends_on_ids;
use sql_catalog::partition_map::PartitionMap;
use sql_catalog::{Catalog, Table, TableDescriptor};
use sql_error::{SqlError, code};
use sql_execute::Running;

use crate::change::scan::Pages;
use crate::tables::partition_bound::check_partition_bound;

/// The warning for a table whose rows may belong in other partitions once objects have new OIDs.
pub fn routing_warning(catalog: &Catalog, table: &TableDescriptor) -> Option<String> {
    routing_depends_on_ids(catalog, table).then(|| {
        format!("the partition key of table \"{}\" may depend on OIDs, which change: run CHECK TABLE", table.name)
    })
}

/// Whether new OIDs could break a unique constraint of a partitioned table. Its key then has no expressions.
pub fn needs_exact_routing(catalog: &Catalog, table: &Table) -> bool {
    (table.has_primary_key || table.indexes.iter().any(|index| index.unique)) && routing_depends_on_ids(catalog, table)
}

/// Checks the copied rows of a table against each ancestor that [`needs_exact_routing`]. It runs no user code.
///
/// # Errors
/// 23514 for a row outside its bounds, 42P17 if those are now empty or overlap, and those of any read.
pub async fn verify_routing(running: &Running, table: &Table) -> Result<(), SqlError> {
    let catalog: &Catalog = &running.catalog;
    let mut partition = table;
    while let Some(parent) = catalog.partition_parent(partition) {
        if needs_exact_routing(catalog, parent) {
            check_partition_bound(catalog, parent, partition)?;
            verify_level(running, table, parent, partition.id).await?;
        }
        partition = parent;
    }
    Ok(())
}

/// Checks that `parent` routes every row of `table` to its direct partition `expected`.
async fn verify_level(running: &Running, table: &Table, parent: &Table, expected: u32) -> Result<(), SqlError> {
    let map = PartitionMap::new(&running.catalog, parent)?;
    let ids = Vec::from_iter(map.columns().iter().map(|column| column.id));
    let positions = table.positions_of_ids(&table.matching_ids(parent, &ids));

    let mut pages = Pages::new(running, table, &table.primary);
    while let Some(rows) = pages.next_rows().await? {
        for (_, row) in rows {
            let key = Vec::from_iter(positions.iter().map(|at| row[*at].clone()));
            if map.find(&key)?.is_none_or(|found| found.id != expected) {
                let message =
                    format!("under the new OIDs, a row is outside the bounds of partition \"{}\"", table.name);
                return Err(SqlError::new(code::CHECK_VIOLATION, message)
                    .detail(format!("Table \"{}\" could not enforce its unique constraints.", parent.name))
                    .hint("Restore its partitions without it, and insert their rows into a new table."));
            }
        }
        tokio::task::yield_now().await;
    }
    Ok(())
}
