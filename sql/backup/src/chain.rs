//! A full backup with its incremental backups.
//!
//! Each manifest names its parent. Concurrent incremental backups may share one, and each of them can be restored.

use kv_types::version::ClusterVersion;
use sql_error::{SqlError, code};
use txn::Timestamp;

use crate::collection::{self, MANIFEST};
use crate::manifest::Manifest;
use crate::node::Node;
use crate::pager::format_time;
use crate::rows::verify_file;
use crate::snapshot::Snapshot;
use crate::store::{Access, Store};

/// Stands for the subdirectory of a collection's newest full backup.
pub const LATEST: &str = "LATEST";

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
        Chain::reopen(node, access.unlock(node, MANIFEST, passphrase).await?).await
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
    pub async fn verify(&self) -> Result<(), SqlError> {
        self.check()?;
        for file in Vec::from_iter(self.layers.iter().flat_map(Manifest::files)) {
            verify_file(&self.store, file).await?;
        }
        Ok(())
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

    async fn load(&mut self, directory: &str) -> Result<(), SqlError> {
        let name = format!("{directory}{MANIFEST}");
        let manifest: Manifest = self.store.read_message(&name).await?;
        if manifest.cluster_version > ClusterVersion::NEWEST.0 {
            return Err(SqlError::unsupported(format!("a backup of cluster version {}", manifest.cluster_version)));
        }

        let parent = self.parent_of(&manifest);
        if let Some(missing) = manifest.parent.as_ref().filter(|_| parent.is_none()) {
            return Err(self.store.damaged(&format!("{missing}{MANIFEST}"), "it is missing"));
        }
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
