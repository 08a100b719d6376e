//! An engine on RocksDB.
//!
//! ```text
//!   <store>/version      names the engine, so that earlier releases refuse the directory
//!   <store>/SYNC_COUNT   the number of syncs that the journal must contain
//!   <store>/rocksdb/     RocksDB's files, all encrypted if the store is
//! ```
//!
//! Rows have a column family to themselves, so that the runs of a load are not rewritten with the applied positions that change beside
//! them. All families share one journal, RocksDB's write-ahead log. Each write reaches the operating system, but none is synced by
//! itself: the Raft log makes writes durable, and is truncated only below what [`Engine::sync`] has persisted.
//!
//! Recovery stops at the [journal's](journal) first damaged record, which gives `batch_atomic` and `prefix_survives`. An ingested file is durable
//! at once, so the journal is synced before it.
//!
//! No compaction filter removes versions, because replicas would then differ.

mod database;
mod garbage;
mod journal;
mod options;
mod reader;
mod sync_count;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use kv_encryption::StoreKey;
use kv_engine::{Engine, EngineError, EngineOptions, EngineStats, Reader, Run, RunSize, WriteBatch};
use kv_types::keys;
use rocksdb::{IngestExternalFileOptions, SstFileWriter, properties};

use self::database::{Database, Family};
use self::garbage::Reclaimer;
use self::reader::RocksReader;
use self::sync_count::SyncCount;

/// With so many files in level 0, runs go through the memtable and bulk writers wait. From 20 on, RocksDB slows all writers down.
const LEVEL0_FILES_MAX: u64 = 12;

/// Bulk writers also wait at a quarter of the debt at which RocksDB slows all writers down.
const PENDING_COMPACTION_BYTES_MAX: u64 = 16 << 30;

/// A batch of more writes keeps the next writer waiting for a millisecond and longer.
const PROMPT_WRITES_MAX: usize = 1_000;

/// Every read near a range tombstone pays for it, so smaller spans are left to be deleted key by key.
const RANGE_DELETION_BYTES_MIN: u64 = 1 << 20;

/// Opens the store in a directory, and creates it if there is none. With a key, all its files are encrypted.
///
/// # Errors
/// [`EngineError::Storage`] when the directory cannot be used, is in use, or has lost synced writes.
pub fn open(path: &Path, options: &EngineOptions, key: Option<&StoreKey>) -> Result<Box<dyn Engine>, EngineError> {
    Ok(Box::new(RocksEngine::open(path, options, key)?))
}

struct RocksEngine {
    reclaimer: Reclaimer,
    syncs: SyncCount,
    database: Arc<Database>,
    /// Numbers the files that are written for ingestion.
    ingestions: AtomicU64,
    /// The number of calls under way that keep other writers waiting.
    long_writers: AtomicUsize,
    /// Whether RocksDB was delaying or stopping writes when it was last asked.
    was_slow: AtomicBool,
}

impl RocksEngine {
    fn open(path: &Path, options: &EngineOptions, key: Option<&StoreKey>) -> Result<Self, EngineError> {
        let database = Arc::new(Database::open(path, options, key, |trial| SyncCount::open(trial).map(drop))?);
        let syncs = SyncCount::open(&database)?;
        database.mark_created().map_err(|error| database.io_error(&error))?;

        Ok(RocksEngine {
            reclaimer: Reclaimer::start(Arc::clone(&database)).map_err(|error| database.io_error(&error))?,
            syncs,
            database,
            ingestions: AtomicU64::new(0),
            long_writers: AtomicUsize::new(0),
            was_slow: AtomicBool::new(false),
        })
    }

    fn as_long_writer<T>(&self, work: impl FnOnce() -> T) -> T {
        self.long_writers.fetch_add(1, Ordering::SeqCst);
        let result = work();
        self.long_writers.fetch_sub(1, Ordering::SeqCst);
        result
    }

    fn note_slowdown(&self) {
        let is_set = |name| self.database.property(Family::Rows, name) > 0;
        let is_slow = is_set(properties::IS_WRITE_STOPPED) || is_set(properties::ACTUAL_DELAYED_WRITE_RATE);
        self.was_slow.store(is_slow, Ordering::Relaxed);
    }

    fn level0_files(&self, family: Family) -> u64 {
        self.database.property(family, properties::num_files_at_level(0))
    }

    fn is_worth_a_file(&self, run: &dyn Run) -> Result<bool, EngineError> {
        let Some((start, end)) = run.span() else { return Ok(false) };
        // Files in two families would not be one batch.
        if Family::of(&start) != Family::Rows || self.level0_files(Family::Rows) >= LEVEL0_FILES_MAX {
            return Ok(false);
        }

        Ok(match run.size() {
            RunSize::Small => false,
            RunSize::Medium => !self.snapshot().cursor(&start, &end, false).advance()?,
            RunSize::Large => true,
        })
    }

    /// Writes a run of rows into a table file. Returns `false` if it has a value that belongs in a blob file instead.
    fn write_file(&self, run: &dyn Run, path: &Path) -> Result<bool, EngineError> {
        let database = &*self.database;
        let mut file = SstFileWriter::create(&database.ingestion_options);
        file.open(path).map_err(|error| database.error(&error))?;

        let mut has_blob = false;
        run.try_for_each(&mut |key, value| {
            has_blob |= value.is_some_and(|value| value.len() as u64 >= options::BLOB_BYTES_MIN);
            let written = match value {
                _ if has_blob => Ok(()),
                Some(value) => file.put(key, value),
                None => file.delete(key),
            };
            written.map_err(|error| database.error(&error))
        })?;

        if !has_blob {
            file.finish().map_err(|error| database.error(&error))?;
        }
        Ok(!has_blob)
    }

    /// Links a table file into the tree of rows. Writers wait while memtables that overlap it are flushed.
    fn ingest_file(&self, path: &Path) -> Result<(), EngineError> {
        let database = &*self.database;
        self.sync()?;

        // Without any snapshot the file would get sequence number 0, and appear in snapshots that are taken meanwhile.
        let _snapshot = database.rocksdb.snapshot();
        let mut options = IngestExternalFileOptions::default();
        options.set_move_files(true);
        let rows = database.family(Family::Rows);
        self.as_long_writer(|| database.rocksdb.ingest_external_file_cf_opts(rows, &options, vec![path]))
            .map_err(|error| database.error(&error))
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide what the engine does")]
impl Engine for RocksEngine {
    fn snapshot(&self) -> Box<dyn Reader> {
        Box::new(RocksReader::new(Arc::clone(&self.database)))
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        if batch.is_empty() {
            return Ok(());
        }

        let database = &*self.database;
        let (system, rows) = (database.family(Family::System), database.family(Family::Rows));
        let mut writes = rocksdb::WriteBatch::with_capacity_bytes(batch.size_bytes() + 12 * batch.len());
        for op in &batch.ops {
            let family = if Family::of(&op.key) == Family::Rows { rows } else { system };
            match &op.value {
                Some(value) => writes.put_cf(family, &op.key, value),
                None => writes.delete_cf(family, &op.key),
            }
        }

        let commit = || database.rocksdb.write(writes);
        let written = if batch.len() > PROMPT_WRITES_MAX { self.as_long_writer(commit) } else { commit() };
        self.note_slowdown();
        written.map_err(|error| database.error(&error))
    }

    fn ingest(&self, run: &dyn Run) -> Result<(), EngineError> {
        if self.is_worth_a_file(run)? {
            let path = self.database.ingestion_path(self.ingestions.fetch_add(1, Ordering::Relaxed));
            if self.write_file(run, &path)? {
                return self.ingest_file(&path);
            }
            self.database.discard(&path)?;
        }
        self.write(run.to_batch())
    }

    /// Deleting the files themselves would take the data from open snapshots.
    fn drop_tables(&self, start: &[u8], end: &[u8]) -> Result<(), EngineError> {
        let database = &*self.database;
        for (family, start, end) in Family::split(start, if end.is_empty() { keys::MAX } else { end }) {
            let bytes = database.span_bytes(family, start, end);
            if bytes >= RANGE_DELETION_BYTES_MIN {
                let deleted = database.rocksdb.delete_range_cf(database.family(family), start, end);
                deleted.map_err(|error| database.error(&error))?;
                self.note_garbage(start, end, bytes);
            }
        }
        Ok(())
    }

    fn note_garbage(&self, start: &[u8], end: &[u8], bytes: u64) {
        if Family::of(start) == Family::Rows && start < end {
            self.reclaimer.note(start, end, bytes);
        }
    }

    /// A mere delay is not waited out: it can last for minutes, and writes go on meanwhile.
    fn is_behind(&self) -> bool {
        // After a failure nothing is flushed any more, and the write itself says so.
        self.database.property(Family::Rows, properties::IS_WRITE_STOPPED) > 0 && self.database.probe().is_ok()
    }

    fn has_backlog(&self) -> bool {
        Family::ALL.into_iter().any(|family| {
            let property = |name| self.database.property(family, name);
            self.level0_files(family) > LEVEL0_FILES_MAX
                || property(properties::NUM_IMMUTABLE_MEM_TABLE) >= options::MEMTABLES_MAX as u64 - 2
                || property(properties::ESTIMATE_PENDING_COMPACTION_BYTES) > PENDING_COMPACTION_BYTES_MAX
        })
    }

    fn is_prompt(&self) -> bool {
        self.long_writers.load(Ordering::SeqCst) == 0 && !self.was_slow.load(Ordering::Relaxed)
    }

    /// RocksDB starts its own compactions. Those of garbage run also on a full disk, which needs the space most.
    fn compact_if_due(&self, _has_room: bool) -> Result<(), EngineError> {
        self.reclaimer.tick();
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.syncs.sync(&self.database)
    }

    fn probe(&self) -> Result<(), EngineError> {
        self.note_slowdown();
        self.database.probe()
    }

    fn stats(&self) -> EngineStats {
        let database = &*self.database;
        let total = |name: &properties::PropName| -> u64 {
            Family::ALL.into_iter().map(|family| database.property(family, name)).sum()
        };
        EngineStats {
            disk_bytes: total(properties::LIVE_SST_FILES_SIZE) + database.blob_bytes(),
            files: (0..options::LEVELS).map(|level| total(&properties::num_files_at_level(level))).sum(),
            files_limit: 0,
            level0_runs: total(&properties::num_files_at_level(0)),
            pending_compaction_bytes: total(properties::ESTIMATE_PENDING_COMPACTION_BYTES),
            memtable_bytes: total(properties::SIZE_ALL_MEM_TABLES),
            cache_bytes: database.property(Family::Rows, properties::BLOCK_CACHE_USAGE),
        }
    }
}
