//! Foreign keys: whether what rows refer to is there.
//!
//! ```text
//!   a row is written ─▶ its key looked up soon ──── not there ─┐
//!   a referenced key goes ─▶ the constraint's action, if any ──┴▶ later: still not there, and a row refers to it? ─▶ 23503
//! ```
//!
//! A key that was found then and goes afterwards is met by the second line, so that a statement keeps only what is in doubt.

mod children;
mod conversion;
mod partitions;
mod period;
mod privileges;
mod profile;
mod search;
mod validation;

pub use validation::verify_foreign_key;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use sql_bind::dml::ForeignKeyQueries;
use sql_catalog::{Catalog, Command, ForeignKeyDescriptor, IndexDescriptor, KeySide, ReferentialAction, Table};
use sql_context::{PostgresVersion, Row};
use sql_error::{SqlError, code};
use sql_functions::FunctionContext;
use sql_storage::{KeyColumn, encode_key};
use sql_types::{Collator, Datum, PgType, compare};
use txn::ReadKind;

use self::conversion::Conversion;
use super::error_detail;
use super::parent_key::{ParentKey, are_there};
use super::pending::{Pending, Reference, Removal};
use super::search::values_at;
use crate::Running;
use crate::codec::{key_prefix, row_key};
use crate::deferred::{Check, EventOrder, Subject, restricted_deferral};
use crate::profile::Stopwatch;
use crate::regional::{home, rivals_of};
use crate::row_lock::are_identical;

/// A foreign key with the two tables that it joins. Its keys are values in the order of its columns, converted to the
/// types in which they are compared.
pub struct ForeignKey<'c> {
    pub(super) descriptor: &'c ForeignKeyDescriptor,
    pub(super) table: &'c Table,
    pub(super) referenced: &'c Arc<Table>,
    /// Where its columns stand in the one, and in the other.
    pub(super) positions: Vec<usize>,
    pub(super) referenced_positions: Vec<usize>,
    conversion: Conversion,
    /// For each column, the referenced key's collator if that is nondeterministic. Empty if none is.
    collators: Vec<Option<Collator>>,
}

impl<'c> ForeignKey<'c> {
    /// One of a table's.
    pub fn new(catalog: &'c Catalog, table: &'c Table, descriptor: &'c ForeignKeyDescriptor) -> Result<Self, SqlError> {
        let referenced = catalog.table(descriptor.referenced_table).ok_or_else(|| lost(descriptor))?;
        let positions = table.positions_of_ids(&descriptor.columns);
        let referenced_positions = referenced.positions_of_ids(&descriptor.referenced_columns);
        let types = positions.iter().zip(&referenced_positions);
        let conversion =
            Conversion::new(types.map(|(own, other)| (table.columns[*own].ty, referenced.columns[*other].ty)));
        Ok(ForeignKey {
            descriptor,
            table,
            referenced,
            positions,
            referenced_positions,
            conversion,
            collators: nondeterministic_collators(referenced, descriptor),
        })
    }

    /// The one with this OID, unless it or its table has been dropped, or it is no longer enforced.
    pub(super) fn of(catalog: &'c Catalog, table: u32, constraint: u32) -> Option<Self> {
        let table = catalog.table(table)?;
        Self::new(catalog, table, table.foreign_keys.iter().find(|key| key.id == constraint && !key.not_enforced)?).ok()
    }

    /// Its queries. `table` is its own table.
    pub(super) fn queries<'a>(&'a self, running: &'a Running, table: &'a Arc<Table>) -> ForeignKeyQueries<'a> {
        let ForeignKey { descriptor, referenced, collators, .. } = self;
        ForeignKeyQueries { context: running.functions(), descriptor, table, referenced, collators }
    }

    /// Those of these rows that break the constraint: the place of each, with its error.
    pub async fn violations(&self, running: &Running, rows: &[Row]) -> Result<Vec<(usize, SqlError)>, SqlError> {
        self.violations_of(running, rows.iter().map(|row| values_at(row, &self.positions)).collect()).await
    }

    /// The same for rows that have only the referencing columns.
    async fn violations_of(&self, running: &Running, rows: Vec<Row>) -> Result<Vec<(usize, SqlError)>, SqlError> {
        let (mut wanted, mut violations) = (Vec::new(), Vec::new());
        for (at, values) in rows.into_iter().enumerate() {
            match self.key_of_values(running, values) {
                Ok(key) => wanted.extend(key.map(|key| (at, key))),
                Err(mixed) => violations.push((at, mixed)),
            }
        }
        let keys = Vec::from_iter(wanted.iter().map(|(_, key)| key));
        let found = self.have_parents(running, &keys, ReadKind::Unverified).await?;
        let missing = wanted.iter().zip(found).filter(|(_, is_there)| !is_there);
        violations
            .extend(missing.map(|((at, key), _)| (*at, self.violation(running.functions(), Check::Reference, key))));
        Ok(violations)
    }

    /// Those of these keys that the referenced table does not have.
    pub(super) async fn without_parents<'k>(
        &self,
        running: &Running,
        keys: &[&'k Row],
    ) -> Result<Vec<&'k Row>, SqlError> {
        let found = self.have_parents(running, keys, ReadKind::Existence).await?;
        Ok(keys.iter().zip(found).filter_map(|(key, is_there)| (!is_there).then_some(*key)).collect())
    }

    /// Whether the referenced table has each of these keys.
    async fn have_parents(&self, running: &Running, keys: &[&Row], kind: ReadKind) -> Result<Vec<bool>, SqlError> {
        if self.descriptor.has_period {
            return Ok(Box::pin(self.gaps_of_all(running, keys, kind)).await?.iter().map(Vec::is_empty).collect());
        }
        let stored = keys.iter().map(|key| self.stored_key(running, key)).collect::<Result<Vec<_>, _>>()?;
        are_there(running, &stored, kind).await
    }

    /// The position of the first of these keys that is missing and that a row refers to.
    pub(super) async fn first_violated(
        &self,
        running: &Running,
        why: Check,
        keys: &[&Row],
    ) -> Result<Option<usize>, SqlError> {
        if self.descriptor.has_period {
            return Box::pin(self.first_uncovered(running, why, keys)).await;
        }

        // Looking for a removed key would wait for all regions, and is needless if nothing refers to it.
        if why == Check::Removal
            && self.referenced.is_regional()
            && self.any_referenced(running, why, keys).await?.is_none()
        {
            return Ok(None);
        }

        let mut missing = Vec::from_iter(0..keys.len());
        if why != Check::Restriction {
            let watch = Stopwatch::start(&running.profile);
            let found = self.have_parents(running, keys, ReadKind::Existence).await?;
            missing.retain(|at| !found[*at]);
            self.count_parents(running, keys.len(), keys.len() - missing.len(), watch.elapsed())?;
        }

        let keys = Vec::from_iter(missing.iter().map(|at| keys[*at]));
        let Some(mut first) = self.any_referenced(running, why, &keys).await? else { return Ok(None) };

        // A search goes in index order, so an earlier key may be referenced too. Bisection finds the earliest.
        let mut start = 0;
        while start < first {
            let middle = (start + first).div_ceil(2);
            match self.any_referenced(running, why, &keys[start..middle]).await? {
                Some(at) => first = start + at,
                None => start = middle,
            }
        }
        Ok(Some(missing[first]))
    }

    /// The key that a row refers to; none if it has NULLs.
    pub(super) fn key_of(&self, running: &Running, row: &[Datum]) -> Result<Option<Row>, SqlError> {
        self.key_of_values(running, values_at(row, &self.positions))
    }

    fn key_of_values(&self, running: &Running, values: Row) -> Result<Option<Row>, SqlError> {
        if self.is_partial(values.iter()) {
            return Err(self.partial_key_error());
        }
        if values.iter().any(Datum::is_null) {
            return Ok(None);
        }
        self.conversion.compared(KeySide::Referencing, values, &running.view.types).map(Some)
    }

    /// Whether these referencing values violate MATCH FULL.
    fn is_partial<'v>(&self, values: impl Iterator<Item = &'v Datum>) -> bool {
        self.descriptor.is_match_full
            && (1..self.positions.len()).contains(&values.filter(|value| value.is_null()).count())
    }

    pub(super) fn partial_key_error(&self) -> SqlError {
        self.error(self.on_writing()).detail("MATCH FULL does not allow mixing of null and nonnull key values.")
    }

    /// Equal values may convert to different keys, as `citext` does to `text`.
    fn changes_reference(&self, old: &[Datum], new: &[Datum]) -> bool {
        self.positions.iter().enumerate().any(|(place, at)| match self.conversion.is_searchable(place) {
            true => compare(&old[*at], &new[*at]).is_ne(),
            false => !are_identical(&old[*at], &new[*at]),
        })
    }

    fn referencing_values(&self, running: &Running, row: &[Datum]) -> Result<Row, SqlError> {
        self.conversion.compared(KeySide::Referencing, values_at(row, &self.positions), &running.view.types)
    }

    /// Where the referenced table has something if it has a key.
    pub(super) fn stored_key(&self, running: &Running, key: &[Datum]) -> Result<ParentKey, SqlError> {
        let ForeignKeyDescriptor { referenced_columns, has_period, .. } = self.descriptor;
        let index = self.referenced_index()?;

        let Some(key) = self.conversion.stored(KeySide::Referenced, key, &running.view.types).filter(|_| !has_period)
        else {
            // No row can match, or it takes a search to tell. Nothing is stored in index 0, and different keys must stay different.
            let mut first = sql_catalog::index_span(self.referenced.id, 0).0.to_vec();
            first.extend(self.comparable(key));
            return Ok(ParentKey { first: first.into(), others: Vec::new() });
        };
        let values =
            index.column_ids().filter_map(|id| Some(&key[referenced_columns.iter().position(|own| *own == id)?]));

        let (table, index) = self.partition_of(&running.catalog, index, &key)?;
        let region =
            lacks_region(table, referenced_columns).then(|| &table.regions[home(running, table).unwrap_or(0)].value);
        let first = table.keys(index).stored(key_prefix(table, index, region.into_iter().chain(values))?);
        let others = if region.is_some() { rivals_of(table, index, &first)? } else { Vec::new() };
        Ok(ParentKey { first: first.into(), others: others.into_iter().map(|rival| rival.key).collect() })
    }

    fn referenced_index(&self) -> Result<&IndexDescriptor, SqlError> {
        let found = self.referenced.all_indexes().find(|index| index.id == self.descriptor.referenced_index);
        found.ok_or_else(|| lost(self.descriptor))
    }

    pub(super) fn violation(&self, context: FunctionContext<'_>, why: Check, key: &[Datum]) -> SqlError {
        let (table, referenced, name) = (&self.table.name, &self.referenced.name, &self.descriptor.name);
        let side = if why == Check::Reference { KeySide::Referencing } else { KeySide::Referenced };
        let stored = self.conversion.stored(side, key, &context.session.types);
        let key = stored.as_deref().unwrap_or(key);
        let shown = |table: &Table, positions: &[usize]| match error_detail::key(table, positions, key, context) {
            Some(key) => format!("Key {key}"),
            None => "Key".to_owned(),
        };

        if why == Check::Reference {
            let key = shown(self.table, &self.positions);
            return self.error(self.on_writing()).detail(format!("{key} is not present in table \"{referenced}\"."));
        }
        let key = shown(self.referenced, &self.referenced_positions);
        if why == Check::Restriction && context.session.settings.postgres_version() >= PostgresVersion::V18 {
            let message = format!(
                "update or delete on table \"{referenced}\" violates RESTRICT setting of foreign key constraint \"{name}\" on table \"{table}\""
            );
            let error = self.error_with(code::RESTRICT_VIOLATION, message);
            return error.detail(format!("{key} is referenced from table \"{table}\"."));
        }
        self.error(format!(
            "update or delete on table \"{referenced}\" violates foreign key constraint \"{name}\" on table \"{table}\""
        ))
        .detail(format!("{key} is still referenced from table \"{table}\"."))
    }

    pub(super) fn by_key<'k>(&self, lists: &[&'k Row]) -> Keys<'k> {
        lists.iter().copied().enumerate().map(|(at, values)| (self.comparable(values), (at, &values[..]))).collect()
    }

    /// Bytes that are equal for lists that begin with equal keys.
    pub(super) fn comparable(&self, values: &[Datum]) -> Vec<u8> {
        let mut key = Vec::new();
        for (at, value) in values.iter().enumerate().take(self.positions.len()) {
            let sort_key = self.collator(at).map(|collator| collator.key(value));
            encode_key(&mut key, sort_key.as_ref().unwrap_or(value), &KeyColumn::ascending(PgType::Unknown));
        }
        key
    }

    fn collator(&self, column: usize) -> Option<Collator> {
        self.collators.get(column).copied().flatten()
    }

    fn on_writing(&self) -> String {
        let (table, name) = (&self.table.name, &self.descriptor.name);
        format!("insert or update on table \"{table}\" violates foreign key constraint \"{name}\"")
    }

    fn error(&self, message: String) -> SqlError {
        self.error_with(code::FOREIGN_KEY_VIOLATION, message)
    }

    fn error_with(&self, code: &'static str, message: String) -> SqlError {
        let error = SqlError::new(code, message);
        let error = error.table_in(self.table.schema_id, &self.table.name).constraint(&self.descriptor.name);
        if self.table.is_provisional(self.descriptor.id) { error.of_unfinished_change(self.table.id) } else { error }
    }
}

/// Lists of values that begin with keys, by those. Each comes with its original index.
pub(super) type Keys<'k> = BTreeMap<Vec<u8>, (usize, &'k [Datum])>;

/// The key of a referencing row, and its entry in [`Keys`].
pub(super) type Child<'k> = (Bytes, (usize, &'k [Datum]));

fn nondeterministic_collators(referenced: &Table, key: &ForeignKeyDescriptor) -> Vec<Option<Collator>> {
    let index = referenced.all_indexes().find(|index| index.id == key.referenced_index);
    let collators = key
        .referenced_columns
        .iter()
        .map(|id| index?.columns.iter().find(|part| part.column_id == *id)?.collation.equality());
    if collators.clone().any(|collator| collator.is_some()) { collators.collect() } else { Vec::new() }
}

/// Whether a table is REGIONAL BY ROW, and its region is not among these columns.
fn lacks_region(table: &Table, column_ids: &[u32]) -> bool {
    table.region_column().is_some_and(|region| !column_ids.contains(&region.id))
}

/// Whether what is written to a table was checked elsewhere, so that it is neither checked nor acted on.
fn is_loaded(running: &Running, table: &Table) -> bool {
    table.skips_foreign_keys || running.view.is_replica()
}

/// The foreign keys that a batch of writes to a table concerns.
pub(super) struct KeyEvents<'c> {
    running: &'c Running,
    /// The table's own.
    outgoing: Vec<ForeignKey<'c>>,
    /// Those that refer to it or to a partitioned table above it, in the order of their events. Each comes with the
    /// positions of the referenced columns in the written table.
    incoming: Vec<(ForeignKey<'c>, Vec<usize>)>,
}

impl<'c> KeyEvents<'c> {
    pub fn new(running: &'c Running, table: &'c Table, command: Command) -> Result<Self, SqlError> {
        let mut events = KeyEvents { running, outgoing: Vec::new(), incoming: Vec::new() };
        if is_loaded(running, table) {
            return Ok(events);
        }

        for key in table.foreign_keys.iter().filter(|key| command != Command::Delete && !key.not_enforced) {
            events.outgoing.push(ForeignKey::new(&running.catalog, table, key)?);
        }
        for (referring, key) in running.catalog.references_to(table.id).take_while(|_| command != Command::Insert) {
            // The key of a partitioned table acts for its clones.
            if key.parent.is_none() && !key.not_enforced {
                let key = ForeignKey::new(&running.catalog, referring, key)?;
                let positions = key.referenced_positions_in(table);
                events.incoming.push((key, positions));
            }
        }
        events.incoming.sort_by_key(|(ForeignKey { descriptor, .. }, _)| {
            (action_of(descriptor, command == Command::Update) == ReferentialAction::NoAction, descriptor.id)
        });
        Ok(events)
    }

    /// Notes the keys that a row has come to refer to.
    pub fn note_references(&self, old: Option<&[Datum]>, new: &[Datum], pending: &mut Pending) -> Result<(), SqlError> {
        for key in &self.outgoing {
            if old.is_some_and(|old| !key.changes_reference(old, new) || key.narrows_period(old, new)) {
                continue;
            }

            // Under a deferred constraint, the row may get the rest of its key before the commit.
            if key.is_partial(key.positions.iter().map(|at| &new[*at]))
                && self.running.deferred.is_deferred(key.descriptor.id, key.descriptor.deferrability)
            {
                let subject = Subject { table: key.table.id, constraint: key.descriptor.id, check: Check::PartialKey };
                pending.check_later(subject, values_at(new, &key.positions))?;
            } else if let Some(values) = key.key_of(self.running, new)? {
                refuse_restricted_deferral(self.running, key.descriptor)?;
                key.require_for_reference(self.running)?;
                let subject = Subject { table: key.table.id, constraint: key.descriptor.id, check: Check::Reference };
                let stored = key.stored_key(self.running, &values)?;
                let order = EventOrder { number: pending.next_number(), constraint: subject.constraint };
                self.running.log_check(key.table, subject.constraint, Check::Reference, &values);
                if key.has_actions() {
                    self.running.transaction.require_parent_locks();
                }
                pending.look_up_later(Reference { subject, order, stored, values });
            }
        }
        Ok(())
    }

    /// Notes the keys that go when a row is deleted, or becomes a `new` one.
    pub fn note_removal(&self, old: &[Datum], new: Option<&[Datum]>, pending: &mut Pending) -> Result<(), SqlError> {
        self.note_removed_keys(old, new, |_| true, pending)
    }

    /// Notes that an UPDATE of the table `named` moves a row out of this partition. For a foreign key to the partition
    /// itself, the row is deleted.
    pub fn note_departure(&self, old: &[Datum], named: u32, pending: &mut Pending) -> Result<(), SqlError> {
        self.incoming.iter().try_for_each(|(key, _)| key.check_movable(&self.running.catalog, named))?;
        self.note_removed_keys(old, None, |key| !key.referenced.is_partitioned(), pending)
    }

    /// Notes what the triggers of its new partition have made of that row, for the other foreign keys.
    pub fn note_arrival(&self, old: &[Datum], new: Option<&[Datum]>, pending: &mut Pending) -> Result<(), SqlError> {
        self.note_removed_keys(old, new, |key| key.referenced.is_partitioned(), pending)
    }

    fn note_removed_keys(
        &self,
        old: &[Datum],
        new: Option<&[Datum]>,
        is_concerned: impl Fn(&ForeignKey<'_>) -> bool,
        pending: &mut Pending,
    ) -> Result<(), SqlError> {
        let number = pending.next_number();
        for (foreign_key, positions) in self.incoming.iter().filter(|(key, _)| is_concerned(key)) {
            let ForeignKey { descriptor: key, table: referring, conversion, .. } = foreign_key;
            let is_update = new.is_some();
            let is_kept = |new: &[Datum]| positions.iter().all(|at| are_identical(&old[*at], &new[*at]));
            if positions.iter().any(|at| old[*at].is_null()) || new.is_some_and(is_kept) {
                continue;
            }

            foreign_key.require_for_removal(self.running, is_update)?;
            let (table, constraint) = (referring.id, key.id);
            let mut values =
                conversion.compared(KeySide::Referenced, values_at(old, positions), &self.running.view.types)?;
            self.running.log_check(referring, constraint, Check::Removal, &values);

            let action = action_of(key, is_update);
            let order = EventOrder { number, constraint };
            if action == ReferentialAction::Restrict {
                pending.check_at(order, Subject { table, constraint, check: Check::Restriction }, values)?;
            } else if action == ReferentialAction::NoAction {
                refuse_restricted_deferral(self.running, key)?;
                pending.check_at(order, Subject { table, constraint, check: Check::Removal }, values)?;
            } else {
                values.extend(new.into_iter().flat_map(|new| values_at(new, positions)));
                let runs_user_code = || runs_user_code(&self.running.catalog, referring, key, is_update);
                pending.act_later(order, Removal { table, constraint, is_update }, values, runs_user_code)?;
            }
        }
        Ok(())
    }
}

/// Keeps the temporary indexes of a table's foreign keys complete.
pub(super) fn offer_to_referrers(
    running: &Running,
    table: &Table,
    rows: &[(Option<&Row>, &Row)],
) -> Result<(), SqlError> {
    for key in &table.foreign_keys {
        for referrers in running.deferred.referrers.of(key.id) {
            let key = ForeignKey::new(&running.catalog, table, key)?;
            for (_, row) in rows {
                referrers.offer(&key.comparable(&key.referencing_values(running, row)?), &row_key(table, row)?)?;
            }
        }
    }
    Ok(())
}

pub(super) fn action_of(key: &ForeignKeyDescriptor, is_update: bool) -> ReferentialAction {
    if is_update { key.on_update } else { key.on_delete }
}

/// Whether the action of a table's foreign key, or one that it leads to, may fire a trigger or call a routine.
fn runs_user_code(catalog: &Catalog, table: &Table, key: &ForeignKeyDescriptor, is_update: bool) -> bool {
    let (mut seen, mut todo) = (BTreeSet::new(), vec![(table, key, is_update)]);
    while let Some((table, key, is_update)) = todo.pop() {
        let action = action_of(key, is_update);
        let updates = is_update || action != ReferentialAction::Cascade;
        let command = if updates { Command::Update } else { Command::Delete };
        if !action.writes() || key.not_enforced || !seen.insert((table.id, command)) {
            continue;
        }

        // A row that moves between partitions fires DELETE and INSERT triggers.
        let may_move = updates && table.is_partitioned();
        for table in catalog.with_partitions(table.id) {
            let fires = table.triggers.iter().any(|trigger| may_move || trigger.events.contains(&command));
            if fires || (updates && table.names_routines) {
                return true;
            }
            todo.extend(catalog.references_to(table.id).map(|(referring, key)| (&**referring, key, updates)));
        }
    }
    false
}

fn refuse_restricted_deferral(running: &Running, key: &ForeignKeyDescriptor) -> Result<(), SqlError> {
    if running.view.users.is_restricted && running.deferred.is_deferred(key.id, key.deferrability) {
        return Err(restricted_deferral());
    }
    Ok(())
}

/// The OIDs of tables, and of those whose rows the actions of foreign keys may change along with theirs.
pub fn changed_along(catalog: &Catalog, tables: &[u32]) -> BTreeSet<u32> {
    let (mut changed, mut todo) = (BTreeSet::new(), tables.to_vec());
    while let Some(table) = todo.pop() {
        if changed.insert(table) {
            let acting =
                catalog.references_to(table).filter(|(_, key)| key.on_delete.writes() || key.on_update.writes());
            todo.extend(acting.map(|(referring, _)| referring.id));
        }
    }
    changed
}

fn lost(key: &ForeignKeyDescriptor) -> SqlError {
    SqlError::internal(format!("foreign key \"{}\" has lost what it refers to", key.name))
}
