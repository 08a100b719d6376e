//! An engine whose calls, and those of its readers and cursors, are tracked.

use std::sync::Arc;

use bytes::Bytes;
use kv_engine::SpanSizes;

use super::calls::Operation;
use super::monitor::StallMonitor;
use crate::engine::{Cursor, Engine, EngineError, EngineStats, Head, Reader, Run, WriteBatch};

pub(crate) struct MonitoredEngine {
    pub inner: Arc<dyn Engine>,
    pub monitor: Arc<StallMonitor>,
    /// Writers poll [`Engine::is_behind`] instead of blocking.
    pub is_simulated: bool,
}

struct MonitoredReader {
    inner: Box<dyn Reader>,
    monitor: Arc<StallMonitor>,
}

struct MonitoredCursor<'a> {
    inner: Box<dyn Cursor + 'a>,
    monitor: &'a StallMonitor,
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide what the engine does")]
impl Engine for MonitoredEngine {
    fn snapshot(&self) -> Box<dyn Reader> {
        Box::new(MonitoredReader { inner: self.inner.snapshot(), monitor: Arc::clone(&self.monitor) })
    }

    fn is_behind(&self) -> bool {
        let is_behind = self.monitor.calls.track(Operation::EngineWrite, || self.inner.is_behind());
        if self.is_simulated {
            self.monitor.calls.record_poll(Operation::EngineWrite, is_behind);
        }
        is_behind
    }

    fn has_backlog(&self) -> bool {
        self.inner.has_backlog()
    }

    fn is_prompt(&self) -> bool {
        self.inner.is_prompt()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.monitor.calls.track(Operation::EngineWrite, || self.inner.write(batch))
    }

    fn ingest(&self, run: &dyn Run) -> Result<(), EngineError> {
        self.monitor.calls.track(Operation::EngineWrite, || self.inner.ingest(run))
    }

    fn drop_tables(&self, start: &[u8], end: &[u8]) -> Result<(), EngineError> {
        self.monitor.calls.track(Operation::EngineMaintenance, || self.inner.drop_tables(start, end))
    }

    fn compact_if_due(&self, has_room: bool) -> Result<(), EngineError> {
        self.monitor.calls.track(Operation::EngineMaintenance, || self.inner.compact_if_due(has_room))
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.monitor.calls.track(Operation::EngineMaintenance, || self.inner.sync())
    }

    fn probe(&self) -> Result<(), EngineError> {
        self.monitor.calls.track(Operation::EngineMaintenance, || self.inner.probe())
    }

    fn note_garbage(&self, start: &[u8], end: &[u8], bytes: u64) {
        self.inner.note_garbage(start, end, bytes);
    }

    fn stats(&self) -> EngineStats {
        self.inner.stats()
    }
}

impl Reader for MonitoredReader {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.monitor.calls.track(Operation::EngineRead, || self.inner.get(key))
    }

    fn head(&self, prefix: &[u8]) -> Result<Head, EngineError> {
        self.monitor.calls.track(Operation::EngineRead, || self.inner.head(prefix))
    }

    fn span_sizes(&self, start: &[u8], end: &[u8]) -> Result<SpanSizes<'_>, EngineError> {
        self.monitor.calls.track(Operation::EngineRead, || self.inner.span_sizes(start, end))
    }

    fn cursor(&self, start: &[u8], end: &[u8], reverse: bool) -> Box<dyn Cursor + '_> {
        let inner = self.monitor.calls.track(Operation::EngineRead, || self.inner.cursor(start, end, reverse));
        Box::new(MonitoredCursor { inner, monitor: &self.monitor })
    }
}

impl Cursor for MonitoredCursor<'_> {
    fn advance(&mut self) -> Result<bool, EngineError> {
        self.monitor.calls.track(Operation::EngineRead, || self.inner.advance())
    }

    fn key(&self) -> &[u8] {
        self.inner.key()
    }

    fn value(&self) -> &[u8] {
        self.inner.value()
    }

    fn value_bytes(&self) -> Bytes {
        self.inner.value_bytes()
    }
}
