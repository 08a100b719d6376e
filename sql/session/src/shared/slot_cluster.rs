//! Connects the replication slots to the cluster.

use std::sync::Arc;

use sql_error::SqlError;
use sql_schema::cluster::ClusterView;
use sql_slots::{SlotCluster, Slots};

struct Adapter(Arc<dyn ClusterView>);

impl SlotCluster for Adapter {
    fn require_slots(&self) -> Result<(), SqlError> {
        self.0.require(sql_catalog::LOGICAL_REPLICATION)
    }

    fn keep_bytes(&self) -> Option<u64> {
        self.0.slot_keep_bytes()
    }
}

pub(super) fn start(node: &sql_backup::Node) -> Arc<Slots> {
    Slots::start(node.manager.clone(), node.jobs.clone(), Box::new(Adapter(node.cluster.clone())))
}
