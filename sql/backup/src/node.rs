//! The services of a node that backups and restores use.

use std::sync::Arc;

use sql_catalog::CatalogManager;
use sql_destination::Destinations;
use sql_execute::Resources;
use sql_jobs::Jobs;
use sql_schema::cluster::ClusterView;

/// A node's services. Job kinds and task handlers hold it weakly, because it owns them.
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
    pub destinations: Arc<Destinations>,
    /// The source of unique names.
    pub random: clock::Random,
}
