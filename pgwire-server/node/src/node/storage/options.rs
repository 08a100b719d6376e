//! Chooses a store's engine, and opens it. A store never changes its engine by itself.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use kv::version::ClusterVersion;
use kv_encryption::StoreKey;
use kv_engine::{Engine, EngineError, EngineKind, EngineOptions};
use kv_fjall::{FjallEngine, FjallOptions, Layout};

use crate::node::files::FileBudget;
use crate::node::memory::MemoryBudget;

/// The first cluster version whose binaries know RocksDB, encryption and compressed fjall files.
pub(super) const NEW_FORMATS_SINCE: ClusterVersion = ClusterVersion(6);

const GET_ROCKSDB: &str = "use a release tarball or image, or build with `--features rocksdb`";

/// Opens or creates a RocksDB store. Only the binary knows that engine, so that its feature rebuilds nothing else.
pub type OpenRocksDb = fn(&Path, &EngineOptions, Option<&StoreKey>) -> Result<Box<dyn Engine>, EngineError>;

/// What a store is to be opened or created with.
#[derive(Clone, Debug, Default)]
pub struct StoreOptions {
    /// RocksDB, if this build has it.
    pub rocksdb: Option<OpenRocksDb>,
    /// The engine that the operator asks for.
    pub engine: Option<EngineKind>,
    /// The key that encrypts the store.
    pub key: Option<StoreKey>,
    /// The key that `key` is to replace.
    pub previous_key: Option<StoreKey>,
}

impl StoreOptions {
    /// The engine for new files at the newest cluster version.
    pub(super) fn preferred_engine(&self) -> Result<EngineKind> {
        let prefers_rocksdb = self.rocksdb.is_some() || self.key.is_some();
        let kind = self.engine.unwrap_or(if prefers_rocksdb { EngineKind::RocksDb } else { EngineKind::Fjall });

        match (kind, self.key.is_some()) {
            (EngineKind::Fjall, true) => bail!("encryption needs RocksDB: leave out --storage-engine fjall"),
            (EngineKind::RocksDb, true) if self.rocksdb.is_none() => {
                bail!("encryption needs RocksDB, which this build lacks: {GET_ROCKSDB}")
            }
            (EngineKind::RocksDb, false) if self.rocksdb.is_none() => bail!("this build lacks RocksDB: {GET_ROCKSDB}"),
            _ => Ok(kind),
        }
    }

    /// Fails unless this build can open a store of that engine.
    pub(super) fn check_available(&self, found: EngineKind) -> Result<()> {
        let is_available = found == EngineKind::Fjall || self.rocksdb.is_some();
        ensure!(is_available, "its store uses RocksDB, which this build lacks: {GET_ROCKSDB}");
        Ok(())
    }

    /// The engine of a node whose directory holds a store of the engine `found`, or none.
    pub(super) fn engine_for(&self, found: Option<EngineKind>) -> Result<EngineKind> {
        let Some(found) = found else { return self.preferred_engine() };
        self.check_available(found)?;

        if let Some(asked) = self.engine.filter(|asked| *asked != found) {
            bail!("its store uses {found}, not {asked}: leave out --storage-engine, or run `meridian store convert`");
        }
        Ok(found)
    }
}

/// All that is needed to open an engine in one directory.
pub(super) struct EngineOpener {
    pub path: PathBuf,
    pub store: StoreOptions,
    pub memory: MemoryBudget,
    pub files: FileBudget,
}

impl EngineOpener {
    /// Opens an existing store. Should its creation have been interrupted, it is completed in a form that every release reads.
    pub fn open(&self, kind: EngineKind) -> Result<Box<dyn Engine>, EngineError> {
        self.open_with(kind, Layout::Plain)
    }

    /// Creates a store in the best form that all binaries of a cluster at this version can open.
    pub fn create(&self, version: ClusterVersion) -> Result<Box<dyn Engine>, EngineError> {
        let kind = self.store.preferred_engine().map_err(|error| EngineError::unusable(&self.path, error))?;
        if version >= NEW_FORMATS_SINCE {
            return self.open_with(kind, Layout::Compressed);
        }

        if self.store.key.is_some() || self.store.engine == Some(EngineKind::RocksDb) {
            return Err(self.too_old(version));
        }
        self.open_with(EngineKind::Fjall, Layout::Plain)
    }

    pub fn too_old(&self, version: ClusterVersion) -> EngineError {
        let cause = format_args!(
            "RocksDB and encryption require cluster version {NEW_FORMATS_SINCE}, but the cluster is at version {version}: \
             finalize the upgrade first"
        );
        EngineError::unusable(&self.path, cause)
    }

    fn open_with(&self, kind: EngineKind, layout: Layout) -> Result<Box<dyn Engine>, EngineError> {
        let cache_bytes = self.memory.block_cache_for(kind) as u64;
        let memtable_bytes = self.memory.memtable as u64;

        match (kind, self.store.rocksdb) {
            (EngineKind::Fjall, _) => {
                let cached_files = self.files.engine;
                let options = FjallOptions { layout, cache_bytes, memtable_bytes, cached_files, ..Default::default() };
                Ok(Box::new(FjallEngine::open(&self.path, options)?))
            }
            (EngineKind::RocksDb, Some(open)) => {
                let options = EngineOptions { cache_bytes, memtable_bytes, open_files: self.files.engine };
                open(&self.path, &options, self.store.key.as_ref())
            }
            (EngineKind::RocksDb, None) => Err(EngineError::unusable(&self.path, "this build lacks RocksDB")),
        }
    }
}
