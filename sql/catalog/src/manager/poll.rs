//! How often a node polls the catalog version.
//!
//! All nodes read one key, so no split can spread this load. DDL sends its changes to the nodes, and a poll only makes up for a
//! lost message and renews the lease. The nodes of a large cluster therefore poll less often.

use std::time::Duration;

use shortcuts::Shortcut;

use super::{CatalogManager, CatalogSettings};

/// A larger cluster polls as often in total as this many nodes, as far as [`POLLS_PER_LEASE_MIN`] allows.
const FULL_RATE_NODES: usize = 10;

/// Also keeps the last poll newer than `follower_read_timestamp()`, so that such a read can use the cached catalog.
const POLLS_PER_LEASE_MIN: u64 = 6;

impl CatalogManager {
    /// The time until the next poll.
    pub(super) fn poll_interval(&self) -> Duration {
        Duration::from_millis(self.settings.catalog_poll_ms) + self.poll_delay()
    }

    /// The time that the cluster's size adds to the interval. The lease is renewed that much earlier.
    pub(super) fn poll_delay(&self) -> Duration {
        let has_failed = self.obstacle.lock().is_some();
        let nodes = self.peers().map_or(0, |peers| peers.live_nodes().len()) + 1;
        if has_failed || !Shortcut::SlowerCatalogPolls.is_taken_at(nodes, FULL_RATE_NODES) {
            return Duration::ZERO;
        }
        delay(self.settings, nodes, Shortcut::SlowerCatalogPolls.threshold(FULL_RATE_NODES))
    }
}

fn delay(settings: CatalogSettings, nodes: usize, full_rate_nodes: usize) -> Duration {
    let shared_ms = settings.catalog_poll_ms.saturating_mul(nodes as u64) / full_rate_nodes as u64;
    let interval_ms = shared_ms.min(settings.catalog_lease_ms / POLLS_PER_LEASE_MIN);
    Duration::from_millis(interval_ms.saturating_sub(settings.catalog_poll_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn polls_slow_down_with_the_cluster_as_far_as_the_lease_allows() {
        let settings = CatalogSettings { catalog_lease_ms: 6_000, catalog_poll_ms: 200, ddl_wait_ms: 0 };
        let delays_ms = [3, 10, 27, 50, 500].map(|nodes| delay(settings, nodes, FULL_RATE_NODES).as_millis());
        assert_eq!(delays_ms, [0, 0, 340, 800, 800]);

        let short_lease = CatalogSettings { catalog_lease_ms: 400, ..settings };
        assert_eq!(delay(short_lease, 500, FULL_RATE_NODES), Duration::ZERO);
    }
}
