//! Incremental exports, which skip the ranges that have not changed.

use std::time::Duration;

use clock::Timestamp;

use super::cluster::{Cluster, all_rows, pass, row, simulate};
use super::commits::commit_of_two;
use crate::api::*;
use crate::consistency::CheckStatus;
use crate::directory::DATA_RANGE_ID;
use crate::engine::Overlay;
use crate::mvcc::{self, WriteMode};
use crate::version::ClusterVersion;

/// The exported keys, separated by blanks, and the number of pages for which anything was read. Each range has one page.
type Changes = (String, usize);

fn changes(keys: &str, ranges_read: usize) -> Changes {
    (keys.to_owned(), ranges_read)
}

/// A timestamp above all earlier writes, and below all later ones.
async fn instant(cluster: &Cluster) -> Timestamp {
    tokio::time::sleep(Duration::from_millis(50)).await;
    let now = cluster.now(1);
    tokio::time::sleep(Duration::from_millis(50)).await;
    now
}

async fn export(cluster: &Cluster, export: Export, read_timestamp: Timestamp) -> Result<Changes, KvError> {
    let header = BatchHeader {
        read_timestamp,
        max_bytes: 1 << 20,
        historical: true,
        non_blocking: true,
        ..BatchHeader::default()
    };
    let Span { mut start, end } = all_rows();
    let (mut keys, mut ranges_read) = (Vec::new(), 0);

    while start < end {
        let scan = Scan { start, end: end.clone(), export: Some(Box::new(export)), ..Scan::default() };
        let batch = BatchRequest { header: header.clone(), requests: vec![RequestKind::Scan(scan).into()] };
        let response = cluster.send_batch(1, batch).await?.responses.remove(0).kind;
        let Some(ResponseKind::Exported(page)) = response else { panic!("an export was answered with {response:?}") };

        let mut rest = &page.versions[..];
        while let Some(version) = ExportedVersion::take(&mut rest) {
            keys.push(version.key[1..].escape_ascii().to_string());
        }
        ranges_read += usize::from(page.examined_bytes > 0);
        start = page.next.key;
    }
    Ok((keys.join(" "), ranges_read))
}

async fn changes_since(cluster: &Cluster, since: Timestamp) -> Changes {
    export(cluster, Export { since, ..Export::default() }, instant(cluster).await).await.expect("exported")
}

async fn start(mut cluster: Cluster, nodes: usize) -> Cluster {
    cluster.settings.lease_rebalancing = false;
    for _ in 0..nodes {
        cluster.add("").await;
    }
    if nodes > 1 {
        cluster.replicated(nodes).await;
    }
    cluster
}

/// Writes the rows `a` and `x`, splits the range between them, and returns a later timestamp.
async fn fill_two_ranges(cluster: &Cluster) -> Timestamp {
    cluster.node(1).admin().split_at(row("m")).await.expect("split");
    for key in ["a", "x"] {
        cluster.put(1, key, "old").await.expect("written");
    }
    instant(cluster).await
}

async fn send_in(cluster: &Cluster, txn: &TxnMeta, kind: RequestKind, backfill: bool) {
    let header = BatchHeader { txn: Some(txn.clone()), backfill, ..BatchHeader::default() };
    cluster.send_batch(1, BatchRequest { header, requests: vec![kind.into()] }).await.expect("written");
}

fn transaction(at: Timestamp) -> TxnMeta {
    TxnMeta {
        id: TxnId::from_random(1),
        anchor: row("a"),
        read_timestamp: at,
        write_timestamp: at,
        begin_timestamp: at,
        sequence: 1,
        ..TxnMeta::default()
    }
}

fn run_of(key: &str) -> Ingest {
    Ingest::of([(&row(key)[..], &b"new"[..])].into_iter()).expect("it has an entry")
}

/// The bound of the first range of rows on a node.
fn bound(cluster: &Cluster, node: u64) -> Option<NewestWrite> {
    cluster.node(node).store().held(DATA_RANGE_ID).expect("held").replica.state().newest_write
}

async fn check_replicas(cluster: &Cluster) {
    let checked = cluster.node(1).admin().check_replicas(all_rows()).await.expect("checked");
    assert!(checked.iter().all(|range| range.status == CheckStatus::Consistent), "{checked:?}");
}

async fn upgrade(cluster: &mut Cluster) {
    cluster.settings.newest_version = ClusterVersion::NEWEST;
    for node in cluster.running() {
        cluster.kill(node).await;
        cluster.start(node).await;
        pass(8).await;
    }

    pass(30).await;
    assert_eq!(cluster.node(1).admin().cluster_version(), ClusterVersion::NEWEST);
}

#[test]
fn only_ranges_with_newer_writes_are_read() {
    simulate(1100, async {
        let cluster = start(Cluster::new(1100), 1).await;
        let first = fill_two_ranges(&cluster).await;
        assert_eq!(changes_since(&cluster, first).await, changes("", 0));

        cluster.put(1, "y", "new").await.expect("written");
        let second = instant(&cluster).await;
        assert_eq!(changes_since(&cluster, first).await, changes("y", 1));
        assert_eq!(changes_since(&cluster, second).await, changes("", 0));

        let whole = Export { since: second, includes_base: true, ..Export::default() };
        assert_eq!(export(&cluster, whole, instant(&cluster).await).await, Ok(changes("a x y", 2)));

        cluster.delete(1, "a").await.expect("deleted");
        assert_eq!(changes_since(&cluster, second).await, changes("a", 1));
    });
}

#[test]
fn a_skipped_range_keeps_writes_above_the_export_and_checks_its_threshold() {
    simulate(1101, async {
        let cluster = start(Cluster::new(1101), 1).await;
        let since = fill_two_ranges(&cluster).await;
        let incremental = Export { since, ..Export::default() };

        let late = commit_of_two(&cluster, 1, 1, ["b", "c"], "late");
        let until = instant(&cluster).await;
        assert_eq!(export(&cluster, incremental, until).await, Ok(changes("", 0)));
        assert!(cluster.send_batch(1, late).await.expect("committed").write_timestamp > until, "read_protected");

        // It clears nothing, but raises the threshold of the unchanged range.
        let clear = ClearSpan { span: Span { start: row("y"), end: row("z") }, unused_since: until };
        cluster.send(1, RequestKind::ClearSpan(clear)).await.expect("cleared");
        let refused = export(&cluster, incremental, instant(&cluster).await).await;
        assert!(matches!(refused, Err(KvError::BelowGcThreshold(_))), "{refused:?}");
    });
}

#[test]
fn a_commit_whose_intents_are_unresolved_is_exported() {
    simulate(1102, async {
        let cluster = start(Cluster::new(1102), 1).await;
        let since = fill_two_ranges(&cluster).await;

        let mut staged = commit_of_two(&cluster, 1, 1, ["b", "y"], "told");
        let intents = ["b", "y"].map(|key| Span { start: row(key), ..Span::default() }).to_vec();
        let end = EndTxn { commit: true, stage: true, intents, ..EndTxn::default() };
        staged.requests[2] = RequestKind::EndTxn(end).into();
        cluster.send_batch(1, staged).await.expect("staged");

        assert!(bound(&cluster, 1).is_some_and(|bound| bound.timestamp < since), "only the intents show the commit");
        assert_eq!(changes_since(&cluster, since).await, changes("b y", 2));
    });
}

#[test]
fn an_intent_counts_at_its_commit_timestamp() {
    for is_run in [false, true] {
        simulate(1103, async {
            let cluster = start(Cluster::new(1103), 1).await;
            let txn = transaction(fill_two_ranges(&cluster).await);
            let write = if is_run {
                let put = PutRun { run: run_of("b"), sequence: 1, expects_absent: true, ..PutRun::default() };
                RequestKind::PutRun(Box::new(put))
            } else {
                RequestKind::Put(Put { key: row("b"), value: "new".into(), sequence: 1, ..Put::default() })
            };
            send_in(&cluster, &txn, write, false).await;

            let since = instant(&cluster).await;
            let resolve = ResolveIntents {
                span: Span { start: row("b"), end: row("c") },
                txn: txn.id,
                status: TxnStatus::Committed.into(),
                timestamp: instant(&cluster).await,
                ..ResolveIntents::default()
            };
            cluster.send(1, RequestKind::ResolveIntents(resolve)).await.expect("resolved");

            assert_eq!(changes_since(&cluster, since).await, changes("b", 1));
            assert_eq!(changes_since(&cluster, instant(&cluster).await).await, changes("", 0));
        });
    }
}

#[test]
fn loads_and_backfills_in_the_past_raise_the_bound_but_never_lower_it() {
    for backfill in [false, true] {
        simulate(1104, async {
            let cluster = start(Cluster::new(1104), 1).await;
            let before = fill_two_ranges(&cluster).await;
            let load = transaction(instant(&cluster).await);
            let after = instant(&cluster).await;
            cluster.put(1, "z", "new").await.expect("written");

            for key in ["b", "y"] {
                send_in(&cluster, &load, RequestKind::Ingest(run_of(key)), backfill).await;
            }
            assert_eq!(changes_since(&cluster, before).await, changes("b y z", 2));
            assert_eq!(changes_since(&cluster, after).await, changes("z", 1));
        });
    }
}

#[test]
fn splits_and_merges_keep_the_bound() {
    for (key, read_after_split) in [("b", 2), ("y", 1)] {
        simulate(1105, async {
            let mut cluster = Cluster::new(1105);
            cluster.settings.merge_after_ms = 2_000;
            let cluster = start(cluster, 3).await;
            let before = fill_two_ranges(&cluster).await;
            cluster.put(1, key, "new").await.expect("written");
            let after = instant(&cluster).await;

            cluster.node(1).admin().split_at(row("b")).await.expect("split");
            assert_eq!(changes_since(&cluster, before).await, changes(key, read_after_split));
            assert_eq!(changes_since(&cluster, after).await, changes("", 0));

            cluster.node(1).admin().unsplit(all_rows()).await.expect("unsplit");
            pass(60).await;
            assert_eq!(cluster.ranges().await.len(), 1);
            assert_eq!(changes_since(&cluster, before).await, changes(key, 1));
            assert_eq!(changes_since(&cluster, after).await, changes("", 0));
            cluster.check_replica_equality().await;
        });
    }
}

#[test]
fn the_bound_survives_a_snapshot_a_restart_and_a_lease_transfer() {
    simulate(1106, async {
        let mut cluster = Cluster::new(1106);
        (cluster.groups.compact_after_entries, cluster.groups.keep_entries) = (40, 10);
        let mut cluster = start(cluster, 3).await;
        cluster.put(1, "a", "old").await.expect("written");
        let before = instant(&cluster).await;

        // The last entries write no version, so only the snapshot can tell the node of the newest one.
        cluster.crash(3).await;
        cluster.put(1, "b", "new").await.expect("written");
        let after = instant(&cluster).await;
        let holder = cluster.leaseholder("b").expect("somebody holds the lease");
        let replica = cluster.node(holder).store().held(DATA_RANGE_ID).expect("held").replica;
        for _ in 0..300 {
            replica.condemn(Vec::new(), String::new()).await.expect("applied");
        }

        cluster.start(3).await;
        cluster.check_replica_equality().await;
        cluster.kill(3).await;
        cluster.start(3).await;
        pass(10).await;

        cluster.node(1).admin().transfer_lease(row("b"), 3).await.expect("transferred");
        assert_eq!(changes_since(&cluster, before).await, changes("b", 1));
        assert_eq!(changes_since(&cluster, after).await, changes("", 0));
        assert_eq!(cluster.leaseholder("b"), Some(3));
    });
}

#[test]
fn an_older_range_is_read_until_a_check_after_finalization_completes_its_bound() {
    simulate(1107, async {
        let mut cluster = Cluster::new(1107);
        cluster.settings.newest_version = ClusterVersion(5);
        let mut cluster = start(cluster, 3).await;
        let before = fill_two_ranges(&cluster).await;
        cluster.put(1, "y", "new").await.expect("written");
        let after = instant(&cluster).await;

        check_replicas(&cluster).await;
        assert_eq!([1, 2, 3].map(|node| bound(&cluster, node)), [None; 3], "old_until_finalized");
        upgrade(&mut cluster).await;
        assert_eq!(changes_since(&cluster, after).await, changes("", 2));

        check_replicas(&cluster).await;
        cluster.check_replica_equality().await;
        assert_eq!(changes_since(&cluster, before).await, changes("y", 1));
        assert_eq!(changes_since(&cluster, after).await, changes("", 0));
    });
}

#[test]
fn a_bound_covers_the_writes_during_its_scan_and_stays_incomplete_after_a_split() {
    for splits in [false, true] {
        simulate(1108, async {
            let mut cluster = Cluster::new(1108);
            (cluster.settings.newest_version, cluster.settings.check_bytes_a_second) = (ClusterVersion(5), 8 << 10);
            let mut cluster = start(cluster, 1).await;
            for number in 0..32 {
                cluster.put(1, format!("a{number}"), "x".repeat(1 << 10)).await.expect("written");
            }
            upgrade(&mut cluster).await;
            let since = instant(&cluster).await;

            let replica = cluster.node(1).store().held(DATA_RANGE_ID).expect("held").replica;
            cluster.get(1, "a").await.expect("the range has a lease");
            let meanwhile = async {
                pass(1).await;
                assert!(bound(&cluster, 1).is_some_and(|bound| !bound.is_complete), "the scan takes four seconds");
                cluster.put(1, "a", "new").await.expect("written");
                if splits {
                    cluster.node(1).admin().split_at(row("m")).await.expect("split");
                }
            };
            let (completed, ()) = tokio::join!(replica.complete_newest_write(), meanwhile);

            assert_eq!(completed.is_err(), splits, "{completed:?}");
            assert_eq!(changes_since(&cluster, since).await, changes("a", 1));
            assert_eq!(changes_since(&cluster, instant(&cluster).await).await, changes("", usize::from(splits)));
        });
    }
}

#[test]
fn a_range_whose_statistics_miss_an_intent_gets_no_complete_bound() {
    simulate(1109, async {
        let mut cluster = Cluster::new(1109);
        cluster.settings.newest_version = ClusterVersion(5);
        let mut cluster = start(cluster, 1).await;
        let txn = transaction(fill_two_ranges(&cluster).await);
        cluster.change_beneath(1, |batch, reader| {
            let (mut overlay, mode) = (Overlay::new(reader), WriteMode::Intent { txn: &txn, sequence: 1 });
            mvcc::write(&mut overlay, &mut MvccStats::default(), &row("b"), None, mode).expect("written");
            batch.append(overlay.into_batch());
        });

        upgrade(&mut cluster).await;
        check_replicas(&cluster).await;
        assert_eq!(bound(&cluster, 1).map(|bound| bound.is_complete), Some(false));
    });
}

#[test]
fn a_range_that_merges_with_an_older_one_is_read() {
    simulate(1111, async {
        let mut cluster = Cluster::new(1111);
        cluster.settings.newest_version = ClusterVersion(5);
        cluster.settings.merge_after_ms = 2_000;
        let mut cluster = start(cluster, 3).await;
        let before = fill_two_ranges(&cluster).await;
        cluster.put(1, "y", "new").await.expect("written");
        upgrade(&mut cluster).await;

        cluster.node(1).admin().check_replicas(Span { start: row("a"), end: row("b") }).await.expect("checked");
        assert_eq!(changes_since(&cluster, before).await, changes("y", 1));
        assert!(bound(&cluster, 1).is_some_and(|bound| bound.is_complete && bound.timestamp <= before));

        cluster.node(1).admin().unsplit(all_rows()).await.expect("unsplit");
        pass(60).await;
        assert_eq!(cluster.ranges().await.len(), 1);
        assert_eq!(changes_since(&cluster, before).await, changes("y", 1));
    });
}
