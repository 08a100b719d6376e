//! A full backup with its incremental backups.
//!
//! Each manifest names its parent. Concurrent incremental backups may share one, and each of them can be restored.

use kv_types::version::ClusterVersion;
use shortcuts::Shortcut;
use sql_catalog::backup_proofs;
use sql_error::{SqlError, code};
use txn::Timestamp;

use crate::collection::{self, MANIFEST};
use crate::manifest::{DataFile, Manifest};
use crate::node::Node;
use crate::pager::format_time;
use crate::rows::verify_file;
use crate::snapshot::Snapshot;
use crate::store::{Access, Store};

/// Stands for the subdirectory of a collection's newest full backup.
pub const LATEST: &str = "LATEST";

/// How much [`Chain::check_base`] reads, and how much a small file counts as.
const SAMPLE_BYTES: u64 = 64 << 20;
const SAMPLED_FILE_BYTES_MIN: u64 = 128 << 10;

/// The manifests in one subdirectory of a collection.
pub struct Chain {
    /// Opens its files again, on any node.
    pub access: Access,
    /// The usable backups, oldest first. The first is the full backup.
    pub layers: Vec<Manifest>,
    store: Store,
    /// Why an incremental backup is not among the layers.
    damage: Option<SqlError>,
}

impl Chain {
    /// Reads the manifests of a subdirectory, or of [`LATEST`].
    ///
    /// # Errors
    /// 58P01 if there is no such backup; 28P01 for a wrong or missing passphrase; XX001 if the full backup's manifest
    /// is damaged; those of the destination.
    pub async fn open(
        node: &Node,
        collection: &str,
        subdirectory: &str,
        passphrase: Option<&str>,
    ) -> Result<Chain, SqlError> {
        let subdirectory = if subdirectory.eq_ignore_ascii_case(LATEST) {
            let empty = || SqlError::new(code::UNDEFINED_FILE, "the collection has no completed full backup");
            collection::list(node, collection).await?.pop().ok_or_else(empty)?
        } else {
            format!("/{}", subdirectory.trim_matches('/'))
        };

        let access = Access { collection: collection.to_owned(), subdirectory: subdirectory.clone(), key: None };
        if !collection::is_finished(&Store::open(node, &access)?.destination, "").await? {
            let message = format!("backup \"{subdirectory}\" does not exist or is incomplete");
            return Err(SqlError::new(code::UNDEFINED_FILE, message).hint("SHOW BACKUPS lists the completed backups."));
        }
        let read = async { Chain::reopen(node, access.unlock(node, MANIFEST, passphrase).await?).await };
        note_damage(node, &subdirectory, read.await).await
    }

    /// Reads the manifests again. A timestamp gives the same catalog and rows, whatever has been appended since.
    ///
    /// # Errors
    /// As [`Chain::open`].
    pub async fn reopen(node: &Node, access: Access) -> Result<Chain, SqlError> {
        let store = Store::open(node, &access)?;
        let mut chain = Chain { access, layers: Vec::new(), store, damage: None };
        chain.load("").await?;

        for directory in collection::incrementals(&chain.store.destination).await? {
            match chain.load(&directory).await {
                Err(error) if error.code == code::DATA_CORRUPTED => _ = chain.damage.get_or_insert(error),
                loaded => loaded?,
            }
        }
        Ok(chain)
    }

    /// Checks that every finished backup is among the layers.
    ///
    /// # Errors
    /// XX001, naming the first damaged or missing manifest.
    pub fn check(&self) -> Result<(), SqlError> {
        let hint = "Earlier backups of the chain can be restored with AS OF SYSTEM TIME.";
        match self.damage.clone().zip(self.layers.last()) {
            Some((error, last)) => {
                Err(error.detail(format!("The last intact backup ends at {}.", format_time(last.end))).hint(hint))
            }
            None => Ok(()),
        }
    }

    /// Reads and decodes every file.
    ///
    /// # Errors
    /// XX001, naming the first damaged or missing file.
    pub async fn verify(&self, node: &Node) -> Result<(), SqlError> {
        note_damage(node, &self.access.subdirectory, self.verify_files().await).await
    }

    async fn verify_files(&self) -> Result<(), SqlError> {
        self.check()?;
        for file in Vec::from_iter(self.layers.iter().flat_map(Manifest::files)) {
            verify_file(&self.store, file).await?;
        }
        Ok(())
    }

    /// Checks that an incremental backup can build on the newest one. Every file must exist with its size. Reading a large
    /// chain each time would cost more than a full backup, so the checksums are those of a sample that `seed` chooses.
    pub(crate) async fn check_base(&self, seed: u64) -> Result<(), SqlError> {
        self.check()?;
        let mut files = self.stored_files(self.layers.last()).await?;
        let first = seed.checked_rem(files.len() as u64).unwrap_or(0);
        files.rotate_left(first as usize);

        let mut bytes = 0;
        for file in files {
            match verify_file(&self.store, file).await {
                // The file may be in an archival storage class, which refuses reads.
                Err(error) if error.code == code::INSUFFICIENT_PRIVILEGE => {}
                verified => verified?,
            }
            bytes += file.bytes.max(SAMPLED_FILE_BYTES_MIN);
            if bytes >= SAMPLE_BYTES && Shortcut::BackupPages.is_enabled() {
                break;
            }
        }
        Ok(())
    }

    /// Checks that the backups that an unpublished one builds on are still there.
    pub(crate) async fn check_ancestors(&self, manifest: &Manifest) -> Result<(), SqlError> {
        self.stored_files(self.required_parent(manifest)?).await.map(drop)
    }

    /// The data files of a backup and its ancestors. Fails unless the destination lists each with its size.
    async fn stored_files<'a>(&'a self, newest: Option<&'a Manifest>) -> Result<Vec<&'a DataFile>, SqlError> {
        let sizes = self.store.destination.sizes("").await?;
        let ancestors = std::iter::successors(newest, |layer| self.parent_of(layer));
        let files = Vec::from_iter(ancestors.flat_map(Manifest::files));
        for file in &files {
            match sizes.get(&file.name) {
                Some(size) if *size == file.bytes => {}
                Some(_) => return Err(self.store.damaged(&file.name, "its size differs from the manifest's")),
                None => return Err(self.store.damaged(&file.name, "it is missing")),
            }
        }
        Ok(files)
    }

    /// The state at a timestamp; by default, at the end of the newest backup.
    ///
    /// # Errors
    /// 22023 if no backup covers the timestamp; XX001 if a damaged one might.
    pub fn snapshot(&self, timestamp: Option<Timestamp>) -> Result<Snapshot, SqlError> {
        let found = timestamp.and_then(|timestamp| self.covering(timestamp));
        if found.is_none() {
            self.check()?;
        }
        let (newest, timestamp) = match timestamp {
            Some(timestamp) => found.ok_or_else(|| self.not_covered(timestamp))?,
            None => self.layers.last().map(|layer| (layer, layer.end)).expect("the full backup was loaded"),
        };

        let ancestors = std::iter::successors(Some(newest), |layer| self.parent_of(layer));
        Snapshot::new(&Vec::from_iter(ancestors), timestamp)
    }

    fn covering(&self, timestamp: Timestamp) -> Option<(&Manifest, Timestamp)> {
        let exact = self.layers.iter().find(|layer| (layer.covered_since()..=layer.end).contains(&timestamp));

        // SQL shows the bounds of a backup truncated to microseconds.
        let is_shown_so =
            |layer: &&Manifest| Timestamp::new(layer.covered_since().wall_ns / 1_000 * 1_000, 0) == timestamp;
        let shown = || self.layers.iter().find(is_shown_so).map(|layer| (layer, layer.covered_since()));
        exact.map(|layer| (layer, timestamp)).or_else(shown)
    }

    fn not_covered(&self, timestamp: Timestamp) -> SqlError {
        let earlier = self.layers.iter().map(|layer| layer.end).filter(|end| *end < timestamp).max();
        let later = self.layers.iter().map(Manifest::covered_since).filter(|since| *since > timestamp).min();
        let nearest = Vec::from_iter(earlier.into_iter().chain(later).map(format_time));

        let message = format!("backup \"{}\" does not cover {}", self.access.subdirectory, format_time(timestamp));
        SqlError::new(code::INVALID_PARAMETER_VALUE, message)
            .detail(format!("Nearest covered times: {}.", nearest.join(", ")))
            .hint("Only backups WITH revision_history cover the time before their end.")
    }

    fn parent_of(&self, manifest: &Manifest) -> Option<&Manifest> {
        self.layers.iter().rfind(|layer| manifest.parent.as_ref() == Some(&layer.directory))
    }

    fn required_parent(&self, manifest: &Manifest) -> Result<Option<&Manifest>, SqlError> {
        match (&manifest.parent, self.parent_of(manifest)) {
            (Some(missing), None) => Err(self.store.damaged(&format!("{missing}{MANIFEST}"), "it is missing")),
            (_, parent) => Ok(parent),
        }
    }

    async fn load(&mut self, directory: &str) -> Result<(), SqlError> {
        let name = format!("{directory}{MANIFEST}");
        let manifest: Manifest = self.store.read_message(&name).await?;
        if manifest.cluster_version > ClusterVersion::NEWEST.0 {
            return Err(SqlError::unsupported(format!("a backup of cluster version {}", manifest.cluster_version)));
        }

        let parent = self.required_parent(&manifest)?;
        if manifest.directory != directory || !manifest.continues(parent) {
            return Err(self.store.damaged(&name, "it belongs to another backup"));
        }
        if !manifest.is_tiled() {
            return Err(self.store.damaged(&name, "its files do not cover its tables"));
        }

        self.layers.push(manifest);
        Ok(())
    }
}

/// Withdraws the proofs of a chain if a check has found it damaged, and returns the check's result.
pub(crate) async fn note_damage<T>(
    node: &Node,
    subdirectory: &str,
    result: Result<T, SqlError>,
) -> Result<T, SqlError> {
    if result.as_ref().is_err_and(|error| error.code == code::DATA_CORRUPTED)
        && let Err(error) = backup_proofs::withdraw(&node.database, subdirectory).await
    {
        tracing::warn!(%error, subdirectory, "failed to withdraw the proofs of a damaged backup");
    }
    result
}
