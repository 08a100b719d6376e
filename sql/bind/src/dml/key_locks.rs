//! The table locks that a write needs at the other ends of its foreign keys.
//!
//! As in PostgreSQL, a check takes ROW SHARE and an action takes ROW EXCLUSIVE. They are taken before the statement
//! runs, so they depend on the columns that it can change, not on the values.

use std::collections::BTreeSet;

use sql_catalog::{Catalog, Command, LockMode, ReferentialAction, Table, TableUse};

use super::bound::{BoundAction, BoundChange, BoundWrite, MergeAction};
use crate::binder::Binder;

/// One kind of change to a table's rows.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    Insert,
    Delete,
    /// With the names of the assigned columns, which are the same throughout a hierarchy.
    Update(BTreeSet<String>),
}

/// Records the locks for checking new rows of a table, in any of its partitions.
pub fn lock_referenced(table: &Table, binder: &mut Binder<'_>) {
    super::destinations::use_all(table, binder);
    record(table, &[Effect::Insert], binder);
}

/// Records the locks for the checks and actions of a statement.
pub(super) fn lock_related(write: &BoundWrite, binder: &mut Binder<'_>) {
    let of_change = |change: &BoundChange| match &change.assignments {
        Some(set) => Effect::Update(set.positions().map(|at| write.table.columns[at].name.clone()).collect()),
        None => Effect::Delete,
    };

    let effects = match &write.action {
        BoundAction::Insert { conflict, .. } => {
            let update = conflict.iter().filter_map(|conflict| conflict.update.as_ref());
            Vec::from_iter(update.map(|update| of_change(&update.change)).chain([Effect::Insert]))
        }
        BoundAction::Change { change, .. } => vec![of_change(change)],
        BoundAction::Merge(actions) => Vec::from_iter(actions.iter().map(|(action, _)| match action {
            MergeAction::Insert(_) => Effect::Insert,
            MergeAction::Change(change) => of_change(change),
        })),
    };
    record(&write.table, &effects, binder);
}

fn record(table: &Table, effects: &[Effect], binder: &mut Binder<'_>) {
    let catalog = binder.context.catalog;
    let mut todo = Vec::new();
    for table in binder.used_tree(table) {
        todo.extend(effects.iter().map(|effect| (table.id, effect.clone())));
    }

    let locks = follow_keys(catalog, todo);
    binder.tables.extend(locks.iter().map(|(table, _)| *table));
    binder.key_locks.extend(locks);
}

/// The locks for these changes, and for those that they cascade to.
fn follow_keys(catalog: &Catalog, mut todo: Vec<(u32, Effect)>) -> BTreeSet<TableUse> {
    let mut locks = BTreeSet::new();
    let mut seen = BTreeSet::new();

    while let Some((id, effect)) = todo.pop() {
        let Some(table) = catalog.table(id).filter(|_| seen.insert((id, effect.clone()))) else { continue };
        if table.is_partition() && matches!(effect, Effect::Update(_)) {
            // The row may move to another partition.
            todo.extend([(id, Effect::Insert), (id, Effect::Delete)]);
        }

        for key in table.foreign_keys.iter().filter(|key| effect != Effect::Delete && !key.not_enforced) {
            if effect.may_change(table, &names(table, &key.columns)) {
                let parent = key.referenced_table;
                let parts =
                    catalog.with_partitions(parent).into_iter().filter(|part| catalog.is_visible_in(part, parent));
                locks.extend(parts.map(|part| (part.id, LockMode::RowShare)));
            }
        }

        for (child, key) in catalog.references_to(id).take_while(|_| effect != Effect::Insert) {
            let parent = catalog.table(key.referenced_table).unwrap_or(table);
            if key.not_enforced || !effect.may_change(table, &names(parent, &key.referenced_columns)) {
                continue;
            }

            let action = if effect == Effect::Delete { key.on_delete } else { key.on_update };
            locks.insert((child.id, if action.writes() { LockMode::RowExclusive } else { LockMode::RowShare }));
            if effect == Effect::Delete && action == ReferentialAction::Cascade {
                todo.push((child.id, Effect::Delete));
            } else if action.writes() {
                todo.push((child.id, Effect::Update(names(child, &key.columns))));
            }
        }
    }
    locks
}

impl Effect {
    /// Whether it can add or remove a value of one of these columns.
    fn may_change(&self, table: &Table, columns: &BTreeSet<String>) -> bool {
        let Effect::Update(assigned) = self else { return true };
        let mut generated = table.columns.iter().filter(|column| column.generated.is_some());
        let mut triggers = table.triggers.iter().filter(|trigger| trigger.is_before && trigger.is_for_each_row);

        // A row that moves is also subject to the triggers of its new partition.
        table.is_partition()
            || !assigned.is_disjoint(columns)
            || generated.any(|column| columns.contains(&column.name))
            || triggers.any(|trigger| trigger.events.contains(&Command::Update))
    }
}

fn names(table: &Table, column_ids: &[u32]) -> BTreeSet<String> {
    column_ids.iter().filter_map(|id| Some(table.column_by_id(*id)?.name.clone())).collect()
}
