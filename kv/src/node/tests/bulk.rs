//! Ranges of some size are loaded, sent to other nodes, and cleared.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use clock::Timestamp;
use raft_groups::{Class, NodeId};

use super::cluster::{Cluster, pass, row, simulate};
use crate::api::*;
use crate::directory::DATA_RANGE_ID;
use crate::engine::{CallOutcome, Engine, Overlay};
use crate::mvcc::{self, MvccStats, WriteMode};

const MEBIBYTES: usize = 8;

async fn fill(cluster: &Cluster) {
    for at in 0..MEBIBYTES * 16 {
        cluster.put(1, format!("k{at:03}"), "x".repeat(64 << 10)).await.expect("written");
    }
}

#[test]
fn snapshots_keep_to_their_pace_and_resume_where_a_link_broke() {
    simulate(600, async {
        let mut cluster = Cluster::new(600);
        // Less patience than the pace takes.
        (cluster.settings.snapshot_bytes_a_second, cluster.settings.learner_patience_ms) = (1 << 20, 7_000);
        cluster.groups.snapshot_chunk_timeout_ms = 1_000;
        cluster.add("").await;
        fill(&cluster).await;
        let arrived = Arc::new(AtomicUsize::new(0));
        let counted = arrived.clone();
        cluster.network.observe(Arc::new(move |passage| {
            if passage.class == Class::Bulk && passage.stage == raft_groups::network::Stage::Arrived {
                counted.fetch_add(passage.body.len(), Ordering::Relaxed);
            }
        }));
        for _ in 0..3 {
            cluster.add("").await;
        }
        pass(10).await;
        assert!((7..=10).contains(&(arrived.load(Ordering::Relaxed) >> 20)), "{arrived:?} bytes in ten seconds");
        cluster.network.partition(&[NodeId(1)], &[NodeId(2), NodeId(3), NodeId(4)]);
        pass(2).await;
        cluster.network.heal();
        while cluster.node(1).store().held(DATA_RANGE_ID).expect("held").replica.descriptor().voters().count() < 3 {
            pass(1).await;
        }
        assert_eq!(arrived.load(Ordering::Relaxed) >> 20, 2 * MEBIBYTES, "nothing arrived twice");
    });
}

#[test]
fn a_range_is_cleared_at_once_only_where_nothing_else_is_in_it() {
    simulate(601, async {
        let mut cluster = Cluster::of(601, 3).await;
        cluster.replicated(3).await;
        let held = cluster.node(1).store().held(DATA_RANGE_ID).expect("held");
        for has_neighbour in [false, true] {
            fill(&cluster).await;
            if has_neighbour {
                cluster.put(1, "l", "stays").await.expect("written");
            }
            pass(30).await;
            let (logged, unused_since) = (held.log.group().expect("it runs").log_size().bytes, cluster.now(1));
            let clear = ClearSpan { span: Span { start: row("k"), end: row("l") }, unused_since };
            cluster.send(2, RequestKind::ClearSpan(clear)).await.expect("cleared");
            let logged = held.log.group().expect("it runs").log_size().bytes - logged;
            assert_eq!(logged < 1_000, !has_neighbour, "{logged} bytes went through the log");
            cluster.crash(3).await;
            cluster.start(3).await;
            assert_eq!(held.replica.stats() == MvccStats::default(), !has_neighbour);
            assert_eq!(held.replica.gc_threshold(), unused_since);
            assert_eq!(cluster.scan(3, "a", "z", false, 0).await.expect("read").rows.len(), usize::from(has_neighbour));
            cluster.check_replica_equality().await;
        }
    });
}

#[test]
fn a_parallel_commit_survives_the_clearing_of_one_of_its_writes() {
    for (is_large, is_marked) in [(false, false), (false, true), (true, false)] {
        simulate(608, async {
            let cluster = Cluster::of(608, 1).await;
            cluster.node(1).admin().split_at(row("k")).await.expect("split");
            cluster.put(1, "k", "it has its lease").await.expect("written");
            if is_large {
                fill(&cluster).await;
            }
            let mut staged = super::commits::commit_of_two(&cluster, 1, 1, ["a", "kk"], "told");
            let intents = ["a", "kk"].map(|key| Span { start: row(key), ..Span::default() }).to_vec();
            staged.requests[2] =
                RequestKind::EndTxn(EndTxn { commit: true, stage: true, intents, ..EndTxn::default() }).into();
            let TxnMeta { id: txn, write_timestamp: timestamp, .. } = staged.header.txn.clone().expect("it has one");
            assert_eq!(cluster.send_batch(1, staged).await.expect("staged").write_timestamp, timestamp);
            if is_marked {
                let mark = MarkCommitted { key: row("kk"), txn, timestamp };
                cluster.send(1, RequestKind::MarkCommitted(mark)).await.expect("marked");
            }
            // Its client has been told, and its gateway is lost.
            let clear = ClearSpan { span: Span { start: row("k"), end: row("l") }, unused_since: cluster.now(1) };
            cluster.send(1, RequestKind::ClearSpan(clear)).await.expect("cleared");
            pass(10).await;
            assert_eq!(cluster.get(1, "a").await.expect("read").as_deref(), Some("told"), "implicit_commit_stable");
            assert_eq!((cluster.get(1, "kk").await.expect("read"), intents_left(&cluster)), (None, 0));
        });
    }
}

#[test]
fn clearing_waits_for_an_intent_that_the_statistics_have_missed() {
    simulate(609, async {
        let cluster = Cluster::of(609, 1).await;
        fill(&cluster).await;
        let (id, now) = (TxnId::from_random(1), cluster.now(1));
        let txn = TxnMeta { id, anchor: row("kk"), write_timestamp: now, begin_timestamp: now, ..TxnMeta::default() };
        let reader = cluster.engine(1).snapshot();
        let (mut overlay, mode) = (Overlay::new(&*reader), WriteMode::Intent { txn: &txn, sequence: 1 });
        mvcc::write(&mut overlay, &mut MvccStats::default(), &row("kk"), None, mode).expect("written");
        cluster.engine(1).write(overlay.into_batch()).expect("written");
        let (span, begun) = (Span { start: row("k"), end: row("l") }, tokio::time::Instant::now());
        cluster.send(1, RequestKind::ClearSpan(ClearSpan { span, unused_since: now })).await.expect("cleared");
        assert!(begun.elapsed().as_secs() >= 1, "its transaction has time to show that it lives");
    });
}

#[test]
fn runs_that_overlap_and_come_twice_are_ingested_once_over_ranges() {
    simulate(602, async {
        let mut cluster = Cluster::of(602, 3).await;
        cluster.replicated(3).await;
        // One range gets nothing.
        for key in ["200", "200a", "200b"] {
            cluster.node(1).admin().split_at(row(key)).await.expect("split");
        }
        let txn = Some(TxnMeta { read_timestamp: cluster.now(1), ..TxnMeta::default() });
        let ingest = async |numbers: Vec<usize>| {
            let keys = Vec::from_iter(numbers.iter().map(|number| row(&format!("{number:03}"))));
            let run = Ingest::of(keys.iter().map(|key| (&key[..], &key[..]))).expect("it has entries");
            let header = BatchHeader { txn: txn.clone(), ..BatchHeader::default() };
            cluster
                .node(2)
                .sender()
                .send(BatchRequest { header, requests: vec![RequestKind::Ingest(run).into()] })
                .await
        };
        for step in [2, 2, 75, 1] {
            ingest((0..400).step_by(step).collect()).await.expect("ingested");
        }
        assert!(matches!(ingest(vec![500, 502, 501]).await, Err(KvError::Invalid(_))));
        cluster.crash(3).await;
        cluster.start(3).await;
        let rows = cluster.scan(3, "0", "9", false, 0).await.expect("read").rows;
        assert!(rows.iter().map(|row| row.value.clone()).eq((0..400).map(|number| row(&format!("{number:03}")))));
        cluster.check_replica_equality().await;
        let (state, reader) =
            cluster.node(1).store().held(DATA_RANGE_ID).expect("held").replica.snapshot().expect("read");
        let counted = mvcc::compute_stats(&*reader, &state.descriptor.start, &state.descriptor.end).expect("counted");
        assert_eq!((state.stats, counted.version_count), (counted, 200));
    });
}

#[test]
fn a_backfill_lands_above_earlier_writes_and_below_later_ones() {
    simulate(640, async {
        let cluster = Cluster::of(640, 1).await;
        let delete = |key| RequestKind::Delete(Delete { key: row(key), ..Delete::default() });
        cluster.send(1, delete("1")).await.expect("deleted");
        let backfill = TxnMeta { read_timestamp: cluster.now(1), ..TxnMeta::default() };
        cluster.send(1, delete("2")).await.expect("deleted");
        cluster.put(1, "3", "later").await.expect("written");

        let (id, now) = (TxnId::from_random(1), cluster.now(1));
        let writer = TxnMeta { id, anchor: row("4"), read_timestamp: now, write_timestamp: now, ..TxnMeta::default() };
        let writer = TxnMeta { begin_timestamp: now, ..writer };
        let send = async |txn: &TxnMeta, request: RequestKind| {
            let backfill = matches!(request, RequestKind::Ingest(_));
            let header = BatchHeader { txn: Some(txn.clone()), backfill, ..BatchHeader::default() };
            cluster.send_batch(1, BatchRequest { header, requests: vec![request.into()] }).await.expect("done")
        };
        send(&writer, delete("4")).await;

        let keys = ["0", "1", "2", "3", "4"].map(row);
        for value in ["first", "repeated"] {
            let run = Ingest::of(keys.iter().map(|key| (&key[..], value.as_bytes()))).expect("it has entries");
            send(&backfill, RequestKind::Ingest(run)).await;
        }
        assert_eq!(intents_left(&cluster), 1);
        let intents = vec![Span { start: row("4"), end: Bytes::new() }];
        send(&writer, RequestKind::EndTxn(EndTxn { commit: false, intents, ..EndTxn::default() })).await;

        let rows = cluster.scan(1, "0", "9", false, 0).await.expect("read").rows;
        let expected = [("0", "first"), ("1", "first"), ("3", "later"), ("4", "first")];
        assert_eq!(
            Vec::from_iter(rows.into_iter().map(|row| (row.key, row.value))),
            expected.map(|(key, value)| (row(key), Bytes::from(value)))
        );
    });
}

/// Whether the statistics of all ranges of rows are as counted; answers their intents.
fn intents_left(cluster: &Cluster) -> i64 {
    let intents = cluster.node(1).store().all().into_iter().map(|(_, held)| {
        let (state, reader) = held.replica.snapshot().expect("read");
        let counted = mvcc::compute_stats(&*reader, &state.descriptor.start, &state.descriptor.end);
        assert_eq!(state.stats, counted.expect("counted"), "stats_exact");
        state.stats.intent_count
    });
    intents.sum()
}

#[test]
fn the_spans_of_a_large_transaction_are_resolved_in_few_commands_and_nothing_else_is() {
    simulate(603, async {
        let cluster = Cluster::of(603, 3).await;
        cluster.replicated(3).await;
        cluster.node(1).admin().split_at(row("5500")).await.expect("split");
        let key = |number: usize| format!("{number:04}");
        for number in (0..6_000).step_by(97) {
            cluster.put(1, key(number), "old").await.expect("written");
        }
        let now = cluster.now(1).max(cluster.now(2)).max(cluster.now(3)).next();
        let write = async |id, numbers: Vec<usize>| {
            let (id, anchor) = (TxnId::from_random(id), row(&key(numbers[0])));
            let txn = TxnMeta { id, anchor, read_timestamp: now, write_timestamp: now, ..TxnMeta::default() };
            let put = |number| Put { key: row(&key(number)), value: vec![b'x'; 1_000].into(), ..Put::default() };
            let requests = numbers.into_iter().map(|number| RequestKind::Put(put(number)).into()).collect();
            let batch = BatchRequest { header: BatchHeader { txn: Some(txn), ..BatchHeader::default() }, requests };
            cluster.send_batch(2, batch).await.expect("written").write_timestamp
        };
        // Long stretches of neighbours, more than a step holds; then single keys among those of another transaction.
        let (own, others): (Vec<_>, _) =
            (0..6_000).partition(|number| *number < 5_200 || number % 200 > 3 * (number % 2));
        let (own_count, others_count) = (own.len(), others.len());
        let timestamp = write(1, own).await;
        write(2, others).await;
        let resolve = |start| {
            let (span, txn) = (Span { start: row(&key(start)), end: row(&key(start + 200)) }, TxnId::from_random(1));
            let status = TxnStatus::Committed as i32;
            RequestKind::ResolveIntents(ResolveIntents { span, txn, status, timestamp, ..ResolveIntents::default() })
                .into()
        };
        let requests = (0..6_000).step_by(200).map(resolve).collect();
        let resolved = cluster.send_batch(2, BatchRequest { header: BatchHeader::default(), requests }).await;
        assert_eq!(resolved.expect("resolved").cost.consensus_rounds, 5, "four steps, and one in the other range");
        cluster.check_replica_equality().await;
        assert_eq!((own_count + others_count, intents_left(&cluster)), (6_000, others_count as i64));
        let rows = cluster.scan(3, "0000", "5200", false, 0).await.expect("read").rows;
        assert_eq!(rows.iter().filter(|row| row.value.len() == 1_000).count(), 5_200);
    });
}

/// A transaction has written 3,000 rows over older ones, gone back over the last, ended, and left all its intents; answers where.
async fn leave_intents(cluster: &Cluster, commit: bool) -> Timestamp {
    let keys = Vec::from_iter((0..3_000).map(|number| row(&format!("{number:04}"))));
    let run = Ingest::of(keys.iter().map(|key| (&key[..], &b"old"[..]))).expect("it has entries");
    cluster.send(1, RequestKind::Ingest(run)).await.expect("ingested");
    // Its record is in another range, which resolves what lies there.
    cluster.node(1).admin().split_at(row("z")).await.expect("split");
    cluster.put(1, "zz", "it has its lease").await.expect("written");
    let (id, now) = (TxnId::from_random(1), cluster.now(1));
    let mut txn = TxnMeta { id, anchor: row("z"), read_timestamp: now, write_timestamp: now, ..TxnMeta::default() };
    txn.begin_timestamp = now;
    let send = async |txn: &TxnMeta, requests| {
        let header = BatchHeader { txn: Some(txn.clone()), ..BatchHeader::default() };
        cluster.send_batch(1, BatchRequest { header, requests }).await.expect("done")
    };
    let put = |(key, sequence)| RequestKind::Put(Put { key, value: "new".into(), sequence, ..Put::default() }).into();
    send(&txn, keys.into_iter().zip(1..).map(put).collect()).await;
    pass(1).await;
    (txn.read_timestamp, txn.ignored) = (cluster.now(1), vec![SequenceSpan { above: 2_999, through: 3_000 }]);
    txn.write_timestamp = txn.read_timestamp;
    let intents = vec![Span { start: row("0"), end: row("9") }];
    send(&txn, vec![RequestKind::EndTxn(EndTxn { commit, intents, ..EndTxn::default() }).into()]).await;
    assert_eq!(intents_left(cluster), 3_000);
    txn.write_timestamp
}

/// Scans those rows, and locks them in a transaction. Answers how many are new, the newest version that was seen, and how many commands the range has had for it.
async fn count_new(cluster: &Cluster, header: BatchHeader, reverse: bool) -> (usize, Timestamp, u64) {
    let held = cluster.node(1).store().held(DATA_RANGE_ID).expect("held");
    let applied = || held.replica.applied_position().expect("it has applied").index;
    let lock = if header.txn.is_some() { LockStrength::NoKeyUpdate } else { LockStrength::None } as i32;
    let (before, scan) = (applied(), Scan { start: row("0"), end: row("9"), reverse, lock, ..Scan::default() });
    let batch = BatchRequest { header, requests: vec![RequestKind::Scan(scan).into()] };
    let mut answer = cluster.send_batch(1, batch).await.expect("read");
    let Some(ResponseKind::Rows(Rows { rows, .. })) = answer.responses.remove(0).kind else { panic!("{answer:?}") };
    assert_eq!(rows.len(), 3_000);
    (rows.iter().filter(|row| row.value == "new").count(), answer.observed_timestamp, applied() - before)
}

#[test]
fn a_query_reads_the_intents_of_a_committed_transaction_as_they_lie() {
    simulate(605, async {
        let cluster = Cluster::of(605, 1).await;
        let committed = leave_intents(&cluster, true).await;
        let at = |read_timestamp| BatchHeader { read_timestamp, ..BatchHeader::default() };
        for (non_blocking, reverse) in [(true, false), (true, true), (false, false)] {
            let at = |read_timestamp| BatchHeader { non_blocking, ..at(read_timestamp) };
            let (new, observed, commands) = count_new(&cluster, at(committed), reverse).await;
            assert_eq!((new, observed), (2_999, committed), "the reader waits until that is past, too");
            assert!(commands <= 2, "{commands} commands");
            assert_eq!(count_new(&cluster, at(committed.prev()), reverse).await.0, 0);
        }
        assert_eq!(intents_left(&cluster), 3_000 - 64);
        pass(cluster.settings.record_retention_ms / 1_000 * 3 / 2).await;
        assert_eq!(intents_left(&cluster), 0, "they are resolved before the record is forgotten");
        assert_eq!(count_new(&cluster, at(committed), false).await.0, 2_999);
    });
}

#[test]
fn neither_a_query_nor_a_refresh_waits_for_the_resolution_of_a_span() {
    simulate(607, async {
        let cluster = Cluster::of(607, 3).await;
        cluster.replicated(3).await;
        let timestamp = leave_intents(&cluster, true).await;
        // The resolution keeps its latches, since it finds no quorum.
        cluster.network.partition(&[NodeId(1)], &[NodeId(2), NodeId(3)]);
        let (span, txn, status) =
            (Span { start: row("0"), end: row("9") }, TxnId::from_random(1), TxnStatus::Committed);
        let resolve = ResolveIntents { span, txn, status: status as i32, timestamp, ..ResolveIntents::default() };
        let read = async {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            let (before, after) = (timestamp.prev(), timestamp.next());
            for (end, from, to, only_deletions, holds) in [
                (row("9"), before, timestamp, false, false),
                (Bytes::new(), before, timestamp, false, false),
                (row("9"), before, timestamp, true, true),
                (row("9"), before.prev(), before, false, true),
                (row("9"), timestamp, after, false, true),
            ] {
                let refresh = Refresh { span: Span { start: row("0100"), end }, from, only_deletions, locked_at: None };
                let header = BatchHeader { read_timestamp: to, ..BatchHeader::default() };
                let batch = BatchRequest { header, requests: vec![RequestKind::Refresh(refresh).into()] };
                match cluster.send_batch(1, batch).await {
                    Ok(_) => assert!(holds),
                    Err(KvError::RefreshFailed(found)) => assert_eq!((holds, found.actual), (false, timestamp)),
                    Err(error) => panic!("{error}"),
                }
            }
            count_new(&cluster, BatchHeader { read_timestamp: timestamp, ..BatchHeader::default() }, false).await
        };
        tokio::select! {
            biased;
            resolved = cluster.send(1, RequestKind::ResolveIntents(resolve)) => panic!("{resolved:?}"),
            counted = read => assert_eq!(counted, (3_000, timestamp, 0)),
        }
    });
}

#[test]
fn whoever_must_have_many_intents_out_of_its_way_resolves_all_ahead_of_it() {
    for (commit, reverse) in [(true, false), (true, true), (false, false)] {
        simulate(606, async {
            let cluster = Cluster::of(606, 1).await;
            let read_timestamp = leave_intents(&cluster, commit).await;
            let (id, anchor, write_timestamp) = (TxnId::from_random(2), row("0"), read_timestamp);
            let locker = TxnMeta { id, anchor, read_timestamp, write_timestamp, ..TxnMeta::default() };
            let header = match commit {
                true => BatchHeader { txn: Some(locker), ..BatchHeader::default() },
                false => BatchHeader { read_timestamp, non_blocking: true, ..BatchHeader::default() },
            };
            let (new, _, commands) = count_new(&cluster, header, reverse).await;
            assert_eq!((new, intents_left(&cluster)), (if commit { 2_999 } else { 0 }, 0));
            assert!(commands <= 4, "{commands} commands");
        });
    }
}

#[test]
fn a_run_whose_applied_record_was_lost_is_applied_again() {
    simulate(604, async {
        let mut cluster = Cluster::of(604, 3).await;
        cluster.replicated(3).await;
        let follower = if cluster.leaseholder("0000") == Some(3) { 2 } else { 3 };
        let engine = cluster.engine(follower);
        let (before, seen) = (engine.stats().disk_bytes, engine.clone());
        // The write after the rows fails, and those survive.
        engine.interfere(Some(Arc::new(move |call| {
            match !call.is_done && seen.stats().disk_bytes > before + (1 << 20) {
                true => CallOutcome::Fails { error: std::io::ErrorKind::Other, survives: false },
                false => CallOutcome::Succeeds,
            }
        })));
        let keys = Vec::from_iter((0..2_000).map(|number| row(&format!("{number:04}"))));
        let run = Ingest::of(keys.iter().map(|key| (&key[..], &[7; 1_000][..]))).expect("it has entries");
        cluster.send(1, RequestKind::Ingest(run)).await.expect("ingested");
        pass(1).await;
        assert!(engine.is_poisoned() && engine.stats().disk_bytes > before + (1 << 20));
        let stats =
            |cluster: &Cluster| cluster.node(follower).store().held(DATA_RANGE_ID).expect("held").replica.stats();
        assert!(stats(&cluster).version_count < 2_000);
        cluster.crash_sparing(follower, usize::MAX).await;
        cluster.start(follower).await;
        cluster.check_replica_equality().await;
        assert_eq!((stats(&cluster).version_count, intents_left(&cluster)), (2_000, 0));
    });
}
