//! Finds the rows that refer to some keys.
//!
//! The locks on the parents keep new children out. In case one was lost or not taken, the commit verifies that there are none.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_catalog::{IndexDescriptor, KeySide};
use sql_context::Row;
use sql_error::SqlError;
use sql_types::{Datum, PgType, TypeSettings};
use txn::{GetOptions, Isolation, LockStrength, ReadKind};

use super::{Child, ForeignKey, Keys, lacks_region};
use crate::Running;
use crate::codec::{decode_row, entry_prefix, is_possible, row_key_of_entry};
use crate::counting::count_read;
use crate::deferred::Check;
use crate::dml::search::{PrefixSearch, search_among, values_at};
use crate::referrers::Referrers;

impl<'c> ForeignKey<'c> {
    /// The position of any of these keys that a row refers to. Waits for a transaction that is deleting that row.
    pub(super) async fn any_referenced(
        &self,
        running: &Running,
        why: Check,
        keys: &[&Row],
    ) -> Result<Option<usize>, SqlError> {
        let (keys, transaction) = (self.by_key(keys), &running.transaction);
        let mut locked = None;
        loop {
            let mark = transaction.mark_checks();
            let found = self.referring_rows(running, &keys, |row, (at, _)| Ok(Some((row, at)))).await?;
            if why == Check::Reference || found.is_some() {
                // Nothing relies on the absence of other transactions' rows then.
                transaction.forget_checks(mark);
            }

            let Some((row, at)) = found else { return Ok(None) };
            if why == Check::Reference || locked.replace(row.clone()) == Some(row.clone()) {
                return Ok(Some(at));
            }
            let options = GetOptions { kind: ReadKind::Newest, ..LockStrength::KeyShare.into() };
            transaction.get_within(&[row], options, usize::MAX).await?;
            if !transaction.has_observed_after(transaction.read_timestamp()) {
                return Ok(Some(at));
            }
        }
    }

    /// The key that a row refers to, in the form of [`Keys`].
    pub(in crate::dml) fn reference_of(&self, row: &[Datum], settings: &TypeSettings) -> Result<Vec<u8>, SqlError> {
        Ok(self.comparable(&self.conversion.compared(
            KeySide::Referencing,
            values_at(row, &self.positions),
            settings,
        )?))
    }

    /// Goes through the rows that refer to one of these keys, by their own keys and with that one, until `visit` answers something.
    pub(in crate::dml) async fn referring_rows<'k, T>(
        &self,
        running: &Running,
        keys: &Keys<'k>,
        visit: impl Fn(Bytes, (usize, &'k [Datum])) -> Result<Option<T>, SqlError>,
    ) -> Result<Option<T>, SqlError> {
        for leaf in self.leaves(&running.catalog)? {
            if let Some(found) = leaf.own_referring_rows(running, keys, &visit).await? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// [`Self::referring_rows`] in a table that is not partitioned.
    async fn own_referring_rows<'k, T>(
        &self,
        running: &Running,
        keys: &Keys<'k>,
        visit: &impl Fn(Bytes, (usize, &'k [Datum])) -> Result<Option<T>, SqlError>,
    ) -> Result<Option<T>, SqlError> {
        let visit_row = |row_key, row: Row| match keys.get(&self.reference_of(&row, &running.view.types)?) {
            Some(key) => visit(row_key, *key),
            None => Ok(None),
        };
        if let Some(rows) = Box::pin(self.indexed_referrers(running, keys)).await? {
            return rows.into_iter().find_map(|(row_key, key)| visit(row_key, key).transpose()).transpose();
        }

        let (index, places) = self.best_index();
        let mut prefixes = BTreeMap::new();
        let regions = match lacks_region(self.table, &self.descriptor.columns) {
            true => self.table.regions.iter().map(|region| Some(&region.value)).collect(),
            false => vec![None],
        };
        for region in regions {
            for key in keys.values() {
                let Some(own) = self.conversion.searched(key.1, &running.view.types) else { continue };
                let values = region.into_iter().chain(places.iter().map(|place| &own[*place]));
                prefixes.insert(entry_prefix(self.table, index, values)?, *key);
            }
        }
        // Then an entry proves that its row refers to the key.
        let is_exact = self.is_indexed()
            && !index.is_inverted()
            && self.has_equal_types()
            && prefixes.keys().all(|prefix| is_possible(prefix));
        let is_primary = index.id == self.table.primary.id;

        let counted_index = (!places.is_empty()).then_some(index.id);
        let mut scans = if places.is_empty() { 1 } else { keys.len() as u64 };
        let mut search = PrefixSearch::new(self.table.keys(index), prefixes);
        while let Some(entries) = search.next(running, ReadKind::Constraint).await? {
            count_read(running, self.table, counted_index, std::mem::take(&mut scans), entries.len() as u64, is_exact);
            let mut unread = Vec::new();
            for (key, entry) in entries {
                let row_key = if is_primary { entry.key } else { row_key_of_entry(self.table, &entry.value) };
                let found = match (is_exact, is_primary) {
                    (true, _) => visit(row_key, key)?,
                    (false, true) => visit_row(row_key, decode_row(self.table, &entry.value)?)?,
                    (false, false) => {
                        unread.push(row_key);
                        None
                    }
                };
                if found.is_some() {
                    return Ok(found);
                }
            }
            if let Some(found) = search_among(running, self.table, &unread, &visit_row).await? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The rows that refer to these keys, if a temporary index covers them. `None` also if one of its rows is gone and
    /// another transaction may have given it a new primary key.
    async fn indexed_referrers<'k>(
        &self,
        running: &Running,
        keys: &Keys<'k>,
    ) -> Result<Option<Vec<Child<'k>>>, SqlError> {
        let indexes = running.deferred.referrers.of(self.descriptor.id);
        let covering = indexes.iter().find_map(|index| Some((index.candidates(keys.keys())?, index.built_at)));
        let Some((candidates, built_at)) = covering else { return Ok(None) };

        let existing = Mutex::new(Vec::<Option<Child<'k>>>::new());
        let keep = |row_key: Bytes, row: Row| -> Result<Option<()>, SqlError> {
            let key = keys.get(&self.reference_of(&row, &running.view.types)?);
            existing.lock().push(key.map(|key| (row_key, *key)));
            Ok(None)
        };
        search_among(running, self.table, &candidates, keep).await?;

        let existing = existing.into_inner();
        let is_complete = existing.len() == candidates.len()
            || running.transaction.isolation() == Isolation::Serializable
            || !running.transaction.has_observed_after(built_at);
        Ok(is_complete.then(|| existing.into_iter().flatten().collect()))
    }

    /// Speeds up searches for these keys until the result is dropped. `None` if more than so many rows refer to them.
    pub(in crate::dml) async fn index_referrers(
        &self,
        running: &Running,
        keys: &[&Row],
        rows_max: usize,
    ) -> Result<Option<Arc<Referrers>>, SqlError> {
        if !Shortcut::ReferrerIndex.is_taken() {
            return Ok(None);
        }

        let keys = self.by_key(keys);
        let referrers =
            Referrers::new(keys.keys().cloned().collect(), running.transaction.read_timestamp(), &running.memory)?;

        let rows = AtomicUsize::new(0);
        let overflow = self
            .referring_rows(running, &keys, |row, (_, key)| {
                referrers.offer(&self.comparable(key), &row)?;
                Ok((rows.fetch_add(1, Ordering::Relaxed) >= rows_max).then_some(()))
            })
            .await?;
        Ok(overflow.is_none().then(|| running.deferred.referrers.register(self.descriptor.id, referrers)))
    }

    /// Whether deleting or updating a parent changes its children.
    pub(in crate::dml) fn has_actions(&self) -> bool {
        self.descriptor.on_delete.writes() || self.descriptor.on_update.writes()
    }

    /// Whether an index of the referencing table begins with all of the key's columns.
    pub(in crate::dml) fn is_indexed(&self) -> bool {
        let (_, places) = self.best_index();
        (0..self.positions.len()).all(|place| places.contains(&place))
    }

    /// Whether a value has the same encoding in a key of either table.
    fn has_equal_types(&self) -> bool {
        let is_integer = |ty| matches!(ty, PgType::Int2 | PgType::Int4 | PgType::Int8);
        self.positions.iter().zip(&self.referenced_positions).all(|(own, referenced)| {
            let (own, referenced) = (self.table.columns[*own].ty, self.referenced.columns[*referenced].ty);
            own == referenced || (is_integer(own) && is_integer(referenced))
        })
    }

    /// The index of the referencing table that begins with the most of the key's columns, and their places in the key. Without any,
    /// the whole table is read, once for all keys.
    fn best_index(&self) -> (&'c IndexDescriptor, Vec<usize>) {
        let skipped = usize::from(lacks_region(self.table, &self.descriptor.columns));
        let with_places = |index: &'c IndexDescriptor| {
            let place = |part: &sql_catalog::IndexColumn| {
                let place = self.descriptor.columns.iter().position(|own| *own == part.column_id);
                place.filter(|at| self.conversion.is_searchable(*at) && part.collation.equality() == self.collator(*at))
            };
            let usable = if index.is_inverted() { index.implicit_columns + 1 } else { index.columns.len() };
            (index, index.columns[skipped..usable].iter().map_while(place).collect::<Vec<_>>())
        };
        let others = self
            .table
            .indexes
            .iter()
            .filter(|index| {
                index.predicate.is_none()
                    && !index.is_invalid
                    && (!index.is_inverted() || self.table.term_kind(index, 0).is_ordered())
            })
            .map(with_places);
        let rank = |(index, places): &(&IndexDescriptor, Vec<usize>)| (places.len(), !index.is_inverted());
        others.fold(with_places(&self.table.primary), |best, next| if rank(&next) > rank(&best) { next } else { best })
    }
}
