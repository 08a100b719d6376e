//! Keeps retention from deleting a backup that a restore is reading, in this cluster or another.
//!
//! ```text
//!   restore     job record, READING-<expiry>-<id> ─▶ wait while there is a DELETING file ─▶ read the manifests
//!   retention   DELETING-<expiry>-<id> ─▶ give up if there is a job or a READING file ─▶ delete the manifest
//! ```
//!
//! Each side announces itself before it looks for the other, so at least one finds the other. The leases are empty files
//! beside the full backup's manifest. Their names say when they expire, so a lost cluster blocks nobody for ever.
//!
//! Invariant (`retention_spares_readers`): a backup is not deleted while a restore that has read its manifest is
//! unfinished. A restore in another cluster needs write access for that, and clocks that differ by less than a minute.

use std::time::Duration;

use bytes::Bytes;
use sql_destination::Destination;
use sql_error::{SqlError, code};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use xxhash_rust::xxh3::xxh3_64;

use crate::collection::{self, COMPLETE, DELETING, MANIFEST, READING};
use crate::mutation::{self, Mutant};
use crate::node::Node;
use crate::prepare::cluster_id;
use crate::store::Access;

/// Longer than a job can stay paused once it has started.
const READ_LEASE: Duration = Duration::from_secs(48 * 3_600);
/// Only its first half is used. The second allows for the clocks of other clusters.
const DELETE_LEASE: Duration = Duration::from_secs(120);

/// A read-only file system fails only after many retries, which must not hold a restore up.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// One restore's lease on a chain of backups.
pub struct ReadLease<'a> {
    directory: Directory<'a>,
    holder: u64,
}

/// The directory of a full backup.
struct Directory<'a> {
    node: &'a Node,
    destination: Destination,
}

impl<'a> ReadLease<'a> {
    /// `reader` tells this cluster's restores apart. The destination is not contacted.
    ///
    /// # Errors
    /// As any transaction.
    pub async fn new(node: &'a Node, access: &Access, reader: u32) -> Result<Self, SqlError> {
        let mut identity = cluster_id(node).await?;
        identity.extend(reader.to_be_bytes());
        let directory = Directory::open(node, &access.collection, &access.subdirectory)?;
        Ok(ReadLease { directory, holder: xxh3_64(&identity) })
    }

    /// Takes or extends the lease.
    ///
    /// # Errors
    /// Those of the destination, which may be read-only.
    pub async fn renew(&self) -> Result<(), SqlError> {
        let written = timeout(WRITE_TIMEOUT, self.directory.announce(READING, READ_LEASE, self.holder)).await;
        written.map_err(|_| self.directory.timed_out())?.map(drop)
    }

    /// Returns once no schedule is about to delete the backup. If its manifest exists then, it stays.
    ///
    /// # Errors
    /// Those of the destination.
    pub async fn wait_for_deleters(&self) -> Result<(), SqlError> {
        let mut wait = None;
        while self.directory.has_lease(DELETING).await? {
            wait.get_or_insert_with(|| sql_jobs::waiting_for("a schedule that has begun to delete the backup"));
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Gives the lease up. If that fails, it expires.
    pub async fn release(&self) {
        let destination = &self.directory.destination;
        let suffix = format!("-{:016x}", self.holder);
        let delete = async {
            let mut names = destination.children("").await?.files;
            names.retain(|name| name.starts_with(READING) && name.ends_with(&suffix));
            destination.delete(names).await
        };
        if !matches!(timeout(WRITE_TIMEOUT, delete).await, Ok(Ok(()))) {
            tracing::info!(%destination, "failed to release the lease on a backup; it will expire");
        }
    }
}

/// Whether retention should leave a chain of backups for later. [`delete_unless_used`] checks again, under its lease.
///
/// # Errors
/// Those of the destination.
pub async fn is_busy(node: &Node, collection: &str, subdirectory: &str) -> Result<bool, SqlError> {
    Ok(is_in_use(node, collection, subdirectory).await? && !mutation::is(Mutant::RetentionIgnoresReaders))
}

/// Whether a job of this cluster, or a restore in another, uses a chain of backups.
async fn is_in_use(node: &Node, collection: &str, subdirectory: &str) -> Result<bool, SqlError> {
    // URLs can be spelled in many ways, but the name of a subdirectory is unique.
    let payloads = sql_jobs::payloads(&node.database).await?;
    if payloads.iter().any(|payload| payload["access"]["subdirectory"].as_str() == Some(subdirectory)) {
        return Ok(true);
    }
    Directory::open(node, collection, subdirectory)?.has_lease(READING).await
}

/// Deletes a chain of backups, or returns false if it is in use. After an error, call it again.
///
/// # Errors
/// Those of the destination.
pub async fn delete_unless_used(node: &Node, collection: &str, subdirectory: &str) -> Result<bool, SqlError> {
    let directory = Directory::open(node, collection, subdirectory)?;
    let destination = &directory.destination;

    // The backup is whole without this file. A store that refuses deletions fails here, before it has a lease to keep.
    let marker = destination.get(COMPLETE).await.unwrap_or_default();
    destination.delete(vec![COMPLETE.to_owned()]).await?;

    let deadline = Instant::now() + DELETE_LEASE / 2;
    let lease = directory.announce(DELETING, DELETE_LEASE, node.random.next_u64()).await?;
    let is_used = is_in_use(node, collection, subdirectory).await?;
    if (is_used && !mutation::is(Mutant::RetentionIgnoresReaders)) || Instant::now() >= deadline {
        if let Some(marker) = marker {
            destination.put(COMPLETE, marker).await?;
        }
        return destination.delete(vec![lease]).await.map(|()| false);
    }

    assert!(!is_used, "retention_spares_readers: backup {subdirectory} is deleted while a job uses it");
    timeout_at(deadline, destination.delete(vec![MANIFEST.to_owned()])).await.map_err(|_| directory.timed_out())??;
    collection::delete(node, collection, subdirectory).await.map(|()| true)
}

pub(crate) fn lease_name(kind: &str, expiry_ns: u64, holder: u64) -> String {
    format!("{kind}-{expiry_ns}-{holder:016x}")
}

impl<'a> Directory<'a> {
    fn open(node: &'a Node, collection: &str, subdirectory: &str) -> Result<Self, SqlError> {
        Ok(Directory { node, destination: node.destinations.open(collection)?.child(subdirectory)? })
    }

    /// Writes a lease, and returns its name.
    async fn announce(&self, kind: &str, duration: Duration, holder: u64) -> Result<String, SqlError> {
        let name = lease_name(kind, self.node.database.now()?.plus(duration).wall_ns, holder);
        self.destination.put(&name, Bytes::new()).await?;
        Ok(name)
    }

    async fn has_lease(&self, kind: &str) -> Result<bool, SqlError> {
        let now_ns = self.node.database.now()?.wall_ns;
        let names = self.destination.children("").await?.files;
        let mut expiries =
            names.iter().filter_map(|name| name.strip_prefix(kind)?.split('-').nth(1)?.parse::<u64>().ok());
        Ok(expiries.any(|expiry_ns| expiry_ns > now_ns))
    }

    fn timed_out(&self) -> SqlError {
        SqlError::new(code::IO_ERROR, format!("timed out changing \"{}\"", self.destination))
    }
}
