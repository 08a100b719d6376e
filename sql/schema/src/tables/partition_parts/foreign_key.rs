//! Foreign keys from and to partitioned tables.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_catalog::{Catalog, ForeignKeyDescriptor, LockMode, Table};
use sql_error::{SqlError, code};
use sql_execute::dml::foreign_key::{ForeignKey, verify_foreign_key};

use crate::change::scan::Pages;
use crate::context::Ddl;
use crate::tables::build::constraint_name;
use crate::tables::foreign_key::check_actions;

/// Older nodes would mark it as valid without checking the partitions.
const UNVALIDATED_KEYS: Feature = Feature::v6("a NOT VALID foreign key on a partitioned table");

/// A new foreign key of a partitioned table must apply to all of its partitions.
pub(super) fn check_new(ddl: &Ddl<'_>, table: &Table, key: &ForeignKeyDescriptor, only: bool) -> Result<(), SqlError> {
    if key.not_valid {
        ddl.node.cluster.require(UNVALIDATED_KEYS)?;
    }
    if !only {
        return Ok(());
    }
    let catalog = ddl.catalog();
    let (table, referenced) = (&table.name, catalog.table(key.referenced_table).map_or("", |table| &table.name));
    let message = format!(
        "cannot use ONLY for foreign key on partitioned table \"{table}\" referencing relation \"{referenced}\""
    );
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

/// Gives these partitions, and theirs, a clone of a foreign key. An equivalent key is attached instead.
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
                if own.not_enforced != key.not_enforced {
                    let message = format!(
                        "constraint \"{}\" enforceability conflicts with constraint \"{}\" on relation \"{}\"",
                        key.name, own.name, table.name
                    );
                    return Err(SqlError::new(code::INVALID_OBJECT_DEFINITION, message));
                }
                own.parent = Some(above);
                let attached = own.id;
                ddl.put_table(table).await?;
                follow_state(ddl, (id, attached), key).await?;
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
    let ForeignKeyDescriptor { id, not_valid, not_enforced, .. } = *own;
    *own == ForeignKeyDescriptor { id, name: own.name.clone(), not_valid, not_enforced, ..clone.clone() }
}

/// Applies ALTER CONSTRAINT or VALIDATE CONSTRAINT to the clones of a foreign key.
pub(super) async fn copy_state(ddl: &mut Ddl<'_>, table: &Table, name: &str) -> Result<(), SqlError> {
    let Some(key) = table.foreign_keys.iter().find(|key| key.name == name) else { return Ok(()) };
    ddl.lock_with_partitions(table.id, ddl.lock_mode).await?;
    follow_state(ddl, (table.id, key.id), key).await
}

/// Gives a table's foreign key and its clones the deferrability and enforcement of `model`, and validates them if it is valid.
async fn follow_state(
    ddl: &mut Ddl<'_>,
    (table, key): (u32, u32),
    model: &ForeignKeyDescriptor,
) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    for (partition, id) in catalog.part_tree(table, key) {
        let mut changed = partition.descriptor().clone();
        let Some(own) = changed.foreign_keys.iter_mut().find(|own| own.id == id) else { continue };
        let was_valid = !own.not_valid;
        own.deferrability = model.deferrability;
        own.not_enforced = model.not_enforced;
        own.not_valid = model.not_enforced || (model.not_valid && own.not_valid);

        let own = own.clone();
        if changed != *partition.descriptor() {
            ddl.put_table(changed).await?;
        }
        if !was_valid {
            validate(ddl, partition.id, &own).await?;
        }
    }
    Ok(())
}

/// Checks that no row refers to a detached partition through its former parent. `partition` is its version with clones.
pub(crate) async fn validate_detached(ddl: &mut Ddl<'_>, parent: u32, partition: &Table) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let incoming =
        Vec::from_iter(catalog.references_to(parent).filter(|(_, key)| key.parent.is_none() && !key.not_enforced));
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

/// Validates the rows of one table, without those of its partitions, unless the key is NOT VALID.
async fn validate(ddl: &mut Ddl<'_>, table: u32, key: &ForeignKeyDescriptor) -> Result<(), SqlError> {
    let Some(table) = ddl.table_by_id(table).filter(|table| !table.is_partitioned() && !key.not_valid) else {
        return Ok(());
    };
    use_both_ends(ddl, table.id, key).await?;
    verify_foreign_key(&ddl.running(Arc::from([])), &table, key, None).await
}

async fn use_both_ends(ddl: &mut Ddl<'_>, table: u32, key: &ForeignKeyDescriptor) -> Result<(), SqlError> {
    let tables = [table, key.referenced_table].map(|id| ddl.catalog().ids_with_partitions(id)).concat();
    ddl.host.use_tables(&tables, &[]).await
}
