//! Connects the replication slots to the cluster.

use std::sync::Arc;

use async_methods::async_methods;
use kv_types::zone::SpanConfig;
use sql_changes::Recorder;
use sql_error::SqlError;
use sql_schema::cluster::ClusterView;
use sql_slots::{SlotCluster, Slots};

struct Adapter {
    database: txn::Database,
    cluster: Arc<dyn ClusterView>,
    recorder: Recorder,
}

#[async_methods]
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

    async fn wait_for_placement(&self, zones: Vec<SpanConfig>) -> Result<(), SqlError> {
        // A warning about too few nodes would repeat that of the database's tables.
        let spans = [(sql_catalog::CHANGE_RECORDS_TABLE, [(0, zones)].into())];
        sql_schema::wait_for_placement(&self.database, &*self.cluster, &spans).await.map(drop)
    }
}

pub(super) fn start(node: &sql_backup::Node) -> Arc<Slots> {
    let adapter = Adapter {
        database: node.database.clone(),
        cluster: node.cluster.clone(),
        recorder: node.resources.recorder.clone(),
    };
    Slots::start(node.manager.clone(), node.jobs.clone(), Box::new(adapter))
}
