//! Ranges split under load, and become one again when they are small and cold.

use std::time::Duration;

use prost::Message;
use raft_groups::NodeId;

use super::cluster::{Cluster, all_rows, pass, row, simulate};
use crate::api::{BatchHeader, BatchRequest, DecideMerge, FrozenRange, KvError, Put, RequestKind, ResponseKind};
use crate::descriptor::{Freeze, RangeDescriptor};
use crate::store::CATCH_UP_TIMEOUT;
use crate::{directory, keys};

/// So many nodes, with a range and a row for each of the keys.
async fn split(seed: u64, nodes: u64, keys: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(seed);
    (cluster.settings.merge_after_ms, cluster.settings.load_split_requests) = (2_000, 100);
    for _ in 0..nodes {
        cluster.add("").await;
    }
    for key in keys {
        cluster.put(1, key, key).await.expect("written");
        cluster.node(1).admin().split_at(row(key)).await.expect("split");
    }
    pass(5).await;
    cluster
}

/// Freezes the second of two ranges, and asks for what would merge it.
async fn freeze(cluster: &Cluster) -> RequestKind {
    let ranges = cluster.ranges().await;
    freeze_for(cluster, &ranges[0].descriptor, &ranges[1].descriptor).await
}

async fn freeze_for(cluster: &Cluster, left: &RangeDescriptor, right: &RangeDescriptor) -> RequestKind {
    let freeze =
        Freeze { left_range_id: left.range_id, left_start: left.start.clone(), left_generation: left.generation };
    let replica = cluster.node(1).store().held(right.range_id).expect("held").replica;
    replica
        .change_descriptor(RangeDescriptor { freeze: Some(Box::new(freeze)), ..right.clone() })
        .await
        .expect("frozen");
    let right = FrozenRange { descriptor: replica.descriptor(), stats: replica.stats(), ..FrozenRange::default() };
    RequestKind::DecideMerge(Box::new(DecideMerge { key: left.start.clone(), right, commit: true }))
}

/// There are so many ranges of rows, with so many rows, three equal replicas each, and no others.
async fn check_whole(cluster: &Cluster, ranges: usize, rows: usize) {
    for node in cluster.running() {
        assert_eq!(cluster.scan(node, "", "~", false, 0).await.expect("scanned").rows.len(), rows);
    }
    let listed = cluster.ranges().await;
    assert_eq!(listed.iter().filter_map(|range| range.keys).sum::<u64>(), rows as u64);
    let held = cluster.running().into_iter().flat_map(|node| cluster.node(node).store().all());
    let replicas = held.filter(|(range_id, _)| *range_id != directory::FIRST_RANGE_ID).count();
    assert_eq!((listed.len(), replicas), (ranges, 3 * ranges), "{}", cluster.describe());
    cluster.check_replica_equality().await;
}

#[test]
#[ignore = "slow"]
fn ranges_split_by_hand_stay_until_they_are_unsplit_wherever_their_copies_have_gone() {
    simulate(400, async {
        let cluster = split(400, 5, &["b", "c", "d", "e", "f", "g", "h", "i"]).await;
        pass(60).await;
        let before = cluster.ranges().await;
        assert!(before.windows(2).any(|pair| !pair[0].descriptor.is_aligned_with(&pair[1].descriptor)));
        check_whole(&cluster, 9, 8).await;
        assert_eq!(cluster.node(2).admin().unsplit(all_rows()).await.expect("unsplit").len(), 8);
        pass(120).await;
        for late in &before {
            directory::repair(&*cluster.node(1).sender(), &late.descriptor, 0).await.expect("answered");
        }
        check_whole(&cluster, 1, 8).await;
    });
}

#[test]
fn ranges_are_merged_only_within_their_zone() {
    simulate(401, async {
        let cluster = split(401, 3, &[]).await;
        cluster.configure("k", "p", &[("gc.ttlseconds", "60")]).await;
        pass(20).await;
        check_whole(&cluster, 3, 0).await;
        cluster.configure("k", "p", &[]).await;
        pass(20).await;
        check_whole(&cluster, 1, 0).await;
    });
}

#[test]
fn a_range_thaws_when_a_node_is_not_ready_and_a_late_request_merges_nothing() {
    simulate(402, async {
        let mut cluster = split(402, 3, &["m"]).await;
        cluster.crash(3).await;
        let late = freeze(&cluster).await;
        cluster.put(2, "n", "n").await.expect("written once it has thawed");
        assert_eq!(cluster.send(2, late).await.expect("answered"), ResponseKind::Merged(false));
        cluster.start(3).await;
        check_whole(&cluster, 2, 2).await;
    });
}

#[test]
fn a_range_thaws_at_once_when_its_left_neighbour_has_changed() {
    for is_gone in [false, true] {
        simulate(407, async move {
            let cluster = split(407, 3, &["g", "m"]).await;
            let before = cluster.ranges().await;
            if is_gone {
                freeze(&cluster).await;
            } else {
                cluster.node(1).admin().split_at(row("j")).await.expect("split");
            }
            pass(3).await;
            assert_eq!(cluster.ranges().await.len(), if is_gone { 2 } else { 4 });
            freeze_for(&cluster, &before[1].descriptor, &before[2].descriptor).await;
            let written = tokio::time::timeout(CATCH_UP_TIMEOUT * 9 / 10, cluster.put(2, "n", "n")).await;
            written.expect("no replica is waited for").expect("written");
        });
    }
}

/// A node is lost at each moment of a merge. The others split the range again, before, at or behind the old boundary, and forget their
/// logs: it finds the merge in a snapshot, or no trace of it.
#[test]
#[ignore = "slow"]
fn a_node_that_misses_a_merge_catches_up_by_the_log_or_by_a_snapshot() {
    let mut missed = 0;
    for seed in 0..96 {
        missed += simulate(seed, async move {
            let mut cluster = split(seed, 3, &["m"]).await;
            cluster.settings.snapshot_batch_bytes = [16, 1 << 20][seed as usize / 6 % 2];
            let request = freeze(&cluster).await;
            tokio::time::sleep(Duration::from_millis(seed / 6)).await;
            cluster.network.sever(NodeId(1), NodeId(3));
            pass(2).await;
            let is_merged = cluster.ranges().await.len() == 1;
            let has_missed = is_merged && cluster.node(3).store().all().len() == 3;
            cluster.crash(3).await;
            cluster.network.heal();
            cluster.node(1).admin().split_at(row(["g", "m", "t"][seed as usize % 3])).await.expect("split");
            cluster.put(1, "a", "a").await.expect("written");
            cluster.put(1, "z", "z").await.expect("written");
            assert_eq!(cluster.send(2, request).await.expect("answered"), ResponseKind::Merged(is_merged));
            if seed % 2 == 0 {
                for (_, held) in [1, 2].into_iter().flat_map(|node| cluster.node(node).store().all()) {
                    held.log.group().expect("awake").compact().await.expect("compacted");
                }
            }
            cluster.start(3).await;
            pass(15).await;
            check_whole(&cluster, if is_merged || seed % 3 == 1 { 2 } else { 3 }, 3).await;
            usize::from(has_missed)
        });
    }
    assert!(missed >= 12, "only {missed} runs came to what they are for");
}

#[test]
fn a_hot_range_is_split_and_merged_again_once_it_is_cold() {
    simulate(403, async {
        let cluster = split(403, 3, &[]).await;
        let mut pace = tokio::time::interval(Duration::from_millis(7));
        for at in 0..6_000 {
            pace.tick().await;
            cluster.get(1, format!("k{:02}", at % 100)).await.expect("read");
        }
        let ranges = cluster.ranges().await;
        assert!(ranges.len() == 2 && (row("k35")..row("k65")).contains(&ranges[0].descriptor.end), "{ranges:?}");
        assert_eq!(ranges[1].descriptor.range_id, 3, "it was not merged and split again under load");
        pass(30).await;
        check_whole(&cluster, 1, 0).await;
    });
}

#[test]
fn the_right_side_of_a_split_serves_without_waiting_for_an_election_timeout() {
    simulate(404, async {
        let cluster = split(404, 3, &[]).await;
        for key in ('a'..='t').map(String::from) {
            cluster.node(1).admin().split_at(row(&key)).await.expect("split");
            let written = tokio::time::timeout(Duration::from_millis(300), cluster.put(1, &key, "1")).await;
            written.expect("in time").expect("written");
        }
    });
}

#[test]
fn nothing_is_written_below_what_the_right_range_has_served() {
    simulate(405, async {
        let cluster = split(405, 3, &["m"]).await;
        cluster.put(1, "a", "a").await.expect("the left range has a lease");
        tokio::time::sleep(Duration::from_millis(50)).await;
        let header = BatchHeader { read_timestamp: cluster.now(1), ..BatchHeader::default() };
        cluster.get(1, "n").await.expect("read");
        freeze(&cluster).await;
        pass(1).await;
        assert_eq!(cluster.ranges().await.len(), 1);
        let requests = vec![RequestKind::Put(Put { key: row("n"), ..Put::default() }).into()];
        let written = cluster.send_batch(1, BatchRequest { header, requests }).await;
        assert!(matches!(written, Err(KvError::CommitPushed(_))), "{written:?}");
    });
}

#[test]
fn the_keys_of_a_merged_range_are_found_while_the_directory_still_names_it() {
    simulate(406, async {
        let cluster = split(406, 3, &["m"]).await;
        let right = cluster.ranges().await.remove(1).descriptor;
        freeze(&cluster).await;
        pass(2).await;
        let merged = cluster.ranges().await.remove(0).descriptor;
        assert_eq!(merged.end, right.end);
        let entry = Put { key: keys::meta(&right.end), value: right.encode_to_vec().into(), ..Put::default() };
        cluster.send(1, RequestKind::Put(entry)).await.expect("written");
        cluster.node(2).shared.router.forget(&merged);
        let found = tokio::time::timeout(Duration::from_millis(200), cluster.get(2, "m")).await;
        assert_eq!(found.expect("at once").expect("read").as_deref(), Some("m"));
    });
}
