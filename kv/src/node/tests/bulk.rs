//! Ranges of some size are loaded, sent to other nodes, and cleared.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use raft_groups::{Class, NodeId};

use super::cluster::{Cluster, pass, row, simulate};
use crate::api::{BatchHeader, BatchRequest, ClearSpan, Ingest, KvError, RequestKind, Span, TxnMeta};
use crate::directory::DATA_RANGE_ID;
use crate::mvcc::MvccStats;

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
        (cluster.settings.snapshot_bytes_a_second, cluster.settings.learner_patience_ms) = (1 << 20, 3_000);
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
        cluster.network.partition(&[NodeId(1)], &[NodeId(2), NodeId(3)]);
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
        let counted =
            crate::mvcc::compute_stats(&*reader, &state.descriptor.start, &state.descriptor.end).expect("counted");
        assert_eq!((state.stats, counted.version_count), (counted, 200));
    });
}
