//! Temporary files for operators whose state outgrows memory, and the limits on both.

mod batches;
mod hash_file;
mod paged;
#[cfg(test)]
mod tests;

pub(crate) use batches::{BatchFile, SpilledBatch};
pub(crate) use hash_file::{HashFile, Value};
pub(crate) use paged::PagedBytes;

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use sql_context::SessionBase;
use sql_context::memory::Pool;
use sql_error::{SqlError, code};
use sql_stats::{Counter, NodeStats};

type Result<T> = std::result::Result<T, SqlError>;

/// The limit on the temporary files of all queries on a node.
const NODE_BYTES_MAX: u64 = 8 << 30;

/// State up to this size never spills.
pub(crate) const UNSPILLED_BYTES: usize = 256 << 10;

/// One data structure may take this fraction of the free memory. The rest covers its growth and the query's other operators.
const MEMORY_SHARE: usize = 4;

/// Decides when to spill, and limits the disk space that spilling uses.
#[derive(Clone, Debug)]
pub(crate) struct SpillSpace {
    memory: Arc<Pool>,
    memory_bytes: usize,
    /// The node's, and the query's if it has one.
    quotas: Vec<Arc<Quota>>,
    /// Where files are counted, and for which database.
    counted: Option<(Arc<NodeStats>, u32)>,
}

#[derive(Debug)]
struct Quota {
    limit_bytes: u64,
    used_bytes: AtomicU64,
}

impl SpillSpace {
    /// For a node whose statements share a pool of `memory_bytes`.
    pub fn new(memory: Arc<Pool>, memory_bytes: usize) -> Self {
        SpillSpace { memory, memory_bytes, quotas: Vec::new(), counted: None }.limited(Some(NODE_BYTES_MAX))
    }

    /// A part of this space with a limit of its own.
    pub fn limited(&self, limit_bytes: Option<u64>) -> Self {
        let mut part = self.clone();
        part.quotas.extend(limit_bytes.map(|limit_bytes| Arc::new(Quota { limit_bytes, used_bytes: 0.into() })));
        part
    }

    /// The same space, with its files counted in `pg_stat_database`.
    pub fn counted(self, stats: &Arc<NodeStats>, session: &SessionBase) -> Self {
        let counted = session.settings.frequent.tracks_counts.then(|| (stats.clone(), session.database_id));
        SpillSpace { counted, ..self }
    }

    /// The memory that no statement has reserved.
    pub fn free_bytes(&self) -> usize {
        self.memory_bytes.saturating_sub(self.memory.reserved_bytes())
    }

    /// The size at which a data structure should spill now.
    pub fn threshold_bytes(&self) -> usize {
        UNSPILLED_BYTES.max(self.free_bytes() / MEMORY_SHARE)
    }

    /// An empty claim on disk space.
    pub fn usage(&self) -> DiskUsage {
        DiskUsage { quotas: self.quotas.clone(), counted: self.counted.clone(), bytes: 0.into() }
    }
}

/// Disk space that counts against the quotas until this is dropped.
pub(crate) struct DiskUsage {
    quotas: Vec<Arc<Quota>>,
    counted: Option<(Arc<NodeStats>, u32)>,
    bytes: AtomicU64,
}

impl DiskUsage {
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Fails with [`io::ErrorKind::FileTooLarge`] if a quota is exceeded.
    pub fn grow(&self, bytes: u64) -> io::Result<()> {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        let mut fits = true;
        for quota in &self.quotas {
            fits &= quota.used_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes <= quota.limit_bytes;
        }
        if fits { Ok(()) } else { Err(io::ErrorKind::FileTooLarge.into()) }
    }
}

impl Drop for DiskUsage {
    fn drop(&mut self) {
        for quota in &self.quotas {
            quota.used_bytes.fetch_sub(self.bytes(), Ordering::Relaxed);
        }
        if let Some((stats, database_id)) = self.counted.as_ref().filter(|_| self.bytes() > 0) {
            stats
                .counters
                .recorder(0, *database_id)
                .add(&[(Counter::TempFiles, 1), (Counter::TempBytes, self.bytes())]);
        }
    }
}

/// A file without a name, so that no crash leaves it behind.
struct SpillFile {
    file: File,
    usage: DiskUsage,
}

impl SpillFile {
    fn create(space: &SpillSpace) -> Result<Self> {
        Ok(SpillFile { file: tempfile::tempfile().map_err(|error| file_error(&error))?, usage: space.usage() })
    }

    fn len(&self) -> usize {
        self.usage.bytes() as usize
    }

    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        let end = self.len();
        self.usage.grow(bytes.len() as u64).map_err(|error| file_error(&error))?;
        self.overwrite(end, bytes)
    }

    fn overwrite(&mut self, offset: usize, bytes: &[u8]) -> Result<()> {
        self.file.write_all_at(bytes, offset as u64).map_err(|error| file_error(&error))
    }

    fn read(&self, offset: usize, bytes: &mut [u8]) -> Result<()> {
        self.file.read_exact_at(bytes, offset as u64).map_err(|error| file_error(&error))
    }
}

/// The client's error for a failed operation on a temporary file.
pub(crate) fn file_error(error: &io::Error) -> SqlError {
    match error.kind() {
        io::ErrorKind::StorageFull => {
            SqlError::new(code::DISK_FULL, format!("could not write to a temporary file: {error}"))
        }
        io::ErrorKind::FileTooLarge => {
            SqlError::new("53400", "temporary file size exceeds temp_file_limit or the node's limit")
        }
        _ => SqlError::new(code::IO_ERROR, format!("could not access a temporary file: {error}")),
    }
}
