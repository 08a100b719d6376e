//! The message that nodes exchange for their consoles.

use std::collections::BTreeMap;

/// One node's state. See [`super::Sample`] for the fields that come from it.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct NodeReport {
    #[prost(uint64, tag = "1")]
    pub node_id: u64,
    #[prost(string, tag = "2")]
    pub region: String,
    #[prost(uint64, tag = "3")]
    pub unix_seconds: u64,
    #[prost(string, tag = "4")]
    pub status: String,
    #[prost(string, tag = "5")]
    pub reason: String,
    #[prost(btree_map = "uint64, double", tag = "6")]
    pub round_trip_seconds: BTreeMap<u64, f64>,
    /// By series, without the prefix `meridian_`.
    #[prost(btree_map = "string, double", tag = "7")]
    pub gauges: BTreeMap<String, f64>,
    /// The counters that grew in the last minute, and by how much.
    #[prost(btree_map = "string, double", tag = "8")]
    pub increases: BTreeMap<String, f64>,
    /// Since the previous report; absent in the first.
    #[prost(message, optional, tag = "9")]
    pub traffic: Option<TrafficRates>,
}

/// SQL statements per second, and how the node fared meanwhile.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct TrafficRates {
    /// A cumulative histogram of successful statements, by upper bound in microseconds. `u64::MAX` is infinity.
    #[prost(btree_map = "uint64, double", tag = "1")]
    pub latency: BTreeMap<u64, f64>,
    /// Failed statements, by SQLSTATE.
    #[prost(btree_map = "string, double", tag = "2")]
    pub errors: BTreeMap<String, f64>,
    /// See [`super::vitals`]. They are not added up. Nodes of cluster version 5 send none.
    #[prost(float, repeated, tag = "3")]
    pub vitals: Vec<f32>,
}

impl TrafficRates {
    pub fn add(&mut self, other: &TrafficRates) {
        for (bound, rate) in &other.latency {
            *self.latency.entry(*bound).or_default() += rate;
        }
        for (code, rate) in &other.errors {
            *self.errors.entry(code.clone()).or_default() += rate;
        }
    }

    pub fn statements(&self) -> f64 {
        self.latency.get(&u64::MAX).copied().unwrap_or_default()
    }

    /// Interpolates within a bucket, like Prometheus's `histogram_quantile`. `None` without statements.
    pub fn quantile_seconds(&self, quantile: f64) -> Option<f64> {
        let rank = Some(quantile * self.statements()).filter(|rank| *rank > 0.0)?;

        let (mut lower, mut below) = (0.0, 0.0);
        for (&bound_micros, &rate) in self.latency.range(..u64::MAX) {
            let upper = bound_micros as f64 / 1e6;
            if rate >= rank {
                return Some(lower + (upper - lower) * (rank - below) / (rate - below));
            }
            (lower, below) = (upper, rate);
        }
        Some(lower)
    }
}
