//! How RocksDB is tuned. Only the name of the prefix extractor is part of the stored format.

use kv_engine::EngineOptions;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, DBCompressionType, DBRecoveryMode, Env, InfoLogger, LogLevel,
    Options, SliceTransform,
};

/// The number of levels of each tree.
pub(super) const LEVELS: usize = 7;

/// The memtables of a family, one of which takes writes. With one fewer waiting for their flush, writers are slowed down.
pub(super) const MEMTABLES_MAX: i32 = 5;

const BLOCK_BYTES: usize = 16 << 10;

/// The size of a file at the bottom of a terabyte's tree.
pub(super) const TABLE_BYTES: u64 = 64 << 20;

/// The size of a file in the two highest levels in use; it doubles with each further level. A compaction rewrites whole files, and
/// one of [`TABLE_BYTES`] can hold ten million compressed rows.
const UPPER_TABLE_BYTES: u64 = 8 << 20;

/// A large write adds many small files to level 0, and each compaction of them rewrites all that lies between its indexes.
const LEVEL0_COMPACTION_FILES: i32 = 8;

/// Larger values are kept in blob files. In a block, they would be read by whoever looks for a key beside them.
pub(super) const BLOB_BYTES_MIN: u64 = 256 << 10;

/// A new file with so many tombstones among so many consecutive entries is compacted, because reads step over each of them.
const TOMBSTONE_WINDOW: usize = 128 << 10;
const TOMBSTONES_MAX: usize = 96 << 10;

/// Ends the part of a versioned key that its intent and all its versions share. Before it, each zero byte is followed by 0xff.
const TERMINATOR: [u8; 2] = [0x00, 0x01];

/// Tables record this name. RocksDB ignores the filters of a table that has another, so a change to [`prefix_len`] needs a new one.
const PREFIX_EXTRACTOR: &str = "meridian.versioned-key.1";

/// RocksDB warns whenever it opens a file for ingestion, because the manifest does not have its ID and tail size yet.
const HARMLESS_WARNINGS: [&str; 2] = ["Tail prefetch size", "opened without unique ID"];

/// The length of the prefix that filters hold for a key, if it has one.
pub(super) fn prefix_len(key: &[u8]) -> Option<usize> {
    key.windows(TERMINATOR.len()).position(|pair| pair == TERMINATOR).map(|at| at + TERMINATOR.len())
}

/// Builds the options of one store.
pub(super) struct Tuning {
    limits: EngineOptions,
    cache: Cache,
    /// Encrypts the files.
    environment: Option<Env>,
}

impl Tuning {
    pub fn new(limits: &EngineOptions, environment: Option<Env>) -> Self {
        Tuning { limits: *limits, cache: Cache::new_lru_cache(limits.cache_bytes as usize), environment }
    }

    pub fn database(&self, is_new: bool) -> Result<Options, rocksdb::Error> {
        // Without it, recovery would not notice that an older journal lost its end while a newer one survived.
        let mut options = Options::default().get_options_from_string("track_and_verify_wals=true")?;
        options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
        options.create_if_missing(is_new);
        options.create_missing_column_families(is_new);
        self.environment.iter().for_each(|environment| options.set_env(environment));

        // This bounds the time of a restart.
        options.set_max_total_wal_size(4 * self.limits.memtable_bytes);
        options.set_max_open_files(i32::try_from(self.limits.open_files).unwrap_or(i32::MAX));
        options.set_table_cache_num_shard_bits((self.limits.open_files / 64).clamp(1, 64).ilog2() as i32);
        options.set_max_background_jobs(std::thread::available_parallelism().map_or(1, usize::from).clamp(3, 8) as i32);
        options.set_bytes_per_sync(1 << 20);
        options.set_avoid_unnecessary_blocking_io(true);

        // Writes arrive sorted and from one thread at a time, which a serial memtable inserts fastest.
        options.set_allow_concurrent_memtable_write(false);
        options.set_enable_write_thread_adaptive_yield(false);

        // RocksDB's own log file would not be encrypted.
        options.set_log_level(LogLevel::Warn);
        options.set_info_logger(InfoLogger::new_callback_logger(LogLevel::Warn, log));
        options.set_stats_dump_period_sec(0);
        options.set_stats_persist_period_sec(0);
        Ok(options)
    }

    pub fn sync_count(&self) -> Options {
        let mut options = Options::default();
        options.set_write_buffer_size(1 << 20);
        options.set_compression_type(DBCompressionType::None);
        options.set_block_based_table_factory(&self.tables());
        options
    }

    pub fn system(&self) -> Result<Options, rocksdb::Error> {
        self.family(&self.tables())
    }

    pub fn rows(&self) -> Result<Options, rocksdb::Error> {
        // A read does not know the timestamp of the version that it looks for.
        let mut tables = self.tables();
        tables.set_whole_key_filtering(false);
        let prefix = SliceTransform::create(PREFIX_EXTRACTOR, prefix_of, Some(|key| prefix_len(key).is_some()));

        let mut options = self.family(&tables)?;
        options.set_prefix_extractor(prefix);
        options.set_memtable_prefix_bloom_ratio(0.03);
        options.set_bottommost_compression_type(DBCompressionType::Zstd);
        options.set_bottommost_compression_options(-14, 1, 0, 0, true);
        Ok(options)
    }

    /// For files that are ingested, which a statement waits for.
    pub fn ingestion(&self) -> Result<Options, rocksdb::Error> {
        let mut options = self.rows()?;
        options.set_bottommost_compression_type(DBCompressionType::Lz4);
        options.set_bottommost_compression_options(-14, 0, 0, 0, false);
        self.environment.iter().for_each(|environment| options.set_env(environment));
        Ok(options)
    }

    fn family(&self, tables: &BlockBasedOptions) -> Result<Options, rocksdb::Error> {
        // RocksDB rewrites a file at the bottom once no snapshot predates it. For the files of a load, that can wait.
        let mut options = Options::default().get_options_from_string("bottommost_file_compaction_delay=3600")?;
        options.set_block_based_table_factory(tables);
        options.set_compression_type(DBCompressionType::Lz4);

        options.set_write_buffer_size(self.limits.memtable_bytes as usize);
        options.set_max_write_buffer_number(MEMTABLES_MAX);
        options.set_num_levels(LEVELS as i32);
        options.set_max_bytes_for_level_base(8 * self.limits.memtable_bytes);
        options.set_level_zero_file_num_compaction_trigger(LEVEL0_COMPACTION_FILES);
        options.set_target_file_size_base(UPPER_TABLE_BYTES);
        options.set_target_file_size_multiplier(2);
        // A compaction needs room for its output, and may begin on a disk that is nearly full.
        options.set_max_compaction_bytes(4 * TABLE_BYTES);
        options.add_compact_on_deletion_collector_factory(TOMBSTONE_WINDOW, TOMBSTONES_MAX, 0.0);

        options.set_enable_blob_files(true);
        options.set_min_blob_size(BLOB_BYTES_MIN);
        options.set_blob_compression_type(DBCompressionType::Lz4);
        options.set_enable_blob_gc(true);
        options.set_blob_gc_force_threshold(0.5);
        Ok(options)
    }

    /// Filters and indexes are cached in parts of a few kilobytes, so a read loads little of them however large the store is.
    fn tables(&self) -> BlockBasedOptions {
        let mut tables = BlockBasedOptions::default();
        tables.set_block_cache(&self.cache);
        tables.set_block_size(BLOCK_BYTES);
        tables.set_bloom_filter(10.0, false);
        tables.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        tables.set_partition_filters(true);
        tables.set_cache_index_and_filter_blocks(true);
        tables.set_pin_top_level_index_and_filter(true);
        tables.set_pin_l0_filter_and_index_blocks_in_cache(true);
        tables
    }
}

fn prefix_of(key: &[u8]) -> &[u8] {
    &key[..prefix_len(key).unwrap_or(key.len())]
}

/// Headers, such as the list of options, pass RocksDB's own filter.
fn log(level: LogLevel, message: &str) {
    match level {
        LogLevel::Error | LogLevel::Fatal => tracing::error!(target: "rocksdb", "{message}"),
        LogLevel::Warn if !HARMLESS_WARNINGS.iter().any(|text| message.contains(text)) => {
            tracing::warn!(target: "rocksdb", "{message}");
        }
        _ => tracing::debug!(target: "rocksdb", "{message}"),
    }
}
