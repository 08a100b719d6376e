//! Rolling upgrades: rollback, the hold, the fence and the gates.

use std::time::Duration;

use prost::Message;

use super::cluster::{Cluster, pass, row, simulate};
use crate::api::{BatchHeader, BatchRequest, Get, Put, RequestKind};
use crate::engine::Engine;
use crate::liveness::{Membership, NodeDescriptor, Registry};
use crate::node::upgrade::{PRESERVE_DOWNGRADE, VERSION};
use crate::settings::cluster::TIME_UNTIL_STORE_DEAD;
use crate::store::StoreIdentity;
use crate::version::{ClusterVersion, Feature, VersionRecord};

const OLD: ClusterVersion = ClusterVersion::OLDEST;
const NEW: ClusterVersion = ClusterVersion::NEWEST;

async fn old_cluster(seed: u64, nodes: u64) -> Cluster {
    let mut cluster = Cluster::new(seed);
    cluster.settings.newest_version = OLD;
    for _ in 0..nodes {
        cluster.add("").await;
    }
    cluster.replicated(3).await;
    cluster
}

async fn restart(cluster: &mut Cluster, ids: &[u64], binary: ClusterVersion) {
    cluster.settings.newest_version = binary;
    for id in ids {
        cluster.crash(*id).await;
        cluster.start(*id).await;
        pass(8).await;
    }
}

async fn set(cluster: &Cluster, id: u64, name: &str, value: &str) -> Result<(), String> {
    cluster.node(id).admin().set_setting(name, Some(value)).await.map_err(|error| error.to_string())
}

#[track_caller]
fn assert_at(cluster: &Cluster, version: ClusterVersion) {
    for id in cluster.running() {
        let identity = StoreIdentity::load(&*cluster.engine(id).snapshot()).unwrap().unwrap();
        assert_eq!(
            (cluster.node(id).admin().cluster_version(), identity.format_version),
            (version, version.0),
            "n{id}"
        );
    }
}

#[track_caller]
fn assert_refused(result: Result<(), String>, reason: &str) {
    assert!(result.as_ref().is_err_and(|error| error.contains(reason)), "{result:?}");
}

#[test]
fn old_until_finalized() {
    simulate(900, async {
        let mut cluster = old_cluster(900, 3).await;
        restart(&mut cluster, &[1, 2], NEW).await;
        pass(40).await;
        assert_at(&cluster, OLD);
        assert_refused(set(&cluster, 1, TIME_UNTIL_STORE_DEAD, "1h").await, "node 3 runs an older binary");
        assert_refused(set(&cluster, 1, VERSION, "6").await, "node 3 runs an older binary");

        restart(&mut cluster, &[3], NEW).await;
        pass(20).await;
        assert_at(&cluster, NEW);
        set(&cluster, 2, TIME_UNTIL_STORE_DEAD, "1h").await.unwrap();
        assert_refused(set(&cluster, 1, VERSION, "4").await, "cannot be undone");
        assert_refused(set(&cluster, 1, PRESERVE_DOWNGRADE, "4").await, "cannot be undone");

        // The gates stay open after a power loss, even without a quorum.
        for id in 1..=3 {
            cluster.crash(id).await;
        }
        cluster.start(1).await;
        assert_at(&cluster, NEW);
    });
}

#[test]
fn a_cluster_can_stop_at_each_version() {
    simulate(908, async {
        let middle = ClusterVersion(5);
        let feature = Feature::v6("a test");
        let mut cluster = old_cluster(908, 3).await;
        restart(&mut cluster, &[1, 2], NEW).await;
        restart(&mut cluster, &[3], middle).await;

        set(&cluster, 1, VERSION, "5").await.unwrap();
        pass(40).await;
        assert_at(&cluster, middle);
        assert_refused(set(&cluster, 1, VERSION, "6").await, "node 3 runs an older binary");
        assert!(cluster.node(1).admin().require(feature).is_err());

        restart(&mut cluster, &[3], NEW).await;
        pass(20).await;
        assert_at(&cluster, NEW);
        cluster.node(1).admin().require(feature).unwrap();
    });
}

#[test]
fn a_hold_survives_a_rollback_and_admits_old_binaries() {
    simulate(901, async {
        let mut cluster = old_cluster(901, 3).await;
        restart(&mut cluster, &[1], NEW).await;
        for invalid in ["5", "3", "soon"] {
            assert_refused(set(&cluster, 1, PRESERVE_DOWNGRADE, invalid).await, "expected the current cluster version");
        }
        set(&cluster, 1, PRESERVE_DOWNGRADE, "4").await.unwrap();
        cluster.add("").await;
        assert_at(&cluster, OLD);

        restart(&mut cluster, &[1, 4], OLD).await;
        cluster.add("").await;
        restart(&mut cluster, &[1, 2, 3, 4, 5], NEW).await;
        pass(40).await;
        assert_at(&cluster, OLD);
        assert_refused(set(&cluster, 2, VERSION, "6").await, PRESERVE_DOWNGRADE);

        set(&cluster, 3, PRESERVE_DOWNGRADE, "").await.unwrap();
        set(&cluster, 2, VERSION, "6").await.unwrap();
        pass(2).await;
        assert_at(&cluster, NEW);
    });
}

#[test]
#[ignore = "slow"]
fn either_the_hold_or_the_finalization_wins() {
    let outcomes: Vec<bool> = (0..12)
        .map(|round| {
            simulate(round, async {
                let mut cluster = old_cluster(round, 3).await;
                restart(&mut cluster, &[1, 2, 3], NEW).await;
                let hold = async {
                    tokio::time::sleep(Duration::from_millis(round.pow(3))).await;
                    set(&cluster, 2, PRESERVE_DOWNGRADE, "4").await
                };
                let finalize = async {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                    set(&cluster, 3, VERSION, "6").await
                };
                let (held, finalized) = tokio::join!(hold, finalize);

                assert_ne!(held.is_ok(), finalized.is_ok(), "{held:?} {finalized:?}");
                pass(20).await;
                assert_at(&cluster, if held.is_ok() { OLD } else { NEW });
                held.is_ok()
            })
        })
        .collect();
    assert!(outcomes.contains(&true) && outcomes.contains(&false), "{outcomes:?}");
}

#[test]
fn an_absent_node_blocks_finalization_until_it_is_decommissioned() {
    simulate(902, async {
        let mut cluster = old_cluster(902, 4).await;
        restart(&mut cluster, &[1, 2, 3, 4], NEW).await;
        cluster.crash(4).await;
        pass(60).await;
        assert_at(&cluster, OLD);
        assert_refused(set(&cluster, 1, VERSION, "6").await, "node 4 is down");

        let admin = cluster.node(1).admin();
        admin.set_membership(4, Membership::Decommissioning).await.unwrap();
        pass(60).await;
        assert_at(&cluster, OLD);
        admin.set_membership(4, Membership::Decommissioned).await.unwrap();
        pass(30).await;
        assert_at(&cluster, NEW);
    });
}

#[test]
fn an_old_binary_cannot_join_a_finalized_cluster() {
    simulate(903, async {
        let mut cluster = Cluster::of(903, 2).await;
        assert_at(&cluster, NEW);

        cluster.settings.newest_version = OLD;
        assert!(tokio::time::timeout(Duration::from_secs(10), cluster.join()).await.is_err());
        assert_eq!(cluster.node(1).admin().nodes().len(), 2);
    });
}

#[test]
fn a_descriptor_relayed_by_an_old_binary_does_not_hide_the_version() {
    simulate(904, async {
        let cluster = Cluster::of(904, 1).await;
        let complete = cluster.node(1).admin().nodes().remove(0).descriptor;
        let relayed = NodeDescriptor { newest_version: 0, store_version: 0, ..complete.clone() };

        let registry = Registry::new(cluster.node(1).hlc().clone(), cluster.settings.clone());
        for descriptor in [&relayed, &complete, &relayed] {
            registry.learn(descriptor);
        }
        assert_eq!(registry.members()[0].newest_version(), NEW);
    });
}

#[test]
fn the_cluster_setting_decides_when_a_node_is_dead() {
    simulate(905, async {
        let mut cluster = Cluster::of(905, 3).await;
        cluster.replicated(3).await;
        cluster.crash(3).await;
        pass(30).await;
        let is_dead = || cluster.node(1).shared.registry.health(3) == crate::placement::NodeHealth::Dead;
        assert!(!is_dead());

        assert_refused(set(&cluster, 1, TIME_UNTIL_STORE_DEAD, "1s").await, "from 10s");
        set(&cluster, 1, TIME_UNTIL_STORE_DEAD, "20s").await.unwrap();
        assert!(is_dead());
    });
}

#[test]
fn a_record_that_recovery_rolled_back_is_repaired() {
    simulate(906, async {
        let mut cluster = Cluster::of(906, 1).await;
        let forgotten = Put { key: crate::keys::cluster_version(), ..Put::default() };
        cluster.send(1, RequestKind::Put(forgotten)).await.unwrap();

        cluster.add("").await;
        assert_at(&cluster, NEW);
        pass(3).await;
        assert_eq!(cluster.node(2).shared.registry.gates().record().active_version(), NEW);
    });
}

#[test]
fn a_crash_after_the_fence_is_reported_and_only_delays_finalization() {
    simulate(907, async {
        let mut cluster = old_cluster(907, 3).await;
        restart(&mut cluster, &[1, 2, 3], NEW).await;
        cluster.crash(3).await;
        pass(10).await;
        let value = VersionRecord { fence: NEW.0, ..VersionRecord::at(OLD) }.encode_to_vec().into();
        let fence = Put { key: crate::keys::cluster_version(), value, ..Put::default() };
        cluster.send(1, RequestKind::Put(fence)).await.unwrap();

        assert_refused(set(&cluster, 1, VERSION, "6").await, "finalization has begun");
        assert_refused(set(&cluster, 2, TIME_UNTIL_STORE_DEAD, "1h").await, "node 3 is down");

        cluster.start(3).await;
        pass(10).await;
        assert_at(&cluster, NEW);
    });
}

#[test]
fn a_lease_has_no_future_limit_until_finalization() {
    simulate(77, async {
        let has_limit_after_future_read = async |cluster: &Cluster| {
            cluster.put(1, "a", "1").await.unwrap();
            let read_timestamp = cluster.now(1).plus(Duration::from_millis(400));
            let header = BatchHeader { read_timestamp, ..BatchHeader::default() };
            let requests = vec![RequestKind::Get(Get { key: row("a"), ..Get::default() }).into()];
            cluster.send_batch(1, BatchRequest { header, requests }).await.unwrap();
            pass(1).await;
            cluster.node(1).store().held(2).unwrap().replica.lease().future_limit.is_some()
        };

        let mut cluster = old_cluster(77, 3).await;
        restart(&mut cluster, &[1, 2], NEW).await;
        assert!(!has_limit_after_future_read(&cluster).await);

        restart(&mut cluster, &[3], NEW).await;
        pass(10).await;
        assert!(has_limit_after_future_read(&cluster).await);
    });
}
