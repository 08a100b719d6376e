//! Scans with limits over many ranges, which read ahead.

use std::time::Duration;

use super::cluster::{Cluster, pass, row, simulate};
use crate::api::{BatchHeader, BatchRequest, Delete, Ingest, Put, RequestKind, ResponseKind, Scan, Span, TxnMeta};

/// Forty ranges: most are empty or hold a row, a few hold many. Answers the rows' keys, too.
async fn uneven(seed: u64) -> (Cluster, Vec<String>) {
    let mut cluster = Cluster::new(seed);
    cluster.settings.hibernate_after_ms = 1_000;
    for _ in 0..3 {
        cluster.add("").await;
    }
    cluster.replicated(3).await;
    let mut keys = Vec::new();
    for range in 0..40 {
        cluster.node(1).admin().split_at(row(&format!("{range:02}"))).await.expect("split");
        keys.extend((0..if range % 13 == 12 { 20 } else { range % 2 }).map(|at| format!("{range:02}-{at:02}")));
    }
    for key in &keys {
        cluster.put(1, key, key).await.expect("written");
    }
    (cluster, keys)
}

#[test]
fn a_scan_gives_exactly_its_first_rows_and_names_the_rest() {
    simulate(600, async {
        let (cluster, mut keys) = uneven(600).await;
        for reverse in [false, true] {
            for limit in 1..keys.len() + 2 {
                let page = cluster.scan(2, "", "z", reverse, limit as u64).await.expect("scanned");
                let (first, rest) = keys.split_at(limit.min(keys.len()));
                assert!(page.rows.iter().map(|found| &found.value).eq(first), "{limit} rows: {page:?}");
                let is_left = |key: &&String| {
                    page.resume.as_ref().is_some_and(|left| (&left.start..&left.end).contains(&&row(key)))
                };
                assert!(keys.iter().filter(is_left).eq(rest), "{limit} rows: {page:?}");
            }
            keys.reverse();
        }
    });
}

#[test]
fn a_scan_wakes_ranges_side_by_side() {
    simulate(601, async {
        let (cluster, _) = uneven(601).await;
        let took = async |end| {
            pass(10).await;
            let begun = cluster.now(1).wall_ns;
            cluster.scan(1, "00", end, false, 10_000).await.expect("scanned");
            cluster.now(1).wall_ns - begun
        };
        let (one, forty) = (took("01").await, took("40").await);
        assert!(forty < 20 * one, "one range takes {one} ns, forty take {forty} ns");
    });
}

#[test]
fn an_intent_beyond_a_scans_last_row_does_not_hold_it_up() {
    simulate(602, async {
        let (cluster, _) = uneven(602).await;
        let (now, anchor) = (cluster.now(1), row("13-x"));
        let put = Put { key: anchor.clone(), sequence: 1, ..Put::default() };
        let txn =
            TxnMeta { anchor, begin_timestamp: now, read_timestamp: now, write_timestamp: now, ..TxnMeta::default() };
        let header = BatchHeader { txn: Some(txn), ..BatchHeader::default() };
        let batch = BatchRequest { header, requests: vec![RequestKind::Put(put).into()] };
        cluster.send_batch(1, batch).await.expect("written");
        let patience = Duration::from_millis(cluster.settings.push_delay_ms);
        cluster.scan(1, "00", "13", false, 0).await.expect("woken");
        let scanned = tokio::time::timeout(patience, cluster.scan(1, "00", "z", false, 26)).await;
        assert_eq!(scanned.expect("at once").expect("scanned").rows.len(), 26);
        assert_eq!(cluster.scan(1, "00", "20", false, 1_000).await.expect("it pushes in its turn").rows.len(), 30);
    });
}

#[test]
fn a_page_of_many_rows_ends_before_an_intent_instead_of_waiting_for_it() {
    simulate(31, async {
        let cluster = Cluster::of(31, 1).await;
        for number in 0..600 {
            cluster.put(1, format!("{number:03}"), "x").await.expect("written");
        }
        let mut intents = super::commits::commit_of_two(&cluster, 1, 1, ["299", "300"], "y");
        intents.requests.pop();
        cluster.send_batch(1, intents).await.expect("written");
        for (reverse, start, end) in [(false, "299", "999"), (true, "000", "300\0")] {
            let header = BatchHeader { max_bytes: 1 << 20, no_wait: true, ..BatchHeader::default() };
            let scan = Scan { start: row("000"), end: row("999"), reverse, ..Scan::default() };
            let batch = BatchRequest { header, requests: vec![RequestKind::Scan(scan).into()] };
            let answer = cluster.send_batch(1, batch).await.expect("it does not wait").responses.remove(0);
            let Some(ResponseKind::Rows(page)) = answer.kind else { panic!("{answer:?}") };
            assert_eq!((page.rows.len(), page.resume), (299, Some(Span { start: row(start), end: row(end) })));
        }
    });
}

#[test]
fn a_validator_holds_until_its_span_is_written_or_its_range_changes() {
    simulate(603, async {
        let cluster = Cluster::of(603, 3).await;
        cluster.replicated(3).await;
        let scan = async |cached| {
            let scan = Scan { start: row("b"), end: row("d"), wants_validator: true, cached, ..Scan::default() };
            let Ok(ResponseKind::Rows(rows)) = cluster.send(2, RequestKind::Scan(scan)).await else {
                panic!("no rows")
            };
            rows
        };
        for (written, holds) in [("a", true), ("b", false), ("c", false), ("d", true)] {
            let validator = scan(None).await.validator;
            cluster.put(1, written, "new").await.expect("written");
            assert_eq!(scan(validator).await.is_unchanged, holds, "after a write of {written}");
        }
        for (loaded, holds) in [(["a1", "a2"], true), (["a3", "b1"], false), (["c1", "c2"], false), (["d1", "e"], true)]
        {
            let (validator, keys) = (scan(None).await.validator, loaded.map(row));
            let run = Ingest::of(keys.iter().map(|key| (&key[..], &b"new"[..]))).expect("it has entries");
            cluster.send(1, RequestKind::Ingest(run)).await.expect("ingested");
            assert_eq!(scan(validator).await.is_unchanged, holds, "after a load of {loaded:?}");
        }
        let validator = scan(None).await.validator;
        cluster.node(1).admin().split_at(row("c")).await.expect("split");
        assert_eq!(scan(validator).await.rows.len(), 5);
    });
}

#[test]
fn every_replica_indexes_deleted_keys_without_a_read_and_again_after_a_restart() {
    simulate(603, async {
        let mut cluster = Cluster::of(603, 3).await;
        cluster.replicated(3).await;
        let delete =
            |job| RequestKind::Delete(Delete { key: row(&format!("job-{job:04}")), ..Delete::default() }).into();
        let batch = BatchRequest { header: BatchHeader::default(), requests: (0..2_500).map(delete).collect() };
        cluster.send_batch(1, batch).await.expect("deleted");
        pass(3).await;
        cluster.kill(3).await;
        cluster.start(3).await;
        cluster.put(1, "next", "job").await.expect("written");
        pass(5).await;

        let (start, end) = crate::mvcc::key::span(&row("job-0000"), &row("job-2499"));
        for id in cluster.running() {
            let reader = cluster.node(id).store().engine().snapshot();
            let segment = crate::mvcc::live_index(&*reader).expect("a node has one").segment(
                &start,
                &end,
                false,
                cluster.now(id),
            );
            assert_eq!(
                (segment.boundary, segment.listing.map(|listing| listing.keys.len())),
                (None, Some(0)),
                "node {id}"
            );
        }
    });
}
