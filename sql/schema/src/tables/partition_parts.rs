//! Keeps the indexes, foreign keys and row triggers of partitions in step with those of their parents.
//!
//! ```text
//!   a statement changes the table that it names ─▶ compare the catalogs ─▶ lock ─▶ clone, adopt or release parts
//! ```
//!
//! Invariant: a partition has a copy of each foreign key and row trigger of its parent, and of each valid index.
//!
//! Knows nothing of DROP, which follows the dependency from each copy to its parent's part.

mod foreign_key;
mod identity;
mod index;
mod trigger;

use std::sync::Arc;

use sql_bind::{find_table, name_parts, normalize};
use sql_catalog::{Catalog, LockMode, Table};
use sql_error::SqlError;
use sql_parser::{ObjectStatement, RoutineStatement, Statement, StatementKind, TableChange, TableStatement};
use sqlparser::ast::{AlterTableOperation as Operation, ObjectName};

pub(crate) use foreign_key::validate_detached;
pub(crate) use index::attach_index;

use self::index::Cause;
use crate::context::Ddl;

/// Runs at the end of a statement that began with the catalog `before`.
pub(crate) async fn follow(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    kind: &StatementKind,
    before: &Catalog,
) -> Result<(), SqlError> {
    match kind {
        StatementKind::Table(about) => match &**about {
            TableStatement::Create { .. } => follow_tables(ddl, statement, before, false).await,
            TableStatement::CreateIndex(create) => follow_tables(ddl, statement, before, create.only).await,
            TableStatement::Alter { name, changes, only, .. } => {
                follow_tables(ddl, statement, before, *only).await?;
                follow_subcommands(ddl, before, name, changes, *only).await
            }
            _ => Ok(()),
        },
        StatementKind::Object(about) => match &**about {
            ObjectStatement::Routine(RoutineStatement::CreateTrigger(new)) => {
                let Some(table) = partitioned(ddl, before, &new.table) else { return Ok(()) };
                trigger::clone_new(ddl, &table, &normalize(&new.name), new.or_replace).await
            }
            ObjectStatement::RenamePart { part, name } if part.is_trigger => {
                let Some(table) = partitioned(ddl, before, &part.table) else { return Ok(()) };
                trigger::rename_clones(ddl, &table, &normalize(name)).await
            }
            _ => Ok(()),
        },
        _ => Ok(()),
    }
}

/// The current version of the table that the statement names, if it is partitioned.
fn partitioned(ddl: &Ddl<'_>, before: &Catalog, name: &ObjectName) -> Option<Arc<Table>> {
    let named = find_table(before, &ddl.view(), &name_parts(name).ok()?).ok()?;
    ddl.table_by_id(named.id).filter(|table| table.is_partitioned())
}

async fn follow_tables(ddl: &mut Ddl<'_>, statement: &Statement, before: &Catalog, only: bool) -> Result<(), SqlError> {
    let after = ddl.catalog();
    for id in after.changed_objects(before) {
        let (Some(table), old) = (after.table(id), before.table(id)) else { continue };
        index::check_partitioned(table)?;

        match (old.and_then(|old| before.partition_parent(old)), after.partition_parent(table)) {
            (None, Some(parent)) => {
                let cause = if old.is_some() { Cause::AttachedPartition } else { Cause::NewPartition };
                Box::pin(attach(ddl, statement, parent, id, cause)).await?;
            }
            (Some(parent), None) => Box::pin(detach(ddl, parent.id, id)).await?,
            _ => {
                if let Some(old) = old.filter(|_| table.is_partitioned()) {
                    Box::pin(extend(ddl, statement, old, table, only)).await?;
                }
            }
        }

        let identities =
            |table: &Table| Vec::from_iter(table.columns.iter().filter_map(|own| own.identity.zip(own.sequence_id)));
        if old.map_or(table.is_partition(), |old| old.parents != table.parents || identities(old) != identities(table))
        {
            Box::pin(identity::follow_parents(ddl, id)).await?;
        }
    }
    Ok(())
}

async fn follow_subcommands(
    ddl: &mut Ddl<'_>,
    before: &Catalog,
    name: &ObjectName,
    changes: &[TableChange],
    only: bool,
) -> Result<(), SqlError> {
    let Some(table) = partitioned(ddl, before, name) else { return Ok(()) };
    for change in changes {
        match change {
            TableChange::Triggers(_, which) if !only => trigger::copy_firing(ddl, &table, which).await?,
            TableChange::AlterForeignKey(name, _) | TableChange::Sql(Operation::ValidateConstraint { name }) => {
                foreign_key::copy_state(ddl, &table, &normalize(name)).await?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Gives a table that has become a partition the parts of its parent.
async fn attach(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    parent: &Arc<Table>,
    partition: u32,
    cause: Cause,
) -> Result<(), SqlError> {
    // A statement cannot be retried once it has loaded rows, so all locks come first.
    ddl.lock_mode = LockMode::AccessExclusive;
    ddl.lock_with_partitions(partition, ddl.lock_mode).await?;
    for key in &parent.foreign_keys {
        foreign_key::check_attachable(&ddl.catalog(), key, partition)?;
        ddl.lock_with_partitions(key.referenced_table, LockMode::ShareRowExclusive).await?;
    }

    for index in parent.primary_key().into_iter().chain(&parent.indexes) {
        index::clone_to(ddl, statement, (parent, index), vec![partition], cause).await?;
    }
    for trigger in parent.triggers.iter().filter(|trigger| trigger.is_for_each_row) {
        trigger::clone_to(ddl, (parent, trigger), vec![partition], false).await?;
    }
    for key in &parent.foreign_keys {
        foreign_key::clone_to(ddl, (parent, key), vec![partition]).await?;
    }
    Ok(())
}

/// A former partition keeps its indexes and foreign keys as its own, and loses the cloned triggers.
async fn detach(ddl: &mut Ddl<'_>, parent: u32, partition: u32) -> Result<(), SqlError> {
    ddl.lock_mode = LockMode::AccessExclusive;
    let old = ddl.locked_table(partition).await?;
    trigger::drop_clones(ddl, &old).await?;

    let mut table = ddl.locked_table(partition).await?.descriptor().clone();
    table.all_indexes_mut().for_each(|index| index.parent = None);
    table.foreign_keys.iter_mut().for_each(|key| key.parent = None);
    ddl.put_table(table).await?;

    validate_detached(ddl, parent, &old).await
}

/// Gives the partitions of a table the indexes and foreign keys that it has gained.
async fn extend(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    old: &Table,
    table: &Arc<Table>,
    only: bool,
) -> Result<(), SqlError> {
    let mut indexes = Vec::from_iter(table.primary_key().into_iter().chain(&table.indexes));
    indexes.retain(|index| !only && old.all_indexes().all(|known| known.id != index.id));
    let mut keys = Vec::from_iter(&table.foreign_keys);
    keys.retain(|key| old.foreign_keys.iter().all(|known| known.id != key.id));
    if indexes.is_empty() && keys.is_empty() {
        return Ok(());
    }

    keys.iter().try_for_each(|key| foreign_key::check_new(ddl, table, key, only))?;
    ddl.lock_with_partitions(table.id, ddl.lock_mode).await?;

    let partitions = ddl.partitions_of(table.id);
    for index in indexes {
        index::clone_to(ddl, statement, (table, index), partitions.clone(), Cause::NewIndex).await?;
    }
    for key in keys {
        foreign_key::clone_to(ddl, (table, key), partitions.clone()).await?;
    }
    Ok(())
}
