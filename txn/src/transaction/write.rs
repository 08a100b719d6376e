//! Writes: buffered at the gateway, and spilled to intents when they are too many.

use bytes::Bytes;
use futures::future::try_join_all;
use kv_types::api::{Ingest, PutRun, Request, RequestKind};

use super::Transaction;
use super::refresh::Attempts;
use crate::Error;
use crate::buffer::Condition;
use crate::footprints::Access;
use crate::spans::point;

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
        for table in self.local_writes().0 {
            Box::pin(self.replicate(table)).await?;
        }
        self.write_intents(true).await
    }

    /// Whether it has more unreplicated locks than its commit can verify. If so, [spill](Transaction::spill) after each
    /// statement: intents are not lost with a leaseholder.
    pub fn has_unverifiable_locks(&self) -> bool {
        self.state.lock().granted.has_overflowed()
    }

    pub(super) async fn write(&self, key: Bytes, value: Option<Bytes>, condition: Condition) -> Result<(), Error> {
        let is_full = self.buffer(key, value, condition)? > self.gateway.settings.write_buffer_bytes;
        if is_full { Box::pin(self.spill()).await } else { Ok(()) }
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
        let (bytes, limit) = (key.len() + value.map_or(0, <[u8]>::len), self.gateway.settings.max_write_bytes);
        if bytes > limit { Err(Error::TooLarge { bytes, limit }) } else { Ok(()) }
    }

    /// Makes intents of all that is buffered; of what a rewind or a savepoint may go back to as well, when it `may_go_back`. The
    /// buffer is emptied only when all are there: until then, a failure changes nothing but that some intents are known.
    pub(super) async fn write_intents(&self, may_go_back: bool) -> Result<(), Error> {
        let (mut batches, is_first, through, all_written) = {
            let mut state = self.state.lock();
            let state = &mut *state;
            let is_first = state.intents.is_empty();
            self.expect_intents(state);
            let batch_bytes = self.gateway.settings.write_batch_bytes;
            let batches =
                if may_go_back { state.buffer.to_spill(batch_bytes) } else { state.buffer.to_batches(batch_bytes) };
            (batches, is_first, state.meta.sequence, std::mem::replace(&mut state.all_written, false))
        };
        if is_first && let [first, _, ..] = &mut batches[..] {
            // Two who write the same keys meet at the least one, before each can have batches that the other waits for.
            self.send_writes(vec![first.remove(0)]).await?;
            batches.retain(|batch| !batch.is_empty());
        }
        try_join_all(batches.into_iter().map(|batch| self.send_writes(batch))).await?;
        let mut state = self.state.lock();
        let state = &mut *state;
        state.buffer.keys().for_each(|key| state.granted.forget(key));
        state.buffer.forget_through(through);
        state.spills += 1;
        state.all_written = all_written;
        Ok(())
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
                Request::from(RequestKind::PutRun(Box::new(PutRun { run, sequence, read_at, expects_absent })))
            }));
            self.keep_alive(&mut state);
            (requests, std::mem::replace(&mut state.all_written, false))
        };
        try_join_all(requests.into_iter().map(|request| self.send_writes(vec![request]))).await?;
        let mut state = self.state.lock();
        state.spills += 1;
        state.all_written = all_written;
        Ok(())
    }

    /// Sees to all that must be so before what is buffered is sent as intents.
    pub(super) fn expect_intents(&self, state: &mut super::State) {
        state.choose_anchor();
        let cap_bytes = self.gateway.settings.intent_span_bytes;
        state.buffer.keys().for_each(|key| state.intents.insert(point(key.clone()), cap_bytes));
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

impl super::State {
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
