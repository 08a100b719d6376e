//! The keys that a batch of rows takes, rewrites and gives up.

use std::collections::{BTreeSet, HashSet};

use bytes::Bytes;
use sql_catalog::{IndexDescriptor, Table};
use sql_context::Row;
use sql_error::SqlError;
use sql_types::Datum;
use txn::{GetOptions, Rival, Transaction};

use crate::Running;
use crate::codec::{Entry, check_indexable, index_entries, row_entry};
use crate::dml::capture::Change;
use crate::dml::rules::Rules;
use crate::index_kind::MovableEntries;
use crate::large_values::{Reference, ValueWrites, check_row_size, split, split_new, value_key};
use crate::row_lock::{are_identical, changes_index};

/// A row that is replaced.
pub(in crate::dml) struct Replacement {
    /// The old row's key.
    pub key: Bytes,
    pub old: Row,
    /// The old row's out-of-line values.
    pub large: Vec<Reference>,
    pub new: Row,
}

impl Replacement {
    /// Whether the row gives up or takes a value of a unique index. A change of region alone does neither.
    pub(super) fn changes_unique_key(&self, table: &Table) -> bool {
        let differs = |id| table.position_of_id(id).is_none_or(|at| !are_identical(&self.old[at], &self.new[at]));
        table.all_indexes().any(|index| index.unique && index.declared_column_ids().any(differs))
    }

    /// The change to record once the row is written. In an exchange of unique keys, its old version is recorded as deleted.
    pub(super) fn as_change(&self, table: &Table, is_in_exchange: bool) -> Change<'_> {
        assert!(
            self.large
                .iter()
                .filter_map(|value| table.position_of_id(value.column_id))
                .all(|at| !self.old[at].is_null()),
            "change_commits_with_row: a row is recorded without its large values"
        );

        if is_in_exchange && self.changes_unique_key(table) {
            Change::insert(&self.new).as_half()
        } else {
            Change::update(&self.old, &self.new)
        }
    }
}

/// A row that is deleted.
pub(in crate::dml) struct Deletion {
    pub key: Bytes,
    pub old: Row,
    /// Its out-of-line values.
    pub large: Vec<Reference>,
}

/// The writes of a batch, before any is made.
#[derive(Default)]
pub(in crate::dml) struct Entries<'r> {
    pub(super) claims: Vec<Claim<'r>>,
    /// The entries that need no check.
    pub(super) puts: Vec<(Bytes, Bytes)>,
    /// The keys that are given up, and those of them that are rows.
    pub(super) stale: Vec<Bytes>,
    pub(super) moved: Vec<Bytes>,
    pub(super) movable: MovableEntries<'r>,
    /// A row takes a unique key that a later one gives up.
    pub(super) has_exchange: bool,
    /// The old rows have been removed from the table's shadow, and recorded as deleted.
    pub(super) is_vacated: bool,
}

/// A unique key that a new row takes.
pub(super) struct Claim<'r> {
    pub key: Bytes,
    pub value: Bytes,
    pub index: &'r IndexDescriptor,
    pub row: &'r [Datum],
    /// The keys that the same value would have in other regions.
    pub rivals: Vec<Rival>,
}

impl Claim<'_> {
    /// All keys that must be absent.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        std::iter::once(&self.key).chain(self.rivals.iter().map(|rival| &rival.key))
    }
}

impl<'r> Entries<'r> {
    /// Those of new rows.
    pub fn of_insert(running: &Running, rules: &'r Rules, rows: &'r [Row]) -> Result<Self, SqlError> {
        let mut entries = Entries::default();
        rows.iter().try_for_each(|row| entries.insert(running, rules, row))?;
        Ok(entries)
    }

    /// Those of updated rows. REQUIRES: the old rows have their virtual columns too.
    pub fn of_update(running: &Running, rules: &'r Rules, changes: &'r [Replacement]) -> Result<Self, SqlError> {
        let mut entries = Entries::default();
        let mut claimed = BTreeSet::<Bytes>::new();
        for change in changes {
            let (first_claim, first_stale) = (entries.claims.len(), entries.stale.len());
            entries.replace(running, rules, change)?;

            let (claims, given_up) = (&mut entries.claims[first_claim..], &entries.stale[first_stale..]);
            add_rivals(rules, claims, given_up)?;
            entries.has_exchange |= given_up.iter().any(|key| claimed.contains(key));
            claimed.extend(claims.iter().flat_map(Claim::keys).cloned());
        }
        Ok(entries)
    }

    /// The same, for rows whose old entries were deleted before other rows were written.
    pub fn of_vacated(running: &Running, rules: &'r Rules, changes: &'r [Replacement]) -> Result<Self, SqlError> {
        let mut entries = Self::of_update(running, rules, changes)?;
        // One of those may have taken a value that only moves between regions.
        add_rivals(rules, &mut entries.claims, &[])?;
        Ok(Entries { is_vacated: true, ..entries })
    }

    /// Whether it takes any unique key.
    pub fn has_claims(&self) -> bool {
        !self.claims.is_empty()
    }

    pub fn claimed_keys(&self) -> Vec<Bytes> {
        self.claims.iter().map(|claim| claim.key.clone()).collect()
    }

    /// Claims the unique keys, and returns whether a row outside the batch has one. The reads are cached for the write.
    pub async fn is_blocked(&mut self, transaction: &Transaction) -> Result<bool, SqlError> {
        // A key that the batch takes twice is a violation, whatever other rows do.
        if first_repeated(&self.claims).is_some() {
            return Ok(false);
        }

        let stale = BTreeSet::from_iter(&self.stale);
        let keys =
            Vec::from_iter(self.claims.iter().map(|claim| &claim.key).filter(|key| !stale.contains(key)).cloned());
        let values = transaction.prefetch(&keys, GetOptions::claim(transaction.lock_for_insert())).await?;
        if values.iter().any(Option::is_some) {
            return Ok(true);
        }

        let rivals = Vec::from_iter(self.rivals().filter(|rival| !stale.contains(&rival.key)));
        if transaction.find_rivals(&rivals).await?.contains(&true) {
            return Ok(true);
        }
        self.claims.iter_mut().for_each(|claim| claim.rivals.clear());
        Ok(false)
    }

    /// Caches what [`Entries::is_blocked`] reads, for rows that will be written one at a time.
    pub async fn read_ahead(&self, transaction: &Transaction) -> Result<(), SqlError> {
        transaction.prefetch(&self.claimed_keys(), GetOptions::claim(transaction.lock_for_insert())).await?;

        let rivals = Vec::from_iter(self.rivals());
        let keys = Vec::from_iter(rivals.iter().map(|rival| rival.key.clone()));
        let preceding = Vec::from_iter(rivals.iter().filter(|rival| rival.precedes).map(|rival| rival.key.clone()));
        Box::pin(transaction.prefetch_rivals(&keys, &preceding)).await?;
        Ok(transaction.find_rivals(&rivals).await.map(drop)?)
    }

    fn rivals(&self) -> impl Iterator<Item = &Rival> {
        self.claims.iter().flat_map(|claim| &claim.rivals)
    }

    pub(super) fn insert(&mut self, running: &Running, rules: &'r Rules, row: &'r [Datum]) -> Result<(), SqlError> {
        let (table, first_claim) = (&*rules.table, self.claims.len());
        let mut entry = row_entry(table, row, running.jsonb_form(table))?;
        self.puts.extend(split_new(table, &mut entry)?.into_iter().map(|value| (value.key, value.value)));
        check_row_size(&running.transaction, &entry)?;
        self.add(entry, &table.primary, row);
        table.all_indexes().try_for_each(|index| check_indexable(table, index, row))?;

        for index in &table.indexes {
            match index.kind().moves_entries() {
                true => self.movable.added.push((index, row)),
                false => index_entries(table, index, row)?.for_each(|entry| self.add(entry, index, row)),
            }
        }
        add_rivals(rules, &mut self.claims[first_claim..], &[])
    }

    fn replace(&mut self, running: &Running, rules: &'r Rules, change: &'r Replacement) -> Result<(), SqlError> {
        let table = &*rules.table;
        let Replacement { key, old, large, new } = change;
        let mut entry = row_entry(table, new, running.jsonb_form(table))?;
        for index in table.all_indexes() {
            if let Err(error) = check_indexable(table, index, new)
                && changes_index(table, index, old, new)
            {
                return Err(error);
            }
        }

        let has_moved = *key != entry.key;
        let is_unread = |id| table.position_of_id(id).is_some_and(|position| rules.unread.contains(&position));
        let is_placeholder =
            |id| is_unread(id) && table.position_of_id(id).is_some_and(|position| new[position].is_null());
        assert!(
            !has_moved || !large.iter().any(|value| is_placeholder(value.column_id)),
            "value_matches_row: a row moves without its values"
        );
        let ValueWrites { puts, deletes } = split(table, &mut entry, if has_moved { &[] } else { large }, is_unread)?;
        self.puts.extend(puts.into_iter().map(|value| (value.key, value.value)));
        self.stale.extend(deletes);
        check_row_size(&running.transaction, &entry)?;

        entry.is_exclusive &= has_moved;
        self.add(entry, &table.primary, new);
        if has_moved {
            self.stale.push(key.clone());
            self.stale.extend(large.iter().map(|reference| value_key(key, reference.column_id)));
            self.moved.push(key.clone());
        }

        for index in table.indexes.iter().filter(|index| has_moved || changes_index(table, index, old, new)) {
            if index.kind().moves_entries() {
                self.movable.removed.push((index, old));
                self.movable.added.push((index, new));
                continue;
            }

            let mut before = index_entries(table, index, old)?.peekable();
            for after in index_entries(table, index, new)? {
                self.stale
                    .extend(std::iter::from_fn(|| before.next_if(|gone| gone.key < after.key)).map(|gone| gone.key));
                match before.next_if(|kept| kept.key == after.key) {
                    Some(kept) => self.puts.extend((kept.value != after.value).then_some((after.key, after.value))),
                    None => self.add(after, index, new),
                }
            }
            self.stale.extend(before.map(|gone| gone.key));
        }
        Ok(())
    }

    fn add(&mut self, Entry { key, value, is_exclusive }: Entry, index: &'r IndexDescriptor, row: &'r [Datum]) {
        if is_exclusive {
            self.claims.push(Claim { key, value, index, row, rivals: Vec::new() });
        } else {
            self.puts.push((key, value));
        }
    }
}

/// Gives claims their rivals. A value that its row has `given_up` in another region only moves, and needs no check.
fn add_rivals(rules: &Rules, claims: &mut [Claim<'_>], given_up: &[Bytes]) -> Result<(), SqlError> {
    for claim in claims.iter_mut().filter(|_| rules.table.is_regional()) {
        let rivals = rules.rivals(claim.index, &claim.key)?;
        if !rivals.iter().any(|rival| given_up.contains(&rival.key)) {
            claim.rivals = rivals;
        }
    }
    Ok(())
}

pub(super) fn writes_of(claims: &[Claim<'_>]) -> Vec<(Bytes, Bytes)> {
    claims.iter().map(|claim| (claim.key.clone(), claim.value.clone())).collect()
}

pub(super) fn first_repeated(claims: &[Claim<'_>]) -> Option<usize> {
    if claims.len() < 2 {
        return None;
    }
    let mut seen = HashSet::with_capacity_and_hasher(claims.len(), foldhash::fast::RandomState::default());
    claims.iter().position(|claim| !claim.keys().all(|key| seen.insert(key)))
}
