//! Connects a node to its [stall monitor](crate::stall).

use std::sync::Arc;

use super::{NodeConfig, Shared};
use crate::stall::{Gated, MonitoredDir, MonitoredEngine, Operation, SAMPLE_INTERVAL};

/// Routes the node's storage calls and messages through the monitor, and starts it.
pub(super) fn install(config: &mut NodeConfig) {
    let monitor = config.stalls.clone();
    monitor.start(&config.tasks);

    config.log_dir = MonitoredDir::wrap(config.log_dir.clone(), Operation::Log, &monitor);
    config.data_dir = MonitoredDir::wrap(config.data_dir.clone(), Operation::FileMaintenance, &monitor);
    config.transport = Gated::new(config.transport.clone(), &monitor);
    let is_simulated = config.tasks.is_deterministic();
    config.engine = Arc::new(MonitoredEngine { inner: config.engine.clone(), monitor, is_simulated });
}

/// Tells the monitor whether the node has peers, and fails the store once a stall has reached the limit.
pub(super) async fn run(shared: Arc<Shared>) {
    loop {
        shared.stalls.set_has_peers(!shared.registry.is_alone());
        shared.stalls.update_has_successor(|| has_successors(&shared));
        if let Some(failure) = shared.stalls.failure() {
            return shared.store.fail(failure.to_owned());
        }
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
}

/// Whether the node leads a range, and every range that it leads has a responsive quorum without it.
///
/// This goes by Raft's contact with the voters. Liveness records go stale when their own range is the slow one.
fn has_successors(shared: &Shared) -> bool {
    let mut leads_any = false;
    for (_, held) in shared.store.awake() {
        let Some(responsive) = shared.live_voters(&held) else { continue };
        let others = responsive.iter().filter(|node| **node != shared.identity.node_id).count();
        if others <= held.replica.descriptor().voters().count() / 2 {
            return false;
        }
        leads_any = true;
    }
    leads_any
}
