//! Assumptions: checks of single rows that are collected, and then share one request.
//!
//! ```text
//!   row 1: assume absent, write ─▶ row 2: the same ─▶ … ─▶ verify: read all keys past the buffer ─┬─ all hold
//!                                                                                                └─ the first is refuted
//! ```
//!
//! No intent is written while an assumption is open (`insert_finds_absent`). So the ranges still hold what an immediate
//! read would have found. A one-phase commit may check the open assumptions itself, with conditional puts. A refuted
//! assumption stays open until its statement is undone.

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{Isolation, LockStrength};
use shortcuts::Shortcut;

use super::{GetOptions, ReadKind, State, Transaction};
use crate::Error;
use crate::assumptions::{Assumption, AssumptionId, Refuted, Rival};
use crate::buffer::Condition;
use crate::mutation::{self, Mutant};

/// Open assumptions that are worth a request.
const OPEN_MAX: usize = 1_024;
/// So are more keys than these at once.
const KEYS_MAX: usize = 16;

impl Transaction {
    /// Like [`Transaction::insert`], but assumes that the unique keys and their rivals are absent. Does nothing and
    /// returns `None` if that would save no request. Call [`Transaction::limit_assumptions`] afterwards.
    ///
    /// REQUIRES: no other transaction writes one of `dependents` without also writing one of `unique`.
    ///
    /// # Errors
    /// As [`Transaction::put`].
    pub fn assume_absent(
        &self,
        unique: &[(Bytes, Bytes)],
        rivals: Vec<Rival>,
        dependents: &[(Bytes, Bytes)],
    ) -> Result<Option<AssumptionId>, Error> {
        let keys_of = |writes: &[(Bytes, Bytes)]| Vec::from_iter(writes.iter().map(|(key, _)| key.clone()));
        dependents.iter().chain(unique).try_for_each(|(key, value)| self.check_size(key, Some(value)))?;
        let Some(id) = self.assume(keys_of(unique), false, rivals, keys_of(dependents)) else { return Ok(None) };

        for (key, value) in dependents.iter().chain(unique) {
            self.buffer(key.clone(), Some(value.clone()), Condition::default())?;
        }
        Ok(Some(id))
    }

    /// Whether checking a key only at the commit gives the same result as checking it now. Below SERIALIZABLE, a newer row
    /// makes a statement that has read something run again, which a commit cannot do.
    pub fn may_check_at_commit(&self) -> bool {
        let state = self.state.lock();
        state.is_serializable() || state.has_read_nothing()
    }

    /// Assumes that a read of [`ReadKind::Existence`] would find all keys. Otherwise like [`Transaction::assume_absent`].
    pub fn assume_present(&self, keys: Vec<Bytes>) -> Option<AssumptionId> {
        self.assume(keys, true, Vec::new(), Vec::new())
    }

    fn assume(
        &self,
        mut keys: Vec<Bytes>,
        are_present: bool,
        mut rivals: Vec<Rival>,
        dependents: Vec<Bytes>,
    ) -> Option<AssumptionId> {
        if keys.len() > KEYS_MAX || self.is_concurrent() {
            return None;
        }

        let mut state = self.state.lock();
        let is_contradicted = |key: &Bytes| state.buffer.get(key).is_some_and(|own| own.is_some() != are_present);
        let mut assumed = keys.iter().chain(rivals.iter().map(|rival| &rival.key));
        if assumed.any(|key| is_contradicted(key) || self.local_table_of(key).is_some()) {
            return None;
        }
        keys.retain(|key| !state.buffer.contains(key));
        rivals.retain(|rival| !state.buffer.contains(&rival.key) && !state.is_known_absent(rival));
        if rivals.is_empty() && keys.iter().all(|key| state.cache.get(key).is_some()) {
            return None;
        }

        if !Shortcut::Assumptions.is_taken() {
            return None;
        }

        let id = AssumptionId(state.next_sequence());
        let is_undoable = state.buffer.can_be_undone_in_part();
        state.assumptions.open.push(Assumption { id, keys, are_present, rivals, dependents, is_undoable });
        Some(id)
    }

    /// Verifies the assumptions if they are many, and spills the buffer if it is full.
    ///
    /// # Errors
    /// As [`Transaction::verify_assumptions`] and [`Transaction::spill`].
    pub async fn limit_assumptions(&self) -> Result<(), Error> {
        if self.state.lock().assumptions.open.len() >= Shortcut::Assumptions.threshold(OPEN_MAX) {
            self.verify_assumptions().await?;
        }
        if self.may_buffer(self.buffered_bytes()) { Ok(()) } else { Box::pin(self.spill()).await }
    }

    /// The oldest assumption that has been neither verified nor undone.
    pub fn oldest_assumption(&self) -> Option<AssumptionId> {
        self.state.lock().assumptions.open.first().map(|assumption| assumption.id)
    }

    /// The cause of [`Error::Refuted`].
    pub fn refuted(&self) -> Option<Refuted> {
        self.state.lock().assumptions.refuted.clone()
    }

    /// Verifies all open assumptions. A spill and a commit do so by themselves.
    ///
    /// # Errors
    /// [`Error::Refuted`], until the statement that made that assumption is undone. As [`Transaction::get`].
    pub async fn verify_assumptions(&self) -> Result<(), Error> {
        if self.oldest_assumption().is_none() { Ok(()) } else { Box::pin(self.verify_open()).await }
    }

    async fn verify_open(&self) -> Result<(), Error> {
        if self.refuted().is_some() {
            return Err(Error::Refuted);
        }
        let open = self.state.lock().assumptions.open.clone();
        let keys = |are_present: bool| {
            Vec::from_iter(open.iter().filter(|one| one.are_present == are_present).flat_map(|one| &one.keys).cloned())
        };
        let (absent, present) = (keys(false), keys(true));

        let has_room = self.state.lock().has_room_for_reads(absent.iter(), &self.gateway.settings);
        let kind = match self.isolation() {
            Isolation::ReadCommitted => ReadKind::Newest,
            _ if has_room || open.iter().any(|one| one.is_undoable) => ReadKind::Snapshot,
            _ => ReadKind::Unverified,
        };
        let ((absent, read_at), (present, _)) = futures::try_join!(
            self.are_stored(&absent, self.lock_for_insert(), kind),
            self.are_stored(&present, LockStrength::None, ReadKind::Existence),
        )?;
        let rivals = Vec::from_iter(open.iter().flat_map(|one| &one.rivals));
        let mut found_rivals = self.find_stored_rivals(&rivals).await?.into_iter();

        let mut state = self.state.lock();
        let mut found = [absent.into_iter(), present.into_iter()];
        for assumption in &open {
            let found = &mut found[usize::from(assumption.are_present)];
            let rival = assumption.rivals.iter().find(|_| found_rivals.next() == Some(true)).map(|rival| &rival.key);
            if let Some(key) = assumption.keys.iter().find(|_| found.next() != Some(assumption.are_present)).or(rival)
                && !mutation::is(Mutant::AssumptionNotVerified)
            {
                state.assumptions.refuted = Some(Refuted { id: assumption.id, key: key.clone() });
                return Err(Error::Refuted);
            }
            if !assumption.are_present && (kind != ReadKind::Snapshot || !state.is_serializable()) {
                state.note_absent(assumption, read_at);
            }
        }
        let last = open.last().map(|last| last.id);
        state.assumptions.open.retain(|later| Some(later.id) > last);
        Ok(())
    }

    /// Whether the ranges have a value for each key, and the oldest timestamp at which one was read.
    async fn are_stored(
        &self,
        keys: &[Bytes],
        lock: LockStrength,
        kind: ReadKind,
    ) -> Result<(Vec<bool>, Timestamp), Error> {
        for key in keys {
            self.flush_bulk_before_reading(key, None).await?;
        }

        let options = self.state.lock().with_implied_lock(GetOptions { kind, ..GetOptions::claim(lock) });
        let (mut found, mut oldest) = (Vec::with_capacity(keys.len()), Timestamp::MAX);
        let mut batch_keys = keys.len();
        while found.len() < keys.len() {
            let batch = Vec::from_iter(keys[found.len()..].iter().take(batch_keys));
            match self.get_stored(&batch, options, false).await {
                Err(Error::TooLarge { .. }) if batch.len() > 1 => batch_keys = batch.len() / 2,
                answer => {
                    let (values, read_at) = answer?;
                    let taken = batch.iter().zip(&values).find_map(|(key, value)| Some((*key, value.as_ref()?)));
                    if let Some(taken) = taken.filter(|_| kind != ReadKind::Existence)
                        && Box::pin(self.is_given_up(taken, options, read_at)).await?
                    {
                        continue;
                    }
                    found.extend(values.iter().map(Option::is_some));
                    oldest = oldest.min(read_at);
                }
            }
        }
        Ok((found, oldest))
    }
}

impl State {
    /// Drops the assumptions and checks of the current statement, which is being undone.
    pub(super) fn drop_statement_assumptions(&mut self) {
        self.assumptions.drop_above(self.statement_sequence);
        self.drop_checks_above(self.statement_sequence);
    }

    /// Has the writes of an assumption fail if their keys are written after the read that verified it, and only then.
    fn note_absent(&mut self, assumption: &Assumption, read_at: Timestamp) {
        let dependents = if self.is_serializable() { &[][..] } else { &assumption.dependents };
        for key in assumption.keys.iter().chain(dependents) {
            self.buffer.change_conditions(key, |condition| condition.read_at = Some(read_at));
        }
    }
}
