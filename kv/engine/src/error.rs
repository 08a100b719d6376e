//! The errors of all engines.

use std::fmt::Display;
use std::path::Path;

/// Why storage did not do as asked.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The store failed. Nothing written since the last sync can be trusted to survive.
    #[error("the storage engine failed")]
    Storage(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// What is stored is not what was written.
    #[error("stored data is corrupt: {0}")]
    Corrupt(String),
    /// The store is whole, but not of a format that this program reads.
    #[error(
        "the store has format {found}, and this program reads none beyond {newest}: start the node with a newer build"
    )]
    NewerFormat {
        /// The store's.
        found: u32,
        /// The program's.
        newest: u32,
    },
}

impl EngineError {
    /// What an operator does about a damaged store.
    pub const REMEDY: &str =
        "keep the data directory and follow \"Replace a node's store\" in docs/operations/disaster-recovery.md";

    /// A file of the store in `path` is missing, or does not hold what was written.
    pub fn damaged(path: &Path, cause: impl Display) -> Self {
        EngineError::Storage(format!("the store in {} is damaged ({cause}): {}", path.display(), Self::REMEDY).into())
    }

    /// The store in `path` failed, but its files are intact as far as is known: the disk is full, for example.
    pub fn unusable(path: &Path, cause: impl Display) -> Self {
        EngineError::Storage(format!("cannot use the store in {}: {cause}", path.display()).into())
    }

    /// A flush, compaction or earlier write of the store in `path` failed, and the engine has logged why.
    pub fn poisoned(path: &Path) -> Self {
        let message = format!(
            "a write, flush or compaction failed in the store in {}, for a cause that is logged above. \
             Unless that is a lack of disk space or file descriptors, the store is damaged: {}",
            path.display(),
            Self::REMEDY
        );
        EngineError::Storage(message.into())
    }
}
