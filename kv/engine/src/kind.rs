//! Which engine has written a directory. Every build can tell, also one that lacks that engine.

use std::path::Path;
use std::{fmt, io};

/// The subdirectory that holds RocksDB's own files.
pub const ROCKSDB_DIRECTORY: &str = "rocksdb";

/// The file in which fjall names its format. Earlier releases refuse a directory that has other contents there.
pub const VERSION_FILE: &str = "version";

/// The contents of [`VERSION_FILE`] in a RocksDB store.
pub const ROCKSDB_VERSION: &[u8] = b"meridian rocksdb 1\n";

/// An engine that keeps its data on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EngineKind {
    /// The engine of plain source builds and of earlier releases.
    Fjall,
    /// The engine of production.
    RocksDb,
}

impl EngineKind {
    /// The engine of the store in a directory, or `None` if the directory is missing or empty. Changes nothing.
    ///
    /// # Errors
    /// When the directory cannot be read.
    #[allow(clippy::disallowed_methods, reason = "an engine's own files, which are behind its interface")]
    pub fn detect(path: &Path) -> io::Result<Option<EngineKind>> {
        if !path.try_exists()? {
            return Ok(None);
        }

        let names = path.read_dir()?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
        let has = |wanted: &str| names.iter().any(|name| name == wanted);
        if has(ROCKSDB_DIRECTORY) || (has(VERSION_FILE) && std::fs::read(path.join(VERSION_FILE))? == ROCKSDB_VERSION) {
            return Ok(Some(EngineKind::RocksDb));
        }

        // The directory may be a mount point.
        Ok(names.iter().any(|name| name != "lost+found").then_some(EngineKind::Fjall))
    }
}

impl fmt::Display for EngineKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            EngineKind::Fjall => "fjall",
            EngineKind::RocksDb => "RocksDB",
        })
    }
}
