//! The interface through which SQL inspects and administers the cluster.

use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use kv_types::zone::Zone;
use sql_error::SqlError;
use sql_peers::PeerNetwork;
use txn::{Span, Timestamp};

/// Cluster operations other than reads and writes.
#[async_methods]
pub trait ClusterView: PeerNetwork {
    /// The ranges that overlap `[start, end)`, in key order.
    ///
    /// # Errors
    /// When the directory does not answer.
    async fn ranges(&self, start: Bytes, end: Bytes) -> Result<Vec<RangeView>, SqlError>;

    /// The ranges without a quorum that this node can reach, in key order.
    ///
    /// # Errors
    /// When no replica of the directory answers.
    async fn unavailable_ranges(&self) -> Result<Vec<UnavailableView>, SqlError>;

    /// Recent placement decisions for a range's replicas and lease, oldest first.
    ///
    /// # Errors
    /// 22023 when there is no such range; when the directory does not answer.
    async fn explain_range(&self, range_id: u64) -> Result<Vec<DecisionView>, SqlError>;

    /// The nodes of the cluster.
    fn nodes(&self) -> Vec<NodeView>;

    /// Their clocks, read now.
    async fn clocks(&self) -> Vec<ClockView>;

    /// Splits at the key.
    ///
    /// # Errors
    /// As a write.
    async fn split_at(&self, key: Bytes) -> Result<(), SqlError>;

    /// Lets the ranges that were split off by hand at keys in `[start, end)` be merged again. Returns those keys.
    ///
    /// # Errors
    /// As a write.
    async fn unsplit(&self, start: Bytes, end: Bytes) -> Result<Vec<Bytes>, SqlError>;

    /// Spreads the leases of the ranges that lie within a span over their voters.
    ///
    /// # Errors
    /// When the directory does not answer.
    async fn scatter(&self, span: Span) -> Result<(), SqlError>;

    /// The zone conformance of the ranges that overlap `[start, end)`, in key order.
    ///
    /// # Errors
    /// When the directory does not answer.
    async fn conformance(&self, start: Bytes, end: Bytes) -> Result<Vec<ConformanceView>, SqlError>;

    /// Keeps what is needed to read at this timestamp or later from garbage collection, in place of what was said before.
    fn protect(&self, from: Timestamp);

    /// Whether zones and protected timestamps allow discarding a span's history below a timestamp.
    ///
    /// # Errors
    /// When the directory does not answer.
    async fn has_expired(&self, span: Span, below: Timestamp) -> Result<bool, SqlError>;

    /// The default zone, including the number of replicas.
    ///
    /// # Errors
    /// When the node has stopped.
    fn base_zone(&self) -> Result<Zone, SqlError>;

    /// Compares the replicas of the ranges that overlap `[start, end)`, in key order.
    ///
    /// # Errors
    /// When the directory does not answer.
    async fn check(&self, start: Bytes, end: Bytes) -> Result<Vec<CheckView>, SqlError>;

    /// The settings of the cluster.
    fn settings(&self) -> Vec<SettingView>;

    /// The setting `max_slot_wal_keep_size`, if there is a limit.
    fn slot_keep_bytes(&self) -> Option<u64> {
        None
    }

    /// Changes a cluster setting; `None` resets it.
    ///
    /// # Errors
    /// 42704 for an unknown name, 22023 for a value that does not fit; as a write.
    async fn set_setting(&self, name: &str, value: Option<&str>) -> Result<(), SqlError>;
}

/// A range without a quorum, as `SHOW UNAVAILABLE RANGES` prints it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UnavailableView {
    /// Identity.
    pub range_id: u64,
    /// First key, inclusive.
    pub start: Bytes,
    /// End, exclusive; empty for the end of the keyspace.
    pub end: Bytes,
    /// The nodes of the voters that do not answer.
    pub missing_nodes: Vec<u64>,
    /// Their regions.
    pub regions: Vec<String>,
}

/// The clock of one node, as `SHOW CLOCK` prints it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClockView {
    /// The node's ID.
    pub node_id: u64,
    /// The source of its error bound; known only for the gateway.
    pub source: Option<&'static str>,
    /// Its error bound, if the node answers.
    pub error_bound: Option<Duration>,
    /// How far it is ahead of this node's, in nanoseconds, if it answers.
    pub offset_ns: Option<i64>,
    /// All nodes read it, so that commits there do not wait.
    pub is_shared: bool,
}

/// The result of a range's consistency check, as `CHECK REPLICAS` prints it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CheckView {
    /// Identity.
    pub range_id: u64,
    /// First key, inclusive.
    pub start: Bytes,
    /// End, exclusive; empty for the end of the keyspace.
    pub end: Bytes,
    /// The status, in one word.
    pub status: &'static str,
    /// The differences between the replicas.
    pub detail: String,
}

/// A range's zone conformance, as `SHOW ZONE VIOLATIONS` and `SHOW CRITICAL LOCALITIES` print it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConformanceView {
    /// Identity.
    pub range_id: u64,
    /// First key, inclusive.
    pub start: Bytes,
    /// End, exclusive; empty for the end of the keyspace.
    pub end: Bytes,
    /// The violations, one sentence each.
    pub violations: Vec<String>,
    /// The localities whose loss would cost the quorum.
    pub critical_localities: Vec<String>,
}

/// One setting of the cluster, as `SHOW CLUSTER SETTINGS` prints it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SettingView {
    /// Its name.
    pub name: &'static str,
    /// Its value.
    pub value: String,
    /// Its description.
    pub description: &'static str,
}

/// One range, as `SHOW RANGES` prints it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RangeView {
    /// Identity.
    pub range_id: u64,
    /// First key, inclusive.
    pub start: Bytes,
    /// End, exclusive; empty for the end of the keyspace.
    pub end: Bytes,
    /// The nodes that hold replicas.
    pub replicas: Vec<u64>,
    /// Those of them that vote.
    pub voters: Vec<u64>,
    /// Those of the voters that answer the range's leader, where it says so.
    pub live_voters: Option<Vec<u64>>,
    /// The node that holds the lease, where known.
    pub leaseholder: Option<u64>,
    /// Bytes of keys and values, where known.
    pub bytes: Option<u64>,
    /// Live keys, where known.
    pub keys: Option<u64>,
    /// Requests a second that its leaseholder serves, where known.
    pub requests: Option<f64>,
}

impl RangeView {
    /// Whether a listing has all ranges of `[start, end)`. It lacks the right side of a split until the directory has learned of it.
    pub fn cover(ranges: &[RangeView], start: &[u8], end: &[u8]) -> bool {
        ranges.first().is_some_and(|first| first.start <= start)
            && ranges.windows(2).all(|pair| pair[0].end == pair[1].start)
            && ranges.last().is_some_and(|last| last.end.is_empty() || last.end >= end)
    }
}

/// One decision about where a range's replicas or its lease should be, as `SHOW RANGE … WHY` prints it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DecisionView {
    /// The node that decided.
    pub node_id: u64,
    /// When, in microseconds since the Unix epoch; `None` for what it would do now.
    pub at: Option<i64>,
    /// The action.
    pub action: String,
    /// The reason.
    pub reason: String,
}

/// One node, as `SHOW NODES` prints it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeView {
    /// Identity.
    pub node_id: u64,
    /// Its address.
    pub address: String,
    /// Its locality, `region=…,zone=…`.
    pub locality: String,
    /// Whether it has sent a recent heartbeat.
    pub live: bool,
    /// `active`, `decommissioning` or `decommissioned`.
    pub membership: &'static str,
    /// Its number of replicas, if reported.
    pub replicas: Option<u64>,
    /// Its number of leases, if reported.
    pub leases: Option<u64>,
    /// Bytes of keys and values, if reported.
    pub bytes: Option<u64>,
    /// Requests per second under its leases, if reported.
    pub requests: Option<u64>,
    /// The build of its binary.
    pub build: String,
    /// The newest cluster version that its binary supports.
    pub binary_version: u32,
    /// The format of its store. Binaries of earlier versions cannot open it.
    pub store_version: u32,
    /// The version of the cluster, as the gateway knows it.
    pub cluster_version: u32,
}

impl NodeView {
    /// The `region` tier of its locality.
    pub fn region(&self) -> Option<&str> {
        self.locality.split(',').find_map(|tier| tier.strip_prefix("region="))
    }

    /// Its locality, parsed.
    pub(crate) fn place(&self) -> kv_types::locality::Locality {
        self.locality.parse().unwrap_or_default()
    }

    /// Whether it is to stay in the cluster.
    pub(crate) fn is_active(&self) -> bool {
        self.membership == "active"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listing_with_a_gap_does_not_cover_its_span() {
        let covers = |bounds: &[(&'static str, &'static str)]| {
            let view = |&(start, end): &(&'static str, &'static str)| RangeView {
                start: start.into(),
                end: end.into(),
                ..RangeView::default()
            };
            RangeView::cover(&Vec::from_iter(bounds.iter().map(view)), b"c", b"x")
        };
        assert!(covers(&[("a", "m"), ("m", "x")]) && covers(&[("c", "")]));
        assert!(!covers(&[("a", "b"), ("m", "z")]) && !covers(&[("d", "z")]) && !covers(&[("a", "m")]) && !covers(&[]));
    }
}
