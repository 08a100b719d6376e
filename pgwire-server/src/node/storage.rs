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

use anyhow::{Context, Result};
use clock::{Hlc, TimeSource};
use kv::engine::{BufferedEngine, Engine, FjallEngine, FjallOptions};
use kv::stall::{MonitoredCeiling, StallMonitor};
use kv::store::StoreIdentity;
use raft_groups::disk::{CeilingCell, Dir, DirLock, DurableCell, OsDir};

use super::memory::MemoryBudget;
use super::security_history::{self, SecurityMode};

/// Long enough under load for most intents to be resolved in it, and flushed in some milliseconds.
const WRITE_BUFFER_BYTES: usize = 1 << 20;

/// A data directory, opened.
pub struct Storage {
    /// Held until the node has stopped.
    pub lock: DirLock,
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
        security: SecurityMode,
        stalls: &Arc<StallMonitor>,
    ) -> Result<Storage> {
        let place = || format!("cannot use the data directory {}", path.display());
        let dir = OsDir::open(path).with_context(place)?;
        let lock = dir.lock().with_context(|| format!("{}: another process uses it", place()))?;
        let log_dir = Arc::new(dir.subdirectory("log").with_context(place)?);
        let (cache_bytes, memtable_bytes) = (memory.block_cache as u64, memory.memtable as u64);
        let engine = FjallEngine::open(
            &path.join("engine"),
            FjallOptions { cache_bytes, memtable_bytes, ..FjallOptions::default() },
        )
        .with_context(place)?;
        let dir: Arc<dyn Dir> = Arc::new(dir);
        let ceiling = CeilingCell::new(DurableCell::new(Arc::clone(&dir), "ceiling"));
        let former = ceiling.read().with_context(place)?;

        let format = StoreIdentity::load(&*engine.snapshot()).with_context(place)?.map(|store| store.format_version);
        let ceiling = security_history::open(&dir, security, format, ceiling).with_context(place)?;

        let hlc = Arc::new(Hlc::new(source, max_clock_error, MonitoredCeiling::start(ceiling, stalls), former));
        Ok(Storage { lock, dir, log_dir, hlc, engine: Arc::new(BufferedEngine::new(engine, WRITE_BUFFER_BYTES)) })
    }
}
