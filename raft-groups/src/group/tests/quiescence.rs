//! Groups whose cores sleep keep their leaders, and replace those that are lost.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, GROUP, simulate};
use crate::{Group, GroupConfig, NodeId, ReplicaId};

/// Several election timeouts.
const LONG: Duration = Duration::from_secs(10);

/// Three replicas that have long had nothing to do; their leader, and its term.
async fn quiescent(seed: u64) -> (Cluster, Group, u64) {
    let mut cluster = Cluster::with_config(seed, 3, GroupConfig { quiesce_above_leaders: 0, ..GroupConfig::default() });
    cluster.create_group(GROUP, &[1, 2, 3]).await;
    cluster.propose(GROUP, "first").await;
    let leader = cluster.group(cluster.leader(GROUP).await, GROUP);
    let term = leader.leader_term().expect("it leads");
    sleep(LONG).await;
    assert!(leader.confirmed(term).is_some());
    (cluster, leader, term)
}

#[test]
fn a_follower_that_is_cut_off_unseats_nobody_and_catches_up() {
    simulate(71, async {
        let (cluster, leader, term) = quiescent(71).await;
        let own = leader.replica_id().0;
        cluster.network.partition(&[NodeId(own)], &[NodeId(own % 3 + 1)]);
        sleep(LONG).await;
        assert_eq!(leader.propose("second".into(), term).await, Ok(()));
        sleep(LONG).await;
        cluster.network.heal();
        cluster.converge(GROUP, &[1, 2, 3], 2).await;
        assert_eq!(leader.leader_term(), Some(term));
    });
}

#[test]
fn a_leader_that_is_cut_off_is_replaced_and_never_confirmed_again() {
    simulate(72, async {
        let (cluster, leader, term) = quiescent(72).await;
        let own = leader.replica_id().0;
        cluster.network.partition(&[NodeId(own)], &[own, own + 1].map(|id| NodeId(id % 3 + 1)));
        sleep(Duration::from_secs(1)).await;
        let last = leader.confirmed(term);
        assert_ne!(timeout(Duration::from_secs(3), cluster.leader(GROUP)).await.expect("an election"), own);
        cluster.network.heal();
        for _ in 0..1_000 {
            assert!(leader.confirmed(term) <= last);
            sleep(Duration::from_millis(1)).await;
        }
        assert_eq!(leader.leader_term(), None);
    });
}

#[test]
fn a_transfer_to_a_lost_node_ends_in_an_election() {
    simulate(73, async {
        let (mut cluster, leader, term) = quiescent(73).await;
        let lost = leader.replica_id().0 % 3 + 1;
        cluster.crash(lost, false).await;
        let _ = leader.transfer_leadership(ReplicaId(lost)).await;
        sleep(LONG).await;
        assert!(leader.status().term > term);
        cluster.propose(GROUP, "second").await;
    });
}
