//! An open RocksDB with its column families, and the translation of its errors.
#![allow(clippy::disallowed_methods, reason = "RocksDB's own files, which are behind the engine's interface")]

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use kv_encryption::{HEADER_BYTES, StoreKey};
use kv_engine::{EngineError, EngineOptions, ROCKSDB_DIRECTORY, ROCKSDB_VERSION, VERSION_FILE};
use kv_types::keys;
use librocksdb_sys as ffi;
use rocksdb::{
    AsColumnFamilyRef, AsRawPtr, CStrLike, ColumnFamily, ColumnFamilyDescriptor, DB, ErrorKind, Options, Range,
    WriteBatch, WriteOptions, properties,
};

use super::journal::{self, Cuts};
use super::options::Tuning;
use crate::encryption;

/// Ends the name of a file that is being written for ingestion. RocksDB ignores such names.
const INGESTION_SUFFIX: &str = "ingest";

/// Where the family of rows begins.
const ROWS_START: &[u8] = &[keys::TABLE];

/// The column families that hold the keyspace. RocksDB's default family holds only the [sync count](super::sync_count).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    /// All keys below the rows.
    System,
    /// Rows and index entries.
    Rows,
}

impl Family {
    pub const ALL: [Family; 2] = [Family::System, Family::Rows];

    pub fn of(key: &[u8]) -> Family {
        if key < ROWS_START { Family::System } else { Family::Rows }
    }

    /// The non-empty parts of a span in each family, in order. An empty `end` is the end of the keyspace.
    pub fn split<'a>(start: &'a [u8], end: &'a [u8]) -> impl DoubleEndedIterator<Item = (Family, &'a [u8], &'a [u8])> {
        let system = (Family::System, start, if end.is_empty() { ROWS_START } else { end.min(ROWS_START) });
        let rows = (Family::Rows, start.max(ROWS_START), end);
        [system, rows].into_iter().filter(|(_, start, end)| end.is_empty() || start < end)
    }

    fn name(self) -> &'static str {
        match self {
            Family::System => "system",
            Family::Rows => "rows",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    ReadOnly,
    ReadWrite,
    Create,
}

pub(super) struct Database {
    pub rocksdb: DB,
    pub ingestion_options: Options,
    /// The store's directory.
    pub path: PathBuf,
    /// Whether the store's creation had not been completed before this run.
    pub is_new: bool,
    /// The first damage that was found. A failed read does not stop RocksDB, and its caller may only try again.
    damage: OnceLock<String>,
}

impl Database {
    /// Recovers the store. If that would cut a file, `verify` first sees the outcome read-only, and can refuse the store unchanged.
    pub fn open(
        path: &Path,
        options: &EngineOptions,
        key: Option<&StoreKey>,
        verify: impl FnOnce(&Database) -> Result<(), EngineError>,
    ) -> Result<Self, EngineError> {
        let (is_new, cuts) = prepare(path, key).map_err(|error| EngineError::unusable(path, error))?;
        let environment = key.map(encryption::environment).transpose()?;
        let tuning = Tuning::new(options, environment);

        // This replays the journal a second time, which a start without damage is spared.
        if !is_new && !cuts.is_empty() {
            verify(&Database::recover(path, &tuning, Access::ReadOnly)?)?;
        }
        cuts.keep();
        let database = Database::recover(path, &tuning, if is_new { Access::Create } else { Access::ReadWrite })?;

        // Only now does this process hold RocksDB's lock.
        files_with(&path.join(ROCKSDB_DIRECTORY), INGESTION_SUFFIX)
            .and_then(|paths| paths.iter().try_for_each(fs::remove_file))
            .map_err(|error| EngineError::unusable(path, error))?;
        Ok(database)
    }

    fn recover(path: &Path, tuning: &Tuning, access: Access) -> Result<Self, EngineError> {
        let files = path.join(ROCKSDB_DIRECTORY);
        let is_new = access == Access::Create;
        let open = || {
            let options = tuning.database(is_new)?;
            let families = [
                ColumnFamilyDescriptor::new(rocksdb::DEFAULT_COLUMN_FAMILY_NAME, tuning.sync_count()),
                ColumnFamilyDescriptor::new(Family::System.name(), tuning.system()?),
                ColumnFamilyDescriptor::new(Family::Rows.name(), tuning.rows()?),
            ];
            let rocksdb = match access {
                Access::ReadOnly => DB::open_cf_descriptors_read_only(&options, &files, families, false)?,
                Access::ReadWrite | Access::Create => DB::open_cf_descriptors(&options, &files, families)?,
            };
            Ok((rocksdb, tuning.ingestion()?))
        };

        let (rocksdb, ingestion_options) = open().map_err(|error: rocksdb::Error| {
            match error.kind() == ErrorKind::Corruption || (is_missing(&error) && !is_new) {
                true => EngineError::damaged(path, error),
                false => EngineError::unusable(path, error),
            }
        })?;
        Ok(Database { rocksdb, ingestion_options, path: path.to_owned(), is_new, damage: OnceLock::new() })
    }

    /// Completes the creation of a new store. From then on, missing files are damage.
    pub fn mark_created(&self) -> io::Result<()> {
        if !self.is_new {
            return Ok(());
        }

        let draft = self.path.join(VERSION_FILE).with_extension("new");
        let mut file = File::create(&draft)?;
        file.write_all(ROCKSDB_VERSION)?;
        file.sync_all()?;
        fs::rename(draft, self.path.join(VERSION_FILE))?;
        File::open(&self.path)?.sync_all()
    }

    pub fn family(&self, family: Family) -> &ColumnFamily {
        self.rocksdb.cf_handle(family.name()).expect("the store was opened with both families")
    }

    pub fn ingestion_path(&self, number: u64) -> PathBuf {
        self.path.join(ROCKSDB_DIRECTORY).join(format!("run-{number}.{INGESTION_SUFFIX}"))
    }

    /// A numeric property. Reading one takes RocksDB's mutex, which is not held during I/O.
    pub fn property(&self, family: Family, name: impl CStrLike) -> u64 {
        self.rocksdb.property_int_value_cf(self.family(family), name).ok().flatten().unwrap_or(0)
    }

    pub fn blob_bytes(&self) -> u64 {
        Family::ALL.into_iter().map(|family| self.property(family, "rocksdb.live-blob-file-size")).sum()
    }

    /// About how many bytes of table files hold keys in `[start, end)`.
    pub fn span_bytes(&self, family: Family, start: &[u8], end: &[u8]) -> u64 {
        self.rocksdb.get_approximate_sizes_cf(self.family(family), &[Range::new(start, end)])[0]
    }

    /// As [`Database::span_bytes`], with the memtables' share.
    pub fn held_bytes(&self, family: Family, start: &[u8], end: &[u8]) -> u64 {
        let flags = ffi::rocksdb_size_approximation_flags_include_memtable
            | ffi::rocksdb_size_approximation_flags_include_files;
        let (mut bytes, mut error) = (0, std::ptr::null_mut());

        // SAFETY: the database, the family and both keys outlive the call, which writes one size and may allocate a message.
        unsafe {
            ffi::rocksdb_approximate_sizes_cf_with_flags(
                self.rocksdb.as_raw_ptr(),
                self.family(family).inner(),
                1,
                &start.as_ptr().cast(),
                &start.len(),
                &end.as_ptr().cast(),
                &end.len(),
                flags as u8,
                &raw mut bytes,
                &raw mut error,
            );
            ffi::rocksdb_free(error.cast());
        }
        bytes
    }

    /// The error for a failure in this store. Damage is remembered.
    pub fn error(&self, error: &rocksdb::Error) -> EngineError {
        match error.kind() == ErrorKind::Corruption
            || is_missing(error)
            || error.as_ref().contains("Input/output error")
        {
            true => EngineError::damaged(&self.path, self.damage.get_or_init(|| error.to_string())),
            false => EngineError::unusable(&self.path, error),
        }
    }

    /// Removes a file that will not be ingested.
    pub fn discard(&self, path: &Path) -> Result<(), EngineError> {
        fs::remove_file(path).map_err(|error| self.io_error(&error))
    }

    pub fn io_error(&self, error: &io::Error) -> EngineError {
        EngineError::unusable(&self.path, error)
    }

    /// Fails once a read has met damage, or RocksDB has stopped taking writes.
    pub fn probe(&self) -> Result<(), EngineError> {
        if let Some(damage) = self.damage.get() {
            return Err(EngineError::damaged(&self.path, damage));
        }

        // The count belongs to the whole database, but only the default family reports it.
        if !matches!(self.rocksdb.property_int_value(properties::BACKGROUND_ERRORS), Ok(Some(1..))) {
            return Ok(());
        }

        // A compaction that ran out of space counts too, but is tried again later. Only a write can tell.
        let mut options = WriteOptions::default();
        options.set_no_slowdown(true);
        options.disable_wal(true);
        match self.rocksdb.write_opt(WriteBatch::default(), &options) {
            Err(error) if error.kind() != ErrorKind::Incomplete => Err(EngineError::poisoned(&self.path)),
            _ => Ok(()),
        }
    }
}

/// RocksDB reports a missing file only in its message, and in several ways.
fn is_missing(error: &rocksdb::Error) -> bool {
    ["does not exist", "No such file"].iter().any(|text| error.as_ref().contains(text))
}

/// Readies the directory for RocksDB. Returns whether the store has yet to be created, and the repairs that can be undone.
fn prepare(path: &Path, key: Option<&StoreKey>) -> io::Result<(bool, Cuts)> {
    let files = path.join(ROCKSDB_DIRECTORY);
    let is_new = !path.join(VERSION_FILE).try_exists()?;
    if is_new {
        fs::create_dir_all(&files)?;
        // RocksDB refuses a database whose creation was interrupted before its first journal.
        if files_with(&files, journal::EXTENSION)?.is_empty() && files_with(&files, "sst")?.is_empty() {
            fs::remove_dir_all(&files)?;
            fs::create_dir(&files)?;
        }
        File::open(path)?.sync_all()?;
    } else if fs::read(path.join(VERSION_FILE))? != ROCKSDB_VERSION {
        return Err(io::Error::other("its version file names another format: start the node with a newer build"));
    }

    // It names the manifest. Without it, RocksDB reads no file.
    let current = files.join("CURRENT");
    if !current.try_exists()? {
        return Ok((is_new, Cuts::default()));
    }

    // With the wrong key, or none, intact files would look damaged and be cut.
    match key {
        Some(key) => encryption::repair_unfinished_files(&files, key)?,
        None if current.metadata()?.len() >= HEADER_BYTES as u64 => {
            return Err(io::Error::other(
                "it is encrypted: pass its key with --encryption-key-file or --encryption-key-command",
            ));
        }
        None => {}
    }

    let mut cuts = Cuts::default();
    files_with(&files, journal::EXTENSION)?.iter().try_for_each(|path| cuts.repair_journal(path, key))?;
    for entry in fs::read_dir(&files)? {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().starts_with(b"MANIFEST-") {
            cuts.repair_manifest(&entry.path(), key)?;
        }
    }
    Ok((is_new, cuts))
}

fn files_with(directory: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    let mut paths = fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| path.extension().is_some_and(|found| found == extension));
    Ok(paths)
}
