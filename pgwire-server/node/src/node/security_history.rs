//! Records whether a store has ever run with certificates, so that a forgotten `--certs-dir` cannot expose it.
//!
//! ```text
//!   <data>/secured         the store has run with certificates
//!   <data>/never-secured   it has not, up to the clock ceiling in this file
//! ```
//!
//! The release that wrote format 4 supports certificates but maintains neither file, and a rollback may run it until
//! the upgrade is finalized. Every run raises the clock ceiling, though. While a rollback is possible, each ceiling is
//! written to `never-secured` first; a higher ceiling in the store proves that another binary has used it.
//!
//! A missing, damaged or outdated file makes the history unknown, and it then stays unknown.

mod legacy;

use std::io;
use std::sync::Arc;

use clock::CeilingStore;
use raft_groups::disk::{CeilingCell, Dir, DurableCell};

const SECURED: &str = "secured";
const NEVER_SECURED: &str = "never-secured";

/// The format of the first release, which had no certificates. Later releases raise it before they serve.
const FORMAT_WITHOUT_CERTIFICATES: u32 = 1;

/// From this format on, every binary that can open the store maintains its history.
const FORMAT_WITH_HISTORY: u32 = 5;

/// The security flags that a store is opened with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecurityMode {
    /// `--certs-dir`.
    Certificates,
    /// `--insecure`, the demo, or an offline command.
    Insecure,
    /// Neither flag. The store must be known never to have run with certificates.
    Unspecified,
}

/// Why a store cannot be opened in the requested mode.
#[derive(Debug, thiserror::Error)]
pub(super) enum HistoryError {
    #[error("it has run with certificates: pass --certs-dir, or --insecure to run without encryption and passwords")]
    Secured,
    #[error(
        "it may have run with certificates under an earlier release: pass --certs-dir, or --insecure to run without \
         encryption and passwords"
    )]
    Unknown,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Checks `mode` against the store's history and records it. `format` is `None` for a store that is in no cluster yet.
/// Returns the store through which the clock must persist `ceiling`.
///
/// REQUIRES: the directory is locked, and this process has not yet changed the format or the ceiling.
pub(super) fn open(
    dir: &Arc<dyn Dir>,
    mode: SecurityMode,
    format: Option<u32>,
    ceiling: CeilingCell,
) -> Result<Arc<dyn CeilingStore>, HistoryError> {
    let files = dir.list()?;
    let exists = |name: &str| files.iter().any(|file| file == name);
    let marker = CeilingCell::new(DurableCell::new(Arc::clone(dir), NEVER_SECURED));
    let current = ceiling.read()?;

    let was_never_secured = match format {
        _ if exists(SECURED) => false,
        None | Some(FORMAT_WITHOUT_CERTIFICATES) => true,
        _ if !exists(NEVER_SECURED) => false,
        Some(FORMAT_WITH_HISTORY..) => true,
        Some(_) => marker.read().is_ok_and(|recorded| recorded >= current),
    };

    if was_never_secured && mode != SecurityMode::Certificates {
        if format >= Some(FORMAT_WITH_HISTORY) {
            return Ok(Arc::new(ceiling));
        }
        warn_on_failure(marker.persist(current));
        return Ok(Arc::new(legacy::MirroredCeiling { marker, ceiling }));
    }

    if exists(NEVER_SECURED) {
        dir.remove(NEVER_SECURED)?;
        dir.sync()?;
    }
    match mode {
        SecurityMode::Unspecified if exists(SECURED) => return Err(HistoryError::Secured),
        SecurityMode::Unspecified => return Err(HistoryError::Unknown),
        SecurityMode::Certificates if !exists(SECURED) => warn_on_failure(dir.create(SECURED).and_then(|_| dir.sync())),
        SecurityMode::Certificates | SecurityMode::Insecure => {}
    }
    Ok(Arc::new(ceiling))
}

/// A node must start on a full disk. A failed write only makes the history unknown, which is safe.
fn warn_on_failure(written: io::Result<()>) {
    if let Err(error) = written {
        tracing::warn!(%error, "failed to record the security mode; the next start may need --certs-dir or --insecure");
    }
}

#[cfg(test)]
mod tests;
