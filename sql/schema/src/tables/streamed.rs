//! Keeps the tables of changefeeds logged.

use sql_catalog::{CaptureScope, Catalog, Table, TableDescriptor};
use sql_error::{SqlError, code};

/// Refuses an unlogged partition below a table that a changefeed streams, because its changes are not recorded.
pub(crate) fn check_new_partition(
    parent: &Table,
    partition: &TableDescriptor,
    catalog: &Catalog,
) -> Result<(), SqlError> {
    if partition.is_unlogged && has_changefeed(parent, catalog) {
        let message = format!(
            "cannot add unlogged partition \"{}\" because a changefeed streams \"{}\"",
            partition.name, parent.name
        );
        return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
    }
    Ok(())
}

/// Whether a changefeed names the table or one of its ancestors.
pub(crate) fn has_changefeed(table: &Table, catalog: &Catalog) -> bool {
    let lineage = Vec::from_iter(catalog.partition_ancestors(table).iter().map(|own| own.id).chain([table.id]));
    let mut captures = catalog.databases().flat_map(|database| &database.captures);
    captures.any(|own| matches!(&own.scope, CaptureScope::Tables(ids) if lineage.iter().any(|id| ids.contains(id))))
}
