//! Nodes that are drained and decommissioned.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::cluster::{Cluster, pass, row, simulate};
use crate::liveness::Membership;
use crate::node::drain;

const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// A cluster with a few ranges of rows.
async fn filled(seed: u64, nodes: u64) -> Cluster {
    let cluster = Cluster::of(seed, nodes).await;
    for key in KEYS {
        cluster.put(1, key, key).await.expect("written");
        assert_ne!(cluster.node(1).admin().split_at(row(key)).await.expect("split"), 0);
    }
    tokio::time::sleep(Duration::from_secs(10)).await;
    cluster
}

impl Cluster {
    /// Decides over a node, as asked of another. Returns how many replicas it has.
    async fn set_membership(&self, asked: u64, node_id: u64, membership: Membership) -> Result<u64, String> {
        self.node(asked).admin().set_membership(node_id, membership).await.map_err(|error| error.to_string())
    }

    /// Waits until a node has no replica, by the directory, and then removes it for good.
    async fn decommissioned(&self, asked: u64, node_id: u64) {
        let emptied = async {
            while self.set_membership(asked, node_id, Membership::Decommissioning).await.expect("taken") > 0 {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        };
        if tokio::time::timeout(Duration::from_secs(60), emptied).await.is_err() {
            panic!("n{node_id} does not get rid of its replicas: {}", self.describe());
        }
        self.set_membership(asked, node_id, Membership::Decommissioned).await.expect("taken");
    }

    /// The node that serves a range, since it does now.
    async fn holder(&self) -> u64 {
        self.put(1, "a", "a").await.expect("written");
        self.leaseholder("a").expect("it was just written to")
    }

    async fn reads_everything(&self, from: u64) {
        for key in KEYS {
            assert_eq!(self.get(from, key).await.expect("read").as_deref(), Some(key));
        }
    }
}

#[test]
fn a_decommissioned_node_has_nothing_left_and_ends() {
    simulate(300, async {
        let mut cluster = filled(300, 4).await;
        let too_early = cluster.set_membership(1, 2, Membership::Decommissioned).await;
        assert!(too_early.expect_err("it is active").contains("must be decommissioning"));
        cluster.set_membership(1, 2, Membership::Decommissioning).await.expect("three nodes stay");
        assert!(!cluster.node(2).store().all().is_empty(), "it has replicas, or the test shows nothing");
        let full = cluster.set_membership(1, 2, Membership::Decommissioned).await;
        assert!(full.expect_err("it has replicas").contains("still has"));
        // It serves meanwhile.
        cluster.put(2, "z", "z").await.expect("written");
        cluster.decommissioned(3, 2).await;
        let ended = tokio::time::timeout(Duration::from_secs(5), cluster.node(2).failed()).await;
        assert!(ended.expect("it hears of it").contains("was decommissioned"));
        assert!(cluster.node(2).store().all().is_empty(), "{}", cluster.describe());
        cluster.kill(2).await;
        cluster.replicated(3).await;
        cluster.reads_everything(4).await;
        let back = cluster.set_membership(1, 2, Membership::Active).await;
        assert!(back.expect_err("gone for good").contains("cannot come back"));
        // Its process, were it started again, ends again, and gets nothing meanwhile.
        cluster.start(2).await;
        let ended = tokio::time::timeout(Duration::from_secs(5), cluster.node(2).failed()).await;
        assert!(ended.expect("it hears of it").contains("was decommissioned"));
        assert!(cluster.node(2).store().all().is_empty());
        cluster.kill(2).await;
        cluster.check_replica_equality().await;
    });
}

/// Where a new node has taken over its address, each call would cost a TLS handshake.
#[test]
fn a_decommissioned_node_is_not_called() {
    simulate(310, async {
        let mut cluster = filled(310, 5).await;
        cluster.decommissioned(1, 5).await;
        pass(30).await;

        let calls = Arc::new(AtomicU64::new(0));
        let counter = calls.clone();
        cluster.network.observe(Arc::new(move |passage| {
            counter.fetch_add(u64::from(passage.to.0 == 5 && !passage.is_answer), Ordering::Relaxed);
        }));
        // The others look for a relay to the node that is down.
        cluster.kill(4).await;
        pass(10).await;
        cluster.start(4).await;
        pass(10).await;
        assert_eq!(calls.load(Ordering::Relaxed), 0);
    });
}

/// Counted as silent witnesses, they would outvote the peers that disagree.
#[test]
fn decommissioned_nodes_do_not_protect_a_wrong_clock() {
    simulate(311, async {
        let mut cluster = filled(311, 5).await;
        for node in [4, 5] {
            cluster.decommissioned(1, node).await;
            cluster.kill(node).await;
        }
        pass(5).await;

        cluster.skew(2, -60);
        let fenced = tokio::time::timeout(Duration::from_secs(5), cluster.node(2).fenced()).await;
        fenced.expect("clock_fencing: a node with a wrong clock goes on");

        cluster.kill(2).await;
        let started = tokio::time::timeout(Duration::from_secs(20), cluster.starting(2).1).await;
        assert!(started.is_err(), "it serves again with the same clock");
    });
}

/// What a dead node held is not waited for until it counts as dead.
#[test]
fn a_dead_node_is_decommissioned_without_delay() {
    simulate(301, async {
        let mut cluster = filled(301, 4).await;
        cluster.crash(3).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        cluster.decommissioned(1, 3).await;
        cluster.replicated(3).await;
        cluster.reads_everything(2).await;
        assert_eq!(cluster.node(1).admin().status().underreplicated, 0);
    });
}

#[test]
fn a_node_without_which_there_are_too_few_is_not_decommissioned() {
    simulate(302, async {
        let cluster = filled(302, 3).await;
        let refused = cluster.set_membership(1, 2, Membership::Decommissioning).await;
        assert!(refused.expect_err("three copies need three nodes").contains("2 nodes for 3 copies"));
        assert!(
            cluster.set_membership(1, 9, Membership::Decommissioning).await.expect_err("none").contains("no node n9")
        );
        cluster.replicated(3).await;
    });
}

/// The first range has five voters on five nodes: it has three once one of them is to go.
#[test]
fn the_first_range_gives_a_node_up_that_has_no_successor() {
    simulate(303, async {
        let mut cluster = filled(303, 5).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        let holds_first = |id: u64, cluster: &Cluster| cluster.node(id).store().all().iter().any(|(id, _)| *id == 1);
        assert!((1..=5).all(|id| holds_first(id, &cluster)), "{}", cluster.describe());
        // The node that leads, too.
        let leader = cluster.holder().await;
        let asked = if leader == 1 { 2 } else { 1 };
        cluster.decommissioned(asked, leader).await;
        cluster.kill(leader).await;
        cluster.replicated(3).await;
        cluster.reads_everything(asked).await;
        assert_eq!(cluster.node(asked).admin().status().underreplicated, 0);
    });
}

#[test]
#[ignore = "slow"]
fn a_node_that_is_recommissioned_keeps_what_it_has_and_gets_more() {
    simulate(304, async {
        let cluster = filled(304, 4).await;
        cluster.set_membership(1, 4, Membership::Decommissioning).await.expect("three nodes stay");
        tokio::time::sleep(Duration::from_millis(300)).await;
        cluster.set_membership(2, 4, Membership::Active).await.expect("it is not gone");
        tokio::time::sleep(Duration::from_secs(300)).await;
        assert!(cluster.node(4).store().all().len() >= 3, "{}", cluster.describe());
        assert!(cluster.node(4).store().failure().is_none());
        cluster.replicated(3).await;
        cluster.reads_everything(4).await;
    });
}

/// Leases leave a node that drains, and stay away, though its replicas are as good as any; once it is started again they may return.
#[test]
fn a_node_that_drains_has_no_leases() {
    simulate(305, async {
        let mut cluster = filled(305, 3).await;
        let leader = cluster.holder().await;
        let other = if leader == 1 { 2 } else { 1 };
        let left = async {
            while drain::step(&cluster.node(leader).shared, false).await.expect("a quorum stays").leases > 0 {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), left).await.expect("others take them");
        tokio::time::timeout(Duration::from_secs(1), cluster.node(leader).on_drain(async {}))
            .await
            .expect("clients are told");
        for _ in 0..30 {
            cluster.put(other, "a", "a").await.expect("served elsewhere");
            assert_ne!(cluster.leaseholder("a"), Some(leader));
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let status = cluster.node(other).admin().nodes().into_iter().find(|node| node.descriptor.node_id == leader);
        assert!(status.and_then(|node| node.status).is_some_and(|status| status.draining && status.leases == 0));
        cluster.stop(leader).await;
        cluster.start(leader).await;
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert!(!cluster.node(leader).admin().status().draining);
        cluster.replicated(3).await;
        cluster.reads_everything(leader).await;
    });
}

#[test]
fn a_drain_that_loses_a_quorum_must_be_forced() {
    simulate(306, async {
        let mut cluster = filled(306, 3).await;
        cluster.kill(3).await;
        let node = cluster.node(2);

        let refusal = drain::step(&node.shared, false).await.expect_err("n3 has just died").to_string();
        assert!(refusal.contains("ranges 1, 2") && refusal.contains("n3 is down"), "{refusal}");
        assert!(!node.admin().status().draining);

        assert!(drain::step(&node.shared, true).await.expect("forced").outage.is_some());
        assert!(node.admin().status().draining);
    });
}

#[test]
fn two_of_three_nodes_cannot_drain_at_once() {
    simulate(307, async {
        let cluster = filled(307, 3).await;
        let drains = [2, 3].map(|id| drain::step(&cluster.node(id).shared, false));
        assert!(futures::future::join_all(drains).await.iter().any(Result::is_err));
    });
}

#[test]
fn the_only_node_drains_with_a_warning() {
    simulate(308, async {
        let cluster = filled(308, 1).await;
        let drained = drain::step(&cluster.node(1).shared, false).await.expect("drained");
        assert!(drained.leases == 0 && drained.outage.is_some(), "{drained:?}");
    });
}

#[test]
fn a_stopping_node_with_a_slow_disk_hands_over_every_range() {
    use raft_groups::disk::SimFaults;

    use crate::replica::Proposer;

    simulate(309, async {
        let cluster = filled(309, 3).await;
        let holder = cluster.holder().await;
        let delay = Duration::from_millis(400);
        cluster.log_disk(holder).set_faults(SimFaults { sync_delay: (delay, delay), ..SimFaults::default() });

        cluster.node(holder).drain().await;
        let ranges = cluster.node(holder).store().all();
        assert!(ranges.iter().all(|(_, held)| held.log.leader_term().is_none()), "{}", cluster.describe());
    });
}
