//! Finds the parents of foreign keys, and locks their rows.
//!
//! ```text
//!   by primary key    lock the row
//!   by a unique key   read the entry ─▶ lock its row ─▶ if the row has changed meanwhile, read the entry again
//!   GLOBAL            read the key at the nearest replica: a lock would need the leaseholder
//! ```

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{Isolation, LockStrength};
use shortcuts::Shortcut;

use super::RowKeys;
use crate::checks::CheckKind;
use crate::read_cache::CachedRead;
use crate::spans::point;
use crate::transaction::State;
use crate::{Error, GetOptions, ReadKind, Transaction, WaitPolicy};

/// A transaction that has locked so many parents is a bulk load. If it requires further locks, they are replicated and so
/// need no memory. Otherwise a serializable one relies on its verified reads alone.
const BULK_REFERENCES: usize = 32_768;

/// The values of keys, and the oldest timestamp at which one was read.
type Values = (Vec<Option<Bytes>>, Timestamp);

#[derive(Clone, Copy, PartialEq)]
enum KeyKind {
    Row,
    Entry,
    Global,
}

impl Transaction {
    /// From now on, locks every parent, however many there are. A referential action needs that: its commit can find a
    /// child that took no lock, but can no longer change it.
    pub fn require_parent_locks(&self) {
        self.state.lock().granted.requires_parent_locks = true;
    }

    /// Reads stored keys as [`ReadKind::Existence`].
    pub(in crate::transaction) async fn get_parents(
        &self,
        keys: &[&Bytes],
        options: GetOptions,
    ) -> Result<Values, Error> {
        let row_keys = self.state.lock().row_keys.clone();
        let kinds = Vec::from_iter(keys.iter().map(|key| match &row_keys {
            _ if self.is_global(key) => KeyKind::Global,
            Some(row_keys) if row_keys.is_entry(key) => KeyKind::Entry,
            _ => KeyKind::Row,
        }));
        let [rows, entries, global] = [KeyKind::Row, KeyKind::Entry, KeyKind::Global].map(|wanted| {
            Vec::from_iter(keys.iter().zip(&kinds).filter(|(_, kind)| **kind == wanted).map(|(key, _)| *key))
        });
        if global.len() < keys.len() {
            let mut state = self.state.lock();
            state.anchor_for_check();
            state.granted.references += keys.len() - global.len();
        }

        let spills = self.state.lock().spills;
        let (rows, of_entries, of_global) = futures::try_join!(
            Box::pin(self.lock_rows(&rows, options)),
            Box::pin(self.lock_rows_of_entries(&entries, row_keys.as_deref())),
            self.get_batch(&global, GetOptions { lock: LockStrength::None, ..options }, false),
        )?;

        let mut state = self.state.lock();
        if state.spills == spills && state.caches_reads_of(keys.len()) {
            state.cache_parents(&entries, &of_entries);
            if state.is_serializable() {
                state.cache_parents(&global, &of_global);
            }
        }

        let oldest = rows.1.min(of_entries.1).min(of_global.1);
        let mut values = [rows.0.into_iter(), of_entries.0.into_iter(), of_global.0.into_iter()];
        Ok((kinds.into_iter().map(|kind| values[kind as usize].next().flatten()).collect(), oldest))
    }

    /// A key share lock tolerates versions above its read, so a row that seems missing may have been inserted since.
    async fn lock_rows(&self, rows: &[&Bytes], options: GetOptions) -> Result<Values, Error> {
        let (values, read_at) = self.read_locked(rows, options).await?;
        if self.isolation() == Isolation::Serializable || !values.contains(&None) || !self.has_observed_after(read_at) {
            return Ok((values, read_at));
        }

        self.commit_not_before(self.gateway.hlc.now()?);
        self.read_locked(rows, options).await
    }

    /// Reads rows under key share locks.
    async fn read_locked(&self, rows: &[&Bytes], mut options: GetOptions) -> Result<Values, Error> {
        if self.state.lock().needs_replicated_locks(rows) {
            let keys = Vec::from_iter(rows.iter().copied().cloned());
            Box::pin(self.lock(&keys, LockStrength::KeyShare, WaitPolicy::Wait)).await?;
            options.lock = LockStrength::None;
        }
        self.get_batch(rows, options, false).await
    }

    async fn lock_rows_of_entries(&self, entries: &[&Bytes], row_keys: Option<&dyn RowKeys>) -> Result<Values, Error> {
        let Some(row_keys) = row_keys.filter(|_| !entries.is_empty()) else { return Ok((Vec::new(), Timestamp::MAX)) };
        let read = |kind| GetOptions { kind, ..GetOptions::default() };
        let (mut entry_read, next_read, row_kind) = match self.isolation() {
            Isolation::Serializable => (read(ReadKind::Snapshot), GetOptions::after_writers(), ReadKind::Unverified),
            _ => (read(ReadKind::Newest), read(ReadKind::Newest), ReadKind::Existence),
        };

        let mut locked = Vec::new();
        let (values, read_at) = loop {
            let (values, read_at) = self.get_batch(entries, entry_read, false).await?;
            let found =
                entries.iter().zip(&values).filter_map(|(key, value)| Some(row_keys.row_key(key, value.as_ref()?)));
            let rows = Vec::from_iter(found);
            if rows.is_empty() || rows == locked {
                break (values, read_at);
            }

            let row_read = GetOptions { lock: LockStrength::KeyShare, ..read(row_kind) };
            self.read_locked(&Vec::from_iter(&rows), row_read).await?;
            if !self.has_observed_after(read_at) {
                break (values, read_at);
            }
            (locked, entry_read) = (rows, next_read);
        };

        let mut state = self.state.lock();
        if !state.is_serializable() {
            let checked = state.checked_at(read_at);
            for (key, _) in entries.iter().zip(&values).filter(|(_, value)| value.is_some()) {
                state.checks.insert(
                    point(Bytes::clone(key)),
                    checked,
                    CheckKind::Existence,
                    self.gateway.settings.read_span_bytes,
                );
            }
        }
        Ok((values, read_at))
    }
}

impl State {
    fn needs_replicated_locks(&self, parents: &[&Bytes]) -> bool {
        self.granted.requires_parent_locks
            && !parents.iter().all(|row| self.granted.has(row, LockStrength::KeyShare))
            && Shortcut::ReplicatedParentLocks.is_taken_at(self.granted.references, BULK_REFERENCES)
    }

    /// Caches found keys that need no lock of their own, so that the next check of them needs no request.
    fn cache_parents(&mut self, keys: &[&Bytes], (values, read_at): &Values) {
        for (key, value) in keys.iter().zip(values).filter(|(_, value)| value.is_some()) {
            let lock = LockStrength::KeyShare;
            let read =
                CachedRead { value: value.clone(), lock, read_at: *read_at, is_claimed: false, is_probed: false };
            self.cache.insert(Bytes::clone(key), read);
        }
    }

    /// Adds the lock that the kind of a read needs.
    pub(in crate::transaction) fn with_implied_lock(&self, mut options: GetOptions) -> GetOptions {
        let skips_locks =
            self.is_serializable() && !self.granted.requires_parent_locks && self.granted.references >= BULK_REFERENCES;
        if options.kind == ReadKind::Existence && !skips_locks && !self.is_leaf {
            options.lock = options.lock.max(LockStrength::KeyShare);
        }
        options
    }
}
