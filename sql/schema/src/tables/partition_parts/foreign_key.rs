//! Foreign keys from and to partitioned tables.

use std::sync::Arc;

use sql_catalog::{Catalog, ForeignKeyDescriptor, LockMode, Table};
use sql_error::{SqlError, code};
use sql_execute::dml::foreign_key::{ForeignKey, verify_foreign_key};

use crate::change::scan::Pages;
use crate::context::Ddl;
use crate::tables::build::constraint_name;
use crate::tables::foreign_key::check_actions;

/// A new foreign key of a partitioned table must cover all of its rows.
pub(super) fn check_new(
    catalog: &Catalog,
    table: &Table,
    key: &ForeignKeyDescriptor,
    only: bool,
) -> Result<(), SqlError> {
    let action = match (only, key.not_valid) {
        (true, _) => "use ONLY for",
        (_, true) => "add NOT VALID",
        _ => return Ok(()),
    };
    let (table, referenced) = (&table.name, catalog.table(key.referenced_table).map_or("", |table| &table.name));
    let message =
        format!("cannot {action} foreign key on partitioned table \"{table}\" referencing relation \"{referenced}\"");
    Err(SqlError::new(code::WRONG_OBJECT_TYPE, message))
}

/// A table cannot become a partition of one that refers to it.
pub(super) fn check_attachable(catalog: &Catalog, key: &ForeignKeyDescriptor, partition: u32) -> Result<(), SqlError> {
    let Some(table) = catalog.table(partition).filter(|_| key.referenced_table == partition) else { return Ok(()) };
    let (table, key) = (&table.name, &key.name);
    let message =
        format!("cannot attach table \"{table}\" as a partition because it is referenced by foreign key \"{key}\"");
    Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message))
}

/// Gives these partitions, and theirs, a validated clone of a foreign key. An equivalent key is attached instead.
pub(super) async fn clone_to(
    ddl: &mut Ddl<'_>,
    (parent, key): (&Table, &ForeignKeyDescriptor),
    partitions: Vec<u32>,
) -> Result<(), SqlError> {
    let mut todo = vec![(key.id, partitions)];
    while let Some((above, partitions)) = todo.pop() {
        for id in partitions {
            let mut table = ddl.locked_table(id).await?.descriptor().clone();
            let [columns, set_on_delete] =
                [&key.columns, &key.set_on_delete].map(|ids| table.matching_ids(parent, ids));
            let mut clone = ForeignKeyDescriptor { parent: None, columns, set_on_delete, ..key.clone() };

            let existing = table.foreign_keys.iter_mut().find(|own| are_equivalent(own, &clone));
            if let Some(own) = existing {
                own.parent = Some(above);
                ddl.put_table(table).await?;
                continue;
            }

            let names = Vec::from_iter(key.columns.iter().filter_map(|id| Some(&*parent.column_by_id(*id)?.name)));
            clone.name = constraint_name(&table, Some(key.name.clone()), "", "")
                .or_else(|_| constraint_name(&table, None, &names.join("_"), "fkey"))?;
            clone.id = ddl.node.manager.allocate_id().await?;
            clone.parent = Some(above);
            check_actions(&clone, &table)?;

            table.foreign_keys.push(clone.clone());
            ddl.put_table(table).await?;
            validate(ddl, id, &clone).await?;
            todo.push((clone.id, ddl.partitions_of(id)));
        }
    }
    Ok(())
}

fn are_equivalent(own: &ForeignKeyDescriptor, clone: &ForeignKeyDescriptor) -> bool {
    *own == ForeignKeyDescriptor { id: own.id, name: own.name.clone(), ..clone.clone() }
}

/// Applies ALTER CONSTRAINT to the clones of a foreign key.
pub(super) async fn copy_deferrability(ddl: &mut Ddl<'_>, table: &Table, name: &str) -> Result<(), SqlError> {
    let Some(key) = table.foreign_keys.iter().find(|key| key.name == name) else { return Ok(()) };
    ddl.lock_with_partitions(table.id, ddl.lock_mode).await?;

    let catalog = ddl.catalog();
    for (partition, id) in catalog.part_tree(table.id, key.id).into_iter().skip(1) {
        let mut changed = partition.descriptor().clone();
        changed
            .foreign_keys
            .iter_mut()
            .filter(|own| own.id == id)
            .for_each(|own| own.deferrability = key.deferrability);
        ddl.put_table(changed).await?;
    }
    Ok(())
}

/// Checks that no row refers to a detached partition through its former parent. `partition` is its version with clones.
pub(crate) async fn validate_detached(ddl: &mut Ddl<'_>, parent: u32, partition: &Table) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let incoming = Vec::from_iter(catalog.references_to(parent).filter(|(_, key)| key.parent.is_none()));
    for (table, key) in incoming {
        ddl.lock_with_partitions(table.id, LockMode::Share).await?;
        use_both_ends(ddl, table.id, key).await?;

        let running = ddl.running(Arc::from([]));
        let foreign_key = ForeignKey::new(&running.catalog, table, key)?;
        for leaf in catalog.with_partitions(partition.id) {
            let mut pages = Pages::new(&running, leaf, &leaf.primary);
            while let Some(rows) = pages.next_rows().await? {
                if let Some(error) = foreign_key.still_referenced(&running, leaf, &rows).await? {
                    let (partition, key) = (&partition.name, &key.name);
                    let message =
                        format!("removing partition \"{partition}\" violates foreign key constraint \"{key}\"");
                    let detail = error.detail.clone().unwrap_or_default();
                    return Err(SqlError::new(code::FOREIGN_KEY_VIOLATION, message).detail(detail).constraint(key));
                }
            }
        }
    }

    // A deferred check of the parent's foreign key would no longer search this partition.
    let has_deferred_checks = !ddl.running(Arc::from([])).deferred.is_empty();
    for key in &partition.foreign_keys {
        if has_deferred_checks && key.parent.is_some() && !key.deferrability.is_immediate() {
            for (table, id) in catalog.part_tree(partition.id, key.id) {
                let Some(clone) = table.foreign_keys.iter().find(|own| own.id == id) else { continue };
                validate(ddl, table.id, clone).await?;
            }
        }
    }
    Ok(())
}

/// Validates the rows of one table, without those of its partitions.
async fn validate(ddl: &mut Ddl<'_>, table: u32, key: &ForeignKeyDescriptor) -> Result<(), SqlError> {
    let Some(table) = ddl.table_by_id(table).filter(|table| !table.is_partitioned()) else { return Ok(()) };
    use_both_ends(ddl, table.id, key).await?;
    verify_foreign_key(&ddl.running(Arc::from([])), &table, key, None).await
}

async fn use_both_ends(ddl: &mut Ddl<'_>, table: u32, key: &ForeignKeyDescriptor) -> Result<(), SqlError> {
    let tables = [table, key.referenced_table].map(|id| ddl.catalog().ids_with_partitions(id)).concat();
    ddl.host.use_tables(&tables, &[]).await
}
