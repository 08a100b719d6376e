//! The partitions that a write may add rows to. A statement locks its tables before it runs, so it must know them all.

use std::sync::Arc;

use sql_catalog::{Command, Hierarchy, Table};
use sql_error::SqlError;

use super::bound::{BoundAction, BoundChange, BoundWrite, MergeAction};
use crate::binder::Binder;
use crate::tree::{Expr, Node, Rel};

/// Finding the partition of a row costs about as much as locking so many.
const PARTITIONS_PER_ROW: usize = 16;

/// Records the use of the partitions for an INSERT, which assigns `values` over `source` to the columns at `positions`.
pub(super) fn use_for_insert(
    hierarchy: &Hierarchy,
    source: &Rel,
    positions: &[usize],
    values: &[Expr],
    binder: &mut Binder<'_>,
) -> Result<(), SqlError> {
    let (columns, rows) = match &source.node {
        Node::Values(columns, rows) => (&columns[..], &rows[..]),
        _ => (&[][..], &[Vec::new()][..]),
    };
    if rows.len() * PARTITIONS_PER_ROW >= hierarchy.members.len() {
        use_all(&hierarchy.root, binder);
        return Ok(());
    }

    let in_row = |row: &[Expr], value: &Expr| {
        columns.iter().position(|id| value.as_column() == Some(*id)).map_or(value, |at| &row[at]).clone()
    };
    let rows = Vec::from_iter(rows.iter().map(|row| values.iter().map(|value| in_row(row, value)).collect()));
    binder.use_partitions_for(&hierarchy.root, positions, &rows)
}

/// Records the use of all partitions, if an UPDATE or a MERGE may write others than it reads.
pub(super) fn use_for_changes(write: &BoundWrite, binder: &mut Binder<'_>) {
    let adds_rows = || match &write.action {
        BoundAction::Insert { .. } => false,
        BoundAction::Change { change, .. } => may_move_rows(change, binder),
        BoundAction::Merge(actions) => actions.iter().any(|(action, _)| match action {
            MergeAction::Insert(_) => true,
            MergeAction::Change(change) => may_move_rows(change, binder),
        }),
    };
    if write.table.is_partitioned() && adds_rows() {
        use_all(&write.table, binder);
    }
}

/// Records the use of all partitions of a table.
pub(super) fn use_all(table: &Table, binder: &mut Binder<'_>) {
    if table.is_partitioned() {
        binder.tables.extend(binder.context.catalog.visible_tree(table.id).iter().map(|table| table.id));
    }
}

fn may_move_rows(change: &BoundChange, binder: &Binder<'_>) -> bool {
    let Some(assignments) = &change.assignments else { return false };
    let root = &change.rules.table;

    let is_assigned = |name: &str| assignments.positions().any(|position| root.columns[position].name == name);
    binder.used_tree(root).iter().any(|table| {
        let mut triggers = table.triggers.iter().filter(|trigger| trigger.is_before && trigger.is_for_each_row);
        triggers.any(|trigger| trigger.events.contains(&Command::Update))
            || table.partition_columns().any(|column| column.generated.is_some() || is_assigned(&column.name))
    })
}

impl<'a> Binder<'a> {
    /// A table and its descendants, as far as the statement uses them.
    pub fn used_tree(&self, root: &Table) -> Vec<&'a Arc<Table>> {
        let catalog = self.context.catalog;
        if !root.is_partitioned() {
            return catalog.table_tree(root.id).into_iter().filter(|table| self.tables.contains(&table.id)).collect();
        }

        let is_in_tree = |table: &&Arc<Table>| {
            table.id == root.id || catalog.partition_ancestors(table).iter().any(|ancestor| ancestor.id == root.id)
        };
        self.tables.iter().filter_map(|id| catalog.table(*id)).filter(is_in_tree).collect()
    }
}
