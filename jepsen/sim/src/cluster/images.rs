//! Copies of a node's store, and restoring them.

use std::sync::Arc;

use kv::engine::MemoryEngine;
use raft_groups::disk::SimDir;

use super::SimCluster;

impl SimCluster {
    /// A copy of a node's log and engine, as a snapshot of its volume would be.
    pub(crate) fn image(&self, index: usize) -> (SimDir, MemoryEngine) {
        let slots = self.shared.slots.lock();
        (slots[index].log.copy(), slots[index].engine.crash(usize::MAX))
    }

    /// Replaces the log and engine of a node that is down.
    pub(crate) fn restore(&self, index: usize, log: SimDir, engine: MemoryEngine) {
        let mut slots = self.shared.slots.lock();
        slots[index].log = log;
        slots[index].engine = Arc::new(engine);
    }
}
