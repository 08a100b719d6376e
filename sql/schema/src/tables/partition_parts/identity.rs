//! The identity columns of partitioned tables, whose sequences their partitions share from PostgreSQL 17 on.
//!
//! Under version 15, partitions get none: programs may give them explicit values, defaults or identities of their own.

use sql_catalog::{Catalog, TableDescriptor};
use sql_error::SqlError;

use crate::context::Ddl;
use crate::not_null::follows_version_18;

/// Makes the inherited identities of a table and of its partitions those of their parents.
pub(super) async fn follow_parents(ddl: &mut Ddl<'_>, root: u32) -> Result<(), SqlError> {
    let may_gain = follows_version_18(&ddl.view());
    for id in ddl.catalog().ids_with_partitions(root) {
        let catalog = ddl.catalog();
        if catalog.table(id).is_some_and(|table| with_inherited(&catalog, table, may_gain).is_some()) {
            let table = ddl.locked_table(id).await?;
            if let Some(changed) = with_inherited(&catalog, &table, may_gain) {
                ddl.put_table(changed).await?;
            }
        }
    }
    Ok(())
}

/// The table with its parent's identities; `None` if it has them already.
fn with_inherited(catalog: &Catalog, table: &TableDescriptor, may_gain: bool) -> Option<TableDescriptor> {
    let parent = catalog.partition_parent(table);
    let mut changed = None;
    for (position, column) in table.columns.iter().enumerate() {
        let inherited = parent.and_then(|parent| parent.column(&column.name)).filter(|own| own.identity.is_some());
        let wanted = inherited.map_or((None, None), |own| (own.identity, own.sequence_id));

        let is_free =
            may_gain && column.default.is_none() && column.generated.is_none() && column.sequence_id.is_none();
        if (is_free || catalog.has_inherited_identity(table, column)) && wanted != (column.identity, column.sequence_id)
        {
            let own = &mut changed.get_or_insert_with(|| table.clone()).columns[position];
            (own.identity, own.sequence_id) = wanted;
        }
    }
    changed
}
