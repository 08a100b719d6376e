//! Turns failures of the engine's files into errors that name the store and tell the operator what to do.

use std::io::{self, ErrorKind};
use std::path::Path;

use fjall::LsmError;
use kv_engine::EngineError;

/// The operating system's code for a failed device, which has no [`ErrorKind`].
const EIO: i32 = 5;

/// A failure of the engine, by what the operator can do about it.
#[derive(Debug)]
pub(super) enum Fault {
    /// A file is missing or does not hold what was written.
    Damage(String),
    /// A flush, compaction or earlier write failed. fjall logs the cause and does not keep it.
    Poisoned,
    /// The files are intact as far as is known: the disk is full, for example.
    Other(String),
}

impl Fault {
    /// The error for the store in this directory.
    pub fn at(&self, path: &Path) -> EngineError {
        match self {
            Fault::Damage(cause) => EngineError::damaged(path, cause),
            Fault::Poisoned => EngineError::poisoned(path),
            Fault::Other(cause) => EngineError::unusable(path, cause),
        }
    }
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        let is_damage = error.raw_os_error() == Some(EIO)
            || matches!(
                error.kind(),
                ErrorKind::NotFound | ErrorKind::UnexpectedEof | ErrorKind::InvalidData | ErrorKind::InvalidInput
            );
        if is_damage { Fault::Damage(error.to_string()) } else { Fault::Other(error.to_string()) }
    }
}

impl From<LsmError> for Fault {
    fn from(error: LsmError) -> Self {
        match error {
            LsmError::Io(error) => error.into(),
            LsmError::ChecksumMismatch { .. } => Fault::Damage("a table or blob file fails its checksum".to_owned()),
            other => Fault::Damage(format!("a table or blob file is missing or malformed: {other:?}")),
        }
    }
}

impl From<fjall::Error> for Fault {
    fn from(error: fjall::Error) -> Self {
        match error {
            fjall::Error::Io(error) => error.into(),
            fjall::Error::Storage(error) => error.into(),
            fjall::Error::Poisoned => Fault::Poisoned,
            fjall::Error::Locked => Fault::Other("another process has it open".to_owned()),
            other => Fault::Damage(other.to_string()),
        }
    }
}
