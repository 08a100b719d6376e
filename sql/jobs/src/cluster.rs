//! The interface between jobs and the cluster.

use async_methods::async_methods;
use bytes::Bytes;
use sql_error::SqlError;
use txn::Span;

use crate::record::JobId;

/// The cluster state that jobs depend on.
#[async_methods]
pub trait JobCluster: Send + Sync {
    /// Checks that the cluster version allows jobs.
    ///
    /// # Errors
    /// 0A000 until the upgrade is finalized.
    fn require_jobs(&self) -> Result<(), SqlError>;

    /// Whether a node has sent a heartbeat recently. A wrong answer delays a job or repeats some of its work.
    fn is_live(&self, node_id: u64) -> bool;

    /// The start keys of the ranges that overlap a span.
    ///
    /// # Errors
    /// When the range directory is unavailable.
    async fn range_starts(&self, span: Span) -> Result<Vec<Bytes>, SqlError>;

    /// Describes the holder of a lock that a job on this node waits for. Requests without a session count as the job's
    /// if they wait within `spans`.
    async fn blocker(&self, job: JobId, spans: Vec<Span>) -> Option<String>;
}
