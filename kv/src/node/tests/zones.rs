//! Ranges come to be as their zones say, and what cannot be is told.

use super::cluster::{Cluster, all_rows, pass, row, simulate};
use crate::api::{BatchHeader, BatchRequest, ClearSpan, Get, KvError, Put, RegionTrace, RequestKind, Span};
use crate::descriptor::ReplicaRole;
use crate::liveness::Membership;
use crate::protection::ProtectionRecord;

/// Nodes 1 to 3 in eu, 4 and 5 in us, 6 in asia, and a row at "m".
async fn three_regions(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(seed);
    (cluster.settings.gc_interval_ms, cluster.settings.gc_garbage_bytes_min) = (1_000, 0);
    for locality in ["region=eu", "region=eu", "region=eu", "region=us", "region=us", "region=asia"] {
        cluster.add(locality).await;
    }
    cluster.put(1, "m", "1").await.expect("written");
    cluster
}

/// Configures the rows from "k" to "p", and answers the nodes that have them a while later.
async fn placed(cluster: &Cluster, options: &[(&str, &str)]) -> Vec<u64> {
    cluster.configure("k", "p", options).await;
    // In use all the while: a range that wakes is led at first by whichever replica was asked.
    for _ in 0..30 {
        pass(1).await;
        assert_eq!(cluster.get(1, "m").await.expect("read").as_deref(), Some("1"));
    }
    let range = cluster.ranges().await.remove(1).descriptor;
    assert_eq!((&range.start, &range.end), (&row("k"), &row("p")));
    let mut nodes: Vec<u64> = range.replicas.iter().map(|replica| replica.node_id).collect();
    nodes.sort_unstable();
    nodes
}

async fn violations(cluster: &Cluster) -> Vec<String> {
    let ranges = cluster.node(1).admin().conformance(all_rows()).await.expect("told");
    ranges.into_iter().flat_map(|range| range.violations).collect()
}

#[test]
fn replicas_go_where_constraints_say() {
    simulate(300, async {
        let cluster = three_regions(300).await;
        assert_eq!(placed(&cluster, &[("constraints", "[+region=eu]")]).await, [1, 2, 3]);
        let ranges = cluster.node(1).admin().conformance(all_rows()).await.expect("told");
        assert_eq!(ranges[1].critical_localities, ["region=eu".parse().expect("a locality")]);
        let refused = cluster.node(1).admin().set_membership(2, Membership::Decommissioning).await;
        assert!(refused.expect_err("eu needs it").to_string().contains("2 nodes for 3 copies"));
        assert_eq!(placed(&cluster, &[("constraints", "{+region=us: 2, +region=asia: 1}")]).await, [4, 5, 6]);
        assert_eq!(
            placed(&cluster, &[("num_replicas", "5"), ("constraints", "[-region=asia]")]).await,
            [1, 2, 3, 4, 5]
        );
        assert_eq!(placed(&cluster, &[("num_replicas", "1"), ("constraints", "[+region=eu]")]).await.len(), 1);
        assert_eq!(placed(&cluster, &[("num_replicas", "1"), ("constraints", "[+region=asia]")]).await, [6]);
        assert_eq!(violations(&cluster).await, [""; 0]);
    });
}

#[test]
fn gateways_near_the_leaseholder_notice_that_its_quorum_left_the_region() {
    simulate(300, async {
        let cluster = three_regions(300).await;
        for (constraints, regions) in [("[+region=eu]", 0), ("{+region=eu: 1, +region=us: 2}", 2)] {
            placed(&cluster, &[("constraints", constraints), ("lease_preferences", "[[+region=eu]]")]).await;
            for gateway in 1..=3 {
                let trace = RegionTrace::default();
                trace.clone().scope(cluster.put(gateway, "m", "1")).await.expect("written");
                assert_eq!(trace.trips().quorum_regions.len(), regions, "n{gateway} with {constraints}");
            }
        }
    });
}

#[test]
fn a_constraint_that_cannot_be_met_costs_no_replica_and_is_told() {
    simulate(301, async {
        let cluster = three_regions(301).await;
        let nodes = placed(&cluster, &[("constraints", "[+region=us]")]).await;
        assert!(nodes.len() == 3 && nodes.contains(&4) && nodes.contains(&5), "{nodes:?}");
        let told = violations(&cluster).await;
        assert!(matches!(&told[..], [one] if one.ends_with("is outside [+region=us]")), "{told:?}");
    });
}

#[test]
fn the_lease_is_in_the_first_preferred_place_that_lives() {
    simulate(302, async {
        let mut cluster = three_regions(302).await;
        let options = [("constraints", "{+region=us: 1}"), ("lease_preferences", "[[+region=asia], [+region=us]]")];
        placed(&cluster, &options).await;
        assert_eq!(cluster.leaseholder("m"), Some(6));
        cluster.crash(6).await;
        placed(&cluster, &options).await;
        assert!(matches!(cluster.leaseholder("m"), Some(4 | 5)));
        cluster.start(6).await;
        placed(&cluster, &options).await;
        assert_eq!(cluster.leaseholder("m"), Some(6));
    });
}

#[test]
fn a_preferred_node_that_drains_does_not_get_its_lease_back() {
    simulate(302, async {
        let cluster = three_regions(302).await;
        placed(&cluster, &[("lease_preferences", "[[+region=asia]]")]).await;
        assert_eq!(cluster.leaseholder("m"), Some(6));

        cluster.node(6).drain().await;
        for _ in 0..200 {
            cluster.get(1, "m").await.expect("read");
            assert_ne!(cluster.leaseholder("m"), Some(6));
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    });
}

#[test]
fn old_versions_go_as_soon_as_their_own_zone_says() {
    simulate(303, async {
        let cluster = three_regions(303).await;
        placed(&cluster, &[("gc.ttlseconds", "3600")]).await;
        let past = cluster.now(1);
        for key in ["a", "m", "z"].repeat(2) {
            cluster.put(1, key, "1").await.expect("written");
        }
        pass(5).await;
        placed(&cluster, &[("gc.ttlseconds", "5")]).await;
        for (key, is_gone) in [("a", false), ("m", true), ("z", false)] {
            assert_eq!(is_collected(&cluster, key, past).await, is_gone, "{key}");
        }
    });
}

#[test]
fn non_voters_hold_copies_far_away_and_vote_once_they_are_needed() {
    simulate(304, async {
        let mut cluster = three_regions(304).await;
        let zone = |voters| {
            [
                ("num_replicas", "4"),
                ("num_voters", "3"),
                ("constraints", "{+region=asia: 1}"),
                ("voter_constraints", voters),
            ]
        };
        assert_eq!(placed(&cluster, &zone("[+region=eu]")).await, [1, 2, 3, 6]);
        let far = async |cluster: &Cluster| *cluster.ranges().await[1].descriptor.replica_on(6).expect("it is there");
        let before = far(&cluster).await;
        assert_eq!(before.role(), ReplicaRole::NonVoter);
        assert_eq!(violations(&cluster).await, [""; 0]);

        // Two of four are a quorum.
        cluster.kill(6).await;
        cluster.kill(3).await;
        cluster.put(1, "n", "2").await.expect("written");
        cluster.start(6).await;
        cluster.start(3).await;

        let admin = cluster.node(1).admin();
        admin.set_setting("kv.range_hibernation.idle_after", Some("1s")).await.expect("set");
        admin.set_setting("kv.range_merge.cold_after", Some("2s")).await.expect("set");
        let right = admin.split_at(row("n")).await.expect("split");
        pass(15).await;
        assert!(cluster.node(6).store().held(right).expect("held").log.is_hibernating());
        assert_eq!(cluster.get(6, "n").await.expect("read").as_deref(), Some("2"));
        admin.unsplit(all_rows()).await.expect("unsplit");
        placed(&cluster, &zone("[+region=eu]")).await;
        cluster.check_replica_equality().await;

        assert_eq!(placed(&cluster, &zone("{+region=asia: 1}")).await.len(), 4);
        let after = far(&cluster).await;
        assert_eq!((after.replica_id, after.role()), (before.replica_id, ReplicaRole::Voter));
        assert_eq!(placed(&cluster, &[("gc.ttlseconds", "60")]).await.len(), 3);
    });
}

#[test]
fn what_another_node_still_reads_is_kept_until_it_is_through_or_too_old() {
    simulate(305, async {
        let cluster = three_regions(305).await;
        cluster.configure("k", "p", &[("gc.ttlseconds", "1"), ("constraints", "[+region=eu]")]).await;
        let admin = cluster.node(6).admin();
        for is_through in [true, false] {
            let past = cluster.now(6);
            admin.protect(past);
            pass(3).await;
            cluster.put(1, "m", "2").await.expect("written");
            pass(20).await;
            assert!(!is_collected(&cluster, "m", past).await);
            match is_through {
                true => admin.protect(cluster.now(6)),
                false => admin.set_setting("kv.protected_timestamp.max_age", Some("5s")).await.expect("set"),
            }
            pass(10).await;
            assert!(is_collected(&cluster, "m", past).await);
        }
    });
}

#[test]
fn a_protection_record_survives_restarts_clearing_and_merges_until_it_expires() {
    simulate(306, async {
        let mut cluster = three_regions(306).await;
        let admin = cluster.node(1).admin();
        admin.split_at(row("m")).await.expect("split");
        let past = cluster.now(1);
        let record = ProtectionRecord {
            spans: vec![Span { start: row("m"), end: row("n") }],
            read_timestamp: past,
            expiration: past.plus(std::time::Duration::from_secs(90)),
        };
        let put = Put { key: crate::keys::protection(1), value: record.to_value(), ..Put::default() };
        cluster.send(1, RequestKind::Put(put)).await.expect("protected");
        cluster.configure("k", "p", &[("gc.ttlseconds", "1")]).await;
        cluster.kill(2).await;
        cluster.start(2).await;

        for key in ["l", "l", "m"] {
            cluster.put(1, key, "2").await.expect("written");
        }
        let unused_since = cluster.now(1);
        pass(20).await;
        assert!(is_collected(&cluster, "l", past).await);

        let span = Span { start: row("n"), end: row("o") };
        assert!(!admin.has_expired(span.clone(), unused_since).await.expect("answered"));
        cluster.send(1, RequestKind::ClearSpan(ClearSpan { span, unused_since })).await.expect_err("refused");

        admin.set_setting("kv.range_merge.cold_after", Some("2s")).await.expect("set");
        admin.unsplit(all_rows()).await.expect("unsplit");
        pass(30).await;
        assert!(!is_collected(&cluster, "m", past).await);

        pass(60).await;
        assert!(is_collected(&cluster, "m", past).await);
    });
}

#[test]
fn the_record_of_a_query_protects_its_span_until_it_is_too_old() {
    simulate(307, async {
        let cluster = three_regions(307).await;
        let (admin, past) = (cluster.node(1).admin(), cluster.now(1));
        admin.split_at(row("m")).await.expect("split");
        let record = ProtectionRecord {
            spans: vec![Span { start: row("m"), end: row("n") }],
            read_timestamp: past,
            expiration: past.plus(std::time::Duration::from_secs(600)),
        };
        let put = Put { key: crate::keys::reader_protection(6), value: record.to_value(), ..Put::default() };
        cluster.send(1, RequestKind::Put(put)).await.expect("protected");
        cluster.configure("k", "p", &[("gc.ttlseconds", "1")]).await;

        for key in ["l", "l", "m"] {
            cluster.put(1, key, "2").await.expect("written");
        }
        pass(20).await;
        assert!(is_collected(&cluster, "l", past).await && !is_collected(&cluster, "m", past).await);

        admin.set_setting("kv.protected_timestamp.max_age", Some("5s")).await.expect("set");
        pass(20).await;
        assert!(is_collected(&cluster, "m", past).await);
    });
}

async fn is_collected(cluster: &Cluster, key: &str, past: clock::Timestamp) -> bool {
    let header = BatchHeader { read_timestamp: past, historical: true, ..BatchHeader::default() };
    let requests = vec![RequestKind::Get(Get { key: row(key), ..Get::default() }).into()];
    match cluster.send_batch(1, BatchRequest { header, requests }).await {
        Err(KvError::BelowGcThreshold(_)) => true,
        read => read.map(|_| false).expect("read"),
    }
}
