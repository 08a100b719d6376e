//! An engine on fjall, a log-structured merge tree in Rust.
//!
//! Each write is flushed to the operating system, none is synced by itself: the Raft log is what makes writes durable, and it is purged
//! only below what [`Engine::sync`] has persisted.
//!
//! The rows of tables have a fjall keyspace, that is a tree, to themselves, and all lower keys another; the two share a journal. In one
//! tree, each flush would reach from some range's applied position up to the newest rows, and a load would have all that lies between
//! rewritten every few mebibytes. Apart, the sorted runs of a load go to the last level as they are.
//!
//! fjall flushes each tree by itself, and replays to it what the journal has beyond the newest write in its tables. Two rules keep
//! `batch_atomic` and `prefix_survives` over that:
//!
//! - The journal is synced before a memtable is sealed, with no write in between. Otherwise a loss of power could spare an applied
//!   position, and take the rows that it speaks of. So memtables are sealed here, never by fjall.
//! - Before keys are deleted past the journal, by a run or with their tables, the tree gets a write to [`SENTINEL_KEY`], which is never
//!   deleted. Otherwise its newest writes could be compacted away or dropped, and the journal would bring those keys back.
//!
//! A memtable that would end with nothing but deletions gets that write too, or fjall would keep its journal for ever. Other memtables do
//! not: the sentinel is the lowest key, so its table overlaps all earlier ones, and has them rewritten.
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
//!
//! fjall does not know how much of its journal was synced. [`syncer`] records that, and [`recovery`] checks it at the next start.

mod blob_names;
mod error;
mod journal;
mod landmarks;
mod layout;
mod manifests;
mod reader;
mod recovery;
mod sync_record;
mod syncer;
#[cfg(test)]
mod tests;

use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use fjall::{AbstractTree, CompressionType, Database, Keyspace, PersistMode, Snapshot};
use kv_engine::{Engine, EngineError, EngineStats, Reader, Run, RunSize, WriteBatch, WriteOp};
use parking_lot::{Mutex, MutexGuard};

use self::blob_names::BlobNames;
use self::error::Fault;
pub use self::layout::Layout;
use self::reader::{FjallReader, SENTINEL_KEY, Trees, is_row};
use self::syncer::JournalSyncer;

/// What fjall calls the trees. A store that was made with only the first keeps everything there.
const SYSTEM_TREE: &str = "meridian";
const ROWS_TREE: &str = "rows";

/// With so many memtables to be written out, fjall has writers wait.
const SEALED_MEMTABLES_MAX: usize = 4;

/// With so many runs that wait for compaction none is added: from 20 on, fjall slows all writers down.
const WAITING_RUNS_MAX: usize = 12;

/// From so many runs on, fjall merges them into the level below.
const COMPACTED_RUNS_MIN: usize = 4;

/// A batch of more writes keeps the next writer waiting for a millisecond and longer.
const PROMPT_WRITES_MAX: usize = 1_000;

/// A compaction stops all reads for a time that is quadratic in the number of tables: over half a second with so many.
const TABLES_MAX: u64 = 4_096;

/// How much fjall may use.
#[derive(Clone, Copy, Debug)]
pub struct FjallOptions {
    /// How a new store's files are written.
    pub layout: Layout,
    /// Block cache, in bytes. A block that it lacks usually comes from the operating system's cache.
    pub cache_bytes: u64,
    /// The size of the memtables of both trees together at which they are written out, in bytes. Five times as much may be in memory at
    /// once: what is being written to, and four that wait.
    pub memtable_bytes: u64,
    /// Threads for flushes and compactions; at least 1. The first of several only flushes, and spins for as long as a compaction waits
    /// for one of the others: so there should be more of those than compactions run at once.
    pub worker_threads: usize,
    /// How many table and blob files stay open; at least 10.
    pub cached_files: usize,
}

impl Default for FjallOptions {
    fn default() -> Self {
        FjallOptions {
            layout: Layout::Plain,
            cache_bytes: 64 << 20,
            memtable_bytes: 16 << 20,
            worker_threads: 4,
            cached_files: 900,
        }
    }
}

/// See the module.
pub struct FjallEngine {
    // Fields drop in order: the trees before their database.
    trees: Arc<Trees>,
    syncer: JournalSyncer,
    database: Database,
    blob_names: Vec<BlobNames>,
    memtable_bytes: u64,
    /// Held by whoever writes to a memtable or seals one.
    writing: Mutex<Newest>,
    /// What readers get while a batch goes into the memtables. Whenever a flush or a compaction ends, fjall takes all that has begun
    /// for visible, and its own snapshot would show half of that batch.
    before_write: Mutex<Option<Snapshot>>,
    /// How many are at something that holds the journal's lock for long.
    long_writers: AtomicUsize,
    /// Tables were dropped whose files a reader of that moment may have kept.
    has_dropped: AtomicBool,
    /// The memtable of rows was last sealed to make way for a run.
    was_sealed_early: AtomicBool,
}

/// The newest batch that the journal has for each tree.
#[derive(Default)]
struct Newest {
    system: Lasting,
    rows: Lasting,
}

/// How long something of a batch stays in the tables of its tree.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Lasting {
    /// It only deletes; or it was written before the store was opened.
    #[default]
    UntilCompacted,
    /// It has a value.
    UntilReplaced,
    /// It is the sentinel.
    ForEver,
}

impl Newest {
    fn of(&mut self, trees: &Trees, tree: &Keyspace) -> &mut Lasting {
        if *tree == trees.system { &mut self.system } else { &mut self.rows }
    }
}

impl Lasting {
    fn of(op: &WriteOp) -> Lasting {
        if op.value.is_some() { Lasting::UntilReplaced } else { Lasting::UntilCompacted }
    }
}

impl FjallEngine {
    /// Opens the store in a directory, creating it if there is none.
    ///
    /// # Errors
    /// [`EngineError::Storage`] when the directory cannot be used, is in use, or what it holds cannot be recovered.
    pub fn open(path: &Path, options: FjallOptions) -> Result<Self, EngineError> {
        // lsm-tree panics on some malformed files.
        let opened = std::panic::catch_unwind(|| Self::recover(path, options));
        opened.unwrap_or_else(|_| Err(Fault::Damage("a file is malformed".to_owned()))).map_err(|fault| fault.at(path))
    }

    fn recover(path: &Path, options: FjallOptions) -> Result<Self, Fault> {
        let journals = recovery::prepare(path)?;
        let database = Database::builder(path)
            .cache_size(options.cache_bytes)
            .max_cached_files(Some(options.cached_files))
            .worker_threads(options.worker_threads.max(1))
            .max_journaling_size(u64::MAX)
            // Recovery parses the journal, and earlier releases cannot decompress it.
            .journal_compression(CompressionType::None)
            .open()?;
        let settings = || options.layout.tree_options();
        let has_one_tree = database.keyspace_exists(SYSTEM_TREE) && !database.keyspace_exists(ROWS_TREE);
        // First, so that a store whose making was cut short is not taken for such a one.
        let rows = database.keyspace(if has_one_tree { SYSTEM_TREE } else { ROWS_TREE }, settings)?;
        let system = database.keyspace(SYSTEM_TREE, settings)?;

        let trees = Arc::new(Trees { system, rows, path: path.to_owned(), damage: OnceLock::new() });
        let blob_names = trees
            .each()
            .filter(|tree| tree.is_kv_separated())
            .map(BlobNames::reserve)
            .collect::<Result<Vec<_>, _>>()?;
        Ok(FjallEngine {
            syncer: JournalSyncer::start(&database, trees.clone(), journals)?,
            trees,
            database,
            blob_names,
            memtable_bytes: options.memtable_bytes,
            writing: Mutex::default(),
            before_write: Mutex::default(),
            long_writers: 0.into(),
            has_dropped: false.into(),
            was_sealed_early: false.into(),
        })
    }

    /// Does what has writers wait.
    fn at_length<T>(&self, work: impl FnOnce() -> T) -> T {
        self.long_writers.fetch_add(1, Ordering::SeqCst);
        let done = work();
        self.long_writers.fetch_sub(1, Ordering::SeqCst);
        done
    }

    /// Keeps writers out, once the journal has little left to sync.
    fn exclude_writers(&self) -> MutexGuard<'_, Newest> {
        self.syncer.sync_ahead();
        self.writing.lock()
    }

    /// Writes the sentinel to a tree, unless its newest batch lasts so long: see the module.
    fn make_last(&self, newest: &mut Newest, tree: &Keyspace, wanted: Lasting) -> fjall::Result<()> {
        let lasting = newest.of(&self.trees, tree);
        if *lasting < wanted {
            self.syncer.track(&self.database, || tree.insert(SENTINEL_KEY, []))?;
            *lasting = Lasting::ForEver;
        }
        Ok(())
    }

    /// If they hold so many bytes, seals the memtables that hold anything, and the empty ones of some trees. They are written out in the
    /// background.
    fn seal(&self, from_bytes: u64, even_if_empty: impl Fn(&Keyspace) -> bool) -> Result<(), EngineError> {
        let is_due = || self.trees.each().map(memtable_bytes).sum::<u64>() >= from_bytes;
        if !is_due() {
            return Ok(());
        }
        self.reserve_blob_names()?;
        self.at_length(|| -> Result<(), Fault> {
            let mut newest = self.exclude_writers();
            if !is_due() {
                return Ok(());
            }
            for tree in self.trees.each() {
                if memtable_bytes(tree) == 0 && even_if_empty(tree) {
                    // fjall seals none that is empty.
                    *newest.of(&self.trees, tree) = Lasting::UntilCompacted;
                }
                self.make_last(&mut newest, tree, Lasting::UntilReplaced)?;
            }
            self.syncer.sync(&self.database)?;
            self.was_sealed_early.store(false, Ordering::Relaxed);
            Ok(self.trees.each().try_for_each(|tree| tree.rotate_memtable().map(drop))?)
        })
        .map_err(|error| self.trees.error(error))
    }

    /// Writes a run into tables of its own. All that was written to the tree before is flushed first, and writers wait for that.
    fn write_run(&self, tree: &Keyspace, run: &dyn Run) -> Result<(), EngineError> {
        self.reserve_blob_names()?;
        let (mut ingestion, mut deletes) = (tree.start_ingestion().map_err(|error| self.trees.error(error))?, false);
        run.try_for_each(&mut |key, value| {
            deletes |= value.is_none();
            match value {
                Some(value) => ingestion.write(key, value),
                None => ingestion.write_tombstone(key),
            }
            .map_err(|error| self.trees.error(error))
        })?;
        self.at_length(|| -> Result<(), Fault> {
            let mut newest = self.exclude_writers();
            self.make_last(&mut newest, tree, if deletes { Lasting::ForEver } else { Lasting::UntilReplaced })?;
            self.syncer.sync(&self.database)?;
            Ok(ingestion.finish()?)
        })
        .map_err(|error| self.trees.error(error))
    }

    /// Whether a run is to get tables of its own; and if so, takes it that it does.
    fn admits_run(&self, run: &dyn Run) -> Result<bool, EngineError> {
        let Some((start, end)) = run.span() else { return Ok(false) };
        let (rows, size) = (&self.trees.rows, run.size());
        // Runs in two trees would not be one batch.
        if !is_row(&start) || size == RunSize::Small || rows.tree.l0_run_count() >= WAITING_RUNS_MAX {
            return Ok(false);
        }
        let is_amid_writes = memtable_bytes(rows) > 0;
        let seals_early_again = is_amid_writes && self.was_sealed_early.load(Ordering::Relaxed);
        let overlaps = || self.snapshot().cursor(&start, &end, false).advance();
        if size == RunSize::Medium && (seals_early_again || overlaps()?) {
            return Ok(false);
        }
        self.was_sealed_early.store(is_amid_writes, Ordering::Relaxed);
        Ok(true)
    }

    fn drop_tables_of(&self, tree: &Keyspace, span: (Bound<&[u8]>, Bound<&[u8]>)) -> Result<(), EngineError> {
        let is_inside = |key: &[u8]| RangeBounds::<[u8]>::contains(&span, key);
        let is_any_inside = tree.tree.current_version().iter_tables().any(|table| {
            let keys = &table.metadata.key_range;
            is_inside(keys.min()) && is_inside(keys.max())
        });
        if !is_any_inside {
            return Ok(());
        }
        // The sentinel must be in a table before any is dropped: one that is only sealed is not.
        let mut sentinel = WriteBatch::new();
        sentinel.put(SENTINEL_KEY, "");
        self.write_run(tree, &sentinel.sorted())?;
        tree.tree.drop_range::<&[u8], _>(span).map_err(|error| self.trees.error(error))?;
        // Files that no reader needs are deleted when a memtable is next sealed, which on a quiet node takes hours.
        self.has_dropped.store(true, Ordering::SeqCst);
        self.seal(0, |other| *other == self.trees.system)
    }

    fn sealed_memtables(&self) -> usize {
        self.trees.each().map(Keyspace::sealed_memtable_count).max().unwrap_or(0)
    }

    fn reserve_blob_names(&self) -> Result<(), EngineError> {
        self.blob_names.iter().try_for_each(BlobNames::refill).map_err(|error| self.trees.error(error))
    }
}

fn memtable_bytes(tree: &Keyspace) -> u64 {
    tree.tree.active_memtable().size()
}

impl Engine for FjallEngine {
    fn snapshot(&self) -> Box<dyn Reader> {
        let before_write = self.before_write.lock();
        let snapshot = before_write.clone().unwrap_or_else(|| self.database.snapshot());
        Box::new(FjallReader::new(snapshot, self.trees.clone()))
    }

    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        if batch.is_empty() {
            return Ok(());
        }
        let mut writes = self.database.batch().durability(Some(PersistMode::Buffer));
        // All writes of a batch share one sequence number in fjall, where the order of two writes to one key would be lost.
        let batch = batch.sorted();
        let ops = batch.ops();
        for op in ops {
            match &op.value {
                Some(value) => writes.insert(self.trees.of(&op.key), &op.key[..], &value[..]),
                None => writes.remove(self.trees.of(&op.key), &op.key[..]),
            }
        }
        let commit = || {
            let mut newest = self.writing.lock();
            for of_tree in ops.chunk_by(|one, next| is_row(&one.key) == is_row(&next.key)) {
                let lasting = of_tree.iter().map(Lasting::of).max().unwrap_or_default();
                *newest.of(&self.trees, self.trees.of(&of_tree[0].key)) = lasting;
            }
            *self.before_write.lock() = Some(self.database.snapshot());
            let committed = self.syncer.track(&self.database, || writes.commit());
            *self.before_write.lock() = None;
            committed
        };
        if ops.len() > PROMPT_WRITES_MAX { self.at_length(commit) } else { commit() }
            .map_err(|error| self.trees.error(error))?;
        if self.syncer.has_unrecorded_journal() {
            self.sync()?;
        }
        self.seal(self.memtable_bytes, |_| false)
    }

    fn ingest(&self, run: &dyn Run) -> Result<(), EngineError> {
        if self.admits_run(run)? { self.write_run(&self.trees.rows, run) } else { self.write(run.to_batch()) }
    }

    fn drop_tables(&self, start: &[u8], end: &[u8]) -> Result<(), EngineError> {
        let end = if end.is_empty() { Bound::Unbounded } else { Bound::Excluded(end) };
        let start = if start > SENTINEL_KEY { Bound::Included(start) } else { Bound::Excluded(SENTINEL_KEY) };
        self.trees.each().try_for_each(|tree| self.drop_tables_of(tree, (start, end)))
    }

    fn is_behind(&self) -> bool {
        // Once poisoned, nothing is flushed any more: the write itself says so.
        self.sealed_memtables() >= SEALED_MEMTABLES_MAX && self.probe().is_ok()
    }

    fn has_backlog(&self) -> bool {
        self.sealed_memtables() >= SEALED_MEMTABLES_MAX - 1
            || self.trees.each().any(|tree| tree.tree.l0_run_count() > WAITING_RUNS_MAX)
    }

    fn is_prompt(&self) -> bool {
        // fjall syncs under its lock when it begins another journal, which it does as it flushes a memtable.
        let is_at_rest =
            |tree: &Keyspace| tree.sealed_memtable_count() == 0 && tree.tree.l0_run_count() < WAITING_RUNS_MAX;
        self.long_writers.load(Ordering::SeqCst) == 0 && self.trees.each().all(is_at_rest)
    }

    fn compact_if_due(&self, has_room: bool) -> Result<(), EngineError> {
        if !has_room {
            return Ok(());
        }

        self.reserve_blob_names()?;
        let is_idle = self.database.active_compactions() == 0 && self.sealed_memtables() == 0;
        // fjall looks for work only after a flush: what came in during the last compaction of a load would stay as it is.
        let is_due = |tree: &Keyspace| tree.tree.l0_run_count() >= COMPACTED_RUNS_MIN;
        if is_idle && (self.has_dropped.swap(false, Ordering::SeqCst) || self.trees.each().any(is_due)) {
            return self.seal(0, |tree| is_due(tree) || *tree == self.trees.system);
        }
        // Ahead of the writer who would have to wait for the sync.
        self.seal(self.memtable_bytes / 4 * 3, |_| false)
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.at_length(|| {
            self.syncer.sync_ahead();
            self.syncer.sync(&self.database).map_err(|error| self.trees.error(error))
        })
    }

    fn probe(&self) -> Result<(), EngineError> {
        if let Some(damage) = self.trees.damage.get() {
            return Err(damage.at(&self.trees.path));
        }
        // Nothing is left to flush after a write: this only asks whether fjall is poisoned.
        self.database.persist(PersistMode::Buffer).map_err(|error| self.trees.error(error))
    }

    fn stats(&self) -> EngineStats {
        let total = |count: fn(&Keyspace) -> usize| self.trees.each().map(count).sum::<usize>() as u64;
        EngineStats {
            disk_bytes: self.database.disk_space().unwrap_or(0),
            files: total(|tree| tree.tree.table_count()),
            files_limit: TABLES_MAX,
            level0_runs: total(|tree| tree.tree.l0_run_count()),
            memtable_bytes: self.database.write_buffer_size(),
            ..EngineStats::default()
        }
    }
}
