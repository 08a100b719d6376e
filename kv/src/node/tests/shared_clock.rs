//! Commit wait among nodes of one clock, and when one of another comes.

use std::time::Duration;

use super::cluster::{Cluster, simulate};

/// A commit at a node: its timestamp, and how long it waited.
async fn commit(cluster: &Cluster, id: u64) -> (clock::Timestamp, Duration) {
    let hlc = cluster.node(id).hlc();
    let effect = hlc.now().expect("the clock answers");
    tokio::time::sleep(Duration::from_millis(1)).await;
    (effect, hlc.commit_wait(effect).await.expect("the clock is sound"))
}

#[test]
fn nodes_of_one_clock_wait_for_nothing_until_one_of_another_may_begin() {
    simulate(7, async {
        let mut cluster = Cluster::new(7);
        cluster.clock_identity = "host";
        for id in 1..=3 {
            cluster.add("").await;
            cluster.node(id).register_clock().await.expect("registered");
        }
        cluster.replicated(3).await;
        (1..=3).for_each(|id| cluster.skew(id, 9));
        tokio::time::sleep(Duration::from_secs(5)).await;
        for id in 1..=3 {
            assert_eq!(commit(&cluster, id).await.1, Duration::ZERO);
        }
        // The third never hears of the fourth, whose clock is behind.
        for other in [1, 2, 4] {
            cluster.network.cut(3.into(), other.into());
            cluster.network.cut(other.into(), 3.into());
        }
        cluster.clock_identity = "elsewhere";
        cluster.add("").await;
        cluster.skew(4, -9);
        cluster.node(4).register_clock().await.expect("registered");
        for id in [3, 1, 2, 4] {
            let (effect, waited) = commit(&cluster, id).await;
            assert!(!waited.is_zero(), "node {id} takes its clock for the only one still");
            assert!(cluster.now(4) > effect, "external_consistency: the fourth would begin below {effect}");
        }
    });
}
