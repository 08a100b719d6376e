//! Writes: buffered at the gateway, and spilled to intents when they are too many.

use bytes::Bytes;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt};
use kv_types::api::{Ingest, PutRun, Request, RequestKind, Span};
use shortcuts::Shortcut;

use super::Transaction;
use super::bulk::in_index_of;
use super::intent_batches::{BatchSizes, into_batches};
use super::refresh::Attempts;
use crate::Error;
use crate::buffer::Condition;
use crate::footprints::Access;
use crate::mutation::{self, Mutant};
use crate::spans::{point, successor};

/// How much of the gateway's shared buffer a transaction borrows at a time, and how often at most.
const LOAN_BYTES: u32 = 1 << 20;
const LOANS_MAX: usize = 60;

/// Batches of intents that are under way together. More would wait for each other until they time out.
const BATCHES_AT_ONCE: usize = 5;

impl Transaction {
    /// Writes a key. No range hears of it before the commit, unless the buffer is full.
    ///
    /// # Errors
    /// [`Error::TooLarge`], [`Error::ReadOnly`], and any [`Error`] when it spills.
    pub async fn put(&self, key: Bytes, value: Bytes) -> Result<(), Error> {
        self.write(key, Some(value), Condition::default()).await
    }

    /// Writes a key, and fails the commit if another transaction has written it after `read_at`. Unlike a verified read,
    /// this lets the range move the commit above concurrent readers without another round trip.
    ///
    /// # Errors
    /// As [`Transaction::put`].
    pub async fn replace(&self, key: Bytes, value: Bytes, read_at: clock::Timestamp) -> Result<(), Error> {
        self.write(key, Some(value), Condition { read_at: Some(read_at), ..Condition::default() }).await
    }

    /// Deletes a key, whether it exists or not.
    ///
    /// # Errors
    /// As [`Transaction::put`].
    pub async fn delete(&self, key: Bytes) -> Result<(), Error> {
        self.write(key, None, Condition::default()).await
    }

    /// Makes intents of all that is buffered, so that it is no longer held here.
    ///
    /// # Errors
    /// As [`Transaction::put`] when it spills.
    pub async fn spill(&self) -> Result<(), Error> {
        self.require_sequential()?;
        {
            let mut state = self.state.lock();
            state.check_active()?;
            if state.buffer.is_empty() {
                return Ok(());
            }
            state.statement_spilled = true;
        }
        self.verify_assumptions().await?;
        for table in self.local_writes().0 {
            Box::pin(self.replicate(table)).await?;
        }
        if !mutation::is(Mutant::SpillOvertakesLoad) {
            self.finish_bulk().await?;
        }
        self.write_intents(true).await?;
        Box::pin(self.retract_spilled()).await;
        Ok(())
    }

    /// Whether the current statement took more unreplicated locks than the commit can verify, or could not announce
    /// a value. If so, [spill](Transaction::spill) after it: intents are not lost with a leaseholder.
    pub fn has_unverifiable_locks(&self) -> bool {
        let state = self.state.lock();
        state.granted.has_untracked_since(state.statement_sequence)
    }

    /// Says whether the commit directly follows the current statement, which is the only one and has none nested in it.
    pub fn set_single_statement(&self, is_single: bool) {
        self.state.lock().granted.is_single_statement = is_single;
    }

    pub(super) async fn write(&self, key: Bytes, value: Option<Bytes>, condition: Condition) -> Result<(), Error> {
        if self.may_buffer(self.buffer(key, value, condition)?) { Ok(()) } else { Box::pin(self.spill()).await }
    }

    /// Whether the buffer may hold so many bytes.
    pub(super) fn may_buffer(&self, bytes: usize) -> bool {
        let is_forced = Shortcut::WriteSpill.select(false, false, true)
            && !self.is_concurrent()
            && self.state.lock().fills_forced_buffer();
        let is_full = is_forced || !self.make_room(bytes);
        !(is_full && Shortcut::WriteSpill.is_taken())
    }

    /// Borrows from the gateway if the buffer's own room is too small. Returns whether there is enough.
    fn make_room(&self, bytes: usize) -> bool {
        let excess = bytes.saturating_sub(self.gateway.settings.write_buffer_bytes);
        if excess == 0 {
            return true;
        }

        // A suspended query copies the buffer, and only a spill moves a large local table to the ranges.
        let mut state = self.state.lock();
        let loans = excess.div_ceil(LOAN_BYTES as usize);
        if loans > LOANS_MAX || state.has_suspended || self.local.get().is_some() || state.granted.is_nearly_full() {
            return false;
        }
        while state.loans.len() < loans {
            let Ok(loan) = self.gateway.shared_buffer.clone().try_acquire_many_owned(LOAN_BYTES) else { return false };
            state.loans.push(loan);
        }
        true
    }

    /// Answers how many bytes are buffered with it.
    pub(super) fn buffer(&self, key: Bytes, value: Option<Bytes>, condition: Condition) -> Result<usize, Error> {
        self.check_size(&key, value.as_deref())?;
        self.track(&key, Access::Write)?;
        let mut state = self.state.lock();
        state.check_active()?;
        let (condition, sequence) = (state.complete(condition), state.next_sequence());
        state.buffer.write(key, value, sequence, condition);
        Ok(state.buffer.bytes())
    }

    pub(super) fn check_size(&self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        if self.historical {
            return Err(Error::ReadOnly);
        }
        self.check_write_bytes(key.len() + value.map_or(0, <[u8]>::len))
    }

    /// Checks the size of a key and its value.
    ///
    /// # Errors
    /// [`Error::TooLarge`].
    pub fn check_write_bytes(&self, bytes: usize) -> Result<(), Error> {
        let limit = self.gateway.settings.max_write_bytes;
        if bytes > limit { Err(Error::TooLarge { bytes, limit }) } else { Ok(()) }
    }

    /// Makes intents of all that is buffered; of what a rewind or a savepoint may go back to as well, when it `may_go_back`. The
    /// buffer is emptied only when all are there: until then, a failure changes nothing but that some intents are known.
    pub(super) async fn write_intents(&self, may_go_back: bool) -> Result<(), Error> {
        let (mut writes, is_first, through, all_written, sizes) = {
            let mut state = self.state.lock();
            let state = &mut *state;
            let is_first = state.intents.is_empty();
            self.expect_intents(state);
            let mut writes = if may_go_back { state.buffer.to_spill() } else { state.buffer.to_requests() };
            state.granted.mark(&mut writes);

            let sizes = self.batch_sizes(state);
            let is_first = is_first && sizes.may_divide(&writes);
            (writes, is_first, state.meta.sequence, std::mem::replace(&mut state.all_written, false), sizes)
        };
        if is_first {
            // Two who write the same keys meet at the least one, before each can have batches that the other waits for.
            self.send_writes(vec![writes.remove(0)]).await?;
        }
        let batches = into_batches(writes, sizes);
        let sends = Vec::from_iter(batches.into_iter().map(|batch| self.send_writes(batch)));
        futures::stream::iter(sends).buffer_unordered(BATCHES_AT_ONCE).try_collect::<()>().await?;

        let mut state = self.state.lock();
        let state = &mut *state;
        for key in state.buffer.keys() {
            state.granted.forget(key);
            state.cache.forget(key);
        }
        state.loans.clear();
        state.buffer.forget_through(through);
        state.spills += 1;
        state.all_written = all_written;
        Ok(())
    }

    fn batch_sizes(&self, state: &super::State) -> BatchSizes {
        let settings = &self.gateway.settings;
        BatchSizes {
            batch_bytes: Shortcut::IntentBatches.part_size(settings.write_batch_bytes, state.buffer.bytes()),
            run_bytes: settings.bulk_batch_bytes,
            anchor_bytes: state.meta.anchor.len(),
            run_keys_min: self.supports(PutRun::MIXED).then_some(settings.run_keys_min),
        }
    }

    /// Makes intents of runs, past the buffer. REQUIRES: that is empty, and the transaction has intents already.
    pub(super) async fn write_runs(&self, runs: Vec<(Ingest, Condition)>) -> Result<(), Error> {
        let (requests, all_written) = {
            let mut state = self.state.lock();
            state.check_active()?;
            state.statement_spilled = true;
            let (sequence, cap_bytes) = (state.next_sequence(), self.gateway.settings.intent_span_bytes);
            let requests = Vec::from_iter(runs.into_iter().map(|(run, condition)| {
                state.intents.insert(run.span.clone(), cap_bytes);
                let Condition { read_at, expects_absent } = state.complete(condition);
                Request::from(RequestKind::PutRun(Box::new(PutRun {
                    run,
                    sequence,
                    read_at,
                    expects_absent,
                    is_mixed: false,
                })))
            }));
            state.spilled_through = sequence;
            self.keep_alive(&mut state);
            (requests, std::mem::replace(&mut state.all_written, false))
        };
        try_join_all(requests.into_iter().map(|request| self.send_writes(vec![request]))).await?;
        let mut state = self.state.lock();
        state.cache.clear();
        state.spills += 1;
        state.all_written = all_written;
        Ok(())
    }

    /// Sees to all that must be so before what is buffered is sent as intents.
    pub(super) fn expect_intents(&self, state: &mut super::State) {
        state.assumptions.assert_verified();
        self.assert_loaded();
        self.written_global_ranges(state);
        state.choose_anchor();
        state.spilled_through = state.meta.sequence;

        let cap_bytes = self.gateway.settings.intent_span_bytes;
        covering(state.buffer.keys()).for_each(|span| state.intents.insert(span, cap_bytes));
        self.keep_alive(state);
    }

    pub(super) async fn send_writes(&self, mut requests: Vec<Request>) -> Result<(), Error> {
        self.state.lock().granted.mark(&mut requests);
        let mut attempts = Attempts::default();
        loop {
            let (header, moves) = {
                let state = self.state.lock();
                (self.header(&state), state.moves)
            };
            match self.send(header, requests.clone()).await {
                Ok(response) => {
                    self.state.lock().absorb(&response);
                    return Ok(());
                }
                Err(error) => Box::pin(self.recover(error, moves, &mut attempts)).await?,
            }
        }
    }
}

/// Spans that cover sorted keys. Where those are far too many to be remembered singly, neighbours in an index share a span.
fn covering<'k>(keys: impl ExactSizeIterator<Item = &'k Bytes>) -> impl Iterator<Item = Span> {
    const SINGLE_KEYS_MAX: usize = 16_384;
    const KEYS_A_SPAN: usize = 128;

    let followers =
        if Shortcut::IntentSpans.is_taken_at(keys.len(), SINGLE_KEYS_MAX + 1) { KEYS_A_SPAN - 1 } else { 0 };
    let mut keys = keys.peekable();
    std::iter::from_fn(move || {
        let first = keys.next()?;
        let is_in_index = in_index_of(first);
        let last = std::iter::from_fn(|| keys.next_if(|key| is_in_index(key))).take(followers).last();
        Some(last.map_or_else(|| point(first.clone()), |last| Span { start: first.clone(), end: successor(last) }))
    })
}

impl super::State {
    fn fills_forced_buffer(&self) -> bool {
        self.buffer.keys().len() >= Shortcut::WriteSpill.page_rows(usize::MAX, self.spilled_through as usize)
    }

    /// Below SERIALIZABLE no refresh vouches for a write, so it says at which snapshot it was decided.
    fn complete(&self, mut condition: Condition) -> Condition {
        if !self.is_serializable() && !condition.expects_absent {
            condition.read_at.get_or_insert(self.meta.read_timestamp);
        }
        condition
    }

    /// Anchors the record at a key that is written, while it can still be chosen: where nothing but unreplicated locks point to
    /// the former anchor, a push there finds nothing, and costs at most the lock.
    pub(super) fn choose_anchor(&mut self) {
        let is_known = self.has_record || !self.intents.is_empty() || !self.replicated_locks.is_empty();
        if is_known || self.buffer.contains(&self.meta.anchor) {
            return;
        }
        if let Some(key) = self.buffer.first_key() {
            self.meta.anchor = kv_types::limits::local_prefix(key);
        }
    }
}
