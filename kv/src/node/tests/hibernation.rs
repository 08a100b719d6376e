//! Ranges that nobody uses stop their groups, and are served and looked after all the same.

use std::time::Duration;

use super::cluster::{Cluster, all_rows, pass, row, simulate};
use crate::api::{BatchHeader, BatchRequest, RequestKind, Scan};
use crate::consistency::CheckStatus;

const KEYS: [&str; 3] = ["b", "m", "t"];

/// Three nodes with four ranges of rows, all hibernating.
async fn hibernating(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(seed);
    let settings = &mut cluster.settings;
    (settings.hibernate_after_ms, settings.node_dead_after_ms, settings.merge_after_ms) = (1_000, 30_000, 10_000);
    (settings.gc_ttl_ms, settings.gc_interval_ms, settings.gc_garbage_bytes_min) = (20_000, 1_000, 0);
    for _ in 0..3 {
        cluster.add("").await;
    }
    for key in KEYS {
        cluster.put(1, key, key).await.expect("written");
        cluster.node(1).admin().split_at(row(key)).await.expect("split");
    }
    check_hibernation(&cluster).await;
    cluster
}

/// Soon only the first range runs.
async fn check_hibernation(cluster: &Cluster) {
    pass(10).await;
    for node in cluster.running() {
        assert_eq!(cluster.node(node).store().count_awake(), 1, "{}", cluster.describe());
    }
}

#[test]
fn a_request_wakes_its_range_alone_without_waiting_for_an_election_timeout() {
    simulate(500, async {
        let cluster = hibernating(500).await;
        for node in [1, 2, 3] {
            let written = tokio::time::timeout(Duration::from_millis(50), cluster.put(node, "m", "2")).await;
            written.expect("at once").expect("written");
            assert_eq!(cluster.node(node).store().count_awake(), 2);
            check_hibernation(&cluster).await;
        }
        let checked = cluster.node(2).admin().check_replicas(all_rows()).await.expect("checked");
        assert!(checked.iter().all(|range| range.status == CheckStatus::Consistent), "{checked:?}");
    });
}

#[test]
fn a_node_starts_with_its_ranges_hibernating_and_catches_up_on_what_it_missed() {
    simulate(501, async {
        let mut cluster = hibernating(501).await;
        cluster.kill(3).await;
        cluster.put(2, "m", "2").await.expect("written");
        pass(25).await;
        cluster.start(3).await;
        assert!(cluster.node(3).store().count_awake() <= 2);
        check_hibernation(&cluster).await;
        cluster.check_replica_equality().await;
    });
}

#[test]
fn the_copies_of_a_dead_node_are_missed_and_replaced_and_cleared_when_it_returns() {
    simulate(502, async {
        let mut cluster = hibernating(502).await;
        cluster.node(1).admin().transfer_lease(row("m"), 3).await.expect("moved");
        check_hibernation(&cluster).await;
        cluster.kill(3).await;
        check_hibernation(&cluster).await;
        assert_eq!([1, 2].map(|node| cluster.node(node).admin().status().underreplicated).iter().sum::<usize>(), 5);
        cluster.add("").await;
        pass(30).await;
        assert!(cluster.ranges().await.iter().all(|range| range.live_voters == Some(vec![1, 2, 4])));
        check_hibernation(&cluster).await;
        cluster.start(3).await;
        pass(20).await;
        assert!(cluster.node(3).store().all().iter().all(|(_, held)| held.replica.replica_id() > 3));
    });
}

#[test]
fn garbage_is_collected_and_ranges_are_merged_without_a_request() {
    simulate(503, async {
        let cluster = hibernating(503).await;
        cluster.put(1, "m", "2").await.expect("written");
        check_hibernation(&cluster).await;
        pass(20).await;
        let held = cluster.node(2).store().all();
        assert!(held[1..].iter().all(|(_, held)| held.replica.stats().garbage_bytes() == 0));
        cluster.node(1).admin().unsplit(all_rows()).await.expect("unsplit");
        pass(60).await;
        assert_eq!(cluster.ranges().await.len(), 1);
    });
}

#[test]
fn a_scan_has_its_time_for_each_range_that_it_wakes() {
    simulate(504, async {
        let cluster = hibernating(504).await;
        for at in 0..100 {
            cluster.node(1).admin().split_at(row(&format!("c{at:02}"))).await.expect("split");
        }
        check_hibernation(&cluster).await;
        let scan = Scan { start: row(""), end: row("z"), ..Scan::default() };
        let header = BatchHeader { timeout_ms: 200, max_rows: 10, ..BatchHeader::default() };
        let batch = BatchRequest { header, requests: vec![RequestKind::Scan(scan).into()] };
        assert_eq!(cluster.send_batch(2, batch).await.expect("scanned").ranges.len(), 104);
    });
}

#[test]
fn a_range_that_is_split_off_by_hand_starts_no_group_unless_a_node_misses_it() {
    simulate(505, async {
        let mut cluster = hibernating(505).await;
        let right = cluster.node(1).admin().split_at(row("x")).await.expect("split");
        check_hibernation(&cluster).await;
        let held = cluster.node(2).store().held(right).expect("held");
        assert_eq!(held.replica.applied_position().map(|applied| applied.index), Some(0), "nobody was elected");
        assert_eq!(cluster.ranges().await.len(), 5);
        cluster.kill(3).await;
        let missed = cluster.node(1).admin().split_at(row("v")).await.expect("split");
        pass(10).await;
        assert!(!cluster.node(2).store().held(missed).expect("held").log.is_hibernating());
        cluster.start(3).await;
        assert!(cluster.node(3).store().held(right).expect("held").log.is_hibernating());
        check_hibernation(&cluster).await;
    });
}
