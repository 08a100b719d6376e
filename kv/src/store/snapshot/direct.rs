//! Receives a large snapshot for a replica without data, which is how ranges move to a node.
//!
//! There is nothing to keep until the switch, so the rows go straight into place as sorted runs, and are written once. Until the
//! last batch they are recorded as a [`Leftover`]: whoever gives the snapshot up, or restarts the store, clears them.
//!
//! Invariant: `partial_snapshot_recorded` (rows of an unfinished snapshot lie only in a span that a leftover names).

use std::sync::Arc;

use super::{InstallHost, RUN_BYTES, put_record};
use crate::descriptor::RangeDescriptor;
use crate::engine::{Engine, EngineError, WriteBatch};
use crate::keys;
use crate::mutation::{self, Mutant};
use crate::store::data::{self, Steps};
use crate::store::local::Leftover;

/// A run is this many times the size that is installed in one batch, and at most [`RUN_BYTES`].
const BATCHES_PER_RUN: usize = 8;

/// A snapshot whose rows are written as they arrive.
pub(super) struct DirectInstall {
    steps: Steps,
    descriptor: RangeDescriptor,
    run_bytes: usize,
    /// Entries under the range's ID. They would make the replica look initialized, so they come last.
    state: WriteBatch,
    rows: WriteBatch,
    rows_bytes: usize,
    span: Arc<ReservedSpan>,
}

/// Has the span cleared when it is dropped, unless the snapshot was switched to. Each write holds it, because a blocking write
/// outlives the future that is dropped, and must not land after the clearing.
struct ReservedSpan {
    host: Arc<dyn InstallHost>,
    range_id: u64,
}

impl Drop for ReservedSpan {
    fn drop(&mut self) {
        self.host.release(self.range_id);
    }
}

impl DirectInstall {
    /// REQUIRES: the host has reserved the span.
    pub fn new(steps: Steps, host: Arc<dyn InstallHost>, descriptor: RangeDescriptor, batch_bytes: usize) -> Self {
        DirectInstall {
            steps,
            span: Arc::new(ReservedSpan { host, range_id: descriptor.range_id }),
            descriptor,
            run_bytes: batch_bytes.saturating_mul(BATCHES_PER_RUN).min(RUN_BYTES),
            state: WriteBatch::new(),
            rows: WriteBatch::new(),
            rows_bytes: 0,
        }
    }

    /// Records the span as a leftover. Returns `false` if the span is not empty, as a free span always should be: what is there
    /// must not become the replica's, and goes when this is dropped. REQUIRES: it is called before anything is added.
    pub async fn begin(&self) -> Result<bool, EngineError> {
        let mut batch = WriteBatch::new();
        if !mutation::is(Mutant::PartialSnapshotUnrecorded) {
            Leftover { descriptor: self.descriptor.clone() }.save(&mut batch);
        }

        let spans = data::key_spans(&self.descriptor);
        let record = move |engine: &dyn Engine| {
            let is_empty = data::few_keys(&*engine.snapshot(), &spans)?.is_some_and(|keys| keys.is_empty());
            debug_assert!(is_empty, "partial_snapshot_recorded: a free span holds data: {spans:?}");
            engine.write(batch).map(|()| is_empty)
        };
        self.write(record).await
    }

    /// Takes the entries of a chunk.
    pub async fn add(&mut self, entries: WriteBatch) -> Result<(), EngineError> {
        // Engines make a file only of a run that holds nothing but rows.
        let mut records = WriteBatch::new();
        for op in entries.ops {
            if keys::decode_range_local(&op.key).is_some() {
                self.state.ops.push(op);
            } else if op.key.first() == Some(&keys::LOCAL) {
                records.ops.push(op);
            } else {
                self.rows_bytes += op.key.len() + op.value.as_ref().map_or(0, |value| value.len());
                self.rows.ops.push(op);
            }
        }

        if !records.is_empty() {
            self.write(move |engine| engine.write(records)).await?;
        }
        if self.rows_bytes >= self.run_bytes {
            self.flush().await?;
        }
        Ok(())
    }

    /// Writes the rows that are still in memory.
    pub async fn flush(&mut self) -> Result<(), EngineError> {
        self.rows_bytes = 0;
        let rows = std::mem::take(&mut self.rows);
        if rows.is_empty() {
            return Ok(());
        }
        self.write(move |engine| engine.ingest(&rows.sorted())).await
    }

    /// Makes the rows the replica's, in one batch with `batch`.
    pub async fn finish(mut self, replica_id: u64, mut batch: WriteBatch) -> Result<(), EngineError> {
        self.flush().await?;
        let range_id = self.descriptor.range_id;
        self.steps.clear(&[data::id_span(range_id)]).await?;

        batch.append(std::mem::take(&mut self.state));
        put_record(replica_id, &self.descriptor, &mut batch);
        Leftover::forget(range_id, &mut batch);
        self.write(move |engine| engine.write(batch)).await
    }

    async fn write<T: Send + 'static>(
        &self,
        write: impl FnOnce(&dyn Engine) -> Result<T, EngineError> + Send + 'static,
    ) -> Result<T, EngineError> {
        let span = self.span.clone();
        let holding_span = move |engine: &dyn Engine| {
            let _span = span;
            write(engine)
        };
        self.steps.run(holding_span).await
    }
}
