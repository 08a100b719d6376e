//! What a foreign key does to the rows that refer to keys which went. All of them are found before the first is changed, so that a row
//! whose new key is another's old one is not moved twice.
//!
//! An action runs as the owner of the table that it changes, and so do that table's defaults, checks and BEFORE
//! triggers. Its AFTER triggers join the statement's queue. They run as the statement's user under
//! `postgresql_version` 15, and as that owner under 18.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_catalog::{Catalog, Privileges, ReferentialAction, Table};
use sql_context::Row;
use sql_context::activity::Activity;
use sql_context::memory::Hold;
use sql_error::{RetryScope, SqlError, code};
use sql_plan::foreign_key::ActionPlan;
use sql_plan::physical::Projection;
use txn::{Isolation, LockStrength, Timestamp};

use super::error_detail::redaction_for;
use super::foreign_key::{Child, ForeignKey, Keys, action_of};
use super::held_rows::HeldRows;
use super::pending::{Pending, Removal};
use super::row_change::{BATCH_ROWS, Found, RowChange};
use crate::codec::row_key;
use crate::deferred::{Check, Subject};
use crate::executor::project;
use crate::row_lock::{are_identical, key_positions, table_of};
use crate::{Actor, Running};

/// What a found row takes besides its key's bytes.
const FOUND_BYTES: usize = 64;

/// The most rows that are locked before the first is changed.
const LOCKED_AHEAD_MAX: usize = 8 * BATCH_ROWS;

/// The actions that a cached statement has run so far. Like the statement, they depend on its session's settings.
#[derive(Default)]
pub struct Actions(Mutex<BTreeMap<Removal, Arc<Action>>>);

/// The executable form of an [`ActionPlan`].
struct Action {
    planned_under: Weak<Catalog>,
    change: RowChange,
    values: Option<Projection>,
}

impl Actions {
    fn get(
        &self,
        running: &Running,
        removal: Removal,
        plan: impl FnOnce() -> Result<ActionPlan, SqlError>,
    ) -> Result<Arc<Action>, SqlError> {
        let planned_under = Arc::downgrade(&running.catalog);
        if let Some(known) = self.0.lock().get(&removal)
            && known.planned_under.ptr_eq(&planned_under)
            && Shortcut::ForeignKeyPlans.is_taken()
        {
            return Ok(known.clone());
        }

        let ActionPlan { change, values } = plan()?;
        let action = Arc::new(Action {
            planned_under,
            change: RowChange::new(&change, |_| false).locking_assigned_keys(),
            values,
        });
        self.0.lock().insert(removal, action.clone());
        Ok(action)
    }
}

/// Acts on keys that went, each with the one that it became behind it. What that changes may leave more to be done.
pub(super) async fn act(
    running: &Running,
    actions: &Actions,
    removal: Removal,
    keys: &[&Row],
    pending: &mut Pending,
) -> Result<(), SqlError> {
    let Some(table) = running.catalog.table(removal.table) else { return Ok(()) };
    let Some(descriptor) = table.foreign_keys.iter().find(|key| key.id == removal.constraint) else { return Ok(()) };
    let (foreign_key, width) = (ForeignKey::new(&running.catalog, table, descriptor)?, descriptor.columns.len());
    let action = action_of(descriptor, removal.is_update);
    let sorted = foreign_key.by_key(keys);

    // The action is a statement of its own, so even stable functions see the change that caused it.
    let _nested = running.routines.is_some().then(|| running.transaction.nest());
    let _level = TriggerLevel::enter(&running.view.activity);
    let postponed = running.deferred.postponed.mark();
    let owner = Actor::ReferentialAction(table).context(running)?;
    let actions = if running.changed_view().is_some() { &Actions::default() } else { actions };
    let changed = change_referring_rows(&owner, actions, table, &foreign_key, removal, &sorted, pending).await;

    let redaction = || redaction_for(running.functions().to_owned());
    running.deferred.postponed.amend(postponed, redaction);
    changed.map_err(|error| redaction()(error))?;

    if action == ReferentialAction::SetDefault {
        // The default may be the very key that went.
        let removed = Vec::from_iter(keys.iter().map(|key| key[..width].to_vec()));
        if let Some(at) = foreign_key.first_violated(running, Check::Removal, &Vec::from_iter(&removed)).await? {
            return Err(foreign_key.violation(running.functions(), Check::Removal, &removed[at]));
        }
    }
    Ok(())
}

/// Counts an action in `pg_trigger_depth()`, by which triggers tell a cascade from a direct change.
struct TriggerLevel<'a>(&'a Activity);

impl<'a> TriggerLevel<'a> {
    fn enter(activity: &'a Activity) -> Self {
        activity.state.lock().trigger_depth += 1;
        TriggerLevel(activity)
    }
}

impl Drop for TriggerLevel<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.trigger_depth = state.trigger_depth.saturating_sub(1);
    }
}

async fn change_referring_rows(
    running: &Running,
    actions: &Actions,
    table: &Arc<Table>,
    foreign_key: &ForeignKey<'_>,
    removal @ Removal { is_update, .. }: Removal,
    keys: &Keys<'_>,
    pending: &mut Pending,
) -> Result<(), SqlError> {
    let action = action_of(foreign_key.descriptor, is_update);
    let deletes = action == ReferentialAction::Cascade && !is_update;
    let named = if is_update { &[][..] } else { &foreign_key.descriptor.set_on_delete };
    let mut set = foreign_key.positions.clone();
    set.retain(|position| named.is_empty() || named.contains(&table.columns[*position].id));

    let owner = running.catalog.enabled_in(&running.view);
    match deletes {
        true => owner.require(table.securable(), Privileges::DELETE)?,
        false => owner.require_on_columns(table, &set, Privileges::UPDATE)?,
    }

    let lock = LockStrength::of_write(deletes || key_positions(table).iter().any(|position| set.contains(position)));
    let (mut found, _memory) = find_children(running, foreign_key, keys, lock).await?;
    let found_at = running.transaction.read_timestamp();
    let shared = if is_update { shared_columns(foreign_key, keys) } else { Vec::new() };
    if !shared.is_empty() {
        drop_already_moved(foreign_key, keys, &shared, &mut found, pending)?;
    }
    // Statement triggers fire even if no row changes.
    if found.is_empty() && table.triggers.is_empty() {
        return Ok(());
    }

    let width = foreign_key.positions.len();
    let plan = || ActionPlan::new(&foreign_key.queries(running, table), action, (!deletes).then_some(&set));
    let Action { change, values: new_values, .. } = &*actions.get(running, removal, plan)?;
    let mut held = HeldRows::new(found.len() > 1);
    change.rules.begin(running, pending).await?;
    let leaves = foreign_key.leaves(&running.catalog)?;
    let is_row_by_row = change.rules.go_row_by_row();
    for batch in found.chunks(Shortcut::WriteBatches.batch_rows(BATCH_ROWS)) {
        if is_row_by_row || change.rereads_rows(running) {
            let keys = Vec::from_iter(batch.iter().map(|(row_key, _)| row_key.clone()));
            running.transaction.prefetch(&keys, change.strength()).await?;
        }
        for rows in batch.chunks(if is_row_by_row { 1 } else { BATCH_ROWS }) {
            let mut values: Vec<Row> = rows.iter().map(|(_, (_, key))| key[width..].to_vec()).collect();
            if let Some(new_values) = new_values {
                values = project(new_values, running, values).await?;
            }
            let wanted = rows.iter().map(|(row_key, _)| row_key.clone()).zip(values).collect();
            let mut locked = change.lock_found(running, wanted).await?;
            drop_departed(running, &leaves, keys, rows, found_at, &mut locked)?;
            let (count, changed) = change.apply(running, locked, !shared.is_empty(), &mut held, pending).await?;
            foreign_key.count_written(running, if deletes { "DELETE" } else { "UPDATE" }, count);
            for row in changed {
                let key = match change.rules.hierarchy {
                    Some(_) => change.key_of(row.into_iter().skip(table.columns.len()))?,
                    None => row_key(table, &row)?,
                };
                pending.note_cascade(&key, &shared, foreign_key.descriptor.id)?;
            }
        }
    }
    held.write(running, pending).await?;
    change.rules.end(running, pending).await
}

/// The positions of the columns that these updated keys change, and that another foreign key's action sets too.
fn shared_columns(foreign_key: &ForeignKey<'_>, keys: &Keys<'_>) -> Vec<usize> {
    let (own, width) = (foreign_key.descriptor, foreign_key.positions.len());
    let is_shared = |place: &usize| {
        let mut others = foreign_key.table.foreign_keys.iter().filter(|other| other.id != own.id);
        others.any(|other| other.on_update.writes() && other.columns.contains(&own.columns[*place]))
            && keys.values().any(|(_, key)| !are_identical(&key[*place], &key[width + *place]))
    };
    (0..width).filter(is_shared).map(|place| foreign_key.positions[place]).collect()
}

/// When keys are swapped or shifted, a row that another foreign key has already moved refers to its key's new owner.
fn drop_already_moved(
    foreign_key: &ForeignKey<'_>,
    keys: &Keys<'_>,
    shared: &[usize],
    found: &mut Vec<Child<'_>>,
    pending: &mut Pending,
) -> Result<(), SqlError> {
    let (constraint, width) = (foreign_key.descriptor.id, foreign_key.positions.len());
    let taken = BTreeSet::from_iter(keys.values().map(|(_, key)| foreign_key.comparable(&key[width..])));

    for (row, (order, key)) in std::mem::take(found) {
        if taken.contains(&foreign_key.comparable(key)) && pending.has_other_cascade(&row, shared, constraint) {
            let subject = Subject { table: foreign_key.table.id, constraint, check: Check::Removal };
            pending.check_later(subject, key[..width].to_vec())?;
        } else {
            found.push((row, (order, key)));
        }
    }
    Ok(())
}

/// Finds the rows that refer to these keys, in the order of the keys, and locks the first of them.
async fn find_children<'k>(
    running: &Running,
    foreign_key: &ForeignKey<'_>,
    keys: &Keys<'k>,
    lock: LockStrength,
) -> Result<(Vec<Child<'k>>, Hold), SqlError> {
    let transaction = &running.transaction;
    let mut attempts = running.deferred.vanished.watch();
    loop {
        let (mark, snapshot) = (transaction.mark_checks(), transaction.read_timestamp());
        let mut found = Vec::<Child<'k>>::new();
        let mut held = running.memory.nothing();
        let keep = |row_key: Bytes, key| {
            held.grow(FOUND_BYTES + row_key.len())?;
            found.push((row_key, key));
            Ok(None::<()>)
        };
        foreign_key.referring_rows(running, keys, keep).await?;
        found.sort_by_key(|(_, (order, _))| *order);

        let locked_ahead = Shortcut::LateChildLocks.threshold(LOCKED_AHEAD_MAX);
        Shortcut::LateChildLocks.reached_if(found.len() > locked_ahead);
        let first = Vec::from_iter(found.iter().take(locked_ahead).map(|(row_key, _)| row_key.clone()));
        transaction.prefetch(&first, lock).await?;
        if !attempts.should_repeat() && transaction.read_timestamp() == snapshot {
            return Ok((found, held));
        }
        // A row has changed, and may have a new key.
        transaction.forget_checks(mark);
    }
}

/// Drops the rows that have left their parents between the search and the lock.
fn drop_departed(
    running: &Running,
    leaves: &[ForeignKey<'_>],
    keys: &Keys<'_>,
    found: &[Child<'_>],
    found_at: Timestamp,
    locked: &mut Vec<Found>,
) -> Result<(), SqlError> {
    let leaf_of = |row_key: &Bytes| {
        let leaf = leaves.iter().find(|leaf| leaf.table.id == table_of(row_key));
        leaf.ok_or_else(|| SqlError::internal("a referencing row is in no table of its foreign key"))
    };

    // A lock that meets another transaction's change moves the snapshot. A missing row may then have a new primary key.
    let transaction = &running.transaction;
    let mut is_outdated = locked.len() < found.len()
        && transaction.read_timestamp() > found_at
        && transaction.isolation() != Isolation::Serializable;

    let parents = BTreeMap::from_iter(found.iter().map(|(row_key, (parent, _))| (row_key, *parent)));
    for row in std::mem::take(locked) {
        if let Some((parent, _)) = keys.get(&leaf_of(&row.key)?.reference_of(&row.old, &running.view.types)?) {
            is_outdated |= parents.get(&row.key) != Some(parent);
            locked.push(row);
        }
    }

    if is_outdated {
        let message = "could not serialize access due to a concurrent update of a referencing row";
        return Err(SqlError::new(code::SERIALIZATION_FAILURE, message).retrying(RetryScope::Statement));
    }
    Ok(())
}
