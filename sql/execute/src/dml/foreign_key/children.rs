//! Finds the rows that refer to some keys.
//!
//! The locks on the parents keep new children out. In case one was lost or not taken, the commit verifies that there are none.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_catalog::KeySide;
use sql_context::Row;
use sql_error::SqlError;
use sql_types::{Datum, TypeSettings};
use txn::{GetOptions, Isolation, LockStrength, ReadKind};

use super::{Child, ForeignKey, Keys};
use crate::Running;
use crate::deferred::Check;
use crate::dml::search::{search_among, values_at};
use crate::referrers::Referrers;

impl ForeignKey<'_> {
    /// The position of any of these keys that a row refers to. Waits for a transaction that is deleting that row.
    pub(super) async fn any_referenced(
        &self,
        running: &Running,
        why: Check,
        keys: &[&Row],
    ) -> Result<Option<usize>, SqlError> {
        let (keys, transaction) = (self.by_key(keys), &running.transaction);
        let mut locked = None;
        let mut attempts = running.deferred.vanished.watch();
        loop {
            let mark = transaction.mark_checks();
            let found = self.referring_rows(running, &keys, |row, (at, _)| Ok(Some((row, at)))).await?;
            if attempts.should_repeat() && found.is_none() {
                transaction.forget_checks(mark);
                continue;
            }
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
    pub(in crate::dml) async fn referring_rows<'k, T: Send>(
        &self,
        running: &Running,
        keys: &Keys<'k>,
        mut visit: impl FnMut(Bytes, (usize, &'k [Datum])) -> Result<Option<T>, SqlError> + Send,
    ) -> Result<Option<T>, SqlError> {
        let mut found = None;
        for (leaf, keys) in self.leaves_for(running, keys)? {
            if let Some(rows) = Box::pin(leaf.indexed_referrers(running, &keys)).await? {
                found = rows.into_iter().find_map(|(row_key, key)| visit(row_key, key).transpose()).transpose()?;
            } else {
                let mut stops = |row_key, key| {
                    found = visit(row_key, key)?;
                    Ok(found.is_some())
                };
                Box::pin(leaf.search_table(self, running, &keys, &mut stops)).await?;
            }

            if found.is_some() {
                break;
            }
        }
        Ok(found)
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
        search_among(running, self.table, &self.descriptor.columns, &candidates, keep).await?;

        let existing = existing.into_inner();
        let is_complete = existing.len() == candidates.len()
            || running.transaction.isolation() == Isolation::Serializable
            || !running.transaction.has_observed_after(built_at);
        Ok(is_complete.then(|| existing.into_iter().flatten().collect()))
    }

    /// Speeds up searches for these keys until the result is dropped. `None` if more than so many rows refer to them,
    /// or if one may have been missed.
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

        let mut rows = 0;
        let mut attempts = running.deferred.vanished.watch();
        let overflow = self
            .referring_rows(running, &keys, |row, (_, key)| {
                referrers.offer(&self.comparable(key), &row)?;
                rows += 1;
                Ok((rows > rows_max).then_some(()))
            })
            .await?;
        let is_complete = overflow.is_none() && !attempts.should_repeat();
        Ok(is_complete.then(|| running.deferred.referrers.register(self.descriptor.id, referrers)))
    }

    /// Whether deleting or updating a parent changes its children.
    pub(in crate::dml) fn has_actions(&self) -> bool {
        self.descriptor.on_delete.writes() || self.descriptor.on_update.writes()
    }
}
