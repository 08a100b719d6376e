//! Writes rows with their index entries. Every change of a public table passes through here.

mod entries;

use bytes::Bytes;
use shortcuts::Shortcut;
use sql_catalog::{Command, Table};
use sql_context::Row;
use sql_context::cpu::TimeSlice;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_stats::Counter;
use sql_types::Datum;

use self::entries::{Claim, first_repeated, writes_of};
pub(super) use self::entries::{Deletion, Entries, Replacement};
use super::bulk_load::BulkLoad;
use super::capture::{Change, record};
use super::exclusion::{note_new_entry, unique_violation};
use super::foreign_key::{KeyEvents, offer_to_referrers};
use super::pending::Pending;
use super::references::look_up;
use super::rules::Rules;
use super::shadow;
use super::triggers::Turn;
use crate::Running;
use crate::codec::{index_entries, row_key};
use crate::cursor_position::Departure;
use crate::index_kind::MovableEntries;
use crate::large_values::{Reference, value_key};
use crate::row_lock::changes_index;

/// References that are looked up before the end of their statement.
const REFERENCES_A_LOOKUP: usize = 1024;

/// Writes rows of one table for one statement. REQUIRES: new rows have passed [`Rules::admit`].
pub struct Writer<'a> {
    running: &'a Running,
    table: &'a Table,
    rules: &'a Rules,
    pending: &'a mut Pending,
    /// See [`Writer::duplicate_at`].
    duplicate_at: Option<usize>,
}

impl<'a> Writer<'a> {
    /// A writer for the table of `rules`. Work for the end of the statement is added to `pending`.
    pub fn new(running: &'a Running, rules: &'a Rules, pending: &'a mut Pending) -> Self {
        crate::row_lock::share_row_keys(running);
        Writer { running, table: &rules.table, rules, pending, duplicate_at: None }
    }

    /// The position of the row whose duplicate key made [`Writer::insert`] fail.
    pub(crate) fn duplicate_at(&self) -> Option<usize> {
        self.duplicate_at
    }

    /// Inserts rows. Fails with 23505 if one of their unique keys exists.
    pub async fn insert(&mut self, rows: &[Row]) -> Result<(), SqlError> {
        let (mut entries, mut slice) = (Entries::default(), TimeSlice::begin());
        for row in rows {
            slice.give_way().await;
            entries.insert(self.running, self.rules, row)?;
            self.queue_exclusions(None, row)?;
        }

        let Entries { claims, puts, movable, .. } = entries;
        if self.put_unchecked(&claims, &puts)? {
            self.running.transaction.limit_assumptions().await?;
        } else if let Some(taken) = self.put(&claims, puts).await? {
            self.duplicate_at = rows.iter().position(|row| std::ptr::eq(&row[..], taken.row));
            return Err(self.violation(taken));
        }
        movable.add(self.running, self.table).await?;

        record(self.running, &self.rules.table, rows.iter().map(|row| Change::insert(row))).await?;
        self.count(Counter::Inserted, rows.len());
        self.maintain_shadow(rows.iter().map(|row| (None, Some(&row[..]))).collect()).await?;
        self.after_write(Command::Insert, rows.iter().map(|row| (None, row))).await
    }

    /// Inserts rows into a table that no other transaction can see yet.
    pub(crate) async fn load(&mut self, load: &mut BulkLoad, rows: &[Row]) -> Result<(), SqlError> {
        let mut slice = TimeSlice::begin();
        for row in rows {
            slice.give_way().await;
            load.put(self.running, self.rules, row).await?;
        }
        if self.table.foreign_keys.iter().any(|key| key.referenced_table == self.table.id) {
            // They may refer to each other.
            Box::pin(load.flush(self.running, self.rules)).await?;
        }

        record(self.running, &self.rules.table, rows.iter().map(|row| Change::insert(row))).await?;
        self.count(Counter::Inserted, rows.len());
        self.maintain_shadow(rows.iter().map(|row| (None, Some(&row[..]))).collect()).await?;
        self.after_write(Command::Insert, rows.iter().map(|row| (None, row))).await
    }

    /// The first half of an update: deletes the entries that the rows give up.
    pub(super) async fn vacate(&mut self, entries: &Entries<'_>) -> Result<(), SqlError> {
        entries.moved.iter().try_for_each(|key| self.tell_cursors(key, Departure::Moved))?;
        for key in &entries.stale {
            self.running.transaction.delete(key.clone()).await?;
        }
        entries.movable.remove(self.running, self.table).await
    }

    /// The second half: writes the new rows. Fails with 23505 if one of their unique keys exists.
    pub(super) async fn occupy(&mut self, changes: &[Replacement], entries: Entries<'_>) -> Result<(), SqlError> {
        let Entries { mut claims, puts, movable, has_exchange, is_vacated, .. } = entries;
        if has_exchange {
            self.pending.note_exchange();
        }
        for Replacement { key, old, new, .. } in changes {
            self.running.deferred.row_watches.note(self.table.id, key)?;
            self.queue_exclusions(Some((key, old)), new)?;
        }

        if self.put_unchecked(&claims, &[])? {
            claims.clear();
            self.running.transaction.limit_assumptions().await?;
        }
        if let Some(taken) = self.put(&claims, puts).await? {
            return Err(self.violation(taken));
        }
        movable.add(self.running, self.table).await?;

        if has_exchange && !is_vacated {
            self.record_vacated(changes).await?;
        }
        let updates = changes.iter().map(|row| row.as_change(self.table, has_exchange || is_vacated));
        record(self.running, &self.rules.table, updates).await?;

        self.count(Counter::Updated, changes.len());
        let writes = changes.iter().map(|row| (Some(&row.old[..]).filter(|_| !is_vacated), Some(&row.new[..])));
        self.maintain_shadow(writes.collect()).await?;
        self.after_write(Command::Update, changes.iter().map(|change| (Some(&change.old), &change.new))).await
    }

    /// Records the first step of updates that exchange unique keys: the rows that give one up are deleted.
    pub(super) async fn record_vacated(&mut self, changes: &[Replacement]) -> Result<(), SqlError> {
        let vacated = changes.iter().filter(|row| row.changes_unique_key(self.table));
        let deletes = Vec::from_iter(vacated.map(|row| Change::delete(&row.old).as_half()));
        record(self.running, &self.rules.table, deletes.into_iter()).await
    }

    /// Applies writes to the indexes and constraints that a job is adding or dropping.
    pub(super) async fn maintain_shadow(&mut self, writes: Vec<shadow::Write<'_>>) -> Result<(), SqlError> {
        if self.table.shadow().is_none() {
            return Ok(());
        }
        Box::pin(shadow::maintain(self.running, self.rules, &writes, self.pending)).await
    }

    /// Deletes rows.
    pub(super) async fn delete(&mut self, rows: &mut [Deletion]) -> Result<(), SqlError> {
        if self.rules.has_virtual_columns() {
            let rows = Vec::from_iter(rows.iter_mut().map(|row| row.old.as_mut_slice()));
            self.rules.recompute_old(self.running, rows).await?;
        }

        record(self.running, &self.rules.table, rows.iter().map(|row| Change::delete(&row.old))).await?;

        let movable = MovableEntries::of_deleted(self.table, rows.iter().map(|row| &row.old[..]));
        movable.remove(self.running, self.table).await?;

        let key_events = KeyEvents::new(self.running, self.table, Command::Delete)?;
        self.count(Counter::Deleted, rows.len());
        for Deletion { key, old, large } in &*rows {
            self.delete_row(key, old, large, None, &key_events).await?;
        }
        Ok(())
    }

    /// Deletes rows that an UPDATE of the table `named` moves to other partitions.
    pub(super) async fn move_out(&mut self, rows: &mut [Replacement], named: u32) -> Result<(), SqlError> {
        let old_rows = Vec::from_iter(rows.iter_mut().map(|row| row.old.as_mut_slice()));
        self.rules.recompute_old(self.running, old_rows).await?;
        record(self.running, &self.rules.table, rows.iter().map(|row| Change::delete(&row.old))).await?;

        let movable = MovableEntries::of_deleted(self.table, rows.iter().map(|row| &row.old[..]));
        movable.remove(self.running, self.table).await?;

        let key_events = KeyEvents::new(self.running, self.table, Command::Update)?;
        self.count(Counter::Deleted, rows.len());
        for Replacement { key, old, large, .. } in &*rows {
            self.tell_cursors(key, Departure::Moved)?;
            self.delete_row(key, old, large, Some(named), &key_events).await?;
        }
        Ok(())
    }

    async fn delete_row(
        &mut self,
        key: &Bytes,
        row: &[Datum],
        large: &[Reference],
        moved_by: Option<u32>,
        key_events: &KeyEvents<'_>,
    ) -> Result<(), SqlError> {
        for index in self.table.indexes.iter().filter(|index| !index.kind().moves_entries()) {
            for entry in index_entries(self.table, index, row)? {
                self.running.transaction.delete(entry.key).await?;
            }
        }
        for reference in large {
            self.running.transaction.delete(value_key(key, reference.column_id)).await?;
        }
        if self.table.shadow().is_some() {
            Box::pin(shadow::maintain(self.running, self.rules, &[(Some(row), None)], self.pending)).await?;
        }

        self.tell_cursors(key, Departure::Deleted)?;
        self.running.deferred.row_watches.note(self.table.id, key)?;
        self.running.transaction.delete(key.clone()).await?;
        self.queue_triggers(Turn::BeforeForeignKeys, Some(row), None).await?;
        self.rules.capture(Some(row), None, self.pending)?;
        match moved_by {
            Some(named) => key_events.note_departure(row, named, self.pending)?,
            None => key_events.note_removal(row, None, self.pending)?,
        }
        self.queue_triggers(Turn::AfterForeignKeys, Some(row), None).await
    }

    fn count(&self, kind: Counter, rows: usize) {
        crate::counting::count_write(self.running, self.table, kind, rows);
        self.running.deferred.postponed.note_write(self.table.id);
        self.running.catalog.statistics.count_modified(self.table.id, rows);
    }

    fn tell_cursors(&self, key: &Bytes, departure: Departure) -> Result<(), SqlError> {
        self.running.cursors.iter().try_for_each(|cursor| cursor.note(self.table, key, departure))
    }

    /// Notes a row's new entries in the indexes whose checks look for other rows.
    fn queue_exclusions(&mut self, former: Option<(&Bytes, &Row)>, row: &[Datum]) -> Result<(), SqlError> {
        let table = self.table;
        let rules = self.rules;
        for index in table.all_indexes().filter(|index| rules.searches_for_conflicts(index)) {
            let key = row_key(table, row)?;
            if former.is_none_or(|(old_key, old)| *old_key != key || changes_index(table, index, old, row)) {
                note_new_entry(self.running, table, index, &key, self.pending)?;
            }
        }
        Ok(())
    }

    /// Returns the first claim whose key exists or is claimed twice; the statement must fail then.
    async fn put<'c, 'r>(
        &mut self,
        claims: &'c [Claim<'r>],
        mut puts: Vec<(Bytes, Bytes)>,
    ) -> Result<Option<&'c Claim<'r>>, SqlError> {
        let first_taken = first_repeated(claims);
        let (claims, rejected) = claims.split_at(first_taken.unwrap_or(claims.len()));
        if first_taken.is_some() {
            puts.clear();
        }

        let (free, taken) = match self.running.transaction.insert(writes_of(claims), puts).await {
            Ok(()) => (claims, rejected.first()),
            Err(txn::Error::KeyExists(key)) if let Some(at) = claims.iter().position(|claim| claim.key == key) => {
                (&claims[..at], claims.get(at))
            }
            Err(error) => return Err(error.into()),
        };

        let rivals = Vec::from_iter(free.iter().flat_map(|claim| &claim.rivals));
        if rivals.is_empty() {
            return Ok(taken);
        }
        let mut found = Box::pin(self.running.transaction.find_rivals(&rivals)).await?.into_iter();
        Ok(free.iter().find(|claim| found.by_ref().take(claim.rivals.len()).any(|exists| exists)).or(taken))
    }

    /// Writes claims and [postpones](crate::postponed) their check, if that is possible. `dependents` are the other
    /// entries of new rows.
    fn put_unchecked(&self, claims: &[Claim<'_>], dependents: &[(Bytes, Bytes)]) -> Result<bool, SqlError> {
        let Running { transaction, deferred, catalog, view, .. } = self.running;
        // A commit cannot check the keys of other regions.
        let is_for_commit = || {
            deferred.postponed.lasts_until_commit()
                && transaction.may_check_at_commit()
                && claims.iter().all(|claim| claim.rivals.is_empty())
        };
        if claims.is_empty()
            || !(is_for_commit() || deferred.postponed.admits_next())
            || first_repeated(claims).is_some()
        {
            return Ok(false);
        }
        let rivals = claims.iter().flat_map(|claim| &claim.rivals).cloned().collect();
        let Some(assumption) = transaction.assume_absent(&writes_of(claims), rivals, dependents)? else {
            return Ok(false);
        };

        let owned = |claim: &Claim<'_>| (Vec::from_iter(claim.keys().cloned()), claim.index.id, claim.row.to_vec());
        let claims = Vec::from_iter(claims.iter().map(owned));
        let (table, catalog, session) = (self.rules.table.clone(), catalog.clone(), view.clone());
        deferred.postponed.add(transaction, assumption, move |key| {
            let (_, index, row) =
                claims.into_iter().find(|(own, ..)| own.contains(key)).expect("the key is one of the claims");
            let index = table.indexes.iter().find(|own| own.id == index);
            let context = FunctionContext { catalog: &catalog, session: &session };
            unique_violation(&table, index.unwrap_or(&table.primary), &row, context)
        });
        Ok(true)
    }

    fn violation(&self, taken: &Claim<'_>) -> SqlError {
        unique_violation(self.table, taken.index, taken.row, self.running.functions())
    }

    /// Verifies check options, and queues foreign key events and AFTER triggers.
    async fn after_write<'r>(
        &mut self,
        command: Command,
        rows: impl Iterator<Item = (Option<&'r Row>, &'r Row)>,
    ) -> Result<(), SqlError> {
        let rows: Vec<_> = rows.collect();
        offer_to_referrers(self.running, self.table, &rows)?;
        let key_events = KeyEvents::new(self.running, self.table, command)?;
        for (old, new) in rows {
            let old = old.map(Vec::as_slice);
            self.queue_triggers(Turn::BeforeForeignKeys, old, Some(new)).await?;
            if let Some(old) = old {
                key_events.note_removal(old, Some(new), self.pending)?;
            }
            key_events.note_references(old, new, self.pending)?;
            self.rules.capture(old, Some(new), self.pending)?;
            self.queue_triggers(Turn::AfterForeignKeys, old, Some(new)).await?;
            self.rules.verify_check_options(self.running, new, &mut self.pending.init_plans).await?;
        }

        if let Some(references) =
            self.pending.take_references(Shortcut::ReferenceBatches.batch_rows(REFERENCES_A_LOOKUP))
        {
            Shortcut::ReferenceBatches.reached_if(references.len() > 1);
            Box::pin(look_up(self.running, references, self.pending)).await?;
        }
        Ok(())
    }

    async fn queue_triggers(
        &mut self,
        turn: Turn,
        old: Option<&[Datum]>,
        new: Option<&[Datum]>,
    ) -> Result<(), SqlError> {
        match &self.rules.triggers {
            Some(triggers) => Box::pin(triggers.after_row(self.running, turn, old, new, self.pending)).await,
            None => Ok(()),
        }
    }
}
