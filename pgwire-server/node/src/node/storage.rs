//! A node's data directory: who may use it, what its clock promised, the log and the engine.
//!
//! ```text
//!   <data>/LOCK       held while a process uses the directory
//!   <data>/ceiling    the clock's ceiling
//!   <data>/log/       the shared write-ahead log
//!   <data>/engine/    the storage engine
//! ```
//!
//! [`security_history`] adds a marker file.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clock::{Hlc, TimeSource};
use kv::engine::{BufferedEngine, Engine, FjallEngine, FjallOptions};
use kv::stall::{MonitoredCeiling, StallMonitor};
use kv::store::{DiskGuard, StoreIdentity};
use raft_groups::disk::{CeilingCell, Dir, DirLock, DurableCell, OsDir};

use super::files::FileBudget;
use super::memory::MemoryBudget;
use super::security_history::{self, SecurityMode};

/// Long enough under load for most intents to be resolved in it, and flushed in some milliseconds.
const WRITE_BUFFER_BYTES: usize = 1 << 20;

/// How often the directory's lock is tried, and the pause after each attempt: ten seconds in all.
const LOCK_ATTEMPTS: u32 = 400;
const LOCK_PAUSE: Duration = Duration::from_millis(25);

/// Enough free space to open the engine.
const ENGINE_OPEN_BYTES: u64 = 1 << 20;

/// A data directory, opened.
pub struct Storage {
    /// Held until the node has stopped.
    pub lock: DirLock,
    /// Whether it belonged to no cluster when it was opened.
    pub is_new: bool,
    /// The directory itself.
    pub dir: Arc<dyn Dir>,
    /// Where the log goes.
    pub log_dir: Arc<dyn Dir>,
    /// The node's clock, above everything its former life issued.
    pub hlc: Arc<Hlc>,
    /// The storage engine.
    pub engine: Arc<dyn Engine>,
}

impl Storage {
    /// Whether a node has ever used the directory.
    pub fn exists(path: &Path) -> bool {
        path.join("engine").is_dir()
    }

    /// Opens a data directory, making it if needed.
    ///
    /// # Errors
    /// When another process uses the directory, it cannot be read, or its history forbids this security mode.
    pub fn open(
        path: &Path,
        source: Arc<dyn TimeSource>,
        max_clock_error: Duration,
        memory: MemoryBudget,
        files: FileBudget,
        security: SecurityMode,
        stalls: &Arc<StallMonitor>,
    ) -> Result<Storage> {
        let place = || format!("cannot use the data directory {}", path.display());
        let dir = OsDir::open(path).with_context(place)?;
        let lock = wait_for_lock(&dir).with_context(place)?;
        let log_dir = Arc::new(dir.subdirectory("log").with_context(place)?);
        let dir: Arc<dyn Dir> = Arc::new(dir);

        // Opening the engine can create files, so a full disk gives up its ballast first.
        if dir.free_bytes().is_ok_and(|free| free < ENGINE_OPEN_BYTES) {
            DiskGuard::new(Arc::clone(&dir), &kv::Settings::default()).look().with_context(place)?;
        }
        let (cache_bytes, memtable_bytes) = (memory.block_cache as u64, memory.memtable as u64);
        let engine = FjallEngine::open(
            &path.join("engine"),
            FjallOptions { cache_bytes, memtable_bytes, cached_files: files.engine, ..FjallOptions::default() },
        )
        .with_context(place)?;
        let ceiling = CeilingCell::new(DurableCell::new(Arc::clone(&dir), "ceiling"));
        let former = ceiling.read().with_context(place)?;

        let format = StoreIdentity::load(&*engine.snapshot()).with_context(place)?.map(|store| store.format_version);
        let ceiling = security_history::open(&dir, security, format, ceiling).with_context(place)?;

        let hlc = Arc::new(Hlc::new(source, max_clock_error, MonitoredCeiling::start(ceiling, stalls), former));
        Ok(Storage {
            lock,
            is_new: format.is_none(),
            dir,
            log_dir,
            hlc,
            engine: Arc::new(BufferedEngine::new(engine, WRITE_BUFFER_BYTES)),
        })
    }
}

/// A killed process holds its lock until the kernel has freed its memory and finished its I/O.
#[allow(clippy::disallowed_methods, reason = "a real directory is never opened in the simulator")]
fn wait_for_lock(dir: &OsDir) -> Result<DirLock> {
    for attempt in 0..LOCK_ATTEMPTS {
        match dir.lock() {
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {}
            locked => return locked.context("failed to lock it"),
        }
        if attempt == 0 {
            tracing::info!("waiting for another process to release the data directory");
        }
        std::thread::sleep(LOCK_PAUSE);
    }
    bail!("another process uses it")
}
