//! The metric of failed links between nodes.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use raft_groups::network::RelayedLink;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LinkLabels {
    peer: u64,
    relay: u64,
}

/// One series for each link that is bypassed.
#[derive(Default)]
pub(super) struct LinkMetrics {
    relayed: Family<LinkLabels, Gauge>,
}

impl LinkMetrics {
    pub fn register(&self, registry: &mut Registry) {
        registry.register(
            "link_relayed",
            "1 while the direct link to a peer is down and a relay forwards this node's requests, otherwise absent",
            self.relayed.clone(),
        );
    }

    /// Replaces all series. REQUIRES: the registry is locked, or a concurrent scrape could miss them.
    pub fn set(&self, links: &[RelayedLink]) {
        self.relayed.clear();
        for link in links {
            self.relayed.get_or_create(&LinkLabels { peer: link.peer.0, relay: link.relay.0 }).set(1);
        }
    }
}
