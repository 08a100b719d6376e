//! One link is cut while both of its ends reach the other nodes.

use std::time::Duration;

use raft_groups::NodeId;
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, pass, row, simulate};

async fn start(mut cluster: Cluster, nodes: u64) -> Cluster {
    cluster.settings.lease_rebalancing = false;
    for _ in 0..nodes {
        cluster.add("").await;
        // Heartbeats of different nodes are out of phase.
        sleep(Duration::from_millis(130)).await;
    }
    pass(5).await;
    cluster.node(1).admin().split_at(row("m")).await.expect("split");
    pass(30).await;
    cluster
}

async fn assert_every_node_serves(cluster: &Cluster) {
    let serve = async {
        for node in cluster.running() {
            for key in ["a", "z"] {
                cluster.put(node, key, node.to_string()).await.expect("written");
                assert_eq!(cluster.get(node, key).await.expect("read"), Some(node.to_string()));
            }
        }
    };
    timeout(Duration::from_secs(10), serve).await.expect("every node serves");
}

async fn assert_all_stay_live(cluster: &Cluster, seed: u64) {
    for _ in 0..200 {
        for node in cluster.running() {
            assert!(cluster.node(node).admin().nodes().iter().all(|peer| peer.live), "seed {seed}, seen by n{node}");
        }
        sleep(Duration::from_millis(50)).await;
    }
}

#[test]
#[ignore = "slow"]
fn every_node_serves_and_neither_liveness_nor_the_lease_changes() {
    for seed in 0..12 {
        simulate(seed, async move {
            let cluster = start(Cluster::new(seed), 3 + seed % 2 * 2).await;
            assert_every_node_serves(&cluster).await;
            let holder = cluster.leaseholder("a").expect("it was just read");
            let other = holder % 3 + 1;
            sleep(Duration::from_millis(seed * 85)).await;

            match seed % 3 {
                0 => cluster.network.cut(NodeId(holder), NodeId(other)),
                1 => cluster.network.cut(NodeId(other), NodeId(holder)),
                _ => cluster.network.partition(&[NodeId(holder)], &[NodeId(other)]),
            }
            futures::join!(assert_every_node_serves(&cluster), assert_all_stay_live(&cluster, seed));
            assert_every_node_serves(&cluster).await;
            assert_eq!(cluster.leaseholder("a"), Some(holder), "seed {seed}");

            let relayed = || cluster.node(other).admin().status().relayed_links;
            assert_eq!(Vec::from_iter(relayed().iter().map(|link| link.peer.0)), [holder]);
            cluster.network.heal();
            pass(5).await;
            assert!(relayed().is_empty());
        });
    }
}

#[test]
fn idle_ranges_wake_and_nodes_restart_during_the_cut() {
    for (seed, hibernate_after_ms) in [(20, 5_000), (21, 0)] {
        simulate(seed, async move {
            let mut cluster = Cluster::new(seed);
            cluster.groups.quiesce_above_leaders = 0;
            cluster.settings.hibernate_after_ms = hibernate_after_ms;
            let mut cluster = start(cluster, 3).await;
            assert_eq!(cluster.node(2).admin().status().hibernating > 0, hibernate_after_ms > 0);

            cluster.network.partition(&[NodeId(1)], &[NodeId(2)]);
            assert_every_node_serves(&cluster).await;
            for node in [2, 1, 3] {
                cluster.crash(node).await;
                pass(15).await;
                cluster.start(node).await;
                assert_every_node_serves(&cluster).await;
            }
        });
    }
}

#[test]
fn a_node_joins_and_receives_its_replicas_through_a_relay() {
    simulate(22, async {
        let mut cluster = Cluster::of(22, 2).await;
        cluster.put(1, "b", "1").await.expect("written");
        cluster.network.partition(&[NodeId(1)], &[NodeId(3)]);

        cluster.add("").await;
        cluster.replicated(3).await;
        assert_every_node_serves(&cluster).await;
        cluster.check_replica_equality().await;
    });
}
