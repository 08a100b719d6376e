//! ATTACH PARTITION, DETACH PARTITION, INHERIT and NO INHERIT.

use std::sync::Arc;

use sql_bind::{find_relation, name_parts};
use sql_catalog::mutation::{self, Mutant};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{CheckDescriptor, ColumnDescriptor, LockMode, Table};
use sql_error::{SqlError, code};
use sql_parser::{BoundClause, LinkChange, Statement};
use sqlparser::ast::ObjectName;

use crate::context::Ddl;
use crate::not_null::follows_version_18;
use crate::tables::generated::check_same_kind;
use crate::tables::inheritance::{
    check_child_column, check_enforced, check_mergeable, check_parent, check_persistence, invalid_object, mismatch,
    remapped, wrong_kind,
};
use crate::tables::partition_bound::{self, default_tree, strategy_of};

pub(super) async fn change_link(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    table: &Table,
    change: &LinkChange,
) -> Result<Arc<Table>, SqlError> {
    match change {
        LinkChange::Attach(name, bound) => attach(ddl, statement, table, name, bound).await?,
        LinkChange::Detach(name, mode) => {
            strategy_of(table)?;
            let partition = find(ddl, name)?;
            if Box::pin(super::detach::prepare(ddl, table, &partition, *mode)).await? {
                unlink(ddl, table.id, &partition).await?;
            }
        }
        _ if table.is_partition() => return Err(wrong_kind("cannot change inheritance of a partition")),
        LinkChange::Inherit(name) => inherit(ddl, table, name).await?,
        LinkChange::NoInherit(name) => {
            let parent = find(ddl, name)?;
            if !table.parents.contains(&parent.id) {
                let message = format!("relation \"{}\" is not a parent of relation \"{}\"", parent.name, table.name);
                return Err(SqlError::new(code::UNDEFINED_TABLE, message));
            }
            ddl.lock_in_use(&[parent.id]).await?;
            unlink(ddl, parent.id, table).await?;
        }
    }
    ddl.locked_table(table.id).await
}

async fn attach(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    parent: &Table,
    name: &ObjectName,
    clause: &BoundClause,
) -> Result<(), SqlError> {
    strategy_of(parent)?;
    let catalog = ddl.catalog();
    let table = find(ddl, name)?;
    ddl.roles().require_ownership(table.securable())?;

    let refused = match table.kind() {
        kind if kind.has_query() => Some(kind.name()),
        _ if table.is_partition() => return Err(wrong_kind(format!("\"{}\" is already a partition", table.name))),
        _ if table.of_type.is_some() => Some("a typed table"),
        _ if !table.parents.is_empty() => Some("inheritance child"),
        _ => (!table.is_partitioned() && catalog.has_children(table.id)).then_some("inheritance parent"),
    };
    if let Some(kind) = refused {
        return Err(wrong_kind(format!("cannot attach {kind} as partition")));
    }
    let attached = acyclic_tree(ddl, parent, &table)?;
    check_persistence(&catalog, parent, &table, "attach")?;
    for part in catalog.with_partitions(table.id) {
        crate::tables::streamed::check_new_partition(parent, part, &catalog)?;
    }

    let narrowed = default_tree(&catalog, parent.id);
    let locked = if mutation::is(Mutant::DefaultPartitionUnlocked) { &[] } else { &narrowed[..] };
    ddl.lock_tables(&[&attached[..], locked].concat(), LockMode::AccessExclusive).await?;

    if let Some(extra) =
        table.columns.iter().find(|own| !own.hidden && parent.matching_column(&table, own.id).is_none())
    {
        let message = format!(
            "table \"{}\" contains column \"{}\" not found in parent \"{}\"",
            table.name, extra.name, parent.name
        );
        return Err(mismatch(message));
    }
    if let Some(column) = table.columns.iter().find(|own| own.identity.is_some() && follows_version_18(&ddl.view())) {
        let message =
            format!("table \"{}\" being attached contains an identity column \"{}\"", table.name, column.name);
        return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .detail("The new partition may not contain an identity column."));
    }
    let bound = partition_bound::resolve(ddl, statement, parent, &table.name, clause).await?;
    check_compatible(&ddl.context(), parent, &table)?;

    let mut partition = ddl.locked_table(table.id).await?.descriptor().clone();
    partition.parents = vec![parent.id];
    partition.partition_bound = Some(bound);
    for column in &mut partition.columns {
        column.only_inherited = !column.hidden;
        column.not_null.is_local = false;
    }
    for check in &mut partition.checks {
        check.only_inherited = parent.checks.iter().any(|inherited| inherited.name == check.name);
    }
    ddl.put_table(partition).await?;
    ddl.raise_version(parent.id).await?;

    partition_bound::verify_rows(ddl, &attached, &narrowed).await
}

async fn inherit(ddl: &mut Ddl<'_>, table: &Table, name: &ObjectName) -> Result<(), SqlError> {
    if table.is_partitioned() || table.of_type.is_some() {
        let kind = if table.is_partitioned() { "partitioned" } else { "typed" };
        return Err(wrong_kind(format!("cannot change inheritance of {kind} table")));
    }
    let parent = find(ddl, name)?;
    check_parent(ddl, &parent, table)?;

    // The descendants are locked too, so that no other transaction closes a cycle through one of them.
    let locked = [vec![parent.id], acyclic_tree(ddl, &parent, table)?].concat();
    ddl.lock_in_use(&locked).await?;
    check_compatible(&ddl.context(), &parent, table)?;

    let mut child = table.descriptor().clone();
    child.parents.push(parent.id);
    for column in child.columns.iter_mut().filter(|column| column.has_not_null()) {
        column.not_null.is_local |= ddl.catalog().not_null_inheritance_count(table, &column.name) == 0;
    }
    ddl.put_table(child).await?;
    ddl.raise_version(parent.id).await
}

async fn unlink(ddl: &mut Ddl<'_>, parent: u32, child: &Table) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    if !mutation::is(Mutant::DetachSkipsWait) {
        ddl.lock_tables(&catalog.ids_with_partitions(child.id), LockMode::AccessExclusive).await?;
    }
    assert!(ddl.has_exclusive_use(child), "detach_waits_for_users: table {} is unlinked without its lock", child.id);

    let mut table = child.descriptor().clone();
    catalog.unlink(&mut table, parent);
    ddl.put_table(table).await?;
    ddl.raise_version(parent).await
}

fn find(ddl: &Ddl<'_>, name: &ObjectName) -> Result<Arc<Table>, SqlError> {
    find_relation(&ddl.catalog(), &ddl.view(), &name_parts(name)?)
}

/// The IDs of a future child and its descendants, none of which may be the parent.
fn acyclic_tree(ddl: &Ddl<'_>, parent: &Table, child: &Table) -> Result<Vec<u32>, SqlError> {
    let ids = Vec::from_iter(ddl.catalog().table_tree(child.id).iter().map(|table| table.id));
    if ids.contains(&parent.id) {
        return Err(SqlError::new(code::DUPLICATE_TABLE, "circular inheritance not allowed")
            .detail(format!("\"{}\" is already a child of \"{}\".", parent.name, child.name)));
    }
    Ok(ids)
}

/// Requires that an existing table has the columns and checks that it would inherit.
fn check_compatible(context: &Context, parent: &Table, child: &Table) -> Result<(), SqlError> {
    if let Some(trigger) = child.triggers.iter().find(|own| own.is_for_each_row && own.has_transition_tables()) {
        let message = format!("trigger \"{}\" prevents table \"{}\" from having a parent", trigger.name, child.name);
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message)
            .detail("ROW triggers with transition tables are not supported on partitions or inheritance children."));
    }

    for inherited in parent.columns.iter().filter(|column| !column.hidden) {
        let name = &inherited.name;
        let own = child
            .matching_column(parent, inherited.id)
            .ok_or_else(|| mismatch(format!("child table is missing column \"{name}\"")))?;
        check_child_column(child, own, inherited)?;

        check_not_null(child, own, inherited)?;
        check_generation(context, parent, own, inherited)?;
    }

    for inherited in parent.checks.iter().filter(|check| !check.no_inherit) {
        let name = &inherited.name;
        let own = child
            .checks
            .iter()
            .find(|own| own.name == *name)
            .ok_or_else(|| mismatch(format!("child table is missing constraint \"{name}\"")))?;
        let copy =
            CheckDescriptor { expression: remapped((&inherited.expression, parent), child)?, ..inherited.clone() };
        check_mergeable(context, child, own, &copy).map_err(|error| match error.code {
            code::DUPLICATE_OBJECT => mismatch(format!(
                "child table \"{}\" has different definition for check constraint \"{name}\"",
                child.name
            )),
            _ => error,
        })?;
        check_enforced(child, own, inherited)?;
    }
    Ok(())
}

fn check_not_null(child: &Table, own: &ColumnDescriptor, inherited: &ColumnDescriptor) -> Result<(), SqlError> {
    let conflict = match inherited.has_inheritable_not_null() {
        true if !own.has_not_null() => {
            return Err(mismatch(format!("column \"{}\" in child table must be marked NOT NULL", own.name)));
        }
        true if own.not_null.no_inherit => "non-inherited",
        true if own.nullable && !inherited.nullable => "NOT VALID",
        _ => return Ok(()),
    };
    let (name, child) = (child.not_null_name(own.id).unwrap_or_default(), &child.name);
    Err(invalid_object(format!(
        "constraint \"{name}\" conflicts with {conflict} constraint on child table \"{child}\""
    )))
}

fn check_generation(
    context: &Context,
    parent: &Table,
    own: &ColumnDescriptor,
    inherited: &ColumnDescriptor,
) -> Result<(), SqlError> {
    let problem = match (&inherited.generated, &own.generated) {
        (Some(_), None) => "must be a generated column",
        (Some(_), Some(_)) => return check_same_kind(own, inherited, code::DATATYPE_MISMATCH),
        (None, Some(_)) if own.is_computed_on_read || follows_version_18(&context.session) => {
            "must not be a generated column"
        }
        // Rows are routed before their generated columns are computed.
        (None, Some(_)) if is_routed_by(context, parent, &own.name) => {
            "must not be generated, because it is in a partition key"
        }
        _ => return Ok(()),
    };
    Err(mismatch(format!("column \"{}\" in child table {problem}", own.name)))
}

/// Whether the partition key of a table, or of one above it, uses the column of this name.
fn is_routed_by(context: &Context, table: &Table, name: &str) -> bool {
    let uses =
        |table: &Table| table.column(name).is_some_and(|column| table.partition_inputs().any(|id| id == column.id));
    uses(table) || context.catalog.partition_ancestors(table).into_iter().any(|ancestor| uses(ancestor))
}
