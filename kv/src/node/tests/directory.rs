//! Entries of the directory, written by those who are late.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_methods::async_methods;

use super::cluster::{Cluster, all_rows, pass, row, simulate};
use crate::api::*;
use crate::descriptor::RangeDescriptor;
use crate::directory;
use crate::keys;
use crate::router::LocalRanges;

/// Before it writes anything, somebody else enters something newer.
struct Late {
    sender: Arc<dyn Sender>,
    newer: RangeDescriptor,
}

#[async_methods]
impl Sender for Late {
    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        if !batch.requests.iter().all(|request| matches!(request.kind, Some(RequestKind::Scan(_)))) {
            directory::repair(&*self.sender, &self.newer, 0).await?;
        }
        self.sender.send(batch).await
    }
}

#[test]
fn a_late_repair_undoes_nothing_newer() {
    simulate(130, async {
        let cluster = Cluster::of(130, 1).await;
        let sender = cluster.node(1).sender();
        let of_generation = |generation: u64| {
            let held = cluster.node(1).store().held(directory::DATA_RANGE_ID).expect("held");
            RangeDescriptor { generation, ..held.replica.descriptor() }
        };
        let late = Late { sender: sender.clone(), newer: of_generation(7) };
        directory::repair(&late, &of_generation(6), 0).await.expect("repaired");
        let entries = directory::lookup(&*sender, keys::meta_scan_start(&row("a")), 0).await.expect("looked up");
        assert_eq!(entries[0].generation, 7, "an entry never goes back");
        directory::repair(&*sender, &of_generation(8), 0).await.expect("repaired");
        let entries = directory::lookup(&*sender, keys::meta_scan_start(&row("a")), 0).await.expect("looked up");
        assert_eq!(entries[0].generation, 8);
    });
}

/// Who routes by bounds of yesterday is served where the keys still lie in the range, and told the bounds of today where not.
#[test]
fn stale_routes_are_served_where_they_fit_and_corrected_where_not() {
    simulate(131, async {
        let cluster = Cluster::of(131, 1).await;
        for key in ["a", "z"] {
            cluster.put(1, key, key).await.expect("written");
        }
        let right = cluster.node(1).admin().split_at(row("m")).await.expect("split");
        let send = async |kind: RequestKind| {
            let header = BatchHeader { range_id: directory::DATA_RANGE_ID, ..BatchHeader::default() };
            cluster.node(1).store().send_local(&BatchRequest { header, requests: vec![kind.into()] }).await
        };
        let scan = |end: &str| RequestKind::Scan(Scan { start: row("a"), end: row(end), ..Scan::default() });
        assert!(send(scan("c")).await.is_ok());
        for kind in [scan("z"), RequestKind::Get(Get { key: row("z"), ..Get::default() })] {
            let Err(KvError::RangeMismatch(mismatch)) = send(kind).await else { panic!("it was served half") };
            let known: Vec<u64> = mismatch.descriptors.iter().map(|descriptor| descriptor.range_id).collect();
            assert_eq!(known, [directory::DATA_RANGE_ID, right]);
            assert_eq!(mismatch.descriptors[1].start, row("m"));
        }
    });
}

/// Counts what is asked, and the rows that come back.
struct Counted {
    sender: Arc<dyn Sender>,
    batches: AtomicUsize,
    rows: AtomicUsize,
}

#[async_methods]
impl Sender for Counted {
    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        self.batches.fetch_add(1, Ordering::Relaxed);
        let answer = self.sender.send(batch).await?;
        for response in &answer.responses {
            let rows = match &response.kind {
                Some(ResponseKind::Rows(rows)) => rows.rows.len(),
                Some(ResponseKind::Value(value)) => usize::from(value.value.is_some()),
                _ => 0,
            };
            self.rows.fetch_add(rows, Ordering::Relaxed);
        }
        Ok(answer)
    }
}

#[test]
fn a_range_is_found_by_its_id_in_one_read() {
    simulate(131, async {
        let cluster = Cluster::of(131, 1).await;
        let admin = cluster.node(1).admin();
        let mut rights = Vec::new();
        for split in 0..40 {
            rights.push(admin.split_at(row(&format!("k{split:02}"))).await.expect("split"));
        }
        pass(1).await;
        let counted =
            Counted { sender: cluster.node(1).sender(), batches: AtomicUsize::new(0), rows: AtomicUsize::new(0) };
        // The first and the last of the directory, and one between that was split since it was entered first.
        for range_id in [directory::FIRST_RANGE_ID, directory::DATA_RANGE_ID, rights[20], rights[39]] {
            let found = directory::find(&counted, range_id, 0).await.expect("read").expect("it is entered");
            let held = cluster.node(1).store().held(range_id).expect("held").replica.descriptor();
            assert_eq!((found.range_id, &found.start, &found.end), (range_id, &held.start, &held.end));
            let read = (counted.batches.swap(0, Ordering::Relaxed), counted.rows.swap(0, Ordering::Relaxed));
            assert_eq!(read, (1, 1), "batches and rows for range {range_id}");
        }
        assert_eq!(directory::find(&counted, 999, 0).await.expect("read"), None);
    });
}

/// An entry by ID is no older than the one by key, whoever comes late.
#[test]
fn a_late_entry_under_a_former_end_does_not_replace_the_newer_one_by_id() {
    simulate(132, async {
        let cluster = Cluster::of(132, 1).await;
        let sender = cluster.node(1).sender();
        let held = cluster.node(1).store().held(directory::DATA_RANGE_ID).expect("held").replica.descriptor();
        let newer = RangeDescriptor { generation: 7, end: row("m"), ..held.clone() };
        let late = RangeDescriptor { generation: 6, ..held };
        directory::repair(&*sender, &newer, 0).await.expect("entered");
        directory::repair(&*sender, &late, 0).await.expect("entered");
        let found = directory::find(&*sender, directory::DATA_RANGE_ID, 0).await.expect("read").expect("entered");
        assert_eq!((found.generation, found.end), (7, row("m")));
    });
}

#[test]
fn the_directory_splits_and_merges_like_any_range() {
    simulate(133, async {
        let mut cluster = Cluster::new(133);
        (cluster.settings.range_split_bytes, cluster.settings.merge_after_ms) = (2 << 10, 2_000);
        (cluster.settings.gc_ttl_ms, cluster.settings.gc_interval_ms) = (2_000, 1_000);
        cluster.settings.gc_garbage_bytes_min = 0;
        cluster.add("").await;
        let rows: Vec<String> = (0..100).map(|at| format!("k{at:02}")).collect();
        for key in rows.iter().rev() {
            cluster.node(1).admin().split_at(row(key)).await.expect("split");
        }
        for key in rows.iter().step_by(10) {
            cluster.put(1, key, key).await.expect("written");
        }
        pass(5).await;
        let directory = Span { start: keys::MIN.into(), end: keys::meta_end() };
        let parts =
            async |cluster: &Cluster| cluster.node(1).admin().ranges(directory.clone()).await.expect("listed").len();
        let split = parts(&cluster).await;
        assert!(split >= 4, "the directory is in {split} ranges");
        // A second node gets no replicas, and knows only the first range.
        cluster.add("").await;
        for key in rows.iter().step_by(10) {
            assert_eq!(cluster.get(2, key).await.expect("found").as_ref(), Some(key));
        }
        assert!(cluster.node(2).admin().split_at(keys::meta(&[keys::SYSTEM])).await.is_err(), "the root stays whole");
        cluster.node(2).admin().unsplit(all_rows()).await.expect("unsplit");
        pass(90).await;
        let entries = directory::lookup(&*cluster.node(2).sender(), keys::meta_scan_start(&row("")), 0).await;
        assert_eq!(entries.expect("looked up").len(), 1, "no entry of a merged range is left");
        assert!(parts(&cluster).await < split);
    });
}
