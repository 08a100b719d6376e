//! A node's data directory: who may use it, what its clock promised, the log and the engine.
//!
//! ```text
//!   <data>/LOCK         held while a process uses the directory
//!   <data>/ceiling      the clock's ceiling
//!   <data>/log/         the shared write-ahead log
//!   <data>/engine/      the storage engine
//!   <data>/console/     the console's charts and events
//!   <data>/encryption   in an encrypted store: the ID of its key
//! ```
//!
//! [`security_history`] adds a marker file, and a [conversion](mod@convert) its work directories.

mod convert;
mod deferred;
mod keys;
mod options;
mod switch;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clock::{Hlc, TimeSource};
use kv::engine::{BufferedEngine, Engine};
use kv::node::CreateStore;
use kv::stall::{MonitoredCeiling, StallMonitor};
use kv::store::{DiskGuard, StoreIdentity};
use kv_engine::EngineKind;
use raft_groups::disk::{CeilingCell, Dir, DirLock, DurableCell, OsDir};

pub use self::convert::{Progress, convert};
use self::deferred::DeferredEngine;
use self::options::EngineOpener;
pub use self::options::{OpenRocksDb, StoreOptions};
use super::files::FileBudget;
use super::memory::MemoryBudget;
use super::security_history::{self, SecurityMode};

/// The names of the two subdirectories that hold rows.
const ENGINE: &str = "engine";
const LOG: &str = "log";

/// Long enough under load for most intents to be resolved in it, and flushed in some milliseconds.
const WRITE_BUFFER_BYTES: usize = 1 << 20;

/// How often the directory's lock is tried, and the pause after each attempt: ten seconds in all.
const LOCK_ATTEMPTS: u32 = 400;
const LOCK_PAUSE: Duration = Duration::from_millis(25);

/// Opening an engine may flush its journal, which holds up to so many memtables.
const JOURNAL_MEMTABLES: u64 = 4;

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
    /// Which engine that is. For a new store, the one that it gets unless its cluster is at an older version.
    pub engine_kind: EngineKind,
    /// Creates the engine of a new store, once the version of its cluster is known.
    pub create_store: Option<CreateStore>,
}

impl Storage {
    /// Whether a node has ever used the directory.
    pub fn exists(path: &Path) -> bool {
        path.join(ENGINE).is_dir() || switch::is_pending(path)
    }

    /// Opens a data directory, making it if needed.
    ///
    /// # Errors
    /// When another process uses the directory, it cannot be read, it needs another engine or key, or its history forbids this
    /// security mode.
    pub fn open(
        path: &Path,
        store: &StoreOptions,
        source: Arc<dyn TimeSource>,
        max_clock_error: Duration,
        memory: MemoryBudget,
        files: FileBudget,
        security: SecurityMode,
        stalls: &Arc<StallMonitor>,
    ) -> Result<Storage> {
        let open = || -> Result<Storage> {
            let data = OsDir::open(path)?;
            let lock = wait_for_lock(&data)?;
            switch::finish(path)?;

            // A store that is refused for its engine or its key is left as it is.
            let found = EngineKind::detect(&path.join(ENGINE))?;
            let engine_kind = store.engine_for(found)?;
            keys::check(&data, store, found)?;
            switch::discard_copy(path)?;

            // Opening the engine can create files, so a full disk gives up its ballast first.
            let dir: Arc<dyn Dir> = Arc::new(data.clone());
            if dir.free_bytes().is_ok_and(|free| free < JOURNAL_MEMTABLES * memory.memtable as u64) {
                DiskGuard::new(Arc::clone(&dir), &kv::Settings::default()).look()?;
            }
            keys::adopt(&data, store)?;
            let log_dir = keys::log_dir(&data, store.key.as_ref())?;

            let opener = EngineOpener {
                path: data.subdirectory(ENGINE)?.path().to_owned(),
                store: store.clone(),
                memory,
                files,
            };
            let deferred = DeferredEngine::open(opener, found)?;
            let ceiling = CeilingCell::new(DurableCell::new(Arc::clone(&dir), "ceiling"));
            let former = ceiling.read()?;

            let format = StoreIdentity::load(&*deferred.snapshot())?.map(|store| store.format_version);
            let ceiling = security_history::open(&dir, security, format, ceiling)?;

            Ok(Storage {
                lock,
                is_new: format.is_none(),
                dir,
                log_dir,
                hlc: Arc::new(Hlc::new(source, max_clock_error, MonitoredCeiling::start(ceiling, stalls), former)),
                engine_kind,
                create_store: Some(deferred.creator()),
                engine: Arc::new(BufferedEngine::new(deferred, WRITE_BUFFER_BYTES)),
            })
        };
        open().with_context(|| format!("cannot use the data directory {}", path.display()))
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
