//! Whether a node is the only one, and what it tells of clocks.

use super::cluster::{Cluster, simulate};

#[test]
fn a_founder_is_alone_until_another_node_asks_to_join_and_never_again() {
    simulate(5, async {
        let mut cluster = Cluster::of(5, 1).await;
        cluster.stop(1).await;
        cluster.start(1).await;
        let solitude = cluster.node(1).solitude().await.expect("answered").expect("a restart changes nothing");
        assert!(solitude.lasts());
        assert_eq!(cluster.join().await, 2, "asking has used up no ID");
        assert!(!solitude.lasts());
        assert!(cluster.node(2).solitude().await.expect("answered").is_none());
        cluster.stop(1).await;
        cluster.start(1).await;
        assert!(cluster.node(1).solitude().await.expect("answered").is_none());
    });
}

#[test]
fn the_offsets_of_clocks_are_measured() {
    simulate(6, async {
        let mut cluster = Cluster::of(6, 3).await;
        cluster.replicated(3).await;
        cluster.skew(1, -8);
        cluster.skew(2, 8);
        cluster.kill(3).await;
        let clocks = cluster.node(1).admin().clocks().await;
        assert_eq!(clocks.iter().map(|clock| clock.node_id).collect::<Vec<_>>(), [1, 2, 3]);
        assert_eq!((clocks[0].offset_ns, clocks[2].offset_ns), (Some(0), None));
        assert!(clocks[1].offset_ns.is_some_and(|ns| (12_000_000..20_000_000).contains(&ns)), "{clocks:?}");
        assert_eq!(clocks[1].error_bound, clocks[0].error_bound);
    });
}
