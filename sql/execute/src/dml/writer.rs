//! Writes rows with their index entries. Every change of a public table passes through here.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use clock::TimeSlice;
use sql_catalog::{IndexDescriptor, Table};
use sql_context::Row;
use sql_error::SqlError;
use sql_types::Datum;

use super::bulk_load::BulkLoad;
use super::exclusion::unique_violation;
use super::foreign_key::{missing_references, new_references, note_removal, offer_to_referrers};
use super::pending::Pending;
use super::rules::Rules;
use super::shadow;
use super::triggers::Turn;
use crate::Running;
use crate::codec::{Entry, index_entries, row_entry};
use crate::cursor_position::Departure;
use crate::deferred::{Check, Subject};

/// Writes rows of one table for one statement. REQUIRES: new rows have passed [`Rules::admit`].
pub struct Writer<'a> {
    running: &'a Running,
    table: &'a Table,
    rules: &'a Rules,
    pending: &'a mut Pending,
    /// See [`Writer::duplicate_at`].
    duplicate_at: Option<usize>,
}

/// A row that is replaced.
pub struct Replacement {
    /// The old row's key.
    pub key: Bytes,
    /// The old row.
    pub old: Row,
    /// The new row.
    pub new: Row,
}

/// A unique key that a new row takes.
struct Claim<'r> {
    key: Bytes,
    value: Bytes,
    index: &'r IndexDescriptor,
    row: &'r [Datum],
}

impl<'a> Writer<'a> {
    /// A writer for the table of `rules`. Work for the end of the statement is added to `pending`.
    pub fn new(running: &'a Running, rules: &'a Rules, pending: &'a mut Pending) -> Self {
        Writer { running, table: &rules.table, rules, pending, duplicate_at: None }
    }

    /// The position of the row whose duplicate key made [`Writer::insert`] fail.
    pub(crate) fn duplicate_at(&self) -> Option<usize> {
        self.duplicate_at
    }

    /// Inserts rows. Fails with 23505 if one of their unique keys exists.
    pub async fn insert(&mut self, rows: &[Row]) -> Result<(), SqlError> {
        let (mut claims, mut puts, mut slice) = (Vec::new(), Vec::with_capacity(rows.len()), TimeSlice::begin());
        for row in rows {
            slice.give_way().await;
            self.add_row(row, None, &mut claims, &mut puts)?;
            for index in &self.table.indexes {
                index_entries(self.table, index, row)?
                    .for_each(|entry| add_entry(entry, index, row, &mut claims, &mut puts));
            }
        }

        if let Some(taken) = self.put(&claims, None, puts).await? {
            self.duplicate_at = rows.iter().position(|row| std::ptr::eq(&row[..], taken.row));
            return Err(self.violation(taken));
        }

        self.count(rows.len());
        self.after_write(rows.iter().map(|row| (None, row))).await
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

        self.count(rows.len());
        self.after_write(rows.iter().map(|row| (None, row))).await
    }

    /// Replaces rows. As in PostgreSQL, a row may take a unique key that an earlier row gave up, but not a later one.
    ///
    /// PostgreSQL's rows are not in primary key order. So a batch may also shift keys down, which works in the index's order.
    pub async fn update(&mut self, changes: &mut [Replacement]) -> Result<(), SqlError> {
        let (mut claims, mut puts, mut stale) = (Vec::new(), Vec::with_capacity(changes.len()), Vec::new());
        if self.rules.has_virtual_columns() {
            let rows = Vec::from_iter(changes.iter_mut().map(|change| change.old.as_mut_slice()));
            self.rules.recompute_old(self.running, rows).await?;
        }

        // The claims of the rows so far, by key, and the first of them whose key a later row still had.
        let (mut claimed, mut premature) = (BTreeMap::<Bytes, usize>::new(), None);
        for Replacement { key, old, new } in &*changes {
            let (first_claim, first_stale) = (claims.len(), stale.len());
            let has_moved = self.add_row(new, Some(key), &mut claims, &mut puts)?;
            if has_moved {
                stale.push(key.clone());
                self.tell_cursors(key, Departure::Moved)?;
            }
            let mut shifted_down = Vec::new();
            for index in &self.table.indexes {
                let mut before = index_entries(self.table, index, old)?.peekable();
                for after in index_entries(self.table, index, new)? {
                    stale.extend(
                        std::iter::from_fn(|| before.next_if(|gone| gone.key < after.key)).map(|gone| gone.key),
                    );
                    match before.next_if(|kept| kept.key == after.key) {
                        Some(kept) => puts.extend((kept.value != after.value).then_some((after.key, after.value))),
                        None => add_entry(after, index, new, &mut claims, &mut puts),
                    }
                }
                shifted_down.extend((index.unique && before.peek().is_some()).then_some(index.index_id));
                stale.extend(before.map(|gone| gone.key));
            }

            premature = stale[first_stale..].iter().filter_map(|key| claimed.get(key).copied()).chain(premature).min();
            for (at, claim) in claims.iter().enumerate().skip(first_claim) {
                if !shifted_down.contains(&claim.index.index_id) {
                    claimed.entry(claim.key.clone()).or_insert(at);
                }
            }
        }

        for key in stale {
            self.forget(&key);
            self.running.transaction.delete(key).await?;
        }
        if let Some(taken) = self.put(&claims, premature, puts).await? {
            return Err(self.violation(taken));
        }

        self.count(changes.len());
        self.after_write(changes.iter().map(|change| (Some(&change.old), &change.new))).await
    }

    /// Deletes rows, given with their keys.
    pub async fn delete(&mut self, rows: &mut [(Bytes, Row)]) -> Result<(), SqlError> {
        if self.rules.has_virtual_columns() {
            let rows = Vec::from_iter(rows.iter_mut().map(|(_, row)| row.as_mut_slice()));
            self.rules.recompute_old(self.running, rows).await?;
        }

        for (key, row) in &*rows {
            self.delete_row(key, row).await?;
        }
        Ok(())
    }

    async fn delete_row(&mut self, key: &Bytes, row: &[Datum]) -> Result<(), SqlError> {
        for index in &self.table.indexes {
            for entry in index_entries(self.table, index, row)? {
                self.running.transaction.delete(entry.key).await?;
            }
        }
        if self.table.shadow().is_some() {
            Box::pin(shadow::maintain(self.running, self.rules, &[(Some(row), None)], self.pending)).await?;
        }

        self.tell_cursors(key, Departure::Deleted)?;
        self.count(1);
        self.running.transaction.delete(key.clone()).await?;
        self.queue_triggers(Turn::BeforeForeignKeys, Some(row), None).await?;
        note_removal(self.running, self.table, row, None, self.pending)?;
        self.queue_triggers(Turn::AfterForeignKeys, Some(row), None).await
    }

    fn forget(&mut self, key: &Bytes) {
        self.pending.prefetched.iter_mut().for_each(|prefetched| prefetched.forget(key));
    }

    fn count(&self, rows: usize) {
        self.running.catalog.statistics.count_modified(self.table.id, rows);
    }

    fn tell_cursors(&self, key: &Bytes, departure: Departure) -> Result<(), SqlError> {
        self.running.cursors.iter().try_for_each(|cursor| cursor.note(self.table, key, departure))
    }

    /// Adds a row's entry in the primary index. Returns whether its key differs from `former`.
    fn add_row<'r>(
        &mut self,
        row: &'r [Datum],
        former: Option<&Bytes>,
        claims: &mut Vec<Claim<'r>>,
        puts: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<bool, SqlError>
    where
        'a: 'r,
    {
        let (table, mut entry) = (self.table, row_entry(self.table, row, self.running.jsonb_form(self.table))?);
        for index in table.indexes.iter().filter(|index| index.is_checked_afterwards()) {
            let subject = Subject { table: table.id, constraint: index.id, check: Check::Exclusion };
            self.pending.check_later(subject, vec![Datum::Bytea(entry.key.to_vec())])?;
        }
        let is_new = former != Some(&entry.key);
        entry.is_exclusive &= is_new;
        add_entry(entry, &table.primary, row, claims, puts);
        Ok(is_new)
    }

    /// Returns the first claim whose key exists, is claimed twice, or is `known_taken`; the statement must fail then.
    async fn put<'c, 'r>(
        &mut self,
        claims: &'c [Claim<'r>],
        known_taken: Option<usize>,
        mut puts: Vec<(Bytes, Bytes)>,
    ) -> Result<Option<&'c Claim<'r>>, SqlError> {
        let first_taken = first_repeated(claims).into_iter().chain(known_taken).min();
        let (claims, rejected) = claims.split_at(first_taken.unwrap_or(claims.len()));
        if first_taken.is_some() {
            puts.clear();
        }

        let transaction = &self.running.transaction;
        let mut unique = Vec::from_iter(claims.iter().map(|claim| (claim.key.clone(), claim.value.clone())));
        if let Some(known) = &self.pending.prefetched
            && claims.iter().all(|claim| known.get(&claim.key, transaction.lock_for_insert()) == Some(&None))
        {
            puts.append(&mut unique);
        }
        puts.iter().chain(&unique).for_each(|(key, _)| self.forget(key));
        match transaction.insert(unique, puts).await {
            Ok(()) => Ok(rejected.first()),
            Err(txn::Error::KeyExists(key)) if let Some(taken) = claims.iter().find(|claim| claim.key == key) => {
                Ok(Some(taken))
            }
            Err(error) => Err(error.into()),
        }
    }

    fn violation(&self, taken: &Claim<'_>) -> SqlError {
        unique_violation(self.table, taken.index, taken.row, self.running.functions())
    }

    /// Maintains the shadow, verifies check options, and queues foreign key events and AFTER triggers.
    async fn after_write<'r>(
        &mut self,
        rows: impl Iterator<Item = (Option<&'r Row>, &'r Row)>,
    ) -> Result<(), SqlError> {
        let rows: Vec<_> = rows.collect();
        if self.table.shadow().is_some() {
            let writes = Vec::from_iter(rows.iter().map(|(old, new)| (old.map(Vec::as_slice), Some(new.as_slice()))));
            Box::pin(shadow::maintain(self.running, self.rules, &writes, self.pending)).await?;
        }

        offer_to_referrers(self.running, self.table, &rows)?;
        let mut wanted = new_references(self.running, self.table, &rows)?;
        if let Some(prefetched) = &mut self.pending.prefetched {
            prefetched.references.extend(std::mem::take(&mut wanted));
        }
        let missing = match wanted.is_empty() {
            true => Vec::new(),
            false => Box::pin(missing_references(self.running, self.table, wanted)).await?,
        };

        let mut missing = missing.into_iter().peekable();
        for (at, (old, new)) in rows.into_iter().enumerate() {
            let old = old.map(Vec::as_slice);
            self.queue_triggers(Turn::BeforeForeignKeys, old, Some(new)).await?;
            if let Some(old) = old {
                note_removal(self.running, self.table, old, Some(new), self.pending)?;
            }
            while let Some((_, subject, key)) = missing.next_if(|(row, ..)| *row == at) {
                self.pending.check_later(subject, key)?;
            }
            self.queue_triggers(Turn::AfterForeignKeys, old, Some(new)).await?;
            self.rules.verify_check_options(self.running, new).await?;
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

fn first_repeated(claims: &[Claim<'_>]) -> Option<usize> {
    if claims.len() < 2 {
        return None;
    }
    let mut seen = HashSet::with_capacity_and_hasher(claims.len(), foldhash::fast::RandomState::default());
    claims.iter().position(|claim| !seen.insert(&claim.key))
}

fn add_entry<'r>(
    Entry { key, value, is_exclusive }: Entry,
    index: &'r IndexDescriptor,
    row: &'r [Datum],
    claims: &mut Vec<Claim<'r>>,
    puts: &mut Vec<(Bytes, Bytes)>,
) {
    if is_exclusive { claims.push(Claim { key, value, index, row }) } else { puts.push((key, value)) }
}
