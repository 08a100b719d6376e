//! A wrapper around a node's engine that records what checkers cannot find in the store later.

use std::sync::Arc;

use kv::engine::{Engine, EngineError, EngineStats, MemoryEngine, Overlay, Reader, Run, WriteBatch, WriteOp};
use kv::mvcc::key;
use parking_lot::Mutex;

use super::SimCluster;
use super::sampling::ranges_of;
use crate::invariants::{ChecksumsBeforeRuns, replica_checksum};

/// Every write to a node's engine, over all its lives and disks.
pub(crate) type WriteHistory = Arc<Mutex<Vec<WriteOp>>>;

impl SimCluster {
    /// Returns `None` unless the setting `keeps_write_history` is on.
    pub(crate) fn write_history(&self, index: usize) -> Option<WriteHistory> {
        self.shared.slots.lock()[index].history.clone()
    }
}

pub(super) struct RecordingEngine {
    pub engine: Arc<MemoryEngine>,
    pub checksums: ChecksumsBeforeRuns,
    pub history: Option<WriteHistory>,
}

impl RecordingEngine {
    /// Records the checksums of the replica that contains this run, unless it is still installing a snapshot.
    ///
    /// A command's runs are written before its applied index, so a crash in between leaves data beyond that index.
    /// The checksum with the run is computed in advance, because the ingestion may take effect and still fail.
    fn record_checksums(&self, run: &dyn Run) {
        let Some((start, end)) = run.span() else { return };
        for state in ranges_of(&self.engine) {
            let (from, to) = key::span(&state.descriptor.start, &state.descriptor.end);
            // The last range has an empty end.
            let contains = from[..] <= start[..] && (to.is_empty() || (!end.is_empty() && end[..] <= to[..]));
            let Some(position) = state.applied.last_applied.filter(|_| contains) else { continue };

            let reader = self.engine.snapshot();
            let mut with_run = Overlay::new(&*reader);
            with_run.write_run(run);
            let (before, after) = (replica_checksum(&*reader, &state), replica_checksum(&with_run, &state));
            self.checksums.record((state.descriptor.range_id, position.index), before, after);
        }
    }
}

impl Engine for RecordingEngine {
    fn snapshot(&self) -> Box<dyn Reader> {
        self.engine.snapshot()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        if let Some(history) = &self.history {
            history.lock().extend_from_slice(&batch.ops);
        }
        self.engine.write(batch)
    }

    fn ingest(&self, run: &dyn Run) -> Result<(), EngineError> {
        self.record_checksums(run);
        if let Some(history) = &self.history {
            history.lock().extend(run.to_batch().ops);
        }
        self.engine.ingest(run)
    }

    fn is_behind(&self) -> bool {
        self.engine.is_behind()
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.engine.sync()
    }

    fn probe(&self) -> Result<(), EngineError> {
        self.engine.probe()
    }

    fn stats(&self) -> EngineStats {
        self.engine.stats()
    }
}
