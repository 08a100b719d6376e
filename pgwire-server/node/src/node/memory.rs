//! How a node divides memory among its parts.
//!
//! | for a machine of | 512 MiB | 4 GiB | 64 GiB |
//! |---|---|---|---|
//! | statements and sessions | 32 MiB | 256 MiB | 4 GiB |
//! | column cache | 32 MiB | 256 MiB | 4 GiB |
//! | its file, on a disk with ten times as much free | 512 MiB | 4 GiB | 64 GiB |
//! | block cache of RocksDB | 128 MiB | 1 GiB | 16 GiB |
//! | block cache of fjall | 8 MiB | 64 MiB | 1 GiB |
//! | row cache | 4 MiB | 32 MiB | 512 MiB |
//! | a memtable, and the log's newest entries | 4 MiB | 16 MiB | 64 MiB |
//! | a batch of a bulk load | 1 MiB | 8 MiB | 8 MiB |
//! | replicas that stay awake unused | 256 | 2,048 | 4,096 |
//!
//! Most is left to the operating system, whose cache of the store's files the block cache relies on.

mod cgroup;

use kv_engine::EngineKind;

/// What a machine is taken to have that does not tell.
const UNKNOWN_MACHINE_BYTES: usize = 4 << 30;

/// What each part of a node may hold, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryBudget {
    /// The whole node, including the page cache.
    pub total: usize,
    /// Statements and sessions together.
    pub sql: usize,
    /// The columns that large scans leave for the next ones.
    pub column_cache: usize,
    /// Not memory: the file for those that it has no room for. If not given, see [`MemoryBudget::column_file_on`].
    pub column_file: Option<u64>,
    /// Not memory: the temporary files of all queries together, if not the SQL layer's default.
    pub temp_files: Option<u64>,
    /// The storage engine's blocks. If not given, see [`MemoryBudget::block_cache_for`].
    pub block_cache: Option<usize>,
    /// The rows that were read by key lately.
    pub row_cache: usize,
    /// The memtables that are being written to, and as much of the log's newest entries.
    pub memtable: usize,
    /// One batch of a bulk load.
    pub bulk_batch: usize,
    /// The write buffers of large transactions, beyond what each may always use.
    pub write_buffers: usize,
    /// Not bytes: how many Raft groups may run before ranges hibernate sooner.
    pub awake_replicas: usize,
}

impl MemoryBudget {
    /// For a node that has a machine of so many bytes to itself.
    pub fn of(bytes: usize) -> Self {
        let bytes = bytes.max(256 << 20);
        MemoryBudget {
            total: bytes,
            sql: bytes / 16,
            column_cache: bytes / 16,
            column_file: None,
            temp_files: None,
            block_cache: None,
            row_cache: bytes / 128,
            memtable: (bytes / 1024).clamp(16 << 20, 64 << 20).min(bytes / 128),
            bulk_batch: (bytes / 512).min(8 << 20),
            write_buffers: bytes / 256,
            awake_replicas: (bytes >> 21).min(4_096),
        }
    }

    /// The size of an engine's block cache. A miss costs RocksDB more, because its blocks are larger and more compressed.
    pub fn block_cache_for(&self, engine: EngineKind) -> usize {
        self.block_cache.unwrap_or(self.total / if engine == EngineKind::RocksDb { 4 } else { 64 })
    }

    /// How large the column cache's file may grow on a disk that has so many bytes free.
    pub fn column_file_on(&self, free_bytes: u64) -> u64 {
        self.column_file.unwrap_or((16 * self.column_cache as u64).min(free_bytes / 10))
    }
}

/// The memory of this machine, or the limit of this process's control group if that is less.
#[allow(clippy::disallowed_methods, reason = "read once, before a node is assembled")]
pub fn machine_bytes() -> usize {
    let read = |path: &str| std::fs::read_to_string(path).ok();
    let total = |text: String| text.strip_prefix("MemTotal:")?.split_whitespace().next()?.parse::<usize>().ok();
    let machine = read("/proc/meminfo").and_then(total).map_or(UNKNOWN_MACHINE_BYTES, |kib| kib.saturating_mul(1024));
    cgroup::memory_limit("/".as_ref()).map_or(machine, |limit| limit.min(machine))
}
