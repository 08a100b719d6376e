//! Replaces a store by its converted copy, in steps that a crash can interrupt anywhere.
//!
//! The name of the copy's directory records the phase, so whoever opens the data directory next continues from there:
//!
//! ```text
//!   conversion-copy      being written, and discarded after a crash
//!         │ commit
//!   conversion-retire    the store's old parts move into it, to old/
//!         │
//!   conversion-install   its new parts move out, and then it is deleted
//! ```
//!
//! Invariant (`conversion_is_atomic`): a data directory opens with all parts of the old store or with all parts of the new one.
#![allow(clippy::disallowed_methods, reason = "a real data directory, which no node is using")]

#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::{ENGINE, LOG};

const COPY: &str = "conversion-copy";
const RETIRE: &str = "conversion-retire";
const INSTALL: &str = "conversion-install";

/// What a conversion replaces. Either store may lack the last.
const PARTS: [&str; 3] = [ENGINE, LOG, kv_encryption::MARKER_FILE];

/// The directory in which the new parts are written.
pub(super) fn copy_path(data: &Path) -> PathBuf {
    data.join(COPY)
}

/// Deletes a copy that was not committed.
pub(super) fn discard_copy(data: &Path) -> io::Result<()> {
    if data.join(COPY).try_exists()? { fs::remove_dir_all(data.join(COPY)) } else { Ok(()) }
}

/// From here on the copy is the store. REQUIRES: it is complete and durable.
pub(super) fn commit(data: &Path) -> io::Result<()> {
    let copy = data.join(COPY);
    fs::create_dir(copy.join("old"))?;
    File::open(&copy)?.sync_all()?;
    rename(&copy, &data.join(RETIRE))
}

/// Whether a committed copy is not yet in place.
pub(super) fn is_pending(data: &Path) -> bool {
    data.join(RETIRE).exists() || data.join(INSTALL).exists()
}

/// Puts a committed copy in place, if there is one.
pub(super) fn finish(data: &Path) -> io::Result<()> {
    while step(data)? {}
    Ok(())
}

/// Takes the next step. Returns `false` if none was left.
fn step(data: &Path) -> io::Result<bool> {
    let (retire, install) = (data.join(RETIRE), data.join(INSTALL));
    if retire.try_exists()? {
        match first_part(data)? {
            Some(part) => rename(&data.join(part), &retire.join("old").join(part))?,
            None => rename(&retire, &install)?,
        }
    } else if install.try_exists()? {
        match first_part(&install)? {
            Some(part) => rename(&install.join(part), &data.join(part))?,
            None => fs::remove_dir_all(install)?,
        }
    } else {
        return Ok(false);
    }
    Ok(true)
}

fn first_part(directory: &Path) -> io::Result<Option<&'static str>> {
    for part in PARTS {
        if directory.join(part).try_exists()? {
            return Ok(Some(part));
        }
    }
    Ok(None)
}

/// Durable on return, so that a power loss keeps the steps in order.
fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    [to, from].into_iter().filter_map(Path::parent).try_for_each(|directory| File::open(directory)?.sync_all())
}
