//! The services of a node that backups and restores use.

use std::sync::Arc;

use kv_types::version::Feature;
use sql_catalog::CatalogManager;
use sql_destination::Resolver;
use sql_error::SqlError;
use sql_execute::Resources;
use sql_jobs::Jobs;
use sql_schema::cluster::ClusterView;

use crate::buffers::Buffers;

/// Any node may have to open the URL of a job or schedule.
const S3_OPTIONS: Feature = Feature::v6("AWS_USE_PATH_STYLE or AWS_SERVER_ENC_MODE");

/// A node's services. Job kinds and task handlers hold it weakly, because it owns them.
#[derive(Clone)]
pub struct Node {
    /// Begins transactions.
    pub database: txn::Database,
    /// The other nodes, and the ranges.
    pub cluster: Arc<dyn ClusterView>,
    /// The catalog.
    pub manager: Arc<CatalogManager>,
    /// The job registry.
    pub jobs: Arc<Jobs>,
    /// Peers and tasks.
    pub resources: Arc<Resources>,
    /// Opens collections.
    pub destinations: Resolver,
    /// Limits and accounts for the data files in memory.
    pub buffers: Arc<Buffers>,
    /// The source of unique names.
    pub random: clock::Random,
}

impl Node {
    /// Checks that every node understands a URL that a statement names.
    ///
    /// # Errors
    /// 0A000 until the upgrade is finalized.
    pub fn require_url_support(&self, url: &str) -> Result<(), SqlError> {
        if sql_destination::needs_version_6(url) {
            self.cluster.require(S3_OPTIONS)?;
        }
        Ok(())
    }
}
