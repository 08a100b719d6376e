//! The clones of a partitioned table's row triggers. Only the clones in leaf partitions fire.

use std::sync::Arc;

use sql_bind::{Binder, Clause, normalize};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Privileges, Table, TableDescriptor, TablePart, TriggerDescriptor, ViewDefinition};
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_pg_catalog::Printer;
use sqlparser::ast::Ident;

use crate::context::Ddl;
use crate::routines::attributes::require_execute;
use crate::tables::trigger::part_exists;

/// Clones the trigger that CREATE TRIGGER has put on a partitioned table.
pub(super) async fn clone_new(ddl: &mut Ddl<'_>, table: &Table, name: &str, replaces: bool) -> Result<(), SqlError> {
    let Some(trigger) = table.triggers.iter().find(|trigger| trigger.name == name) else { return Ok(()) };
    if !trigger.is_for_each_row {
        // It may have replaced a row trigger.
        return change_clones(ddl, table.id, trigger.id, remove).await;
    }

    let partitions = ddl.partitions_of(table.id);
    clone_to(ddl, (table, trigger), partitions, replaces).await
}

/// Gives these partitions, and theirs, a clone of a trigger. It `replaces` a trigger of the same name, or fails.
pub(super) async fn clone_to(
    ddl: &mut Ddl<'_>,
    (parent, trigger): (&Table, &TriggerDescriptor),
    partitions: Vec<u32>,
    replaces: bool,
) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let ids = Vec::from_iter(partitions.iter().flat_map(|id| catalog.ids_with_partitions(*id)));
    let from_table = trigger.constraint.as_ref().and_then(|constraint| constraint.referenced);
    for table in ids.iter().chain(&from_table).filter_map(|id| catalog.table(*id)) {
        ddl.roles().require(table.securable(), Privileges::TRIGGER)?;
    }
    if ddl.host.settings().settings.has_strict_privileges() {
        require_execute(ddl, trigger.function)?;
    }
    ddl.lock_tables(&ids, ddl.lock_mode).await?;

    let mut todo = vec![(trigger.id, partitions)];
    while let Some((above, partitions)) = todo.pop() {
        for partition in partitions {
            let table = ddl.locked_table(partition).await?;
            let id = match table.triggers.iter().find(|own| own.name == trigger.name) {
                Some(own) if replaces && own.constraint.is_none() => own.id,
                Some(_) => return Err(part_exists(true, &trigger.name, &table)),
                None => ddl.node.manager.allocate_id().await?,
            };

            let columns = table.matching_ids(parent, &trigger.columns);
            let mut clone = TriggerDescriptor { id, parent: Some(above), columns, ..trigger.clone() };
            if let Some(condition) = &mut clone.condition {
                *condition = translate(&ddl.context(), condition, parent, &table)?;
            }
            if let Some(constraint) = &mut clone.constraint {
                constraint.id = ddl.node.manager.allocate_id().await?;
            }

            let mut changed = table.descriptor().clone();
            changed.remove_part(TablePart::Trigger(id));
            changed.triggers.insert(changed.triggers.partition_point(|own| own.name < clone.name), clone);
            ddl.put_table(changed).await?;
            todo.push((id, ddl.partitions_of(partition)));
        }
    }
    Ok(())
}

/// Resolves a WHEN condition again, because OLD and NEW have the partition's row type.
fn translate(
    context: &Context,
    condition: &ViewDefinition,
    parent: &Table,
    partition: &Arc<Table>,
) -> Result<ViewDefinition, SqlError> {
    let text = Printer(context).source(&condition.query, Some(parent));
    let session = &*context.session.in_default_style();
    let context = FunctionContext { catalog: &context.catalog, session };
    Binder::resolve_condition(context, partition, &text, &["old", "new"], Clause::Plain("WHEN"))
}

/// Gives the clones of a renamed trigger its new name.
pub(super) async fn rename_clones(ddl: &mut Ddl<'_>, table: &Table, name: &str) -> Result<(), SqlError> {
    let Some(trigger) = table.triggers.iter().find(|trigger| trigger.name == name) else { return Ok(()) };
    for (partition, id) in ddl.catalog().part_tree(table.id, trigger.id) {
        if partition.triggers.iter().any(|own| own.name == name && own.id != id) {
            return Err(part_exists(true, name, partition));
        }
    }

    change_clones(ddl, table.id, trigger.id, |partition, at| {
        name.clone_into(&mut partition.triggers[at].name);
        partition.triggers.sort_by(|one, other| one.name.cmp(&other.name));
    })
    .await
}

/// Applies ENABLE or DISABLE TRIGGER to the partitions of a table.
pub(super) async fn copy_firing(ddl: &mut Ddl<'_>, table: &Table, which: &Ident) -> Result<(), SqlError> {
    let name = normalize(which);
    let is_for_all = which.quote_style.is_none() && matches!(&*name, "all" | "user");
    for trigger in &table.triggers {
        if is_for_all || trigger.name == name {
            change_clones(ddl, table.id, trigger.id, |partition, at| partition.triggers[at].firing = trigger.firing)
                .await?;
        }
    }

    let catalog = ddl.catalog();
    let has_keys = !table.foreign_keys.is_empty() || catalog.references_to(table.id).next().is_some();
    if is_for_all && name == "all" && has_keys {
        let skips_foreign_keys = table.skips_foreign_keys;
        for partition in catalog.with_partitions(table.id).into_iter().skip(1) {
            ddl.put_table(TableDescriptor { skips_foreign_keys, ..partition.descriptor().clone() }).await?;
        }
    }
    Ok(())
}

/// Removes the cloned triggers of a detached partition, and their clones.
pub(super) async fn drop_clones(ddl: &mut Ddl<'_>, table: &Table) -> Result<(), SqlError> {
    let mut changed = table.descriptor().clone();
    let clones = Vec::from_iter(changed.triggers.extract_if(.., |trigger| trigger.parent.is_some()));
    for clone in clones {
        change_clones(ddl, table.id, clone.id, remove).await?;
    }
    ddl.put_table(changed).await.map(drop)
}

fn remove(table: &mut TableDescriptor, position: usize) {
    table.triggers.remove(position);
}

/// Changes each partition that has a clone of a trigger. `change` gets the clone's position.
async fn change_clones(
    ddl: &mut Ddl<'_>,
    table: u32,
    trigger: u32,
    change: impl Fn(&mut TableDescriptor, usize),
) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let clones = catalog.part_tree(table, trigger);
    let tables = Vec::from_iter(clones.iter().map(|(partition, _)| partition.id));
    ddl.lock_tables(&tables, ddl.lock_mode).await?;

    for (partition, id) in clones.into_iter().skip(1) {
        let mut changed = partition.descriptor().clone();
        if let Some(position) = changed.triggers.iter().position(|own| own.id == id) {
            change(&mut changed, position);
        }
        ddl.put_table(changed).await?;
    }
    Ok(())
}
