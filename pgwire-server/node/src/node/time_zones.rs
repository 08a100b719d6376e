//! Reports nodes whose time zone rules differ from this node's, in the log and as a metric.

use std::sync::Arc;
use std::time::Duration;

use sql::types::TimeZoneRules;

use crate::connection::Shared;

const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Runs until the node stops. Logs only changes.
pub(super) async fn watch(shared: Arc<Shared>) {
    let own = TimeZoneRules::current();
    tracing::info!(version = own.version(), source = own.source(), "time zone rules");

    let mut reported = Vec::new();
    loop {
        let mismatches = shared.sql.time_zone_mismatches().await;
        shared.metrics.set_time_zone_mismatches(mismatches.len());

        for (node_id, version) in mismatches.iter().filter(|mismatch| !reported.contains(*mismatch)) {
            tracing::warn!(node_id, version, own_version = own.version(), "a node uses different time zone rules");
        }
        if mismatches.is_empty() && !reported.is_empty() {
            tracing::info!("all reachable nodes use the same time zone rules");
        }
        reported = mismatches;
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
