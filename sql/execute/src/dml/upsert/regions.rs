//! ON CONFLICT in a REGIONAL BY ROW table, where the conflicting row may be in another region than the proposed one.
//!
//! ```text
//!   read without locks: the row's region, then the others ─┬─ found ──▶ lock that row
//!                                                          └─ absent ─▶ lock the row's key, and check its rivals
//! ```
//!
//! Waiting for locks before the value is found would deadlock with those who hold its row and search other regions.

use std::collections::BTreeSet;

use bytes::Bytes;
use sql_catalog::IndexDescriptor;
use sql_context::Row;
use sql_error::SqlError;
use sql_types::Datum;
use txn::{Isolation, LockStrength, Rival, Transaction};

use super::OnConflict;
use crate::dml::rules::Rules;

/// Searches the regions for the proposed rows of one statement.
pub(super) struct RegionalConflicts<'a> {
    pub clause: &'a OnConflict,
    /// Those of the inserted rows.
    pub rules: &'a Rules,
    pub transaction: &'a Transaction,
}

impl RegionalConflicts<'_> {
    /// Reads what [`Self::locate`] and the inserts will need, with one round trip to the other regions. Returns the keys
    /// that it has locked for rows that turn out to conflict.
    pub async fn prefetch(&self, rows: Vec<&Row>) -> Result<Vec<Bytes>, SqlError> {
        let indexes =
            Vec::from_iter(self.clause.unique_indexes().filter(|index| self.rules.checks_other_regions(index)));
        let Some(first) = indexes.iter().min_by_key(|index| !self.clause.is_arbiter(index)) else {
            return Ok(Vec::new());
        };

        let (places, keys): (Vec<usize>, Vec<Bytes>) =
            rows.iter().enumerate().filter_map(|(at, row)| Some((at, self.keys(first, row)?.0))).unzip();
        let mut is_found = vec![false; rows.len()];
        let values = self.transaction.prefetch(&keys, LockStrength::None).await?;
        places.into_iter().zip(values).for_each(|(at, value)| is_found[at] = value.is_some());

        let (mut keys, mut keys_by_row) = (Vec::<Bytes>::new(), Vec::new());
        let (mut preceding, mut proposed) = (Vec::<Bytes>::new(), BTreeSet::<Bytes>::new());
        for (row, _) in rows.iter().zip(is_found).filter(|(_, is_found)| !is_found) {
            let start = keys.len();
            for (own, rivals) in indexes.iter().filter_map(|index| self.keys(index, row)) {
                proposed.insert(own.clone());
                preceding.extend(rivals.iter().filter(|rival| rival.precedes).map(|rival| rival.key.clone()));
                keys.extend(rivals.into_iter().map(|rival| rival.key).chain([own]));
            }
            keys_by_row.push(start..keys.len());
        }
        let (values, mut locked) = self.transaction.prefetch_rivals(&keys, &preceding).await?;

        keys_by_row.retain(|places| values.iter().take(places.end).skip(places.start).any(Option::is_some));
        let conflicting = BTreeSet::<&Bytes>::from_iter(keys_by_row.into_iter().flat_map(|places| &keys[places]));
        locked.retain(|key| conflicting.contains(key) && !proposed.contains(key));
        Ok(locked)
    }

    /// The key at which the value of a proposed row's unique `key` exists; `key` itself if it does not.
    pub async fn locate(&self, index: &IndexDescriptor, key: Bytes) -> Result<Bytes, SqlError> {
        let rivals = self.rules.rivals(index, &key).unwrap_or_default();
        if rivals.is_empty() || self.transaction.get(key.clone(), LockStrength::None).await?.is_some() {
            return Ok(key);
        }

        let others = Vec::from_iter(rivals.into_iter().map(|rival| rival.key));
        Ok(self.transaction.get_any(&others, LockStrength::None).await?.map_or(key, |found| found.key))
    }

    /// Checks the rivals of rows without a conflict at the snapshot. Restarts the statement if one has been inserted since.
    pub async fn reserve(&self, rows: Vec<&Row>) -> Result<(), SqlError> {
        // The arbiters' rivals come first.
        let (mut locked, mut rivals, mut others) = (Vec::new(), Vec::new(), Vec::new());
        for index in self.clause.unique_indexes() {
            for (own, more) in rows.iter().filter_map(|row| self.keys(index, row)) {
                locked.push(own);
                if self.clause.is_arbiter(index) { rivals.extend(more) } else { others.extend(more) }
            }
        }
        let all = Vec::from_iter(rivals.iter().chain(&others));
        let is_taken = self.transaction.find_rivals(&all).await?[..rivals.len()].contains(&true);
        // A serializable check reads the snapshot, and restarts the statement by itself.
        if !is_taken || self.transaction.isolation() == Isolation::Serializable {
            return Ok(());
        }

        // Other losers of the race may wait for these locks while they share the winner's row.
        locked.extend(all.iter().filter(|rival| rival.precedes).map(|rival| rival.key.clone()));
        let at_snapshot = self.transaction.get_many(locked.clone(), LockStrength::None).await?;
        let absent =
            locked.into_iter().zip(at_snapshot).filter_map(|(key, value)| value.is_none().then_some(key)).collect();
        self.transaction.release_unwritten(absent).await;
        Ok(self.transaction.refresh_to_now().await?)
    }

    /// A row's unique key and its rivals. A row that is read ahead may have no valid key yet.
    fn keys(&self, index: &IndexDescriptor, row: &[Datum]) -> Option<(Bytes, Vec<Rival>)> {
        let key = self.clause.unique_key(index, row).ok()??;
        let rivals = self.rules.rivals(index, &key).ok()?;
        Some((key, rivals))
    }
}
