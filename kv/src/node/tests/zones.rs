//! Ranges come to be as their zones say, and what cannot be is told.

use super::cluster::{Cluster, all_rows, pass, row, simulate};
use crate::api::{BatchHeader, BatchRequest, Get, KvError, RequestKind};
use crate::liveness::Membership;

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
            let header = BatchHeader { read_timestamp: past, historical: true, ..BatchHeader::default() };
            let requests = vec![RequestKind::Get(Get { key: row(key), ..Get::default() }).into()];
            let read = cluster.send_batch(1, BatchRequest { header, requests }).await;
            assert_eq!(matches!(read, Err(KvError::BelowGcThreshold(_))), is_gone, "{key}: {read:?}");
        }
    });
}
