//! Connects the job registry to the node's view of the cluster.

use std::sync::Arc;

use async_methods::async_methods;
use bytes::Bytes;
use kv_types::version::Feature;
use sql_error::SqlError;
use sql_jobs::JobCluster;
use sql_schema::cluster::ClusterView;
use txn::Span;

pub(super) struct Adapter(pub Arc<dyn ClusterView>);

#[async_methods]
impl JobCluster for Adapter {
    fn require_jobs(&self) -> Result<(), SqlError> {
        self.0.require(Feature::JOBS)
    }

    fn is_live(&self, node_id: u64) -> bool {
        self.0.peers().iter().any(|peer| peer.node_id == node_id && peer.is_live)
    }

    async fn range_starts(&self, span: Span) -> Result<Vec<Bytes>, SqlError> {
        Ok(self.0.ranges(span.start, span.end).await?.into_iter().map(|range| range.start).collect())
    }
}
