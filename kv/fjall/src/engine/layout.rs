//! The options of a new tree. A store keeps those that it was created with.

use std::sync::Arc;

use fjall::compaction::Leveled;
use fjall::config::{CompressionPolicy, PartitioningPolicy, RestartIntervalPolicy};
use fjall::{CompressionType, KeyspaceCreateOptions, KvSeparationOptions};

/// Values of at least this many bytes are kept apart from their keys. Elsewhere an entry's block is read whole by whoever looks for
/// a key next to it, each time where it is too large for the cache.
pub(super) const APART_FROM_BYTES: u32 = 1 << 20;

/// Every so many keys of a block one is stored whole. A cursor decodes all from there on at both of its bounds, and each read of a key
/// that the row cache lacks takes one. With fjall's 16 that is up to half as long again, and saves two bytes a row.
const RESTART_INTERVAL: u8 = 4;

/// How a store's files are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// Small, uncompressed files, which the releases before cluster version 6 can read.
    Plain,
    /// Larger files, LZ4, and filters and indexes that are read in parts.
    Compressed,
}

impl Layout {
    /// The size to which a table grows.
    pub(super) const fn table_bytes(self) -> u64 {
        match self {
            Layout::Plain => 16 << 20,
            Layout::Compressed => 64 << 20,
        }
    }

    pub(super) fn tree_options(self) -> KeyspaceCreateOptions {
        // fjall's defaults compress some files, so neither layout relies on them.
        let compression = if self == Layout::Plain { CompressionType::None } else { CompressionType::Lz4 };
        let blobs = KvSeparationOptions::default().separation_threshold(APART_FROM_BYTES).compression(compression);
        let options = KeyspaceCreateOptions::default()
            .max_memtable_size(u64::MAX)
            .data_block_restart_interval_policy(RestartIntervalPolicy::all(RESTART_INTERVAL))
            .data_block_compression_policy(CompressionPolicy::all(compression))
            .compaction_strategy(Arc::new(Leveled::default().with_table_target_size(self.table_bytes())))
            .with_kv_separation(Some(blobs));

        match self {
            Layout::Plain => options,
            // On every level, because the tables of a load move down without being rewritten.
            Layout::Compressed => options
                .index_block_partitioning_policy(PartitioningPolicy::all(true))
                .filter_block_partitioning_policy(PartitioningPolicy::all(true)),
        }
    }
}
