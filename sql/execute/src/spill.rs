//! Temporary files for operators whose state outgrows memory, and the limits on both.

mod batches;
mod hash_file;
mod paged;
#[cfg(test)]
mod tests;

pub(crate) use batches::{BatchFile, SpilledBatch};
pub(crate) use hash_file::{HashFile, Value};
pub(crate) use paged::PagedBytes;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use sql_context::SessionBase;
use sql_context::memory::Pool;
use sql_context::share::{Charge, Limit, reserve_left};
use sql_error::{SqlError, code};
use sql_stats::{Counter, NodeStats};

use crate::temp_file::TempFile;

type Result<T> = std::result::Result<T, SqlError>;

/// State up to this size never spills.
pub(crate) const UNSPILLED_BYTES: usize = 256 << 10;

/// One data structure may take this fraction of the free memory. The rest covers its growth and the query's other operators.
const MEMORY_SHARE: usize = 4;

/// How a node keeps temporary files.
#[derive(Clone, Copy, Debug)]
pub struct TempFileOptions {
    /// The limit on the files of all queries together.
    pub bytes_max: u64,
    /// Whether all temporary files are encrypted.
    pub is_encrypted: bool,
}

/// Decides when to spill, and limits the disk space that spilling uses.
#[derive(Clone, Debug)]
pub(crate) struct SpillSpace {
    memory: Arc<Pool>,
    /// The node's, and the query's if it has one.
    quotas: Vec<Arc<Quota>>,
    /// Where files are counted, and for which database.
    counted: Option<(Arc<NodeStats>, u32)>,
    is_encrypted: bool,
}

#[derive(Debug)]
struct Quota {
    limit_bytes: u64,
    used_bytes: AtomicU64,
}

impl SpillSpace {
    /// For a node whose statements share this pool.
    pub fn new(memory: Arc<Pool>, TempFileOptions { bytes_max, is_encrypted }: TempFileOptions) -> Self {
        let unlimited = SpillSpace { memory: memory.clone(), quotas: Vec::new(), counted: None, is_encrypted };
        unlimited.part(&memory, Some(bytes_max))
    }

    /// For a node without memory to spare, and without a limit on its files.
    #[cfg(test)]
    pub fn for_tests(is_encrypted: bool) -> Self {
        SpillSpace::new(Pool::new(0), TempFileOptions { bytes_max: 1 << 40, is_encrypted })
    }

    /// Whether the node encrypts its temporary files.
    pub fn is_encrypted(&self) -> bool {
        self.is_encrypted
    }

    /// A part of this space for the role of a pool, with a limit of its own.
    pub fn part(&self, memory: &Arc<Pool>, limit_bytes: Option<u64>) -> Self {
        let mut part = SpillSpace { memory: memory.clone(), ..self.clone() };
        part.quotas.extend(limit_bytes.map(|limit_bytes| Arc::new(Quota { limit_bytes, used_bytes: 0.into() })));
        part
    }

    /// The same space, with its files counted in `pg_stat_database`.
    pub fn counted(self, stats: &Arc<NodeStats>, session: &SessionBase) -> Self {
        let counted = session.settings.frequent.tracks_counts.then(|| (stats.clone(), session.database_id));
        SpillSpace { counted, ..self }
    }

    /// The memory that the role could still reserve.
    pub fn free_bytes(&self) -> usize {
        self.memory.free_bytes()
    }

    /// The size at which a data structure should spill now.
    pub fn threshold_bytes(&self) -> usize {
        UNSPILLED_BYTES.max(self.free_bytes() / MEMORY_SHARE)
    }

    /// An empty claim on disk space.
    pub fn usage(&self) -> DiskUsage {
        DiskUsage { space: self.clone(), charge: Mutex::new(Charge::new(self.memory.share(), Limit::TempFiles)) }
    }
}

/// Disk space that counts against the quotas until this is dropped.
pub(crate) struct DiskUsage {
    space: SpillSpace,
    charge: Mutex<Charge>,
}

impl DiskUsage {
    pub fn bytes(&self) -> u64 {
        self.charge.lock().amount() as u64
    }

    /// Fails with [`io::ErrorKind::FileTooLarge`] if a quota is exceeded.
    pub fn grow(&self, bytes: u64) -> io::Result<()> {
        let mut charge = self.charge.lock();
        let wanted = charge.amount() + bytes as usize;
        charge.try_resize(wanted).map_err(|refusal| io::Error::new(io::ErrorKind::FileTooLarge, refusal))?;

        let has_reserve = |used_by_node: u64, node_bytes_max: u64| {
            self.space.memory.share().is_some_and(|share| {
                reserve_left(share, node_bytes_max as usize, share.used(Limit::TempFiles), used_by_node as usize) > 0
            })
        };
        let mut fits = true;
        for (position, quota) in self.space.quotas.iter().enumerate() {
            let used = quota.used_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
            fits &= used <= quota.limit_bytes || (position == 0 && has_reserve(used, quota.limit_bytes));
        }
        if fits { Ok(()) } else { Err(io::ErrorKind::FileTooLarge.into()) }
    }
}

impl Drop for DiskUsage {
    fn drop(&mut self) {
        for quota in &self.space.quotas {
            quota.used_bytes.fetch_sub(self.bytes(), Ordering::Relaxed);
        }
        if let Some((stats, database_id)) = self.space.counted.as_ref().filter(|_| self.bytes() > 0) {
            stats
                .counters
                .recorder(0, *database_id)
                .add(&[(Counter::TempFiles, 1), (Counter::TempBytes, self.bytes())]);
        }
    }
}

/// A temporary file that counts against the quotas of a [`SpillSpace`].
pub(crate) struct SpillFile {
    pub(crate) file: TempFile,
    len: usize,
    usage: DiskUsage,
}

impl SpillFile {
    /// See [`TempFile::unnamed`].
    pub fn create(space: &SpillSpace) -> Result<Self> {
        SpillFile::new(TempFile::unnamed(&std::env::temp_dir(), space.is_encrypted), space)
    }

    /// See [`TempFile::named`].
    pub fn create_named(space: &SpillSpace) -> Result<Self> {
        SpillFile::new(TempFile::named(&std::env::temp_dir(), space.is_encrypted), space)
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.usage.grow(bytes.len() as u64).map_err(|error| file_error(&error))?;
        self.overwrite(self.len, bytes)?;
        self.len += bytes.len();
        Ok(())
    }

    pub fn read(&self, offset: usize, bytes: &mut [u8]) -> Result<()> {
        self.file.read_at(bytes, offset as u64).map_err(|error| file_error(&error))
    }

    fn new(file: io::Result<TempFile>, space: &SpillSpace) -> Result<Self> {
        Ok(SpillFile { file: file.map_err(|error| file_error(&error))?, len: 0, usage: space.usage() })
    }

    fn overwrite(&mut self, offset: usize, bytes: &[u8]) -> Result<()> {
        self.file.write_at(bytes, offset as u64).map_err(|error| file_error(&error))
    }
}

/// The client's error for a failed operation on a temporary file.
pub(crate) fn file_error(error: &io::Error) -> SqlError {
    if let Some(refusal) = error.get_ref().and_then(|cause| cause.downcast_ref::<SqlError>()) {
        return refusal.clone();
    }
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
