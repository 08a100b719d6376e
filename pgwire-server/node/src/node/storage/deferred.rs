//! An engine whose files may not exist yet.
//!
//! Until an upgrade is finalized, the previous release must be able to open every store, also that of a node which has just joined.
//! A new node learns the cluster's version only as it joins, so its store reads as empty until then.

use std::sync::{Arc, OnceLock};

use kv::engine::MemoryEngine;
use kv::node::CreateStore;
use kv_engine::{Engine, EngineError, EngineKind, EngineStats, Reader, Run, WriteBatch};

use super::options::{EngineOpener, NEW_FORMATS_SINCE};

pub(super) struct DeferredEngine(Arc<Slot>);

struct Slot {
    engine: OnceLock<Box<dyn Engine>>,
    opener: EngineOpener,
    /// The engine of the files that were there at the start.
    found: Option<EngineKind>,
}

impl DeferredEngine {
    pub fn open(opener: EngineOpener, found: Option<EngineKind>) -> Result<Self, EngineError> {
        let engine = found.map(|kind| opener.open(kind)).transpose()?.map_or_else(OnceLock::new, OnceLock::from);
        Ok(DeferredEngine(Arc::new(Slot { engine, opener, found })))
    }

    /// The function by which the node has the files created. It does not keep the engine open.
    pub fn creator(&self) -> CreateStore {
        let slot = Arc::downgrade(&self.0);
        Box::new(move |version| {
            let Some(slot) = slot.upgrade() else { return Ok(()) };
            match slot.found {
                None => slot.opener.create(version).map(|engine| drop(slot.engine.set(engine))),
                // An earlier run created the files, and ended before it stored its identity.
                Some(EngineKind::RocksDb) if version < NEW_FORMATS_SINCE => Err(slot.opener.too_old(version)),
                Some(_) => Ok(()),
            }
        })
    }

    fn get(&self) -> Option<&dyn Engine> {
        self.0.engine.get().map(Box::as_ref)
    }

    fn created(&self) -> Result<&dyn Engine, EngineError> {
        self.get().ok_or_else(|| EngineError::unusable(&self.0.opener.path, "it belongs to no cluster yet"))
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide what the engine does")]
impl Engine for DeferredEngine {
    fn snapshot(&self) -> Box<dyn Reader> {
        self.get().map_or_else(|| MemoryEngine::new().snapshot(), Engine::snapshot)
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.created()?.write(batch)
    }

    fn ingest(&self, run: &dyn Run) -> Result<(), EngineError> {
        self.created()?.ingest(run)
    }

    fn drop_tables(&self, start: &[u8], end: &[u8]) -> Result<(), EngineError> {
        self.created()?.drop_tables(start, end)
    }

    fn note_garbage(&self, start: &[u8], end: &[u8], bytes: u64) {
        self.get().into_iter().for_each(|engine| engine.note_garbage(start, end, bytes));
    }

    fn is_behind(&self) -> bool {
        self.get().is_some_and(Engine::is_behind)
    }

    fn has_backlog(&self) -> bool {
        self.get().is_some_and(Engine::has_backlog)
    }

    fn is_prompt(&self) -> bool {
        self.get().is_some_and(Engine::is_prompt)
    }

    fn compact_if_due(&self, has_room: bool) -> Result<(), EngineError> {
        self.get().map_or(Ok(()), |engine| engine.compact_if_due(has_room))
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.get().map_or(Ok(()), Engine::sync)
    }

    fn probe(&self) -> Result<(), EngineError> {
        self.get().map_or(Ok(()), Engine::probe)
    }

    fn stats(&self) -> EngineStats {
        self.get().map(Engine::stats).unwrap_or_default()
    }
}
