//! Leases that are kept without the log.

use std::sync::Arc;
use std::time::Duration;

use raft_groups::NodeId;

use super::cluster::{Cluster, pass, row, simulate};
use crate::replica::Replica;

/// Three nodes, and the holder of a leader lease on the range of "m".
async fn with_leader_lease(seed: u64) -> (Cluster, Arc<Replica>) {
    let mut cluster = Cluster::new(seed);
    cluster.groups.quiesce_above_leaders = 0;
    (cluster.settings.hibernate_after_ms, cluster.settings.lease_rebalancing) = (5_000, false);
    for _ in 0..3 {
        cluster.add("").await;
    }
    cluster.replicated(3).await;
    cluster.node(1).admin().split_at(row("m")).await.expect("split");
    read_for(&cluster, 5).await;
    let holder = replica(&cluster, cluster.leaseholder("m").expect("it was just read"));
    assert!(holder.lease().is_leader_lease);
    (cluster, holder)
}

fn replica(cluster: &Cluster, node: u64) -> Arc<Replica> {
    let mut replicas = cluster.node(node).store().all().into_iter().map(|(_, held)| held.replica);
    replicas.find(|replica| replica.descriptor().contains(&row("m"))).expect("each node has one")
}

async fn read_for(cluster: &Cluster, seconds: u64) {
    for _ in 0..seconds {
        pass(1).await;
        cluster.get(1, "m").await.expect("read");
    }
}

#[test]
fn reads_add_nothing_to_the_log_and_whoever_wakes_the_range_later_does_not_wait() {
    simulate(520, async {
        let (cluster, holder) = with_leader_lease(520).await;
        let before = holder.applied_position();
        read_for(&cluster, 20).await;
        assert_eq!(holder.applied_position(), before);
        pass(25).await;
        let other = holder.node_id() % 3 + 1;
        assert_eq!(cluster.node(other).store().count_awake(), 1);
        let taken = tokio::time::timeout(Duration::from_millis(200), replica(&cluster, other).keep_lease()).await;
        taken.expect("at once").expect("taken");
    });
}

#[test]
fn the_next_lease_starts_above_what_a_holder_that_is_cut_off_may_serve() {
    for seed in 521..526 {
        simulate(seed, async {
            let (cluster, holder) = with_leader_lease(seed).await;
            read_for(&cluster, 5).await;
            pass(2).await;
            let others = [0, 1].map(|step| (holder.node_id() + step) % 3 + 1);
            cluster.network.partition(&[NodeId(holder.node_id())], &others.map(NodeId));
            holder.keep_lease().await.expect("it was confirmed a moment ago");
            let asking = others.map(|node| replica(&cluster, node)).map(|other| {
                Box::pin(async move {
                    while other.keep_lease().await.is_err() {
                        tokio::time::sleep(Duration::from_millis(10)).await;
                    }
                    other.lease()
                })
            });
            let next = tokio::time::timeout(Duration::from_secs(8), futures::future::select_all(asking)).await;
            assert!(holder.lease().expiration <= next.expect("one takes over").0.start, "seed {seed}");
        });
    }
}
