//! Many groups between the same nodes.

use std::time::Duration;

use super::cluster::{Cluster, simulate};
use crate::{GroupId, NodeId};

#[test]
fn heartbeats_between_two_nodes_are_one_message_whatever_one_group_does() {
    simulate(61, async {
        let (mut cluster, groups) = (Cluster::new(61, 2), (1..=50).map(GroupId));
        for group in groups.clone() {
            cluster.create_group(group, &[1, 2]).await;
            cluster.propose(group, "first").await;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        let before = cluster.network.delivered();
        tokio::time::sleep(Duration::from_millis(10 * cluster.config.heartbeat_ms)).await;
        let messages = cluster.network.delivered() - before;
        assert!(messages <= 10 * 4, "{messages} in ten ticks; each has a request and an answer either way");

        let follower = 3 - cluster.leader(GroupId(1)).await;
        cluster.multi_raft(NodeId(follower)).stop_group(GroupId(1)).await.expect("it ran");
        tokio::time::sleep(Duration::from_secs(5)).await;
        for group in groups {
            let hears = |node| {
                cluster
                    .multi_raft(NodeId(node))
                    .group(group)
                    .is_some_and(|it| it.heard_quorum_within(Duration::from_secs(1)))
            };
            assert_eq!(hears(1) || hears(2), group != GroupId(1), "{group}");
        }
    });
}

#[test]
fn appends_and_heartbeats_are_no_change_of_leadership() {
    simulate(62, async {
        let mut cluster = Cluster::new(62, 3);
        cluster.create_group(GroupId(1), &[1, 2, 3]).await;
        let mut told = Vec::new();
        for command in ["first", "second"] {
            cluster.propose(GroupId(1), command).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
            told.push([1, 2, 3].map(|replica| cluster.machine(replica, GroupId(1)).store.lock().told.len()));
        }
        assert_eq!(told[0], told[1]);
    });
}
