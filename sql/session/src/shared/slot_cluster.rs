//! Connects the replication slots to the cluster.

use std::sync::Arc;

use sql_changes::Recorder;
use sql_error::SqlError;
use sql_schema::cluster::ClusterView;
use sql_slots::{SlotCluster, Slots};

struct Adapter {
    cluster: Arc<dyn ClusterView>,
    recorder: Recorder,
}

impl SlotCluster for Adapter {
    fn require_slots(&self) -> Result<(), SqlError> {
        self.cluster.require(sql_catalog::LOGICAL_REPLICATION)
    }

    fn keep_bytes(&self) -> Option<u64> {
        self.cluster.slot_keep_bytes()
    }

    fn recorded_bytes(&self) -> u64 {
        self.recorder.recorded_bytes()
    }
}

pub(super) fn start(node: &sql_backup::Node) -> Arc<Slots> {
    let adapter = Adapter { cluster: node.cluster.clone(), recorder: node.resources.recorder.clone() };
    Slots::start(node.manager.clone(), node.jobs.clone(), Box::new(adapter))
}
