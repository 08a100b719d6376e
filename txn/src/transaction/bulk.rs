//! Bulk loads: rows of an index that nobody else can see yet, sorted a batch at a time, and ingested by the ranges.
//!
//! They are committed versions from the start. What makes them visible is the catalog entry that the same transaction
//! commits; if it rolls back, whoever owns the span clears it.
//!
//! Invariant (`load_precedes_writes`): loaded rows lie below every snapshot of their transaction, and reach the ranges before
//! its later intents. They have no sequence number, so nothing else orders them:
//!
//! ```text
//!   k is batched ─▶ its deletion becomes an intent ─▶ the batch is sent, and replaces the intent ─▶ k is back
//!   k is batched ─▶ it is deleted at snapshot 5 ─▶ the batch is sent at 7 ─▶ the commit takes k@7 for a conflict
//! ```

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use clock::Timestamp;
use kv_types::api::{BatchHeader, BatchResponse, Ingest, KvError, Request, RequestKind, TxnMeta};
use shortcuts::Shortcut;
use tokio::task::JoinHandle;

use super::Transaction;
use crate::gateway::Gateway;
use crate::mutation::{self, Mutant};
use crate::{BulkBatch, Error};

/// Rows on their way.
#[derive(Default)]
pub(super) struct Bulk {
    /// Whether anything is batched or in flight; read without the lock.
    busy: AtomicBool,
    /// The size of all batches so far, including backfills.
    sent_bytes: AtomicUsize,
    load: tokio::sync::Mutex<Load>,
    /// The number of the statement that has called [`Transaction::allow_rewind_of_loads`].
    rewindable_statement: parking_lot::Mutex<Option<u64>>,
}

#[derive(Default)]
struct Load {
    batch: BulkBatch,
    in_flight: VecDeque<JoinHandle<Result<BatchResponse, KvError>>>,
    /// The least and the greatest key on their way.
    bounds: Option<(Vec<u8>, Vec<u8>)>,
    /// The newest timestamp at which a range has stored rows.
    stored_at: Option<Timestamp>,
}

/// A run for each index: what lies between two of them is in use, and must not be latched.
fn into_runs(mut batch: BulkBatch) -> Vec<Request> {
    batch.sort();
    let (mut rows, mut runs) = (batch.iter().peekable(), Vec::new());
    while let Some(&(first, _)) = rows.peek() {
        let is_in_index = in_index_of(first);
        let is_of_run = |(key, _): &(&[u8], &[u8])| is_in_index(key);
        let mut last = None;
        let of_index = std::iter::from_fn(|| rows.next_if(is_of_run));
        let run = Ingest::of(of_index.filter(|(key, _)| last.replace(*key) != Some(key)));
        runs.extend(run.map(|run| RequestKind::Ingest(run).into()));
    }
    runs
}

/// Tells whether a key lies in the same index as this one; or in none, if that does.
pub(super) fn in_index_of(first: &[u8]) -> impl Fn(&[u8]) -> bool {
    let index = kv_types::keys::decode_index_prefix(first).map(|(.., rest)| &first[..first.len() - rest.len()]);
    move |key| match index {
        Some(prefix) => key.starts_with(prefix),
        None => kv_types::keys::decode_index_prefix(key).is_none(),
    }
}

const MAX_ATTEMPTS: u32 = 5;

impl Transaction {
    /// Writes rows that nobody else can see yet: no buffer, no intent, no undo. A key that is written twice keeps either value.
    ///
    /// Memory is bounded: the call waits when too many batches are on their way. Errors of a batch appear in a later call, at the
    /// latest in the commit. A statement that has loaded cannot be rewound, unless it has [allowed](Self::allow_rewind_of_loads) that.
    ///
    /// # Errors
    /// Any [`Error`].
    pub async fn put_invisible<'a>(&self, rows: impl IntoIterator<Item = (&'a [u8], &'a [u8])>) -> Result<(), Error> {
        {
            let mut state = self.state.lock();
            let is_rewindable = *self.bulk.rewindable_statement.lock() == Some(state.statement);
            state.statement_loaded |= !is_rewindable;
            state.cache.clear();
        }

        let mut load = self.bulk.load.lock().await;
        self.bulk.busy.store(true, Ordering::Release);
        for (key, value) in rows {
            tokio::task::coop::consume_budget().await;
            self.check_size(key, Some(value))?;
            assert!(self.local_table_of(key).is_none(), "local_or_replicated: a local table is loaded in the ranges");
            load.widen(key);
            load.batch.push(key, value);
            if Shortcut::IngestBatches.reached_if(load.batch.bytes() >= self.bulk_batch_bytes()) {
                self.send_batch(&mut load)?;
                while load.in_flight.len() >= self.gateway.settings.bulk_batches_in_flight.max(1) {
                    self.await_oldest(&mut load).await?;
                }
            }
        }
        Ok(())
    }

    /// Declares that the current statement loads only indexes that it has created itself, which a rewind abandons.
    pub fn allow_rewind_of_loads(&self) {
        let statement = self.state.lock().statement;
        *self.bulk.rewindable_statement.lock() = Some(statement);
    }

    /// Durably writes entries that were derived from this historical snapshot, at its timestamp. Keys with a version at or
    /// above that are left alone, so the call can be repeated, and transactions may write the same keys meanwhile.
    ///
    /// REQUIRES: no query reads the keys yet, and the cluster version is at least 5.
    ///
    /// # Errors
    /// Those of the ranges, after which some entries may be written.
    ///
    /// # Panics
    /// If the transaction is not historical.
    pub async fn backfill(&self, batch: BulkBatch) -> Result<(), Error> {
        assert!(self.historical, "backfill_is_online: a backfill's timestamp never moves");
        batch.iter().try_for_each(|(key, value)| {
            let (bytes, limit) = (key.len() + value.len(), self.gateway.settings.max_write_bytes);
            if bytes > limit { Err(Error::TooLarge { bytes, limit }) } else { Ok(()) }
        })?;
        if batch.is_empty() {
            return Ok(());
        }

        self.bulk.sent_bytes.fetch_add(batch.bytes(), Ordering::Relaxed);
        let meta = self.state.lock().meta.clone();
        let header = BatchHeader { backfill: true, ..self.gateway.header(Some(meta)) };
        let runs = self.gateway.tasks.blocking(|| into_runs(batch)).await;
        let response = self.traced(self.gateway.send(header, runs)).await?;
        let visible_at = &mut self.state.lock().visible_at;
        *visible_at = response.visible_at.max(*visible_at);
        Ok(())
    }

    /// Returns once every later transaction finds the backfilled entries, also at the followers of GLOBAL ranges.
    ///
    /// # Errors
    /// [`Error::Clock`].
    pub async fn finish_backfill(&self) -> Result<(), Error> {
        let visible_at = self.state.lock().visible_at;
        if let Some(visible_at) = visible_at.filter(|_| !mutation::is(Mutant::LoadBelowClosed)) {
            self.gateway.hlc.commit_wait(visible_at).await?;
        }
        Ok(())
    }

    /// The size of a batch of a bulk load, in bytes.
    pub fn bulk_batch_bytes(&self) -> usize {
        let sent_bytes = self.bulk.sent_bytes.load(Ordering::Relaxed);
        Shortcut::IngestBatches.page_bytes(self.gateway.settings.bulk_batch_bytes, sent_bytes)
    }

    /// Whether it has put or deleted a key in `[start, end)`, or has forgotten that it did not. What it has loaded does not count.
    pub fn may_have_written(&self, start: &[u8], end: &[u8]) -> bool {
        let root = self.root();
        let state = root.as_deref().unwrap_or(self).state.lock();
        let overlaps = |(from, to): (Bytes, Bytes)| from < end && start < to;
        state.buffer.has_any((start, end)) || state.intents.to_sorted().iter().map(kv_types::keys::bounds).any(overlaps)
    }

    /// Whether an earlier statement may still read. It would see what is loaded now.
    pub fn is_reading_on(&self) -> bool {
        let state = self.state.lock();
        state.reading_on > 0 || state.forks > 0 || state.has_suspended
    }

    /// Before a read of `key`, or of `[key, end)`, sees to it that the rows loaded there are there.
    pub(super) async fn flush_bulk_before_reading(&self, key: &Bytes, end: Option<&Bytes>) -> Result<(), Error> {
        if !self.bulk.busy.load(Ordering::Acquire) {
            return Ok(());
        }
        let overlaps = match &self.bulk.load.lock().await.bounds {
            Some((low, high)) => *key <= high[..] && end.map_or(*key >= low[..], |end| *end > low[..]),
            None => false,
        };
        if overlaps { self.finish_bulk().await } else { Ok(()) }
    }

    /// Sends what is left and waits for everything. A spill and a commit do so by themselves.
    ///
    /// # Errors
    /// As [`Transaction::put_invisible`].
    pub async fn finish_bulk(&self) -> Result<(), Error> {
        if self.bulk.busy.load(Ordering::Acquire) { Box::pin(self.await_bulk()).await } else { Ok(()) }
    }

    /// Panics if intents that are sent now could overtake loaded rows.
    pub(super) fn assert_loaded(&self) {
        assert!(
            !self.bulk.busy.load(Ordering::Acquire) || mutation::is(Mutant::SpillOvertakesLoad),
            "load_precedes_writes: intents are written while loaded rows are on their way"
        );
    }

    async fn await_bulk(&self) -> Result<(), Error> {
        let stored_at = {
            let mut load = self.bulk.load.lock().await;
            self.send_batch(&mut load)?;
            while !load.in_flight.is_empty() {
                self.await_oldest(&mut load).await?;
            }
            load.bounds = None;
            self.bulk.busy.store(false, Ordering::Release);
            load.stored_at
        };

        // A range may have stored rows later than it was asked to.
        if stored_at > Some(self.read_timestamp()) { self.catch_up().await } else { Ok(()) }
    }

    /// Puts the commit of a load above every timestamp that was closed before its last row was written. The rows may lie below one:
    ///
    /// ```text
    ///   begins at 5 ─▶ 10 is closed ─▶ a row is loaded at 5 ─▶ commits at 5 ─▶ a follower that lacks the row reads the table at 8
    /// ```
    pub(super) fn rise_above_closed(&self) {
        let mut state = self.state.lock();
        if state.loaded {
            let latest = Timestamp::new(self.gateway.hlc.interval().latest_ns, 1);
            let open = latest.minus(self.gateway.settings.closed_timestamp_lag);
            state.meta.write_timestamp = state.meta.write_timestamp.max(open);
            if let Some(visible_at) = state.visible_at.filter(|_| !mutation::is(Mutant::LoadBelowClosed)) {
                state.meta.write_timestamp = state.meta.write_timestamp.max(visible_at);
            }
        }
    }

    fn send_batch(&self, load: &mut Load) -> Result<(), Error> {
        let meta = {
            let mut state = self.state.lock();
            state.check_active()?;
            state.loaded = true;

            // An intent also conflicts with a version exactly at its snapshot.
            let loaded_at = state.meta.begin_timestamp.min(state.meta.read_timestamp).minus(Duration::from_nanos(1));
            TxnMeta { read_timestamp: loaded_at, write_timestamp: loaded_at, ..state.meta.clone() }
        };
        let batch = std::mem::take(&mut load.batch);
        if !batch.is_empty() {
            self.bulk.sent_bytes.fetch_add(batch.bytes(), Ordering::Relaxed);
            let gateway = self.gateway.clone();
            load.in_flight.push_back(self.gateway.tasks.spawn("bulk load", send(gateway, meta, batch)));
        }
        Ok(())
    }

    async fn await_oldest(&self, load: &mut Load) -> Result<(), Error> {
        // The batch stays listed during the wait: the transaction may outlive a statement that is canceled here.
        let Some(oldest) = load.in_flight.front_mut() else { return Ok(()) };
        let sent = oldest.await.map_err(|error| Error::Internal(format!("a bulk load was cut short: {error}")));
        load.in_flight.pop_front();

        match sent.and_then(|answer| answer.map_err(Error::from)) {
            Ok(response) => {
                load.stored_at = load.stored_at.max(Some(response.write_timestamp));
                self.state.lock().absorb(&response);
                Ok(())
            }
            Err(error) => {
                // Some rows are missing: the transaction must not commit what would make them visible.
                let failure = match &error {
                    Error::Ambiguous(message) => Error::from(KvError::unavailable(0, message.clone(), Vec::new())),
                    other => other.clone(),
                };
                self.state.lock().failure.get_or_insert(failure.clone());
                Err(failure)
            }
        }
    }
}

impl Load {
    fn widen(&mut self, key: &[u8]) {
        match &mut self.bounds {
            None => self.bounds = Some((key.to_vec(), key.to_vec())),
            Some((_, high)) if key > &high[..] => key.clone_into(high),
            Some((low, _)) if key < &low[..] => key.clone_into(low),
            Some(_) => {}
        }
    }
}

async fn send(gateway: Arc<Gateway>, mut meta: TxnMeta, batch: BulkBatch) -> Result<BatchResponse, KvError> {
    let batch = gateway.tasks.blocking(|| into_runs(batch)).await;
    for _ in 1..MAX_ATTEMPTS {
        match gateway.send(gateway.header(Some(meta.clone())), batch.clone()).await {
            // Nobody reads here, so the rows may lie as late as need be; the commit will lie above them.
            Err(KvError::WriteTooOld(detail) | KvError::CommitPushed(detail)) => {
                meta.write_timestamp = meta.write_timestamp.max(detail.actual);
                meta.read_timestamp = meta.write_timestamp;
            }
            Err(KvError::Ambiguous(_)) => {}
            answer => return answer,
        }
    }
    gateway.send(gateway.header(Some(meta)), batch).await
}
