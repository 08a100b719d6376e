//! Updates and deletes the rows of a hierarchy, each by the rules of the table that stores it.
//!
//! A row whose new key belongs in another partition is moved. Its row triggers fire as in PostgreSQL:
//!
//! ```text
//!   old partition   BEFORE UPDATE ─▶ BEFORE DELETE ─┐                   ┌▶ AFTER DELETE ─┐
//!   new partition                                   └▶ BEFORE INSERT ───┘                └▶ AFTER INSERT
//! ```

use std::sync::Arc;

use bytes::Bytes;
use sql_bind::dml::BoundChange;
use sql_catalog::{Command, Hierarchy};
use sql_context::Row;
use sql_error::SqlError;

use super::{Applied, Found, RowChange};
use crate::Running;
use crate::dml::foreign_key::KeyEvents;
use crate::dml::held_rows::HeldRows;
use crate::dml::member::{MemberLayout, PerTable, batches_by_table, observes_order};
use crate::dml::pending::Pending;
use crate::dml::routing::{RoutedRow, Router};
use crate::dml::rules::Rules;
use crate::dml::writer::{Replacement, Writer};
use crate::row_lock::table_of;

/// The changes of the members of a hierarchy. The methods take the change of the `named` table.
pub(super) struct Members {
    hierarchy: Arc<Hierarchy>,
    keeps_order: bool,
    changes: PerTable<RowChange>,
    /// The rules for deleting the rows that leave a partition.
    departures: PerTable<Rules>,
    router: Router,
}

impl RowChange {
    /// The same change for the rows of a member.
    pub(in crate::dml) fn for_member(
        &self,
        running: &Running,
        layout: &Arc<MemberLayout>,
    ) -> Result<RowChange, SqlError> {
        let assignments = self.assignments.as_ref().map(|set| set.renumbered(|position| layout.positions[&position]));
        let BoundChange { assignments, mut rules } =
            BoundChange::bind(&layout.table, assignments, running.functions())?;
        if self.rules.merge_assigned.len() > self.rules.assigned.len() {
            let assigned = self.rules.merge_assigned.iter().filter_map(|at| layout.positions.get(at).copied());
            rules.bind_merge_triggers(assigned.collect(), running.functions())?;
        }

        let is_read = |position| !self.rules.unread.iter().any(|at| layout.positions.get(at) == Some(&position));
        let mut change = RowChange::in_table(self.rules.for_member(rules, layout, true), assignments, is_read);
        change.locks_assigned_keys |= self.locks_assigned_keys;
        change.rules.check_replica_identity()?;
        Ok(change)
    }
}

impl Members {
    pub fn new(hierarchy: Arc<Hierarchy>) -> Self {
        Members {
            keeps_order: observes_order(&hierarchy),
            changes: PerTable::default(),
            departures: PerTable::default(),
            router: Router::new(hierarchy.clone(), true),
            hierarchy,
        }
    }

    /// See [`RowChange::lock_found`]. Each row has the columns of its own table.
    pub async fn lock_found(
        &self,
        named: &RowChange,
        running: &Running,
        wanted: Vec<(Bytes, Row)>,
    ) -> Result<Vec<Found>, SqlError> {
        let batches = batches_by_table(wanted.into_iter().map(|row| (table_of(&row.0), row)), self.keeps_order);
        let mut found = Vec::new();
        for (table, wanted) in batches {
            found.extend(self.change_of(named, running, table)?.lock_in_table(running, wanted).await?);
        }
        Ok(found)
    }

    /// See [`RowChange::apply`]. The returned rows are rows of the hierarchy.
    pub async fn apply(
        &self,
        named: &RowChange,
        running: &Running,
        found: Vec<Found>,
        returns: bool,
        held: &mut HeldRows,
        pending: &mut Pending,
    ) -> Result<Applied, SqlError> {
        let batches = batches_by_table(found.into_iter().map(|row| (table_of(&row.key), row)), self.keeps_order);
        let mut all = Applied::default();
        for (table, found) in batches {
            let change = self.change_of(named, running, table)?;
            let batch_rows = if self.keeps_order && change.rules.changes_partition_key() { 1 } else { found.len() };
            let mut found = found.into_iter();

            while !found.as_slice().is_empty() {
                let batch = found.by_ref().take(batch_rows).collect();
                let Applied { count, returned, leaving } =
                    change.apply_in_table(running, batch, returns, held, pending).await?;
                all.count += count;
                all.returned.extend(returned.into_iter().map(|row| change.rules.to_named(row)));

                if !leaving.is_empty() {
                    let departed = self.depart(named, &change, running, leaving, pending).await?;
                    let moved = self.arrive(named, &change, running, departed, held, pending).await?;
                    all.count += moved.len() as u64;
                    all.returned.extend(moved.into_iter().filter(|_| returns));
                }
            }
        }
        Ok(all)
    }

    fn change_of(&self, named: &RowChange, running: &Running, table: u32) -> Result<Arc<RowChange>, SqlError> {
        self.changes.get_or_bind(table, || named.for_member(running, &MemberLayout::new(&self.hierarchy, table)?))
    }

    /// Deletes rows from the partition of `source`. Returns those that no trigger has kept there.
    async fn depart(
        &self,
        named: &RowChange,
        source: &RowChange,
        running: &Running,
        leaving: Vec<(Replacement, Row)>,
        pending: &mut Pending,
    ) -> Result<Vec<(Replacement, Row)>, SqlError> {
        let table = &source.rules.table;
        let rules = self.departures.get_or_bind(table.id, || {
            let own = BoundChange::bind(table, None, running.functions())?.rules;
            Ok(named.rules.for_member(own, &MemberLayout::new(&self.hierarchy, table.id)?, false))
        })?;
        rules.check_replica_identity()?;

        running.transaction.upgrade_locks(leaving.iter().map(|(row, _)| row.key.clone()).collect(), &[]).await?;

        let (mut rows, mut left_over) = (Vec::new(), Vec::new());
        for (row, values) in leaving {
            if let Some(triggers) = &rules.triggers
                && !triggers.before_row(running, Some(&row.old), None).await?
            {
                source.release_skipped(running, &row.key, (&row.old, &row.large), pending).await?;
                pending.skip(&row.key, txn::LockStrength::Exclusive)?;
                continue;
            }
            if source.rereads_rows(running) {
                source.check_unchanged(running, &row.key, (&row.old, &row.large)).await?;
            }
            rows.push(row);
            left_over.push(values);
        }
        Writer::new(running, &rules, pending).move_out(&mut rows, named.rules.table.id).await?;
        Ok(rows.into_iter().zip(left_over).collect())
    }

    /// Inserts the new versions of departed rows. Returns each as it was written, followed by its left-over values.
    async fn arrive(
        &self,
        named: &RowChange,
        source: &RowChange,
        running: &Running,
        departed: Vec<(Replacement, Row)>,
        held: &mut HeldRows,
        pending: &mut Pending,
    ) -> Result<Vec<Row>, SqlError> {
        let layout = MemberLayout::new(&self.hierarchy, source.rules.table.id)?;
        let (mut arriving, mut returned, mut moves) = (Vec::new(), Vec::new(), Vec::new());
        for (Replacement { old, new, .. }, values) in departed {
            let routed =
                self.router.admit(running, &named.rules, source.rules.to_named(new), &mut pending.init_plans).await?;
            let new = routed.as_ref().map(|routed| routed.to_root());
            if let Some(triggers) = &named.rules.triggers {
                triggers.capture(Some(&source.rules.to_named(old.clone())), new.as_deref(), pending)?;
            }
            moves.push((old, new.as_deref().map(|new| layout.to_member(new))));
            returned.extend(new.map(|new| Row::from_iter(new.into_iter().chain(values))));
            arriving.extend(routed);
        }

        for (_, positions) in RoutedRow::batches(&arriving, self.keeps_order) {
            let rows = Vec::from_iter(positions.iter().map(|at| std::mem::take(&mut arriving[*at].row)));
            held.insert(running, &arriving[positions[0]].partition.rules, &rows, pending).await?;
        }

        let key_events = KeyEvents::new(running, &source.rules.table, Command::Update)?;
        moves.iter().try_for_each(|(old, new)| key_events.note_arrival(old, new.as_deref(), pending))?;
        Ok(returned)
    }
}
