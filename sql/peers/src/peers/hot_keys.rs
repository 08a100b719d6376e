//! The keys that take most of each node's requests and lock waits.

use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_catalog::peer_message::encode;
use sql_context::activity::Activity;

use super::{Peers, Service};

/// The recent load on one key, or on the keys of an index that are not listed themselves.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HotKeyReport {
    /// The node that served it.
    #[serde(rename = "node_id")]
    pub node_id: u64,
    /// The range.
    #[serde(rename = "range_id")]
    pub range_id: u64,
    /// The key, or the prefix of the index.
    #[serde(rename = "key")]
    pub key: Vec<u8>,
    /// Whether this stands for the other keys of an index.
    #[serde(rename = "is_rest")]
    pub is_rest: bool,
    /// An estimate.
    #[serde(rename = "requests_per_second")]
    pub requests_per_second: f64,
    /// How many requests waited for a lock, on average.
    #[serde(rename = "waiting")]
    pub waiting: f64,
}

impl Peers {
    pub(super) fn serve_hot_keys(&self) {
        let (network, node_id) = (Arc::clone(&self.network), self.node_id);
        self.serve(Service::HotKeys, Box::new(move |_| Box::pin(ready(Ok(encode(&network.own_hot_keys(node_id)))))));
    }

    /// The hot keys of all nodes, the busiest first. `asker` is warned of each node that is missing.
    pub async fn hot_keys(&self, asker: &Activity) -> Vec<HotKeyReport> {
        let reports = self.collect_reports::<Vec<_>>(Service::HotKeys, Bytes::new(), asker, "Its keys are left out.");
        let mut keys: Vec<HotKeyReport> = reports.await.concat();
        keys.sort_by(|one, other| other.requests_per_second.total_cmp(&one.requests_per_second));
        keys
    }
}
