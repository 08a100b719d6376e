//! Updates the users of composite types and row types whose fields a statement has changed.
//!
//! Stored values are not rewritten: an added field reads as NULL, and a dropped one keeps its slot. Index keys hold
//! exactly the current fields, so indexes on whole values are rebuilt.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_catalog::definition::NodeKind;
use sql_catalog::dependency::{DependencyKind, ObjectAddress, Part};
use sql_catalog::{Catalog, ColumnDescriptor, IndexDescriptor, LockMode, Table, TypeDescriptor};
use sql_error::SqlError;
use sql_types::PgType;

use crate::change::put_with_row_work;
use crate::change::row_constructors::{Refit, has_constructor};
use crate::change::type_change::{check_depth, storing_column, tables_using, users_of};
use crate::context::Ddl;
use crate::definitions::verify;
use crate::types::user_type::check_indexable;

/// Runs at the end of a statement that began with the catalog `before`.
pub(crate) async fn update_users(ddl: &mut Ddl<'_>, before: &Catalog) -> Result<(), SqlError> {
    let after = ddl.catalog();
    let mut users = BTreeSet::new();
    let mut tables = BTreeSet::new();
    let mut resized = Vec::new();

    for id in after.changed_objects(before) {
        let Some((old, new)) = type_of(before, id).zip(type_of(&after, id)) else { continue };
        if old.numbered_attributes().eq(new.numbered_attributes()) {
            continue;
        }
        users.extend(users_of(&after, new.id));
        users.extend(has_constructor(&after, id).then_some(id));
        tables.extend(tables_using(&after, new.id).iter().map(|table| table.id));
        if old.numbered_attributes().map(|(id, _)| id).ne(new.numbered_attributes().map(|(id, _)| id)) {
            resized.push(new.id);
            tables.extend(indexes_whole_row(&after, id).then_some(id));
        }
    }
    check_depth(&after, users.iter().copied())?;

    let refit = Refit { before, after: &after };
    let refitted = Vec::from_iter(users.iter().filter_map(|id| refit.descriptor(*id)));
    for object in refitted {
        tables.extend(after.table(object.id()).map(|table| table.id));
        ddl.put_descriptor(object).await?;
    }

    if !tables.is_empty() {
        ddl.lock_tables(&Vec::from_iter(tables.iter().copied()), LockMode::AccessExclusive).await?;
    }
    for id in tables {
        let Some(table) = ddl.table_by_id(id) else { continue };
        update_table(ddl, &table, &resized).await?;
    }

    let context = ddl.context();
    users.into_iter().try_for_each(|user| verify(&context, user)).map_err(|error| {
        SqlError::unsupported("changing a type in a way that invalidates a default, a check constraint or a view")
            .detail(format!("It would fail with: {}.", error.message))
            .hint("Drop the default, the constraint or the view, and add it again afterwards.")
    })
}

/// Whether other objects, or its own row constructors or indexes, must change in the same transaction as a relation's columns.
pub(crate) fn has_users_to_update(catalog: &Catalog, relation: u32) -> bool {
    let row_type = PgType::row_of(relation).oid();
    let is_own_user = catalog
        .dependents(ObjectAddress::new(relation, Part::RowType))
        .iter()
        .any(|edge| edge.dependent.descriptor == relation && edge.kind == DependencyKind::Normal);
    let mut users = users_of(catalog, row_type).into_iter().chain(is_own_user.then_some(relation));
    indexes_whole_row(catalog, relation)
        || storing_column(catalog, row_type).is_some()
        || users.any(|user| has_constructor(catalog, user))
}

/// Whether an index expression of a relation uses its whole row.
fn indexes_whole_row(catalog: &Catalog, relation: u32) -> bool {
    let columns = catalog.table(relation).into_iter().flat_map(|table| &table.columns);
    columns.filter_map(|column| column.generated.as_ref()).any(crate::definitions::uses_whole_row)
}

/// The type that a descriptor defines.
fn type_of(catalog: &Catalog, id: u32) -> Option<&Arc<TypeDescriptor>> {
    catalog.type_by_id(id).or_else(|| catalog.row_type(catalog.table(id)?.id))
}

/// Writes a locked table with new copies of its types. `resized` are the types that gained or lost a field.
async fn update_table(ddl: &mut Ddl<'_>, old: &Arc<Table>, resized: &[u32]) -> Result<(), SqlError> {
    let catalog = ddl.catalog();
    let is_resized = |ty: PgType| resized.iter().any(|id| catalog.is_made_of(ty, *id));
    let columns = |index: &IndexDescriptor| Vec::from_iter(index.column_ids().filter_map(|id| old.column_by_id(id)));
    let is_outdated =
        |index: &IndexDescriptor| columns(index).iter().any(|column| uses_whole_value(column, is_resized));

    if old.partition_columns().any(|column| uses_whole_value(column, is_resized)) {
        return Err(SqlError::unsupported("adding or dropping a field of a type in a partition key")
            .detail(format!("Table \"{}\" is partitioned by the type.", old.name)));
    }
    let mut fixed = old.all_indexes().filter(|index| index.id == old.primary.id || !index.partitions.is_empty());
    if let Some(index) = fixed.find(|index| is_outdated(index)) {
        return Err(SqlError::unsupported(
            "adding or dropping a field of a type in a primary key or a partitioned index",
        )
        .detail(format!("Index \"{}\" of table \"{}\" uses the type.", index.name, old.name)));
    }

    let mut table = old.descriptor().clone();
    for index in &mut table.indexes {
        if is_outdated(index) {
            columns(index).iter().try_for_each(|column| check_indexable(&catalog, column))?;
            ddl.mark_stale(table.id, index.index_id);
            index.index_id = ddl.node.manager.allocate_id().await?;
            ddl.begin_index(table.id, index).await?;
        }
    }
    put_with_row_work(ddl, old, table).await
}

/// Whether an indexed column has such a type, or is an expression that does more with one than to select a field.
fn uses_whole_value(column: &ColumnDescriptor, is_resized: impl Fn(PgType) -> bool) -> bool {
    let expression = column.generated.as_ref().filter(|_| column.is_virtual());
    is_resized(column.ty)
        || expression.and_then(|stored| stored.resolved()).is_some_and(|tree| {
            let consumers = tree.nodes.iter().filter(|node| !matches!(node.kind, NodeKind::Field(_)));
            consumers.flat_map(|node| &node.args).any(|arg| is_resized(tree[*arg].ty.base))
        })
}
