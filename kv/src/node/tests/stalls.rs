//! Nodes whose log or engine hangs.

use std::time::Duration;

use raft_groups::disk::SimFaults;
use tokio::time::timeout;

use super::cluster::{Cluster, pass, simulate};

const FAILOVER: Duration = Duration::from_secs(10);

/// Adds three nodes and a row. Returns its leaseholder and another node.
async fn populate(cluster: &mut Cluster) -> (u64, u64) {
    for _ in 0..3 {
        cluster.add("").await;
    }
    cluster.replicated(3).await;
    cluster.put(1, "a", "before").await.expect("written");
    for _ in 0..5 {
        pass(1).await;
        cluster.get(1, "a").await.expect("read");
    }
    let holder = cluster.leaseholder("a").expect("the range is in use");
    (holder, holder % 3 + 1)
}

fn is_live(cluster: &Cluster, asked: u64, node: u64) -> bool {
    cluster.node(asked).admin().nodes().iter().any(|info| info.descriptor.node_id == node && info.live)
}

#[test]
fn stalled_node_withdraws() {
    for seed in 0..12 {
        simulate(seed, async move {
            let mut cluster = Cluster::new(seed);
            match seed % 3 {
                0 => cluster.groups.quiesce_above_leaders = 0,
                1 => cluster.settings.hibernate_after_ms = 3_000,
                _ => {}
            }
            let (victim, other) = populate(&mut cluster).await;
            if seed % 3 == 1 {
                pass(20).await;
                assert!(cluster.node(victim).admin().status().hibernating > 0);
            }
            let set_stalled = |is_stalled: bool| match seed % 2 {
                0 => cluster.log_disk(victim).set_stalled(is_stalled),
                _ => cluster.engine(victim).set_stalled(is_stalled),
            };

            set_stalled(true);
            let served = async {
                cluster.put(other, "a", "during").await.expect("written");
                cluster.get(other, "a").await.expect("read")
            };
            assert_eq!(timeout(FAILOVER, served).await.expect("failed over").as_deref(), Some("during"));

            pass(15).await;
            let status = cluster.node(victim).admin().status();
            assert!(status.stall.is_some() && status.leases == 0, "{status:?}");
            assert!(!is_live(&cluster, other, victim) && !is_live(&cluster, victim, victim));
            let error = cluster.get(victim, "a").await.expect_err("it serves nobody");
            assert!(error.to_string().contains("disk is stalled"), "{error}");

            set_stalled(false);
            pass(6).await;
            assert_eq!(cluster.get(victim, "a").await.expect("it has rejoined").as_deref(), Some("during"));
            assert!(is_live(&cluster, other, victim));
            cluster.check_replica_equality().await;
        });
    }
}

#[test]
fn a_lasting_stall_is_fatal() {
    simulate(20, async {
        let mut cluster = Cluster::new(20);
        let (victim, _) = populate(&mut cluster).await;
        cluster.log_disk(victim).set_stalled(true);

        pass(55).await;
        assert_eq!(cluster.node(victim).store().failure(), None);
        let reason = timeout(FAILOVER, cluster.node(victim).failed()).await.expect("the limit has passed");
        assert!(reason.contains("Raft log has made no progress for 60 s"), "{reason}");
    });
}

#[test]
fn a_slow_disk_is_no_stall() {
    simulate(21, async {
        let mut cluster = Cluster::new(21);
        let (slow, other) = populate(&mut cluster).await;
        let delay = Duration::from_millis(500);
        cluster.log_disk(slow).set_faults(SimFaults { sync_delay: (delay, delay), ..SimFaults::default() });

        for _ in 0..40 {
            cluster.put(other, "a", "slow").await.expect("written");
            assert_eq!(cluster.node(slow).admin().status().stall, None);
        }
    });
}

#[test]
fn a_single_node_reports_a_stall_and_outlasts_it() {
    simulate(22, async {
        let cluster = Cluster::of(22, 1).await;
        cluster.log_disk(1).set_stalled(true);
        pass(100).await;
        let status = cluster.node(1).admin().status();
        assert!(status.stall.is_some() && status.failure.is_none(), "{status:?}");

        cluster.log_disk(1).set_stalled(false);
        cluster.put(1, "a", "after").await.expect("written");
    });
}
