//! A storage engine whose writes and syncs can be made to hang.

use std::sync::Arc;
use std::time::Duration;

use kv::engine::{Engine, EngineError, EngineStats, Reader, Run, WriteBatch};

use super::delay::Delay;

/// An engine that can be stalled. Reads keep working.
pub struct FaultyEngine {
    inner: Arc<dyn Engine>,
    delay: Delay,
}

impl FaultyEngine {
    /// Wraps an engine, without a fault.
    pub fn new(inner: Arc<dyn Engine>) -> Arc<Self> {
        Arc::new(FaultyEngine { inner, delay: Delay::default() })
    }

    /// Makes calls hang, or releases them.
    pub fn set_stalled(&self, is_stalled: bool) {
        self.delay.set(if is_stalled { Duration::MAX } else { Duration::ZERO });
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide what the engine does")]
impl Engine for FaultyEngine {
    fn has_backlog(&self) -> bool {
        self.inner.has_backlog()
    }

    fn is_prompt(&self) -> bool {
        self.delay.is_zero() && self.inner.is_prompt()
    }

    fn snapshot(&self) -> Box<dyn Reader> {
        self.inner.snapshot()
    }

    fn is_behind(&self) -> bool {
        self.inner.is_behind()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.delay.wait();
        self.inner.write(batch)
    }

    fn ingest(&self, run: &dyn Run) -> Result<(), EngineError> {
        self.delay.wait();
        self.inner.ingest(run)
    }

    fn drop_tables(&self, start: &[u8], end: &[u8]) -> Result<(), EngineError> {
        self.delay.wait();
        self.inner.drop_tables(start, end)
    }

    fn compact_if_due(&self, has_room: bool) -> Result<(), EngineError> {
        self.delay.wait();
        self.inner.compact_if_due(has_room)
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.delay.wait();
        self.inner.sync()
    }

    fn probe(&self) -> Result<(), EngineError> {
        self.delay.wait();
        self.inner.probe()
    }

    fn note_garbage(&self, start: &[u8], end: &[u8], bytes: u64) {
        self.inner.note_garbage(start, end, bytes);
    }

    fn stats(&self) -> EngineStats {
        self.inner.stats()
    }
}
