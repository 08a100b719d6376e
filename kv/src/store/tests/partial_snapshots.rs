//! A large snapshot for a replica without data is written once, and leaves nothing if it is not finished
//! (`partial_snapshot_recorded`).

use std::sync::Arc;
use std::time::Duration;

use raft_groups::SnapshotSink;

use super::fixture::{count, descriptor, open, peer, receive, simulate};
use super::removal::{Unsynced, receive_at_last};
use crate::engine::{Engine, MemoryEngine};
use crate::keys::{self, RangeLocal};
use crate::replica::ReplicaEvents;
use crate::store::Store;
use crate::store::lifecycle::Work;
use crate::store::snapshot::RangeSource;

const ROWS: u64 = 10_000;

async fn store_with_empty_replica(engine: Arc<dyn Engine>) -> Arc<Store> {
    let store = open(engine).await;
    store.work(Work::Wanted { range_id: 5, replica_id: 1 }).await.expect("it starts");
    store
}

fn leader(rows: std::ops::Range<u64>) -> MemoryEngine {
    peer(&descriptor(5, 0, None, 4), rows)
}

/// Sends every chunk, but does not finish.
async fn send_chunks(store: &Arc<Store>) -> Box<dyn SnapshotSink> {
    let mut source = RangeSource::open(&leader(0..ROWS), 5).unwrap();
    let mut sink = store.begin_install(&store.held(5).unwrap().replica, source.applied_state()).await.unwrap();
    while let Some(chunk) = source.next_chunk().unwrap() {
        sink.write_chunk(chunk).await.unwrap();
    }
    sink.prepare().await.unwrap();
    sink
}

fn has_local(engine: &dyn Engine, what: RangeLocal) -> bool {
    let prefix = keys::range_local(5, what);
    engine.snapshot().cursor(&prefix, &keys::prefix_end(&prefix), false).advance().unwrap()
}

async fn settle() {
    tokio::time::sleep(Duration::from_secs(1)).await;
}

#[test]
fn rows_go_into_place_without_staging() {
    simulate(async {
        let engine = Arc::new(MemoryEngine::new());
        let store = store_with_empty_replica(engine.clone()).await;

        let sink = send_chunks(&store).await;
        assert_eq!(count(&*engine, 0..ROWS) as u64, ROWS);
        assert!(!has_local(&*engine, RangeLocal::Staging));
        assert!(!store.held(5).unwrap().is_initialized());
        receive(&store, &leader(0..1), 5).await.expect_err("the span is reserved");

        sink.finish().await.unwrap();
        settle().await;
        assert!(store.held(5).unwrap().is_initialized());
        assert!(!has_local(&*engine, RangeLocal::Leftover));
        assert_eq!(count(&*engine, 0..ROWS) as u64, ROWS);
    });
}

#[test]
fn an_abandoned_snapshot_is_cleared_before_the_next() {
    simulate(async {
        let engine = Arc::new(MemoryEngine::new());
        let store = store_with_empty_replica(engine.clone()).await;

        drop(send_chunks(&store).await);
        receive_at_last(&store, &leader(ROWS / 2..ROWS)).await;
        settle().await;
        assert_eq!(count(&*engine, 0..ROWS / 2), 0);
        assert_eq!(count(&*engine, ROWS / 2..ROWS) as u64, ROWS / 2);
    });
}

#[test]
fn the_span_stays_claimed_when_the_replica_is_removed() {
    simulate(async {
        let engine = Arc::new(MemoryEngine::new());
        let store = store_with_empty_replica(engine.clone()).await;
        let sink = send_chunks(&store).await;

        store.work(Work::Destroy { range_id: 5, replica_id: 1, next_replica_id: 4 }).await.unwrap();
        store.work(Work::Wanted { range_id: 6, replica_id: 1 }).await.unwrap();
        settle().await;
        let other = peer(&descriptor(6, 100, None, 5), 100..110);
        receive(&store, &other, 6).await.expect_err("the rows are still there");

        sink.finish().await.expect_err("its replica is gone");
        settle().await;
        assert_eq!(count(&*engine, 0..ROWS), 0);
        receive(&store, &other, 6).await.unwrap();
    });
}

/// Power is lost after each batch. The restarted store has the whole snapshot, or none of it.
#[test]
fn a_crash_leaves_all_rows_or_none() {
    let mut outcomes = Vec::new();
    for surviving in 0.. {
        let outcome = simulate(async {
            let engine = Arc::new(MemoryEngine::new());
            let store = store_with_empty_replica(Arc::new(Unsynced(engine.clone()))).await;
            receive(&store, &leader(0..ROWS), 5).await.unwrap();
            if surviving > engine.unsynced_batches() {
                return None;
            }

            let engine = Arc::new(engine.crash(surviving));
            let store = open(engine.clone()).await;
            settle().await;
            let is_installed = store.held(5).is_some_and(|held| held.is_initialized());
            assert_eq!(
                count(&*engine, 0..ROWS) as u64,
                if is_installed { ROWS } else { 0 },
                "after {surviving} batches"
            );
            Some(is_installed)
        });
        match outcome {
            Some(is_installed) => outcomes.push(is_installed),
            None => break,
        }
    }
    assert!(outcomes.len() > 4 && outcomes.is_sorted() && outcomes.contains(&true), "{outcomes:?}");
}
