//! Rival keys: a set of keys of which at most one may exist, such as those of one unique value in each region.
//!
//! An inserter writes one of them and reads the others as [`ReadKind::Constraint`], which holds at the commit at every
//! isolation level. That alone keeps `unique_over_regions`. Locks also make inserters take turns, so
//! that the later one finds the duplicate instead of failing to commit:
//!
//! ```text
//!                    key a          key b          key c
//!   inserter of a    1. exclusive   2. read        2. read
//!   inserter of b    2. share       1. exclusive   2. read
//!   inserter of c    2. share       2. share       1. exclusive
//! ```
//!
//! Any two meet on the earlier of their keys. If each locked all keys, simultaneous inserters would always deadlock.

mod early;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use kv_types::api::{BatchResponse, Get, KeyValue, LockStrength, ReleaseLocks, RequestKind, Span};
use shortcuts::Shortcut;

use super::read::{is_found, missing};
use super::{ReadKind, ScanRequest, State, StillHeld, Transaction};
use crate::Error;
use crate::assumptions::Rival;
use crate::checks::CheckKind;
use crate::cleanup::{self, Ending, Leftovers};
use crate::footprints::Access;
use crate::read_cache::CachedRead;
use crate::spans::{point, successor};

/// The most keys in one request.
const PROBED_KEYS_MAX: usize = 8_192;

/// The most locks on absent keys that are remembered. A commit waits for the release of any others.
const VACANT_LOCKS_MAX: usize = 4_096;

impl Transaction {
    /// Returns whether each key exists. If one that does not is written before the commit, the commit fails.
    ///
    /// The caller should already hold [`Transaction::lock_for_insert`] on the keys that it inserts.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn find_rivals(&self, rivals: &[&Rival]) -> Result<Vec<bool>, Error> {
        rivals.iter().try_for_each(|rival| self.track(&rival.key, Access::Get))?;
        let buffered: Vec<Option<bool>> = {
            let state = self.state.lock();
            rivals.iter().map(|rival| state.buffer.get(&rival.key).map(|value| value.is_some())).collect()
        };

        let unknown =
            Vec::from_iter(rivals.iter().zip(&buffered).filter(|(_, own)| own.is_none()).map(|(rival, _)| *rival));
        let mut stored = self.find_stored_rivals(&unknown).await?.into_iter();
        Ok(buffered.into_iter().map(|own| own.or_else(|| stored.next()) == Some(true)).collect())
    }

    /// Like [`Transaction::find_rivals`], ignoring the write buffer.
    pub(super) async fn find_stored_rivals(&self, rivals: &[&Rival]) -> Result<Vec<bool>, Error> {
        let mut unread = Vec::new();
        for (at, rival) in rivals.iter().enumerate() {
            self.flush_bulk_before_reading(&rival.key, None).await?;
            if !self.state.lock().is_known_absent(rival) {
                unread.push(at);
            }
        }

        let mut found = vec![false; rivals.len()];
        let batch_size = Shortcut::CheckBatches.part_size(PROBED_KEYS_MAX, unread.len());
        let mut batches = Vec::from_iter(unread.chunks(batch_size).rev());
        while let Some(batch) = batches.pop() {
            let probed = Vec::from_iter(batch.iter().map(|at| rivals[*at]));
            match self.probe(&probed).await {
                Err(Error::TooLarge { .. }) if batch.len() > 1 => batches.extend(batch.chunks(batch.len() / 2).rev()),
                answer => batch.iter().zip(answer?).for_each(|(at, exists)| found[*at] = exists),
            }
        }
        Ok(found)
    }

    async fn probe(&self, rivals: &[&Rival]) -> Result<Vec<bool>, Error> {
        let takes_turns = self.state.lock().begin_probe(rivals.len());
        let strength = |precedes: bool| if takes_turns && precedes { LockStrength::Share } else { LockStrength::None };
        let how = (strength(rivals.iter().any(|rival| rival.precedes)), ReadKind::Constraint);

        let locked = || rivals.iter().filter(|rival| rival.precedes).map(|rival| point(rival.key.clone())).collect();
        let build = || {
            let gets = rivals.iter().map(|rival| Get { key: rival.key.clone(), lock: strength(rival.precedes) as i32 });
            gets.map(|get| RequestKind::Get(get).into()).collect()
        };
        // Condensed read spans would conflict with every writer in between, so absent keys mostly become checks.
        let (is_serializable, has_room) = {
            let state = self.state.lock();
            (
                state.is_serializable(),
                state.has_room_for_reads(rivals.iter().map(|rival| &rival.key), &self.gateway.settings),
            )
        };
        let is_read_span = |exists: bool| is_serializable && (has_room || exists);
        let covered = |response: &BatchResponse| {
            let answers = rivals.iter().zip(&response.responses).filter(|(_, answer)| is_read_span(is_found(answer)));
            Vec::from_iter(answers.map(|(rival, _)| point(rival.key.clone())))
        };

        let spills = self.state.lock().spills;
        let response =
            self.read(how, locked, build, |header| header.claims = self.state.lock().has_claims(), covered).await?;
        if response.responses.len() != rivals.len() {
            return Err(missing());
        }

        let found = Vec::from_iter(response.responses.iter().map(is_found));
        let mut state = self.state.lock();
        for (rival, _) in rivals.iter().zip(&found).filter(|(_, exists)| !**exists) {
            if !is_read_span(false) {
                let checked = state.checked_at(response.read_timestamp);
                state.checks.insert(
                    point(rival.key.clone()),
                    checked,
                    CheckKind::Search,
                    self.gateway.settings.read_span_bytes,
                );
            }
            if takes_turns && rival.precedes {
                state.note_vacant_lock(&rival.key);
            }
            // Only a key that the statement has read before is likely to be checked again.
            if state.spills == spills {
                state.note_probed(&rival.key);
            }
        }
        Ok(found)
    }

    /// Reads rival keys concurrently, and returns the one that exists without waiting for the others. Only that one is
    /// locked: searches that start at different keys would deadlock on the absent ones.
    ///
    /// # Errors
    /// As [`Transaction::get`]. An unavailable key is an error only if no other key exists.
    pub async fn get_any(&self, keys: &[Bytes], lock: LockStrength) -> Result<Option<KeyValue>, Error> {
        let written = keys.iter().find(|key| self.state.lock().buffer.get(key).flatten().is_some());
        if let Some(key) = written {
            return Ok(self.get(key.clone(), lock).await?.map(|value| KeyValue { key: key.clone(), value }));
        }

        let mut reads = FuturesUnordered::new();
        for key in keys {
            reads.push(self.get_existing(key.clone(), lock));
        }
        let mut outcome = Ok(None);
        while let Some(read) = reads.next().await {
            match read {
                Ok(None) => {}
                Err(Error::Unavailable { .. }) => outcome = read,
                _ => return read,
            }
        }
        outcome
    }

    async fn get_existing(&self, key: Bytes, lock: LockStrength) -> Result<Option<KeyValue>, Error> {
        if lock == LockStrength::None {
            return Ok(self.get(key.clone(), lock).await?.map(|value| KeyValue { key, value }));
        }

        // Unlike a get, a scan locks only what it finds.
        self.state.lock().note_vacant_lock(&key);
        Ok(self.scan(&ScanRequest { lock, ..ScanRequest::over(key.clone(), successor(&key)) }).await?.rows.pop())
    }

    /// Releases the unreplicated locks on those of the keys that are not written. REQUIRES: nothing relies on them.
    pub async fn release_unwritten(&self, keys: Vec<Bytes>) {
        let mut releases = Vec::new();
        for key in keys {
            let mut state = self.state.lock();
            if !state.buffer.contains(&key) {
                state.granted.forget(&key);
                state.cache.forget(&key);
                releases.push(RequestKind::ReleaseLocks(ReleaseLocks::new(state.meta.id, point(key))).into());
            }
        }
        self.release_held(StillHeld(releases)).await;
    }

    /// Takes the locks on absent keys out of `leftovers`, and releases them in the background. NOWAIT and SKIP LOCKED
    /// cannot notice them, so the client need not wait for another round trip.
    pub(super) fn release_vacant_locks(&self, leftovers: &mut Leftovers) {
        let vacant = std::mem::take(&mut self.state.lock().vacant_locks);
        if vacant.is_empty() {
            return;
        }

        let is_vacant = |span: &mut Span| {
            vacant.contains(&span.start) && (span.end.is_empty() || span.end == successor(&span.start))
        };
        let only_locks = Leftovers {
            meta: leftovers.meta.clone(),
            intents: Vec::new(),
            replicated_locks: Vec::new(),
            locks: leftovers.locks.extract_if(.., is_vacant).collect(),
            has_record: false,
        };
        cleanup::start(&self.gateway, only_locks, Ending::RollBack);
    }
}

impl State {
    /// Whether the statement has found a rival absent, by a read that is verified at the commit, and has taken its turn.
    pub(super) fn is_known_absent(&self, rival: &Rival) -> bool {
        self.cache.get(&rival.key).is_some_and(|read| match self.is_serializable() {
            true => {
                read.value.is_none() && read.read_at == self.meta.read_timestamp && (read.is_probed || !rival.precedes)
            }
            false => read.is_probed,
        })
    }

    /// Returns whether so many rivals are locked. Those of a bulk load would fill the lock tables.
    fn begin_probe(&mut self, rivals: usize) -> bool {
        // With a number of their own, the checks are undone even with a statement that has not written yet.
        self.next_sequence();
        self.anchor_for_check();
        (!self.is_serializable() && self.intents.is_empty()) || self.vacant_locks.len() + rivals <= VACANT_LOCKS_MAX
    }

    fn note_probed(&mut self, key: &Bytes) {
        if let Some(read) = self.cache.get(key).cloned() {
            self.cache.insert(key.clone(), CachedRead { is_probed: true, ..read });
        }
    }

    pub(super) fn note_vacant_lock(&mut self, key: &Bytes) {
        if self.vacant_locks.len() < VACANT_LOCKS_MAX {
            self.vacant_locks.insert(key.clone());
        }
    }
}
