//! Liveness in clusters that are large enough for summaries.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use raft_groups::Class;
use shortcuts::Shortcut;
use tokio::time::sleep;

use super::cluster::{Cluster, simulate};
use crate::settings::cluster::MERGE_AFTER;

/// The bytes of requests and answers, apart from Raft's, that one node causes in a second.
async fn bytes_per_node(cluster: &Cluster) -> u64 {
    let bytes = Arc::new(AtomicU64::new(0));
    let counter = bytes.clone();
    cluster.network.observe(Arc::new(move |passage| {
        if matches!(passage.class, Class::Kv | Class::KvControl) {
            counter.fetch_add(passage.body.len() as u64, Ordering::Relaxed);
        }
    }));
    sleep(Duration::from_secs(10)).await;
    bytes.load(Ordering::Relaxed) / 10 / cluster.running().len() as u64
}

async fn settled(seed: u64, nodes: u64) -> Cluster {
    let cluster = Cluster::of(seed, nodes).await;
    sleep(Duration::from_secs(30)).await;
    cluster
}

#[test]
fn a_node_of_a_larger_cluster_causes_no_more_idle_traffic() {
    let [small, large] = [8, 24].map(|nodes| simulate(1, async { bytes_per_node(&settled(1, nodes).await).await }));
    assert_eq!(large < small * 5 / 4, Shortcut::LivenessSummaries.is_enabled(), "{small} and {large} bytes a second");
}

#[test]
fn every_node_notices_the_one_that_is_silent() {
    simulate(2, async {
        let mut cluster = settled(2, 8).await;
        cluster.kill(8).await;
        sleep(Duration::from_millis(100)).await;
        let killed = cluster.now(1);
        sleep(Duration::from_secs(10)).await;

        for node in cluster.running() {
            let nodes = cluster.node(node).admin().nodes();
            assert_eq!(nodes.iter().position(|other| !other.live), Some(7), "n{node}");
            assert!(nodes[7].status.as_ref().is_some_and(|status| status.heartbeat < killed), "summary_understates");
        }
    });
}

#[test]
fn settings_snapshots_and_drains_reach_every_node() {
    simulate(3, async {
        let cluster = settled(3, 8).await;
        let snapshot = cluster.now(7);
        cluster.node(7).admin().protect(snapshot);
        cluster.node(3).admin().set_setting(MERGE_AFTER, Some("7m")).await.expect("set");
        sleep(Duration::from_secs(10)).await;
        cluster.node(8).drain().await;
        sleep(Duration::from_secs(3)).await;

        for node in cluster.running() {
            let registry = &cluster.node(node).shared.registry;
            assert_eq!(registry.cluster().get().merge_after_ms, 420_000);
            assert_eq!(registry.oldest_protected(), snapshot);
            assert_eq!(registry.health(8), crate::placement::NodeHealth::Draining);
        }
    });
}
