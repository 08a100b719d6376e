//! One ordered keyspace on one store, behind a seam narrow enough to swap.
//!
//! ```text
//!   WriteBatch ──▶ Engine::write ──▶ (buffer, journal)   ──▶ Engine::sync ──▶ on stable storage
//!                       │
//!   Engine::snapshot ──▶ Reader ──▶ get / cursor        a consistent view, however long it is held
//!                          ▲
//!                       Overlay   pending writes on top of a reader, for the evaluation of one batch
//! ```
//!
//! Invariants, the same for every implementation, held by the same tests:
//!
//! - `batch_atomic`: a batch is seen whole or not at all, by readers and after a crash alike.
//! - `prefix_survives`: a crash loses a suffix of the written batches, never one that was synced, and never one
//!   before another that survives.
//! - A [`Reader`] sees every batch written before it was made and none written after.
//!
//! The engine knows nothing of versions, transactions or ranges.

mod batch;
mod buffered;
mod fjall_engine;
mod memory;
mod merged;
mod overlay;
mod pending;
mod run;
#[cfg(test)]
mod tests;
mod writer;

use bytes::Bytes;

use crate::live_index::LiveView;

pub use batch::{WriteBatch, WriteOp};
pub use buffered::BufferedEngine;
pub use fjall_engine::{FjallEngine, FjallOptions};
pub use memory::{CallOutcome, EngineCall, Interference, MemoryEngine};
pub use overlay::Overlay;
pub use run::{Run, RunVisitor, SortedBatch};
pub use writer::EngineWriter;
#[cfg(test)]
pub(crate) use writer::tests::Door;

/// Why storage did not do as asked.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The store failed. Nothing written since the last sync can be trusted to survive.
    #[error("the storage engine failed")]
    Storage(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// What is stored is not what was written.
    #[error("stored data is corrupt: {0}")]
    Corrupt(String),
    /// The store is whole, but not of a format that this program reads.
    #[error(
        "the store has format {found}, and this program reads none beyond {newest}: start the node with a newer build"
    )]
    NewerFormat {
        /// The store's.
        found: u32,
        /// The program's.
        newest: u32,
    },
}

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

    /// Gives up the files that hold nothing but keys in `[start, end)`, unread; an empty end is the end of the keyspace. What is left in
    /// the span may be anything that was ever written there, and is the caller's to delete, even after a crash. Readers that exist see
    /// no change.
    ///
    /// # Errors
    /// As [`Engine::write`].
    fn drop_tables(&self, _start: &[u8], _end: &[u8]) -> Result<(), EngineError> {
        Ok(())
    }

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

    /// Sets off the compactions that are due although nothing is written. To be called now and then, while there is room on the disk.
    ///
    /// # Errors
    /// As [`Engine::write`].
    fn compact_if_due(&self) -> Result<(), EngineError> {
        Ok(())
    }

    /// Makes everything written so far survive a loss of power. Blocks for as long as the disk takes.
    ///
    /// # Errors
    /// [`EngineError::Storage`]: what was written since the last sync may be lost.
    fn sync(&self) -> Result<(), EngineError>;

    /// Says whether the engine still works: what it does in the background may have failed since it was last written to.
    ///
    /// # Errors
    /// [`EngineError::Storage`] when it does not: it must be reopened.
    fn probe(&self) -> Result<(), EngineError> {
        Ok(())
    }

    /// Bytes the engine occupies on its disk, journals included.
    fn disk_bytes(&self) -> u64;
}

/// A consistent view of an [`Engine`].
pub trait Reader: Send + Sync {
    /// The value of a key.
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// A cursor over `[start, end)`, from the end when `reverse`. An empty `end` is the end of the keyspace.
    fn cursor(&self, start: &[u8], end: &[u8], reverse: bool) -> Box<dyn Cursor + '_>;

    /// The first of the entries whose keys begin with a prefix. REQUIRES: its last byte is below 0xff.
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    fn head(&self, prefix: &[u8]) -> Result<Head, EngineError> {
        Head::read(self, prefix)
    }

    /// The store's live-key index, if it has one.
    fn live_index(&self) -> Option<LiveView<'_>> {
        None
    }

    /// The keys in `[start, end)` for which it shows writes that the engine does not have. REQUIRES: `start < end`.
    fn pending_keys(&self, _start: &[u8], _end: &[u8]) -> Vec<Bytes> {
        Vec::new()
    }
}

/// What stands first under a prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The value of the key that is the prefix itself.
    pub own: Option<Bytes>,
    /// The first longer key, less the prefix, and its value.
    pub first: Option<(Bytes, Bytes)>,
}

impl Head {
    /// The prefix itself is asked for by its key instead of being met on the way: one that is often written and deleted has left many
    /// tombstones behind, and a log-structured merge tree steps over each of them.
    fn read(reader: &(impl Reader + ?Sized), prefix: &[u8]) -> Result<Head, EngineError> {
        let own = reader.get(prefix)?;
        let (start, end) = longer_keys(prefix);
        let mut cursor = reader.cursor(&start, &end, false);
        let first =
            cursor.advance()?.then(|| (Bytes::copy_from_slice(&cursor.key()[prefix.len()..]), cursor.value_bytes()));
        Ok(Head { own, first })
    }
}

/// The span of the keys that begin with a prefix, and go on.
fn longer_keys(prefix: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let mut end = prefix.to_vec();
    *end.last_mut().expect("a prefix is not empty") += 1;
    ([prefix, &[0]].concat(), end)
}

/// A walk over entries in order. It stands before the first entry until [`Cursor::advance`] is called.
pub trait Cursor: Send {
    /// Goes to the next entry; `false` when there is none.
    ///
    /// # Errors
    /// [`EngineError`] when the store cannot be read.
    fn advance(&mut self) -> Result<bool, EngineError>;

    /// The key of the present entry. REQUIRES: the last `advance` returned `true`.
    fn key(&self) -> &[u8];

    /// The value of the present entry. REQUIRES: the last `advance` returned `true`.
    fn value(&self) -> &[u8];

    /// The value of the present entry, to keep. REQUIRES: the last `advance` returned `true`.
    fn value_bytes(&self) -> Bytes {
        Bytes::copy_from_slice(self.value())
    }
}
