//! Renews the leases of recently used regional ranges whose quorum spans regions.
//!
//! Otherwise only requests renew a lease, and a read at home after a short pause would wait for another region.

use std::sync::Arc;
use std::time::Duration;

use super::Shared;
use crate::liveness::missing_quorum;

/// How long after its last request a range keeps its lease, unless it is to hibernate sooner.
const WARM_FOR_MS: u64 = 300_000;

/// The loop.
pub(super) async fn run(shared: Arc<Shared>) {
    let regions = &shared.registry.regions;
    let interval_ms = (shared.settings.lease_duration_ms / 4).max(1);
    loop {
        tokio::time::sleep(Duration::from_millis(interval_ms)).await;
        let Some(zones) = shared.zones.get().filter(|_| regions.are_several()) else { continue };
        if shared.store.count_awake() as u64 > shared.settings.awake_replicas {
            continue;
        }
        let warm_for_ms = match shared.registry.cluster().get().hibernate_after_ms {
            0 => WARM_FOR_MS,
            after_ms => after_ms.min(WARM_FOR_MS),
        };

        for (_, held) in shared.store.awake() {
            if held.log.add_idle_time(interval_ms) > warm_for_ms || !held.replica.has_lease_lately() {
                continue;
            }
            let range = held.replica.descriptor();
            let is_remote = |node| regions.are_apart(shared.identity.node_id, node);
            if zones.at(&range.start).home_region.is_some() && missing_quorum(&range, is_remote).is_some() {
                held.replica.renew_lease_if_due();
            }
        }
    }
}
