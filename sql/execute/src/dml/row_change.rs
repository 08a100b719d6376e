//! What UPDATE, DELETE, MERGE and the actions of foreign keys do to the rows that they have found.

mod hierarchy;

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use shortcuts::Shortcut;
use sql_bind::dml::{Assignments, BoundChange};
use sql_context::Row;
use sql_error::{SqlError, code};
use sql_plan::physical::ChangePlan;
use sql_storage::out_of_line::references;
use sql_types::Datum;
use txn::{GetOptions, KeyValue, LockStrength, OwnWrites};

use super::batching::is_row_error;
use super::held_rows::{HeldRows, check_unchanged};
use super::pending::Pending;
use super::rules::{Admission, Rules};
use super::writer::{Deletion, Entries, Replacement, Writer};
use crate::Running;
use crate::codec::{located_key, row_key};
use crate::large_values::{Reference, ValueLoader, decode_present};
use crate::row_lock::{differ_in, key_positions};

/// Rows that are locked and written at a time.
pub(super) const BATCH_ROWS: usize = 1024;

pub(super) struct RowChange {
    pub rules: Arc<Rules>,
    /// None where rows are deleted.
    pub assignments: Option<Assignments>,
    /// Set if the rows are those of a hierarchy. Their keys tell in which tables they are.
    members: Option<Box<hierarchy::Members>>,
    /// See [`key_positions`].
    key_positions: Vec<usize>,
    /// Assigning to a key locks the row exclusively, even if the value stays.
    locks_assigned_keys: bool,
}

/// The result of changing rows of one table.
#[derive(Default)]
pub(super) struct Applied {
    pub count: u64,
    /// See [`RowChange::apply`].
    pub returned: Vec<Row>,
    /// The rows that were not written, because they no longer belong in their partition. Each has its left-over values.
    pub leaving: Vec<(Replacement, Row)>,
}

/// A row that is locked.
pub(super) struct Found {
    pub key: Bytes,
    pub old: Row,
    /// Its out-of-line values.
    pub large: Vec<Reference>,
    /// The new values, then what else RETURNING uses.
    pub values: Row,
}

impl RowChange {
    /// `is_read` tells which positions of the old rows the statement's conditions, assignments and RETURNING list use.
    pub fn new(ChangePlan { assignments, rules }: &ChangePlan, is_read: impl Fn(usize) -> bool) -> Self {
        let members = rules.hierarchy.clone().map(|hierarchy| Box::new(hierarchy::Members::new(hierarchy)));
        RowChange { members, ..Self::in_table(Rules::new(rules.clone()), assignments.clone(), is_read) }
    }

    fn in_table(rules: Rules, assignments: Option<Assignments>, is_read: impl Fn(usize) -> bool) -> Self {
        let rules = rules.with_unread(assignments.is_some(), is_read);
        RowChange {
            key_positions: key_positions(&rules.table),
            locks_assigned_keys: rules.triggers.as_ref().is_some_and(|triggers| triggers.has_before_row()),
            rules: Arc::new(rules),
            assignments,
            members: None,
        }
    }

    /// Chooses the first lock by the SET list, as PostgreSQL does for ON CONFLICT and before a BEFORE trigger.
    pub fn locking_assigned_keys(self) -> Self {
        RowChange { locks_assigned_keys: true, ..self }
    }

    /// The number of values by which a source identifies a stored row.
    pub fn identity_width(&self) -> usize {
        self.rules
            .hierarchy
            .as_ref()
            .map_or(self.rules.table.primary_positions.len(), |hierarchy| hierarchy.locator_types.len())
    }

    /// The key of the row that the first of these values identify.
    pub fn key_of(&self, values: impl Iterator<Item = Datum>) -> Result<Bytes, SqlError> {
        located_key(&self.rules.table, self.rules.hierarchy.as_deref(), values)
    }

    /// Splits a row of the source into its target and its values. A table's row is still to be read.
    pub fn identify(&self, mut row: Row) -> Result<Found, SqlError> {
        let table = &self.rules.table;
        if table.is_plain_view() {
            let values = row.split_off(BoundChange::identifying_positions(table).len());
            return Ok(Found { key: Bytes::new(), old: row, large: Vec::new(), values });
        }

        let key = self.key_of(row.drain(..self.identity_width()))?;
        Ok(Found { key, old: Row::new(), large: Vec::new(), values: row })
    }

    /// The lock under which a row is read. It becomes exclusive when a key of the row turns out to change.
    pub fn strength(&self) -> LockStrength {
        LockStrength::of_write(self.assignments.is_none() || (self.locks_assigned_keys && self.assigns_key()))
    }

    fn assigns_key(&self) -> bool {
        self.key_positions.iter().any(|position| self.rules.changes(*position))
    }

    /// Those of these rows that need a stronger lock than they were read under.
    fn upgraded(&self, changes: &[Replacement]) -> Vec<Bytes> {
        let is_weak = self.strength() != LockStrength::Exclusive;
        let changed = changes.iter().filter(|row| is_weak && differ_in(&self.key_positions, &row.old, &row.new));
        changed.map(|row| row.key.clone()).collect()
    }

    /// Whether a row may give up or take a key of a unique index, counting partial and expression indexes.
    pub fn may_change_unique_entries(&self) -> bool {
        let table = &self.rules.table;
        let is_virtual = |id: u32| table.column_by_id(id).is_some_and(|column| column.is_virtual());
        self.assigns_key()
            || self.members.is_some()
            || table.indexes.iter().any(|index| index.unique && index.column_ids().any(is_virtual))
    }

    /// Takes the locks and reads the unique keys that rows will need, if their triggers leave their keys alone. They
    /// can then be written one at a time without further requests.
    pub async fn read_ahead(&self, running: &Running, found: &[Found]) -> Result<(), SqlError> {
        let rules = &*self.rules;
        let calls_routines = rules.table.names_routines && rules.has_virtual_columns();
        let applies = found.len() > 1 && self.members.is_none() && !calls_routines && !rules.table.is_plain_view();
        let Some(assignments) = self.assignments.as_ref().filter(|_| applies && self.may_change_unique_entries())
        else {
            return Ok(());
        };

        // Errors are left to the turns of their rows.
        let mut changes = Vec::new();
        for Found { key, old, large, values } in found {
            let (mut old, mut new) = (old.clone(), assignments.apply(old.clone(), &mut values.clone().into_iter()));
            if rules.compute_virtual(running, &mut old).await.is_ok()
                && rules.compute_virtual(running, &mut new).await.is_ok()
            {
                changes.push(Replacement { key: key.clone(), old, large: large.clone(), new });
            }
        }
        let Ok(entries) = Entries::of_update(running, rules, &changes) else { return Ok(()) };

        running.transaction.prefetch(&self.upgraded(&changes), LockStrength::Exclusive).await?;

        // The rows are read again once a trigger has written something.
        let keys = Vec::from_iter(found.iter().filter(|_| entries.has_claims()).map(|row| row.key.clone()));
        let rows = running.transaction.prefetch(&keys, LockStrength::None);
        let (rows, claims) = futures::future::join(rows, entries.read_ahead(&running.transaction)).await;
        rows?;
        claims
    }

    /// Locks the rows of these keys, each of which is to get these values. Those that are gone are left out. Each is
    /// returned as the statement found it, whatever a routine has made of it since.
    pub async fn lock_found(&self, running: &Running, wanted: Vec<(Bytes, Row)>) -> Result<Vec<Found>, SqlError> {
        match &self.members {
            Some(members) => members.lock_found(self, running, wanted).boxed().await,
            None => self.lock_in_table(running, wanted).await,
        }
    }

    async fn lock_in_table(&self, running: &Running, wanted: Vec<(Bytes, Row)>) -> Result<Vec<Found>, SqlError> {
        let own_writes = if running.routines.is_some() { OwnWrites::BeforeStatement } else { OwnWrites::All };
        let keys: Vec<Bytes> = wanted.iter().map(|(key, _)| key.clone()).collect();
        let options = GetOptions { lock: self.strength(), own_writes, ..GetOptions::default() };
        let stored = running.transaction.get_within(&keys, options, usize::MAX).await?;
        let existing = wanted.into_iter().zip(stored);
        let (mut rows, values): (Vec<_>, Vec<_>) =
            existing.filter_map(|((key, values), value)| Some((KeyValue { key, value: value? }, values))).unzip();

        self.load(running, ValueLoader::after(&running.transaction, options), &mut rows).await?;
        rows.into_iter().zip(values).map(|(row, values)| Ok(Found { values, ..self.decode(row)? })).collect()
    }

    /// Loads the large values that the change needs from rows of its own table.
    pub async fn load(
        &self,
        running: &Running,
        loader: ValueLoader<'_>,
        rows: &mut [KeyValue],
    ) -> Result<(), SqlError> {
        let unread = self.rules.unloaded(running);
        loader.load(rows, &|id| self.rules.table.position_of_id(id).is_some_and(|at| !unread.contains(&at))).await
    }

    /// Decodes a row that has those values.
    pub fn decode(&self, KeyValue { key, value }: KeyValue) -> Result<Found, SqlError> {
        let is_unread = |position| Shortcut::UnreadValues.reached_if(self.rules.unread.contains(&position));
        let old = decode_present(&self.rules.table, &value, is_unread)?;
        Ok(Found { key, old, large: references(&value)?, values: Vec::new() })
    }

    /// Changes rows. Answers how many: a trigger may leave one as it is. Where it `returns` them, each is as it became, or as it was if
    /// it is deleted, with the values that were left over. The rows are written as one batch.
    pub async fn apply(
        &self,
        running: &Running,
        found: Vec<Found>,
        returns: bool,
        held: &mut HeldRows,
        pending: &mut Pending,
    ) -> Result<(u64, Vec<Row>), SqlError> {
        let Applied { count, returned, leaving } = match &self.members {
            Some(members) => members.apply(self, running, found, returns, held, pending).boxed().await?,
            None => self.apply_in_table(running, found, returns, held, pending).await?,
        };
        leaving.first().map_or(Ok((count, returned)), |(row, _)| Err(self.rules.partition_violation(running, &row.new)))
    }

    /// Like [`Self::apply`], for rows of its own table.
    pub async fn apply_in_table(
        &self,
        running: &Running,
        found: Vec<Found>,
        returns: bool,
        held: &mut HeldRows,
        pending: &mut Pending,
    ) -> Result<Applied, SqlError> {
        let (mut changes, mut returned) = (Vec::new(), Vec::new());
        let (mut count, is_stored) = (0, !self.rules.table.is_plain_view());
        let mut skipped = Vec::new();
        let mut deleted = Vec::new();
        let mut leaving = Vec::new();
        let (mut found, mut prefetched) = (found.into_iter(), 0);
        loop {
            self.prepare_reread(running, found.as_slice(), &mut prefetched).await?;
            let Some(Found { key, mut old, large, values }) = found.next() else { break };
            if let Some(policies) = &self.rules.old_row_policies {
                Box::pin(self.rules.enforce(policies, running, &old, &mut pending.init_plans)).await?;
            }

            let mut values = values.into_iter();
            let mut new = self.assignments.as_ref().map(|assignments| assignments.apply(old.clone(), &mut values));
            let is_wanted = match (&mut new, &self.rules.triggers) {
                (Some(new), _) => match self.rules.try_admit(running, Some(&old), new, &mut pending.init_plans).await {
                    Err(mut error) if is_row_error(&error) => {
                        if !large.is_empty() {
                            error = Box::pin(self.with_unread_values(running, error, key, new)).await?;
                        }
                        return Box::pin(self.update(running, changes, held, pending)).await.and(Err(error));
                    }
                    Ok(Admission::OutsidePartition) => {
                        if !large.is_empty() {
                            Box::pin(self.load_unread(running, &key, &mut [&mut old, new])).await?;
                        }
                        leaving.push((Replacement { key, old, large, new: std::mem::take(new) }, values.collect()));
                        continue;
                    }
                    admission => {
                        // A row that is stored under an outdated key moves even if no key column is assigned.
                        if admission.is_ok() && !large.is_empty() && row_key(&self.rules.table, new)? != key {
                            Box::pin(self.load_unread(running, &key, &mut [&mut old, new])).await?;
                        }
                        admission? == Admission::Admitted
                    }
                },
                (None, Some(triggers)) => Box::pin(triggers.before_row(running, Some(&old), None)).await?,
                (None, None) => true,
            };
            if !is_wanted {
                Box::pin(self.release_skipped(running, &key, (&old, &large), pending)).await?;
                skipped.extend((is_stored && running.is_one_of_several).then_some(key));
                continue;
            }
            if self.rereads_rows(running) {
                Box::pin(self.check_unchanged(running, &key, (&old, &large))).await?;
            }
            count += 1;
            returned.extend(returns.then(|| new.as_ref().unwrap_or(&old).iter().cloned().chain(values).collect()));
            match new {
                _ if !is_stored => {}
                Some(new) => changes.push(Replacement { key, old, large, new }),
                None => deleted.push(Deletion { key, old, large }),
            }
        }
        if !deleted.is_empty() {
            Box::pin(Writer::new(running, &self.rules, pending).delete(&mut deleted)).await?;
        }
        self.update(running, changes, held, pending).await?;

        skipped.iter().try_for_each(|key: &Bytes| pending.skip(key, self.strength()))?;
        Ok(Applied { count, returned, leaving })
    }

    /// Raises the violation of a constraint again, so that its failing row shows the values that were not loaded.
    async fn with_unread_values(
        &self,
        running: &Running,
        error: SqlError,
        key: Bytes,
        new: &mut Row,
    ) -> Result<SqlError, SqlError> {
        let shows_row = matches!(error.code, code::NOT_NULL_VIOLATION | code::CHECK_VIOLATION) && error.table.is_some();
        if !shows_row {
            return Ok(error);
        }
        self.load_unread(running, &key, &mut [new]).await?;
        Ok(self.rules.verify(running, new).await.err().unwrap_or(error))
    }

    /// Replaces the NULLs that stand for unread values in versions of a row, which turn out to be needed.
    async fn load_unread(&self, running: &Running, key: &Bytes, rows: &mut [&mut Row]) -> Result<(), SqlError> {
        if self.rules.unread.is_empty() {
            return Ok(());
        }
        // If a routine has changed or deleted the row since, the statement fails anyway.
        let Some(value) = running.transaction.get(key.clone(), LockStrength::None).await? else { return Ok(()) };

        let stored = KeyValue { key: key.clone(), value };
        let stored = ValueLoader::new(&running.transaction).decode_all(&self.rules.table, stored).await?;
        for row in rows {
            for position in &self.rules.unread {
                if row[*position].is_null() {
                    row[*position].clone_from(&stored[*position]);
                }
            }
        }
        Ok(())
    }

    async fn update(
        &self,
        running: &Running,
        mut changes: Vec<Replacement>,
        held: &mut HeldRows,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        if changes.is_empty() {
            return Ok(());
        }
        if self.rules.has_virtual_columns() {
            let rows = Vec::from_iter(changes.iter_mut().map(|change| change.old.as_mut_slice()));
            self.rules.recompute_old(running, rows).await?;
        }
        held.update(running, &self.rules, &changes, self.upgraded(&changes), pending).await
    }

    /// Called before each row with the rows that are left, so that [`Self::check_unchanged`] needs no request of its own.
    /// `prefetched` counts those of them that have been read.
    pub async fn prepare_reread(
        &self,
        running: &Running,
        left: &[Found],
        prefetched: &mut usize,
    ) -> Result<(), SqlError> {
        if *prefetched == 0 && left.len() > 1 && self.rereads_rows(running) {
            let keys = Vec::from_iter(left.iter().take(BATCH_ROWS).map(|found| found.key.clone()));
            *prefetched = Box::pin(running.transaction.prefetch(&keys, LockStrength::None)).await?.len();
        }
        *prefetched = prefetched.saturating_sub(1);
        Ok(())
    }

    /// Whether a routine of the statement may have changed rows that the statement has found.
    pub fn rereads_rows(&self, running: &Running) -> bool {
        !self.rules.table.is_plain_view() && running.routines.as_ref().is_some_and(|routines| routines.has_written())
    }

    /// Lets the statement find a row again that a trigger has skipped, unless the trigger has changed that row itself.
    async fn release_skipped(
        &self,
        running: &Running,
        key: &Bytes,
        found: (&Row, &[Reference]),
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        if pending.is_touched(key) && self.rereads_rows(running) {
            match self.check_unchanged(running, key, found).await {
                Err(error) if error.code == code::TRIGGERED_DATA_CHANGE_VIOLATION => return Ok(()),
                checked => checked?,
            }
        }
        pending.untouch(key);
        Ok(())
    }

    /// Refuses to overwrite what a routine of the statement has made of a row since that was found.
    async fn check_unchanged(
        &self,
        running: &Running,
        key: &Bytes,
        found: (&Row, &[Reference]),
    ) -> Result<(), SqlError> {
        let stored = running.transaction.get(key.clone(), LockStrength::None).await?;
        check_unchanged(
            &self.rules.table,
            found,
            stored,
            if self.assignments.is_some() { "updated" } else { "deleted" },
        )
    }
}
