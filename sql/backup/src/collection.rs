//! The layout of a collection of backups.
//!
//! ```text
//!   2027/01/31-235900.000000-1a2b3c4d/      a full backup, named by its timestamp in UTC
//!     data/…
//!     work/…                                checkpoints, until the job ends
//!     MANIFEST
//!     COMPLETE                              tells a lost manifest from one that was never written
//!     incremental/20270201-005900.000000-5e6f7a8b/
//!       data/…, work/…, MANIFEST, COMPLETE
//! ```

use futures::future::try_join_all;
use sql_destination::Destination;
use sql_error::{SqlError, code};
use txn::Timestamp;

use crate::node::Node;
use crate::pager::utc;

pub(crate) const MANIFEST: &str = "MANIFEST";
pub(crate) const COMPLETE: &str = "COMPLETE";
pub(crate) const READING: &str = "READING";
pub(crate) const DELETING: &str = "DELETING";
const INCREMENTAL: &str = "incremental";

const CONCURRENT_LISTINGS: usize = 16;

/// The subdirectories of a collection's finished full backups, oldest first.
///
/// # Errors
/// Those of the destination.
pub async fn list(node: &Node, collection: &str) -> Result<Vec<String>, SqlError> {
    let destination = node.destinations.open(collection)?;
    let is_number = |name: &str| name.bytes().all(|byte| byte.is_ascii_digit() || byte == b'/');

    let mut directories = vec![String::new()];
    for _level in ["year", "month", "backup"] {
        for parent in std::mem::take(&mut directories) {
            if is_number(&parent) {
                directories.extend(destination.children(&parent).await?.directories);
            }
        }
    }
    Ok(finished(&destination, directories).await?.iter().map(|name| format!("/{name}")).collect())
}

/// Deletes a full backup with its incremental backups. After an error, call it again.
///
/// # Errors
/// Those of the destination.
///
/// # Panics
/// If the subdirectory is the collection itself.
pub(crate) async fn delete(node: &Node, collection: &str, subdirectory: &str) -> Result<(), SqlError> {
    assert!(!subdirectory.trim_matches('/').is_empty(), "a backup to be deleted has no name");
    let destination = node.destinations.open(collection)?.child(subdirectory)?;

    // In this order the backup is whole for as long as it is listed.
    for name in [COMPLETE, MANIFEST] {
        destination.delete(vec![name.to_owned()]).await?;
    }
    let names = destination.sizes("").await?.into_keys();
    let (leases, files): (Vec<String>, Vec<String>) =
        names.partition(|name| name.starts_with(READING) || name.starts_with(DELETING));
    destination.delete(files).await?;

    // A store that retains new files refuses this every time, because each attempt writes a lease. They are empty.
    match destination.delete(leases).await {
        Err(error) if error.code == code::INSUFFICIENT_PRIVILEGE => Ok(()),
        result => result,
    }
}

pub(crate) fn full_name(end: Timestamp, unique: u32) -> String {
    format!("/{}-{unique:08x}", utc(end).strftime("%Y/%m/%d-%H%M%S%.6f"))
}

pub(crate) fn incremental_name(end: Timestamp, unique: u32) -> String {
    format!("{INCREMENTAL}/{}-{unique:08x}/", utc(end).strftime("%Y%m%d-%H%M%S%.6f"))
}

/// The directories of a full backup's finished incremental backups.
pub(crate) async fn incrementals(destination: &Destination) -> Result<Vec<String>, SqlError> {
    let directories = destination.children(INCREMENTAL).await?.directories;
    Ok(finished(destination, directories).await?.iter().map(|name| format!("{name}/")).collect())
}

/// Whether a directory has, or once had, a manifest.
pub(crate) async fn is_finished(destination: &Destination, directory: &str) -> Result<bool, SqlError> {
    let files = destination.children(directory).await?.files;
    Ok(files.iter().any(|path| matches!(path.rsplit('/').next(), Some(MANIFEST | COMPLETE))))
}

async fn finished(destination: &Destination, mut directories: Vec<String>) -> Result<Vec<String>, SqlError> {
    directories.sort();

    let mut verdicts = Vec::new();
    for some in directories.chunks(CONCURRENT_LISTINGS) {
        let listings = Vec::from_iter(some.iter().map(|directory| is_finished(destination, directory)));
        verdicts.extend(try_join_all(listings).await?);
    }
    Ok(directories.into_iter().zip(verdicts).filter_map(|(name, is_finished)| is_finished.then_some(name)).collect())
}
