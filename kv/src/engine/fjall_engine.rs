//! The engine of production: fjall, a log-structured merge tree in Rust.
//!
//! One fjall keyspace holds everything. Each write is flushed to the operating system, none is synced by itself:
//! the Raft log is what makes writes durable, and it is purged only below what [`Engine::sync`] has persisted.
//!
//! Commits are serialised by fjall's journal lock, which fjall holds over a sync, too. [`Engine::sync`] therefore syncs the
//! journal by itself before it asks fjall to, and leaves next to nothing to be written under the lock:
//!
//! ```text
//!   writers   w w w w w w w w w w w w w . w w w w
//!   sync          [ journal, no lock ][lock]           the lock is held for what was written meanwhile
//! ```
//!
//! One writer gets through three times as much beside syncs for it, sixteen as much as without (`cargo bench -p kv --bench stalls`).
//!
//! A large value is kept apart from its key: otherwise whoever looks for a key beside it reads it, from the file each time, since the
//! cache takes no block of its size.
//!
//! An I/O error, even in a background flush or compaction, poisons the database for good: each later write fails until it is opened
//! anew, and one that finds four sealed memtables waits for a flush that never comes. Hence [`Engine::probe`].

use std::fs::File;
use std::ops::{Bound, RangeBounds};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bytes::Bytes;
use fjall::compaction::Leveled;
use fjall::{
    AbstractTree, Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, PersistMode, Readable, Snapshot,
    UserKey, UserValue,
};

use super::{Cursor, Engine, EngineError, Reader, WriteBatch};

/// Values of at least this many bytes are shared with fjall's block or memtable instead of copied.
const SHARE_FROM_BYTES: usize = 4096;

/// Values of at least this many bytes are kept apart from their keys. Elsewhere an entry's block is read whole by whoever looks for
/// a key next to it, each time where it is too large for the cache. A store keeps what it was made with.
const APART_FROM_BYTES: u32 = 1 << 20;

/// With so many memtables to be written out, fjall has writers wait.
const SEALED_MEMTABLES_MAX: usize = 4;

/// How large a table grows: so small that most of a range lies in tables of its own. A store keeps what it was made with.
const TABLE_BYTES: u64 = 16 << 20;

/// A smaller batch is not worth a file, and the flush that comes with it.
const INGESTED_BYTES_MIN: usize = 1 << 20;

/// With so many runs that wait for compaction none is added: from 20 on, fjall slows all writers down.
const WAITING_RUNS_MAX: usize = 12;

/// From so many runs on, fjall merges them into the level below.
const COMPACTED_RUNS_MIN: usize = 4;

/// A batch of more writes keeps the next writer waiting for a millisecond and longer.
const PROMPT_WRITES_MAX: usize = 1_000;

/// A key below all that are used, written to make fjall flush.
const FLUSH_KEY: &[u8] = b"\x00";

/// How much fjall may use.
#[derive(Clone, Copy, Debug)]
pub struct FjallOptions {
    /// Block cache, in bytes. Blocks are not compressed, so one that it lacks is only copied from the operating system's.
    pub cache_bytes: u64,
    /// Memtable size at which it is written out, in bytes. Five may be in memory at once: one being written to, and four that wait.
    /// A store keeps what it was made with.
    pub memtable_bytes: u64,
    /// Threads for flushes and compactions; at least 1. The first of several only flushes, and spins for as long as a compaction waits
    /// for one of the others: so there should be more of those than compactions run at once.
    pub worker_threads: usize,
}

impl Default for FjallOptions {
    fn default() -> Self {
        FjallOptions { cache_bytes: 64 << 20, memtable_bytes: 16 << 20, worker_threads: 4 }
    }
}

/// See the module.
pub struct FjallEngine {
    // Fields drop in order: the keyspace before its database.
    keyspace: Keyspace,
    database: Database,
    path: PathBuf,
    /// How many are at something that holds the journal's lock for long.
    long_writers: AtomicUsize,
    /// Tables were dropped whose files a reader of that moment may have kept.
    has_dropped: AtomicBool,
}

impl FjallEngine {
    /// Opens the store in a directory, creating it if there is none.
    ///
    /// # Errors
    /// [`EngineError::Storage`] when the directory cannot be used, is in use, or what it holds cannot be recovered.
    pub fn open(path: &Path, options: FjallOptions) -> Result<Self, EngineError> {
        let database = Database::builder(path)
            .cache_size(options.cache_bytes)
            .worker_threads(options.worker_threads.max(1))
            .open()
            .map_err(storage)?;
        let apart = KvSeparationOptions::default().separation_threshold(APART_FROM_BYTES);
        let settings = || {
            let settings = KeyspaceCreateOptions::default().max_memtable_size(options.memtable_bytes);
            let settings =
                settings.compaction_strategy(Arc::new(Leveled::default().with_table_target_size(TABLE_BYTES)));
            settings.with_kv_separation(Some(apart.clone()))
        };
        let keyspace = database.keyspace("meridian", settings).map_err(storage)?;
        Ok(FjallEngine { keyspace, database, path: path.to_owned(), long_writers: 0.into(), has_dropped: false.into() })
    }

    /// Does what has writers wait.
    fn at_length<T>(&self, work: impl FnOnce() -> T) -> T {
        self.long_writers.fetch_add(1, Ordering::SeqCst);
        let done = work();
        self.long_writers.fetch_sub(1, Ordering::SeqCst);
        done
    }

    /// Writes a batch into tables of its own. All that was written before is flushed first, and writers wait for that.
    fn write_run(&self, batch: &WriteBatch) -> fjall::Result<()> {
        // A poisoned database would take it.
        self.database.persist(PersistMode::Buffer)?;
        self.at_length(|| {
            let mut run = self.keyspace.start_ingestion()?;
            for op in last_of_each(batch) {
                match &op.value {
                    Some(value) => run.write(&op.key[..], &value[..])?,
                    None => run.write_tombstone(&op.key[..])?,
                }
            }
            run.finish()
        })
    }

    /// Seals the memtable, even an empty one, to be written out in the background.
    fn flush(&self) -> Result<(), EngineError> {
        self.keyspace.insert(FLUSH_KEY, []).map_err(storage)?;
        self.keyspace.rotate_memtable().map(drop).map_err(storage)
    }

    /// Syncs what the journal holds so far, without fjall's lock. Only a head start: what fails here is found again by
    /// fjall's own sync, which the kernel tells of every error since its file was opened. Sealed journals were synced as they
    /// were sealed.
    #[allow(clippy::disallowed_methods, reason = "fjall's own files, which are behind the engine's seam")]
    fn sync_ahead(&self) {
        let Ok(entries) = std::fs::read_dir(&self.path) else { return };
        let number = |path: &PathBuf| -> Option<u64> {
            let is_journal = path.extension().is_some_and(|extension| extension == "jnl");
            path.file_stem().filter(|_| is_journal)?.to_str()?.parse().ok()
        };
        let journals = entries.flatten().filter_map(|entry| Some((number(&entry.path())?, entry.path())));
        if let Some(journal) = journals.max().and_then(|(_, path)| File::open(path).ok()) {
            let _ = journal.sync_data();
        }
    }
}

fn storage(error: fjall::Error) -> EngineError {
    EngineError::Storage(Box::new(error))
}

impl Engine for FjallEngine {
    fn snapshot(&self) -> Box<dyn Reader> {
        Box::new(FjallReader { snapshot: self.database.snapshot(), keyspace: self.keyspace.clone() })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        let mut writes = self.database.batch().durability(Some(PersistMode::Buffer));
        for op in &last_of_each(&batch) {
            match &op.value {
                Some(value) => writes.insert(&self.keyspace, &op.key[..], &value[..]),
                None => writes.remove(&self.keyspace, &op.key[..]),
            }
        }
        match batch.len() > PROMPT_WRITES_MAX {
            true => self.at_length(|| writes.commit()),
            false => writes.commit(),
        }
        .map_err(storage)
    }

    fn ingest(&self, batch: WriteBatch) -> Result<(), EngineError> {
        if batch.size_bytes() < INGESTED_BYTES_MIN || self.keyspace.tree.l0_run_count() >= WAITING_RUNS_MAX {
            return self.write(batch);
        }
        self.write_run(&batch).map_err(storage)
    }

    fn drop_tables(&self, start: &[u8], end: &[u8]) -> Result<(), EngineError> {
        let span = (Bound::Included(start), if end.is_empty() { Bound::Unbounded } else { Bound::Excluded(end) });
        let (tree, is_inside) = (&self.keyspace.tree, |key: &[u8]| RangeBounds::<[u8]>::contains(&span, key));
        let is_any_inside = tree.current_version().iter_tables().any(|table| {
            let keys = &table.metadata.key_range;
            is_inside(keys.min()) && is_inside(keys.max())
        });
        if !is_any_inside {
            return Ok(());
        }
        // At its start fjall replays the journal from the newest write that a table has. Were that table dropped, its keys would return.
        let mut newest = WriteBatch::new();
        newest.put(FLUSH_KEY, Bytes::new());
        self.write_run(&newest).map_err(storage)?;
        tree.drop_range::<&[u8], _>(span).map_err(|error| storage(error.into()))?;
        // Files that no reader needs are deleted when a memtable is next sealed, which on a quiet node takes hours.
        self.has_dropped.store(true, Ordering::SeqCst);
        self.flush()
    }

    fn is_behind(&self) -> bool {
        let waits = self.keyspace.sealed_memtable_count() >= SEALED_MEMTABLES_MAX;
        // Once poisoned, nothing is flushed any more: the write itself says so.
        waits && self.probe().is_ok()
    }

    fn is_prompt(&self) -> bool {
        // fjall syncs under its lock when it begins another journal, which it does as it flushes a memtable.
        self.long_writers.load(Ordering::SeqCst) == 0
            && self.keyspace.sealed_memtable_count() == 0
            && self.keyspace.tree.l0_run_count() < WAITING_RUNS_MAX
    }

    fn compact_if_due(&self) -> Result<(), EngineError> {
        let is_idle = self.database.active_compactions() == 0 && self.keyspace.sealed_memtable_count() == 0;
        // fjall looks for work only after a flush: what came in during the last compaction of a load would stay as it is.
        let is_due = || {
            self.has_dropped.swap(false, Ordering::SeqCst) || self.keyspace.tree.l0_run_count() >= COMPACTED_RUNS_MIN
        };
        if is_idle && is_due() { self.flush() } else { Ok(()) }
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.at_length(|| {
            self.sync_ahead();
            self.database.persist(PersistMode::SyncData).map_err(storage)
        })
    }

    fn probe(&self) -> Result<(), EngineError> {
        // Nothing is left to flush after a write: this only asks whether fjall is poisoned.
        self.database.persist(PersistMode::Buffer).map_err(storage)
    }

    fn disk_bytes(&self) -> u64 {
        self.database.disk_space().unwrap_or(0)
    }
}

/// The last write to each key. All writes of a batch share one sequence number in fjall, where the order of
/// two writes to one key would be lost.
fn last_of_each(batch: &WriteBatch) -> Vec<&super::WriteOp> {
    // The sort is stable, and quick where most is in order already.
    let mut ops: Vec<_> = batch.ops.iter().rev().collect();
    ops.sort_by(|one, other| one.key.cmp(&other.key));
    ops.dedup_by(|one, other| one.key == other.key);
    ops
}

struct FjallReader {
    snapshot: Snapshot,
    keyspace: Keyspace,
}

impl Reader for FjallReader {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.snapshot.get(&self.keyspace, key).map_err(storage)?.map(|value| to_bytes(&value)))
    }

    fn cursor(&self, start: &[u8], end: &[u8], reverse: bool) -> Box<dyn Cursor + '_> {
        let entries = if end.is_empty() {
            Some(self.snapshot.range(&self.keyspace, start..))
        } else if start < end {
            Some(self.snapshot.range(&self.keyspace, start..end))
        } else {
            None
        };
        Box::new(FjallCursor { entries, reverse, entry: None })
    }
}

struct FjallCursor {
    entries: Option<fjall::Iter>,
    reverse: bool,
    entry: Option<(UserKey, UserValue)>,
}

impl FjallCursor {
    fn entry(&self) -> &(UserKey, UserValue) {
        self.entry.as_ref().expect("a cursor is read only where it stands on an entry")
    }
}

impl Cursor for FjallCursor {
    fn advance(&mut self) -> Result<bool, EngineError> {
        let next = match (&mut self.entries, self.reverse) {
            (Some(entries), false) => entries.next(),
            (Some(entries), true) => entries.next_back(),
            (None, _) => None,
        };
        self.entry = next.map(fjall::Guard::into_inner).transpose().map_err(storage)?;
        Ok(self.entry.is_some())
    }

    fn key(&self) -> &[u8] {
        &self.entry().0
    }

    fn value(&self) -> &[u8] {
        &self.entry().1
    }

    fn value_bytes(&self) -> Bytes {
        to_bytes(&self.entry().1)
    }
}

fn to_bytes(value: &UserValue) -> Bytes {
    if value.len() < SHARE_FROM_BYTES { Bytes::copy_from_slice(value) } else { Bytes::from_owner(value.clone()) }
}
