//! Records what a replica holds just before it ingests a run.
//!
//! A command's runs are written before its applied index. A replica that crashes in between holds data beyond its index
//! until it applies the command again, so its checksum at that index has to be taken earlier.

use std::sync::Arc;

use kv::engine::{Engine, EngineError, EngineStats, MemoryEngine, Reader, Run, WriteBatch};
use kv::mvcc::key;

use super::sampling::ranges_of;
use crate::invariants::{ChecksumsBeforeRuns, replica_checksum};

/// A node's engine, which records into `checksums` before each ingestion.
pub(super) struct RecordingEngine {
    pub engine: Arc<MemoryEngine>,
    pub checksums: ChecksumsBeforeRuns,
}

impl RecordingEngine {
    /// Records the replica that contains this span of engine keys. A snapshot's run, which has local keys too, fits in none.
    fn record(&self, start: &[u8], end: &[u8]) {
        for state in ranges_of(&self.engine) {
            let (from, to) = key::span(&state.descriptor.start, &state.descriptor.end);
            // The last range has an empty end.
            let contains = &from[..] <= start && (to.is_empty() || (!end.is_empty() && end <= &to[..]));
            if let Some(position) = state.applied.last_applied.filter(|_| contains) {
                let replica = (state.descriptor.range_id, position.index);
                self.checksums.lock().entry(replica).or_insert_with(|| replica_checksum(&self.engine, &state));
            }
        }
    }
}

impl Engine for RecordingEngine {
    fn snapshot(&self) -> Box<dyn Reader> {
        self.engine.snapshot()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.engine.write(batch)
    }

    fn ingest(&self, run: &dyn Run) -> Result<(), EngineError> {
        if let Some((start, end)) = run.span() {
            self.record(&start, &end);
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
