//! What operators do to ranges, without rest and whatever else is going on. Any of it may fail for another fault's sake.

use std::time::Duration;

use bytes::Bytes;
use clock::Random;
use kv::api::{BatchRequest, Put, RequestKind, Span};
use kv::keys;
use kv::zone::{SpanConfig, SpanConfigs};

use super::super::cluster::SimCluster;

/// Splits at keys in use, and the directory at their entries, and lets all ranges be merged again.
pub(super) async fn merges(cluster: &SimCluster, choice: u64, hold: Duration) {
    repeat(choice, hold, 1_200, |random| {
        let Some((key, admin)) = super::somewhere(cluster, random.next_u64()) else { return };
        let key = if random.chance(0.15) { keys::meta(&key) } else { key };
        cluster.spawn("split and unsplit", async move {
            let _ = admin.split_at(key).await;
            let _ = admin.unsplit(Span { start: keys::MIN.into(), end: keys::MAX.into() }).await;
        });
    })
    .await;
}

/// Gives the rows from some key on five replicas, of which two may not vote, or has their replicas or leases keep to some node's place.
pub(super) async fn zones(cluster: &SimCluster, choice: u64, hold: Duration) {
    repeat(choice, hold, 6_000, |random| {
        let Some((start, admin)) = super::somewhere(cluster, random.next_u64()) else { return };
        let nodes = admin.nodes();
        let some = |count| super::pick(random.next_u64(), count);
        let Some(tier) = some(nodes.len()).and_then(|at| nodes[at].descriptor.locality.tiers.last()) else { return };
        let place = format!("+{}={}", tier.name, tier.value);
        let options = [
            ("num_replicas", "5".to_owned()),
            ("num_voters", "3".to_owned()),
            ("voter_constraints", format!("{{{place}: 1}}")),
            ("constraints", format!("{{{place}: 2}}")),
            ("lease_preferences", format!("[[{place}]]")),
        ];
        let options = options.into_iter().filter(|_| random.chance(0.5)).map(|(name, value)| (name.to_owned(), value));
        let spans = vec![SpanConfig { start, end: Bytes::from_static(keys::MAX), options: options.collect() }];
        let put = Put { key: keys::zones(u64::MAX), value: SpanConfigs { spans }.to_value(), ..Put::default() };
        let Some(sender) = some(cluster.len()).and_then(|at| cluster.node(at)).map(|node| node.sender()) else {
            return;
        };
        cluster.spawn("configure zone", async move {
            let _ = sender
                .send(BatchRequest { requests: vec![RequestKind::Put(put).into()], ..BatchRequest::default() })
                .await;
        });
    })
    .await;
}

async fn repeat(choice: u64, hold: Duration, pause_ms_max: u64, step: impl Fn(&Random)) {
    let (random, end) = (Random::from_seed(choice), tokio::time::Instant::now() + hold);
    let pause = || tokio::time::sleep(Duration::from_millis(random.range(1, pause_ms_max)));
    while tokio::time::timeout_at(end, pause()).await.is_ok() {
        step(&random);
    }
}
