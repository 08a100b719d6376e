//! Most nodes are lost for good, and the rest go on.

use super::cluster::{Cluster, pass, row, simulate};
use crate::recovery::{self, Plan};

/// Kills all nodes, and starts the survivors under a plan.
async fn recover(cluster: &mut Cluster, survivors: &[u64]) -> Plan {
    for node in cluster.running() {
        cluster.kill(node).await;
    }
    pass(1).await;
    let mut surveys = Vec::new();
    for node in survivors {
        surveys
            .push(cluster.offline(*node, async |engine, wal| recovery::survey(engine, wal)).await.expect("surveyed"));
    }
    let (plan, now) = (Plan::make(&surveys, 77).expect("planned"), cluster.now(1));
    for node in survivors {
        for is_new in [true, false] {
            let applied =
                cluster.offline(*node, async |engine, wal| recovery::apply(&plan, engine, wal, &[], now).await);
            assert_eq!(applied.await.expect("applied"), is_new);
        }
        cluster.start(*node).await;
    }
    plan
}

#[test]
#[ignore = "slow"]
fn what_any_survivor_has_in_its_log_is_kept_and_copied_anew() {
    for seed in 700..706 {
        simulate(seed, async {
            let mut cluster = Cluster::new(seed);
            (cluster.settings.replication_target, cluster.settings.hibernate_after_ms) = (5, 1_000);
            for _ in 0..5 {
                cluster.add("").await;
            }
            cluster.put(1, "z", "hibernates").await.expect("written");
            cluster.node(1).admin().split_at(row("m")).await.expect("split");
            cluster.replicated(5).await;
            pass(10).await;
            cluster.kill(1).await;
            cluster.kill(5).await;
            // Every quorum has n2 now, which does not hear any more that the write is committed.
            cluster.put(3, "a", "last").await.expect("written");
            let plan = recover(&mut cluster, &[1, 2]).await;
            assert_eq!((plan.recovered.len(), &plan.lost_nodes[..]), (3, &[3, 4, 5][..]));
            assert_eq!(cluster.get(1, "a").await.expect("read").as_deref(), Some("last"));
            assert_eq!(cluster.get(2, "z").await.expect("read").as_deref(), Some("hibernates"));
            pass(30).await;
            assert!(cluster.join().await > 6);
            cluster.replicated(3).await;
            cluster.check_replica_equality().await;
        });
    }
}

#[test]
fn a_survivor_that_lagged_reuses_no_ids_and_shuts_the_lost_nodes_out() {
    simulate(710, async {
        let mut cluster = Cluster::of(710, 3).await;
        cluster.put(1, "z", "kept").await.expect("written");
        cluster.replicated(3).await;
        cluster.kill(1).await;
        cluster.put(2, "z", "lost").await.expect("written");
        cluster.node(2).admin().split_at(row("m")).await.expect("split");
        pass(3).await;
        let used = cluster.ranges().await[1].descriptor.range_id;
        let (plan, now) = (recover(&mut cluster, &[1]).await, cluster.now(1));
        for lost in [2, 3] {
            let applied =
                cluster.offline(lost, async |engine, wal| recovery::apply(&plan, engine, wal, &[], now).await);
            applied.await.expect_err("it was not surveyed");
            cluster.start(lost).await;
        }
        pass(30).await;
        assert_eq!(cluster.get(1, "z").await.expect("read").as_deref(), Some("kept"));
        cluster.node(1).admin().split_at(row("p")).await.expect("split");
        pass(3).await;
        let ranges = cluster.ranges().await;
        assert!(ranges.len() == 2 && ranges[1].descriptor.range_id > used, "{ranges:?}");
    });
}

#[test]
fn a_recovered_range_outranks_what_the_directory_has_heard_of_it_since() {
    simulate(711, async {
        let mut cluster = Cluster::of(711, 5).await;
        cluster.put(1, "z", "kept").await.expect("written");
        pass(30).await;
        let holders: Vec<u64> = cluster.ranges().await[0].descriptor.voters().map(|voter| voter.node_id).collect();
        cluster.kill(holders[0]).await;
        cluster.node(holders[1]).admin().split_at(row("m")).await.expect("split");
        pass(3).await;
        let survivors: Vec<u64> = (1..=5).filter(|node| !holders[1..].contains(node)).collect();
        assert!(!recover(&mut cluster, &survivors).await.recovers_system());
        for node in survivors {
            assert_eq!(cluster.get(node, "z").await.expect("read").as_deref(), Some("kept"));
        }
        pass(60).await;
        let ranges = cluster.ranges().await;
        assert!(matches!(&ranges[..], [whole] if whole.live_voters.as_ref().map(Vec::len) == Some(3)), "{ranges:?}");
    });
}

#[test]
fn a_node_does_not_start_on_a_plan_that_is_applied_in_part() {
    simulate(712, async {
        let mut cluster = Cluster::of(712, 3).await;
        cluster.put(1, "z", "kept").await.expect("written");
        cluster.replicated(3).await;
        for node in cluster.running() {
            cluster.kill(node).await;
        }
        pass(1).await;
        let now = cluster.now(1);
        let failing = cluster.offline(1, async |engine, wal| {
            let plan = Plan::make(&[recovery::survey(engine, wal).expect("surveyed")], 77).expect("planned");
            wal.close().await;
            recovery::apply(&plan, engine, wal, &[], now).await
        });
        failing.await.expect_err("its log takes nothing");
        let refusal = cluster.try_to_start(1).await.expect_err("it does not start");
        assert!(format!("{refusal:?}").contains("HalfRecovered"), "{refusal:?}");
        recover(&mut cluster, &[1]).await;
        assert_eq!(cluster.get(1, "z").await.expect("read").as_deref(), Some("kept"));
    });
}
