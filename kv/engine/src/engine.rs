//! The interface through which a store is written and maintained.

use crate::{EngineError, Reader, Run, WriteBatch};

/// An ordered map from byte strings to byte strings.
pub trait Engine: Send + Sync + 'static {
    /// A consistent view of everything written so far. Cheap; but what it sees cannot be reclaimed while it lives.
    fn snapshot(&self) -> Box<dyn Reader>;

    /// Applies the batch atomically. Until the next sync it may be lost with the process.
    ///
    /// # Errors
    /// [`EngineError::Storage`]; whether the batch took effect is then unknown, and the store must be reopened.
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError>;

    /// Writes a run as [`Engine::write`] does a batch, into a file of its own where the engine can: past its journal and its memory.
    /// For that it must be large, and hold nothing but the rows of tables.
    ///
    /// # Errors
    /// As [`Engine::write`].
    fn ingest(&self, run: &dyn Run) -> Result<(), EngineError> {
        self.write(run.to_batch())
    }

    /// Deletes the bulk of `[start, end)` without reading it, by dropping files or with a range tombstone; an empty end is the end of the
    /// keyspace. What is left in the span may be anything that was ever written there, and is the caller's to delete, even after a
    /// crash. Readers that exist see no change.
    ///
    /// # Errors
    /// As [`Engine::write`].
    fn drop_tables(&self, _start: &[u8], _end: &[u8]) -> Result<(), EngineError> {
        Ok(())
    }

    /// Reports that earlier writes have deleted about `bytes` of keys and values in `[start, end)`. The engine may later
    /// compact the span to return their disk space. Never blocks.
    fn note_garbage(&self, _start: &[u8], _end: &[u8], _bytes: u64) {}

    /// Whether a write would have to wait for what the engine does in the background: whoever holds a lock while he writes asks
    /// first. Blocks for as long as a sync takes.
    fn is_behind(&self) -> bool {
        false
    }

    /// Whether flushes or compactions are so far behind that more bulk writes would soon slow every writer down. Never blocks.
    fn has_backlog(&self) -> bool {
        false
    }

    /// Whether a small write would be through at once, so that it is not worth a thread that may block. Never blocks itself.
    fn is_prompt(&self) -> bool {
        false
    }

    /// Sets off the compactions that are due although nothing is written. To be called about once a second. Unless the disk
    /// `has_room`, it starts only those that return space and that the engine survives if they run out of it.
    ///
    /// # Errors
    /// As [`Engine::write`].
    fn compact_if_due(&self, _has_room: bool) -> Result<(), EngineError> {
        Ok(())
    }

    /// Makes everything written so far survive a loss of power. Blocks for as long as the disk takes.
    ///
    /// # Errors
    /// [`EngineError::Storage`]: what was written since the last sync may be lost.
    fn sync(&self) -> Result<(), EngineError>;

    /// Says whether the engine still works: what it does in the background may have failed since it was last written to. To be called
    /// about once a second, also while the disk is full.
    ///
    /// # Errors
    /// [`EngineError::Storage`] when it does not: it must be reopened.
    fn probe(&self) -> Result<(), EngineError> {
        Ok(())
    }

    /// Figures for monitoring. It may block.
    fn stats(&self) -> EngineStats {
        EngineStats::default()
    }
}

/// The resources that an engine on disk may use.
#[derive(Clone, Copy, Debug)]
pub struct EngineOptions {
    /// The size of the block cache.
    pub cache_bytes: u64,
    /// The size at which a memtable is flushed. About five times as much may be in memory at once.
    pub memtable_bytes: u64,
    /// How many table and blob files stay open; at least 10.
    pub open_files: usize,
}

impl Default for EngineOptions {
    fn default() -> Self {
        EngineOptions { cache_bytes: 64 << 20, memtable_bytes: 16 << 20, open_files: 900 }
    }
}

/// The state of an engine. A figure that the engine does not track is 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EngineStats {
    /// The size of its table and blob files. With fjall, also of its journals.
    pub disk_bytes: u64,
    /// The number of table files.
    pub files: u64,
    /// The number of table files beyond which compactions noticeably delay reads.
    pub files_limit: u64,
    /// The sorted runs that wait for their first compaction. A read may have to search each of them.
    pub level0_runs: u64,
    /// An estimate of the bytes that compactions have yet to rewrite.
    pub pending_compaction_bytes: u64,
    /// The memory held by memtables.
    pub memtable_bytes: u64,
    /// The memory held by the block cache.
    pub cache_bytes: u64,
}
