//! Writes rows with their index entries. Every change of a public table passes through here.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use clock::TimeSlice;
use shortcuts::Shortcut;
use sql_catalog::{Command, IndexDescriptor, Table};
use sql_context::Row;
use sql_error::SqlError;
use sql_functions::FunctionContext;
use sql_stats::Counter;
use sql_types::Datum;
use txn::Rival;

use super::bulk_load::BulkLoad;
use super::exclusion::unique_violation;
use super::foreign_key::{KeyEvents, are_identical, offer_to_referrers};
use super::pending::Pending;
use super::references::look_up;
use super::rules::Rules;
use super::shadow;
use super::triggers::Turn;
use crate::Running;
use crate::codec::{Entry, check_indexable, index_entries, row_entry};
use crate::cursor_position::Departure;
use crate::deferred::{Check, Subject};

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
    /// The keys that the same value would have in other regions.
    rivals: Vec<Rival>,
}

impl Claim<'_> {
    /// All keys that must be absent.
    fn keys(&self) -> impl Iterator<Item = &Bytes> {
        std::iter::once(&self.key).chain(self.rivals.iter().map(|rival| &rival.key))
    }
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
        self.add_rivals(&mut claims, &[])?;

        if self.put_unchecked(&claims, &puts)? {
            self.running.transaction.limit_assumptions().await?;
        } else if let Some(taken) = self.put(&claims, None, puts).await? {
            self.duplicate_at = rows.iter().position(|row| std::ptr::eq(&row[..], taken.row));
            return Err(self.violation(taken));
        }

        self.count(Counter::Inserted, rows.len());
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

        self.count(Counter::Inserted, rows.len());
        self.after_write(Command::Insert, rows.iter().map(|row| (None, row))).await
    }

    /// Replaces rows. As in PostgreSQL, a row may take a unique key that an earlier row gave up, but not a later one.
    ///
    /// PostgreSQL's rows are not in primary key order. So a batch may also shift keys down, which works in the index's order.
    pub async fn update(&mut self, changes: &mut [Replacement]) -> Result<(), SqlError> {
        if changes.is_empty() {
            return Ok(());
        }
        let (mut claims, mut puts, mut stale) = (Vec::new(), Vec::with_capacity(changes.len()), Vec::new());
        if self.rules.has_virtual_columns() {
            let rows = Vec::from_iter(changes.iter_mut().map(|change| change.old.as_mut_slice()));
            self.rules.recompute_old(self.running, rows).await?;
        }

        // The claims of the rows so far, by key, and the first of them whose key a later row still had.
        let (mut claimed, mut premature) = (BTreeMap::<Bytes, usize>::new(), None);
        for Replacement { key, old, new } in &*changes {
            let (first_claim, first_stale) = (claims.len(), stale.len());
            let has_moved = self.add_row(new, Some((key, old)), &mut claims, &mut puts)?;
            self.running.deferred.row_watches.note(self.table.id, key)?;
            if has_moved {
                stale.push(key.clone());
                self.tell_cursors(key, Departure::Moved)?;
            }
            let mut shifted_down = Vec::new();
            for index in self.table.indexes.iter().filter(|index| has_moved || self.changes_index(index, old, new)) {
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
            self.add_rivals(&mut claims[first_claim..], &stale[first_stale..])?;

            premature = stale[first_stale..].iter().filter_map(|key| claimed.get(key).copied()).chain(premature).min();
            for (at, claim) in claims.iter().enumerate().skip(first_claim) {
                if !shifted_down.contains(&claim.index.index_id) {
                    claimed.entry(claim.key.clone()).or_insert(at);
                }
            }
        }

        for key in stale {
            self.running.transaction.delete(key).await?;
        }
        if premature.is_none() && self.put_unchecked(&claims, &[])? {
            claims.clear();
            self.running.transaction.limit_assumptions().await?;
        }
        if let Some(taken) = self.put(&claims, premature, puts).await? {
            return Err(self.violation(taken));
        }

        self.count(Counter::Updated, changes.len());
        self.after_write(Command::Update, changes.iter().map(|change| (Some(&change.old), &change.new))).await
    }

    /// Deletes rows, given with their keys.
    pub async fn delete(&mut self, rows: &mut [(Bytes, Row)]) -> Result<(), SqlError> {
        if self.rules.has_virtual_columns() {
            let rows = Vec::from_iter(rows.iter_mut().map(|(_, row)| row.as_mut_slice()));
            self.rules.recompute_old(self.running, rows).await?;
        }

        let key_events = KeyEvents::new(self.running, self.table, Command::Delete)?;
        self.count(Counter::Deleted, rows.len());
        for (key, row) in &*rows {
            self.delete_row(key, row, None, &key_events).await?;
        }
        Ok(())
    }

    /// Deletes rows that an UPDATE of the table `named` moves to other partitions. Foreign keys that refer to them see an update.
    pub(super) async fn move_out(&mut self, rows: &mut [Replacement], named: u32) -> Result<(), SqlError> {
        let old_rows = Vec::from_iter(rows.iter_mut().map(|row| row.old.as_mut_slice()));
        self.rules.recompute_old(self.running, old_rows).await?;

        let key_events = KeyEvents::new(self.running, self.table, Command::Update)?;
        self.count(Counter::Deleted, rows.len());
        for Replacement { key, old, new } in &*rows {
            self.tell_cursors(key, Departure::Moved)?;
            self.delete_row(key, old, Some((new, named)), &key_events).await?;
        }
        Ok(())
    }

    async fn delete_row(
        &mut self,
        key: &Bytes,
        row: &[Datum],
        moved: Option<(&Row, u32)>,
        key_events: &KeyEvents<'_>,
    ) -> Result<(), SqlError> {
        for index in &self.table.indexes {
            for entry in index_entries(self.table, index, row)? {
                self.running.transaction.delete(entry.key).await?;
            }
        }
        if self.table.shadow().is_some() {
            Box::pin(shadow::maintain(self.running, self.rules, &[(Some(row), None)], self.pending)).await?;
        }

        self.tell_cursors(key, Departure::Deleted)?;
        self.running.deferred.row_watches.note(self.table.id, key)?;
        self.running.transaction.delete(key.clone()).await?;
        self.queue_triggers(Turn::BeforeForeignKeys, Some(row), None).await?;
        self.rules.capture(Some(row), None, self.pending)?;
        match moved {
            Some((new, named)) => key_events.note_move(row, new, named, self.pending)?,
            None => key_events.note_removal(row, None, self.pending)?,
        }
        self.queue_triggers(Turn::AfterForeignKeys, Some(row), None).await
    }

    fn changes_index(&self, index: &IndexDescriptor, old: &[Datum], new: &[Datum]) -> bool {
        index.column_ids().any(|id| self.table.position_of_id(id).is_none_or(|at| !are_identical(&old[at], &new[at])))
    }

    fn count(&self, kind: Counter, rows: usize) {
        crate::counting::count_write(self.running, self.table, kind, rows);
        self.running.deferred.postponed.note_write(self.table.id);
        self.running.catalog.statistics.count_modified(self.table.id, rows);
    }

    fn tell_cursors(&self, key: &Bytes, departure: Departure) -> Result<(), SqlError> {
        self.running.cursors.iter().try_for_each(|cursor| cursor.note(self.table, key, departure))
    }

    /// Adds a row's entry in the primary index. Returns whether its key differs from that of the `former` row.
    fn add_row<'r>(
        &mut self,
        row: &'r [Datum],
        former: Option<(&Bytes, &Row)>,
        claims: &mut Vec<Claim<'r>>,
        puts: &mut Vec<(Bytes, Bytes)>,
    ) -> Result<bool, SqlError>
    where
        'a: 'r,
    {
        let (table, mut entry) = (self.table, row_entry(self.table, row, self.running.jsonb_form(self.table))?);
        let is_new = former.is_none_or(|(key, _)| *key != entry.key);
        for index in table.all_indexes() {
            if let Err(error) = check_indexable(table, index, row)
                && former.is_none_or(|(_, old)| self.changes_index(index, old, row))
            {
                return Err(error);
            }
        }
        for index in table.indexes.iter().filter(|index| index.is_checked_afterwards()) {
            // The check would wait for all regions, and an unchanged entry cannot fail it.
            if table.is_regional() && !is_new && former.is_some_and(|(_, old)| !self.changes_index(index, old, row)) {
                continue;
            }
            let subject = Subject { table: table.id, constraint: index.id, check: Check::Exclusion };
            self.pending.check_later(subject, vec![Datum::Bytea(entry.key.to_vec())])?;
        }
        entry.is_exclusive &= is_new;
        add_entry(entry, &table.primary, row, claims, puts);
        Ok(is_new)
    }

    /// Gives claims their rivals. A value that its row has `given_up` in another region only moves, and needs no check.
    fn add_rivals(&self, claims: &mut [Claim<'_>], given_up: &[Bytes]) -> Result<(), SqlError> {
        for claim in claims.iter_mut().filter(|_| self.table.is_regional()) {
            let rivals = self.rules.rivals(claim.index, &claim.key)?;
            if !rivals.iter().any(|rival| given_up.contains(&rival.key)) {
                claim.rivals = rivals;
            }
        }
        Ok(())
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
        if claims.is_empty() || !deferred.postponed.admits_next() || first_repeated(claims).is_some() {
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

    /// Maintains the shadow, verifies check options, and queues foreign key events and AFTER triggers.
    async fn after_write<'r>(
        &mut self,
        command: Command,
        rows: impl Iterator<Item = (Option<&'r Row>, &'r Row)>,
    ) -> Result<(), SqlError> {
        let rows: Vec<_> = rows.collect();
        if self.table.shadow().is_some() {
            let writes = Vec::from_iter(rows.iter().map(|(old, new)| (old.map(Vec::as_slice), Some(new.as_slice()))));
            Box::pin(shadow::maintain(self.running, self.rules, &writes, self.pending)).await?;
        }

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
            self.rules.verify_check_options(self.running, new).await?;
        }

        if let Some(references) =
            self.pending.take_references(Shortcut::ReferenceBatches.batch_rows(REFERENCES_A_LOOKUP))
        {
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

fn writes_of(claims: &[Claim<'_>]) -> Vec<(Bytes, Bytes)> {
    claims.iter().map(|claim| (claim.key.clone(), claim.value.clone())).collect()
}

fn first_repeated(claims: &[Claim<'_>]) -> Option<usize> {
    if claims.len() < 2 {
        return None;
    }
    let mut seen = HashSet::with_capacity_and_hasher(claims.len(), foldhash::fast::RandomState::default());
    claims.iter().position(|claim| !claim.keys().all(|key| seen.insert(key)))
}

fn add_entry<'r>(
    Entry { key, value, is_exclusive }: Entry,
    index: &'r IndexDescriptor,
    row: &'r [Datum],
    claims: &mut Vec<Claim<'r>>,
    puts: &mut Vec<(Bytes, Bytes)>,
) {
    if is_exclusive {
        claims.push(Claim { key, value, index, row, rivals: Vec::new() })
    } else {
        puts.push((key, value))
    }
}
