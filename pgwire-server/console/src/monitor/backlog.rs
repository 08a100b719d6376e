//! The reports that a node keeps for the consoles of other nodes, and the messages that fetch them.

use std::collections::BTreeMap;

use super::history::RETENTION_SECONDS;
use super::report::{NodeReport, TrafficRates};

/// Asks for the reports of one node.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct BacklogRequest {
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    /// Traffic up to this Unix time is not wanted.
    #[prost(uint64, tag = "2")]
    pub after_seconds: u64,
}

/// The answer to a [`BacklogRequest`].
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Backlog {
    /// Absent if nothing is known of the node.
    #[prost(message, optional, tag = "1")]
    pub newest: Option<NodeReport>,
    /// How long ago that report arrived.
    #[prost(uint64, tag = "2")]
    pub age_ms: u64,
    /// By Unix time.
    #[prost(btree_map = "uint64, message", tag = "3")]
    pub traffic: BTreeMap<u64, TrafficRates>,
}

/// The last hour's traffic of the local node and of those that send it reports, by node ID and Unix time.
#[derive(Default)]
pub(super) struct KeptTraffic(BTreeMap<(u64, u64), TrafficRates>);

impl KeptTraffic {
    pub fn add(&mut self, node_id: u64, unix_seconds: u64, traffic: TrafficRates) {
        self.0.insert((node_id, unix_seconds), traffic);
    }

    pub fn trim(&mut self, now_seconds: u64) {
        self.0.retain(|(_, time), _| time.abs_diff(now_seconds) <= RETENTION_SECONDS);
    }

    pub fn select(&self, BacklogRequest { node_id, after_seconds }: BacklogRequest) -> BTreeMap<u64, TrafficRates> {
        let wanted = self.0.range((node_id, after_seconds.saturating_add(1))..=(node_id, u64::MAX));
        wanted.map(|((_, time), traffic)| (*time, traffic.clone())).collect()
    }
}
