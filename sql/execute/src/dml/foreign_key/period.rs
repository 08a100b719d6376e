//! Foreign keys with PERIOD: the parents with a child's other columns must together cover its period.
//!
//! ```text
//!   the period of a new child, or of a removed parent    [──────────────────────)
//!   the parents that overlap it                       [───────)      [─────────────)
//!   the gap, which no child may overlap                       [──────)
//! ```
//!
//! A check takes key share locks on the parents, and a change of a period needs an exclusive lock. In case a lock is lost,
//! the commit verifies the searches for parents and for children, at every isolation level.

use std::ops::Bound;

use bytes::Bytes;
use futures::future::try_join_all;
use sql_catalog::{KeySide, Table};
use sql_context::Row;
use sql_error::SqlError;
use sql_types::range::{contains, difference, overlaps, union};
use sql_types::{Datum, Span};
use txn::{GetOptions, ReadKind};

use super::{ForeignKey, Keys};
use crate::Running;
use crate::deferred::Check;
use crate::dml::exclusion::search_conflicts;
use crate::dml::search::{SEARCHES_AT_ONCE, values_at};
use crate::row_lock::are_identical;

impl ForeignKey<'_> {
    /// The position of the first of these keys with a gap that a child overlaps.
    pub(super) async fn first_uncovered(
        &self,
        running: &Running,
        why: Check,
        keys: &[&Row],
    ) -> Result<Option<usize>, SqlError> {
        for (at, gaps) in self.gaps_of_all(running, keys, ReadKind::Existence).await?.iter().enumerate() {
            if !gaps.is_empty() && self.any_referenced(running, why, &Vec::from_iter(gaps)).await?.is_some() {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    /// For each key, its parts that no parent covers, as keys. An empty period is a gap itself.
    pub(super) async fn gaps_of_all(
        &self,
        running: &Running,
        keys: &[&Row],
        kind: ReadKind,
    ) -> Result<Vec<Vec<Row>>, SqlError> {
        let mut gaps = Vec::new();
        for keys in keys.chunks(SEARCHES_AT_ONCE) {
            let searches = Vec::from_iter(keys.iter().map(|key| self.gaps(running, key, kind)));
            gaps.extend(try_join_all(searches).await?);
        }
        Ok(gaps)
    }

    /// Whether an update of a child only narrows its period, which needs no check. No parent covers an empty period.
    pub(super) fn narrows_period(&self, old: &[Datum], new: &[Datum]) -> bool {
        self.positions.split_last().filter(|_| self.descriptor.has_period).is_some_and(|(period, others)| {
            others.iter().all(|at| are_identical(&old[*at], &new[*at]))
                && !new[*period].spans().is_empty()
                && contains(old[*period].spans(), new[*period].spans())
        })
    }

    /// The one of these keys that a referencing row refers to. With PERIOD, that is any that it overlaps.
    pub(super) fn key_of_child<'a, 'k>(&self, keys: &'a Keys<'k>, row: &[Datum]) -> Option<&'a (usize, &'k [Datum])> {
        let last = self.positions.len() - 1;
        let exact = keys.get(&self.comparable(row));
        if exact.is_some() || !self.descriptor.has_period {
            return exact;
        }

        let prefix = self.comparable(&row[..last]);
        let from_prefix = keys.range::<[u8], _>((Bound::Included(&prefix[..]), Bound::Unbounded));
        let alike = from_prefix.take_while(|(encoded, _)| encoded.starts_with(&prefix));
        alike.map(|(_, key)| key).find(|(_, key)| overlaps(key[last].spans(), row[last].spans()))
    }

    async fn gaps(&self, running: &Running, key: &[Datum], kind: ReadKind) -> Result<Vec<Row>, SqlError> {
        let last = self.positions.len() - 1;
        let stored = self.conversion.stored(KeySide::Referenced, key, &running.view.types);
        let (Some(stored), Some(ty), false) = (stored, key[last].natural_type(), key[last].spans().is_empty()) else {
            return Ok(vec![key.to_vec()]);
        };

        let covered = union(self.parent_periods(running, &stored, kind).await?);
        let gaps = difference(key[last].spans(), &covered).into_iter();
        Ok(gaps.map(|gap| [&key[..last], &[Datum::range(ty, vec![gap])]].concat()).collect())
    }

    /// The periods of the parents that overlap a key. [`ReadKind::Existence`] locks those rows.
    async fn parent_periods(&self, running: &Running, key: &[Datum], kind: ReadKind) -> Result<Vec<Span>, SqlError> {
        if kind != ReadKind::Existence {
            return Ok(self.parents(running, key, kind).await?.1);
        }

        // Parents may be changed while their locks are awaited, so a search counts only if its rows were locked before.
        crate::row_lock::share_row_keys(running);
        let mut locked = Vec::new();
        let (mut rows, _) = self.parents(running, key, ReadKind::Newest).await?;
        loop {
            if !rows.is_empty() {
                running.transaction.get_within(&rows, GetOptions { kind, ..GetOptions::default() }, usize::MAX).await?;
                locked.append(&mut rows);
            }

            let (found, periods) = self.parents(running, key, ReadKind::Constraint).await?;
            rows.extend(found.into_iter().filter(|row| !locked.contains(row)));
            if rows.is_empty() {
                return Ok(periods);
            }
        }
    }

    /// The row keys and the periods of the parents that overlap a key.
    async fn parents(
        &self,
        running: &Running,
        key: &[Datum],
        kind: ReadKind,
    ) -> Result<(Vec<Bytes>, Vec<Span>), SqlError> {
        let last = self.positions.len() - 1;
        let (table, index): (&Table, _) = self.partition_of(&running.catalog, self.referenced_index()?, key)?;
        let positions = self.referenced_positions_in(table);
        let mut probe = table.absent_row();
        positions.iter().zip(key).for_each(|(at, value)| probe[*at] = value.clone());

        let (mut rows, mut periods) = (Vec::new(), Vec::new());
        let prefix = self.comparable(&key[..last]);
        let mut search = search_conflicts(table, index, &probe, Bytes::new())?;
        while let Some((row_key, row)) = search.next(running, kind).await? {
            let found = values_at(&row, &positions);
            if self.comparable(&found[..last]) == prefix && overlaps(found[last].spans(), key[last].spans()) {
                periods.extend_from_slice(found[last].spans());
                rows.push(row_key);
            }
        }
        Ok((rows, periods))
    }
}
