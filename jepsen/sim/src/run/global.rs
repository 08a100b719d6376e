//! Makes random spans of rows GLOBAL, beside any workload and its faults.

use std::time::Duration;

use bytes::Bytes;
use clock::Random;
use kv::api::{BatchRequest, Put, RequestKind};
use kv::keys;
use kv::settings::cluster::GLOBAL_LEAD;
use kv::zone::{GLOBAL_READS, SpanConfig, SpanConfigs};
use tokio::time::{Instant, sleep_until};

use super::RunOptions;
use crate::cluster::SimCluster;
use crate::nemesis::somewhere;

/// Measured, too short to be of use, and well above twice any clock error.
const LEADS: [&str; 5] = ["0", "0", "30ms", "150ms", "1200ms"];

/// Changes the span and the lead every few seconds. A change may be lost to a fault.
pub(super) async fn shuffle(cluster: &SimCluster, options: &RunOptions) {
    let random = Random::from_seed(options.seed).fork("global");
    let end = Instant::now() + options.duration;
    while options.global && Instant::now() < end {
        change(cluster, &random);
        sleep_until(end.min(Instant::now() + Duration::from_millis(random.range(500, 8_000)))).await;
    }
}

fn change(cluster: &SimCluster, random: &Random) {
    let Some((key, admin)) = somewhere(cluster, random.next_u64()) else { return };
    let Some(node) = cluster.node(random.range(0, cluster.len() as u64) as usize) else { return };

    let first = Bytes::from_static(&[keys::TABLE]);
    let (start, end) = match random.range(0, 3) {
        0 if first < key => (first, key),
        1 if first < key => (key, keys::MAX.into()),
        _ => (first, keys::MAX.into()),
    };
    let options = [(GLOBAL_READS.to_owned(), true.to_string())].into_iter().collect();
    let value = SpanConfigs { spans: vec![SpanConfig { start, end, options }] }.to_value();
    let requests = vec![RequestKind::Put(Put { key: keys::zones(u64::MAX - 1), value, ..Put::default() }).into()];

    let lead = LEADS[random.range(0, LEADS.len() as u64) as usize];
    let sender = node.sender();
    cluster.spawn("configure global reads", async move {
        // Refused until an upgrade is finalized, as the zone would be in SQL.
        if admin.set_setting(GLOBAL_LEAD, Some(lead)).await.is_ok() {
            let _ = sender.send(BatchRequest { requests, ..BatchRequest::default() }).await;
        }
    });
}
