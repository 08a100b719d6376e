//! Partitioned indexes, and ALTER INDEX ATTACH PARTITION.
//!
//! A unique key includes the partition key, so equal keys meet in one partition, whose own index enforces it.

use std::sync::Arc;

use sql_catalog::pg_catalog::Context;
use sql_catalog::{IndexColumn, IndexDescriptor, Table};
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sql_pg_catalog::Printer;
use sqlparser::ast::ObjectName;

use crate::change::put_with_row_work;
use crate::context::{CommandTag, Ddl, done};
use crate::indexes::reindex::find_index;
use crate::tables::build::table_builder;

/// Why a partition needs an index.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    NewIndex,
    /// The statement has created the partition, so it is empty.
    NewPartition,
    AttachedPartition,
}

/// Refuses the constraints of a partitioned table that its partitions could not enforce separately.
pub(super) fn check_partitioned(table: &Table) -> Result<(), SqlError> {
    let refuse = |message: &str| SqlError::new(code::FEATURE_NOT_SUPPORTED, message);
    let indexes = table.primary_key().into_iter().chain(&table.indexes);
    for index in indexes.filter(|index| index.unique || index.exclusion.is_some()) {
        let kind = match index.is_declared_unique() {
            true if table.is_primary_constraint(index) => "PRIMARY KEY",
            true => "UNIQUE",
            false => "EXCLUDE",
        };
        for (position, column) in table.partition_columns().enumerate() {
            if column.is_virtual() {
                return Err(refuse(&format!("unsupported {kind} constraint with partition key definition"))
                    .detail(format!("{kind} constraints cannot be used when partition keys include expressions.")));
            }
            let equality = table.partition_collation(position).equality();
            let is_it = |key: &IndexColumn| key.column_id == column.id && key.collation.equality() == equality;
            let Some(place) = index.columns.iter().position(is_it) else {
                let (table, column) = (&table.name, &column.name);
                return Err(refuse("unique constraint on partitioned table must include all partitioning columns").detail(
                    format!("{kind} constraint on table \"{table}\" lacks column \"{column}\" which is part of the partition key."),
                ));
            };
            if let Some(operator) = index.exclusion.as_ref().map(|own| &own.operators[place]).filter(|own| *own != "=")
            {
                return Err(refuse(&format!(
                    "cannot match partition key to index on column \"{}\" using non-equal operator \"{operator}\"",
                    column.name
                )));
            }
        }
    }
    Ok(())
}

/// Gives these partitions, and theirs, a copy of an index. An equivalent index is attached instead.
pub(super) async fn clone_to(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    (parent, index): (&Arc<Table>, &IndexDescriptor),
    partitions: Vec<u32>,
    cause: Cause,
) -> Result<(), SqlError> {
    let mut todo = vec![(index.id, partitions)];
    while let Some((above, partitions)) = todo.pop() {
        for id in partitions {
            let (table, context) = (ddl.locked_table(id).await?, ddl.context());
            let existing = table.primary_key().into_iter().chain(&table.indexes).find(|own| {
                own.parent.is_none()
                    && cause != Cause::NewPartition
                    && (own.constraint || !index.constraint)
                    && are_equivalent(&context, (parent, index), (&table, own))
                    && (cause == Cause::NewIndex || context.catalog.is_index_valid(&table, own))
            });

            match existing {
                Some(own) => ddl.change_index(&table, own.id, |own| own.parent = Some(above)).await?,
                None => {
                    let copy = add_copy(ddl, statement, (parent, index), &table, above, cause).await?;
                    todo.push((copy, ddl.partitions_of(id)));
                }
            }
        }
    }
    Ok(())
}

/// Makes the function bodies of the copy with this OID resolve as those of its model do.
fn inherit_meaning((model, index): (&Table, &IndexDescriptor), table: &mut sql_catalog::TableDescriptor, id: u32) {
    let ids = Vec::from_iter(table.indexes.iter().filter(|copy| copy.id == id).flat_map(|copy| copy.column_ids()));
    let mut originals = index.column_ids().filter_map(|id| model.column_by_id(id)).filter(|own| own.is_virtual());

    for id in ids {
        if let Some(column) = table.columns.iter_mut().find(|column| column.id == id && column.is_virtual())
            && let Some(original) = originals.next()
        {
            column.function_settings.clone_from(&original.function_settings);
            column.scope.clone_from(&original.scope);
        }
    }
}

/// Builds a copy of an index, attached to the index `above`. Returns its OID.
async fn add_copy(
    ddl: &mut Ddl<'_>,
    statement: &Statement,
    (model, index): (&Table, &IndexDescriptor),
    table: &Arc<Table>,
    above: u32,
    cause: Cause,
) -> Result<u32, SqlError> {
    let mut builder = table_builder(ddl, table, statement);
    builder.requires_create = cause == Cause::NewIndex;
    let id = builder.add_index_like(model, index).await?;
    builder.verify()?;

    let mut changed = builder.table;
    inherit_meaning((model, index), &mut changed, id);
    let rewrites = changed.primary.id == id && cause != Cause::NewPartition;
    if let Some(copy) = changed.all_indexes_mut().find(|own| own.id == id) {
        copy.parent = Some(above);
        if !rewrites {
            ddl.begin_index(table.id, copy).await?;
        }
    }

    if cause == Cause::NewPartition {
        // A row ID that the primary key has replaced leaves no gap among the column numbers.
        let numbered = changed.columns.iter().filter(|column| column.id < changed.next_column_id);
        changed.next_column_id = numbered.map(|column| column.id + 1).max().unwrap_or(1);
        ddl.put_table(changed).await?;
    } else {
        put_with_row_work(ddl, table, changed).await?;
    }
    check_partitioned(&*ddl.locked_table(table.id).await?).map(|()| id)
}

/// Whether two indexes have the same entries and enforce the same. As in PostgreSQL, their sort orders may differ.
fn are_equivalent(context: &Context, one: (&Table, &IndexDescriptor), other: (&Table, &IndexDescriptor)) -> bool {
    let [one, other] = [one, other].map(|(table, index)| {
        let source = |id: u32| table.column_by_id(id).map(|column| Printer(context).index_key_source(table, column));
        let key =
            |key: &IndexColumn| (source(key.column_id), key.collation.declared, index.operator_class(key.column_id));
        (
            (index.method, index.unique, index.nulls_not_distinct, index.deferrability, &index.exclusion),
            Vec::from_iter(index.columns.iter().map(key)),
            Vec::from_iter(index.included.iter().copied().map(source)),
            index.predicate.map(source),
        )
    });
    one == other
}

/// ALTER INDEX … ATTACH PARTITION.
pub(crate) async fn attach_index(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    partition: &ObjectName,
) -> Result<CommandTag, SqlError> {
    let (parent, above) = locked_index(ddl, name, None).await?;
    if !parent.is_partitioned() {
        let message = format!("ALTER action ATTACH PARTITION cannot be performed on relation \"{}\"", above.name);
        return Err(SqlError::new(code::WRONG_OBJECT_TYPE, message).detail("It is not a partitioned index."));
    }
    let (table, index) = locked_index(ddl, partition, Some(parent.id)).await.map_err(|error| match error.code {
        code::WRONG_OBJECT_TYPE => SqlError::new(code::INVALID_OBJECT_DEFINITION, error.message.clone()),
        _ => error,
    })?;

    if index.parent != Some(above.id) {
        check_attachable(&ddl.context(), (&parent, &above), (&table, &index))?;
        ddl.change_index(&table, index.id, |index| index.parent = Some(above.id)).await?;
    }
    done("ALTER INDEX")
}

/// Requires ownership of the index's table, unless that is a partition of `parent`.
async fn locked_index(
    ddl: &mut Ddl<'_>,
    name: &ObjectName,
    parent: Option<u32>,
) -> Result<(Arc<Table>, IndexDescriptor), SqlError> {
    let (table, id) = ddl.find_to_change(|catalog, view| find_index(catalog, view, name)).await?;
    let is_partition = parent.is_some_and(|parent| ddl.partitions_of(parent).contains(&table));
    let table = if is_partition { ddl.locked_table(table).await? } else { ddl.table_to_change_by_id(table).await? };
    let index = table.all_indexes().find(|index| index.id == id).cloned();
    Ok((table, index.ok_or_else(|| SqlError::internal("an index vanished while it was locked"))?))
}

fn check_attachable(
    context: &Context,
    (parent, above): (&Table, &IndexDescriptor),
    (table, index): (&Table, &IndexDescriptor),
) -> Result<(), SqlError> {
    let (state, definition) = (code::OBJECT_NOT_IN_PREREQUISITE_STATE, code::INVALID_OBJECT_DEFINITION);
    let (code, detail) = if table.all_indexes().any(|other| other.parent == Some(above.id)) {
        (state, format!("Another index is already attached for partition \"{}\".", table.name))
    } else if index.parent.is_some() {
        (state, format!("Index \"{}\" is already attached to another index.", index.name))
    } else if table.parents != [parent.id] {
        (state, format!("Index \"{}\" is not an index on any partition of table \"{}\".", index.name, parent.name))
    } else if !are_equivalent(context, (parent, above), (table, index)) {
        (definition, "The index definitions do not match.".to_owned())
    } else if above.constraint && !index.constraint {
        (definition, format!("Index \"{}\" belongs to a constraint, but \"{}\" does not.", above.name, index.name))
    } else {
        return Ok(());
    };

    let message = format!("cannot attach index \"{}\" as a partition of index \"{}\"", index.name, above.name);
    Err(SqlError::new(code, message).detail(detail))
}
