//! Sorted runs: as intents among other rows, and ranges that are split ahead of them.

use bytes::Bytes;
use clock::Timestamp;

use super::cluster::{Cluster, pass, row, simulate};
use crate::api::*;
use crate::directory::DATA_RANGE_ID;
use crate::mvcc;

pub(super) fn transaction(cluster: &Cluster, number: u128) -> TxnMeta {
    let (id, now) = (TxnId::from_random(number), cluster.now(1));
    let (read_timestamp, write_timestamp, begin_timestamp) = (now, now, now);
    TxnMeta {
        id,
        anchor: row("a"),
        read_timestamp,
        write_timestamp,
        begin_timestamp,
        sequence: 1,
        ..TxnMeta::default()
    }
}

pub(super) async fn send(cluster: &Cluster, txn: &TxnMeta, kind: RequestKind) -> Result<BatchResponse, KvError> {
    let header = BatchHeader { txn: Some(txn.clone()), no_wait: true, ..BatchHeader::default() };
    cluster.send_batch(1, BatchRequest { header, requests: vec![kind.into()] }).await
}

pub(super) fn run_of(numbers: impl Iterator<Item = usize>, value: &[u8]) -> Ingest {
    let keys = Vec::from_iter(numbers.map(|number| row(&format!("{number:04}"))));
    Ingest::of(keys.iter().map(|key| (&key[..], value))).expect("it has entries")
}

/// Of the even keys below 1,000.
fn put_run() -> RequestKind {
    let run = run_of((0..1_000).step_by(2), b"new");
    RequestKind::PutRun(Box::new(PutRun { run, sequence: 1, expects_absent: true, ..PutRun::default() }))
}

pub(super) async fn commit(cluster: &Cluster, txn: &TxnMeta, timestamp: Timestamp) {
    let (span, status) = (Span { start: row("0"), end: row("9") }, TxnStatus::Committed as i32);
    let resolve = ResolveIntents { span, txn: txn.id, status, timestamp, ..ResolveIntents::default() };
    cluster.send(1, RequestKind::ResolveIntents(resolve)).await.expect("resolved");
}

/// The intents and the live keys of all ranges, whose statistics must be exact.
pub(super) fn count(cluster: &Cluster) -> (i64, i64) {
    let all = cluster.node(1).store().all().into_iter().filter(|(id, _)| *id >= DATA_RANGE_ID);
    all.fold((0, 0), |(intents, live), (_, held)| {
        let (state, reader) = held.replica.snapshot().expect("read");
        let counted = mvcc::compute_stats(&*reader, &state.descriptor.start, &state.descriptor.end).expect("counted");
        assert_eq!(state.stats, counted, "stats_exact");
        (intents + counted.intent_count, live + counted.live_count)
    })
}

#[test]
fn a_run_of_puts_is_replicated_packed() {
    for is_vacant in [true, false] {
        simulate(620, async {
            let mut cluster = Cluster::of(620, 3).await;
            cluster.replicated(3).await;
            cluster.node(1).admin().split_at(row("0900")).await.expect("split");
            cluster.put(1, if is_vacant { "1000" } else { "0101" }, "old").await.expect("written");
            let (txn, held) = (transaction(&cluster, 1), cluster.node(1).store().held(DATA_RANGE_ID).expect("held"));
            let logged = || held.log.group().expect("it runs").log_size().bytes;
            let (before, read_at) = (logged(), cluster.now(1));
            assert_eq!(cluster.get(1, "0500").await.expect("read"), None);
            let written = send(&cluster, &txn, put_run()).await.expect("written").write_timestamp;
            assert!(written > read_at, "read_protected");
            assert!(logged() - before < 500 * 20, "{} bytes went through the log", logged() - before);
            let again = send(&cluster, &txn, put_run()).await.expect("it may come twice").write_timestamp;
            assert_eq!((again, count(&cluster)), (written, (500, 1)));
            commit(&cluster, &txn, written).await;
            cluster.crash(3).await;
            cluster.start(3).await;
            cluster.check_replica_equality().await;
            assert_eq!(count(&cluster), (0, 501));
            assert_eq!(cluster.get(3, "0998").await.expect("read").as_deref(), Some("new"));
            assert!(matches!(send(&cluster, &txn, put_run()).await, Err(KvError::WriteTooOld(_))), "it comes late");
        });
    }
}

#[test]
fn a_run_of_puts_heeds_what_is_on_its_own_keys_and_nothing_between_them() {
    let strength = LockStrength::Exclusive as i32;
    for (key, is_of_run) in [(row("0500"), true), (row("0501"), false)] {
        for obstacle in [
            RequestKind::Get(Get { key: key.clone(), lock: strength }),
            RequestKind::AcquireLock(AcquireLock { key: key.clone(), strength, ..AcquireLock::default() }),
            RequestKind::Put(Put { key: key.clone(), sequence: 1, ..Put::default() }),
        ] {
            simulate(621, async {
                let mut cluster = Cluster::of(621, 1).await;
                let is_replicated = !matches!(obstacle, RequestKind::Get(_));
                send(&cluster, &transaction(&cluster, 2), obstacle).await.expect("granted");
                if is_replicated {
                    // The lock table forgets it.
                    cluster.stop(1).await;
                    cluster.start(1).await;
                }
                match send(&cluster, &transaction(&cluster, 1), put_run()).await {
                    Err(KvError::LockUnavailable(found)) => assert_eq!((found.key, is_of_run), (key.clone(), true)),
                    answer => assert!(answer.is_ok() && !is_of_run, "{answer:?}"),
                }
            });
        }
    }
    simulate(622, async {
        let cluster = Cluster::of(622, 1).await;
        cluster.put(1, "0998", "old").await.expect("written");
        let answer = send(&cluster, &transaction(&cluster, 1), put_run()).await;
        assert!(matches!(answer, Err(KvError::KeyExists(found)) if found.key == row("0998")));
    });
}

#[test]
fn acknowledged_is_seen() {
    for resolves in [false, true] {
        simulate(623, async {
            let cluster = Cluster::of(623, 1).await;
            cluster.put(1, "a", "it has its lease").await.expect("written");
            let engine = cluster.engine(1);
            engine.stall(clock::Random::from_seed(1), 1.0);
            // It reads below its own writes.
            let txn = TxnMeta { write_timestamp: cluster.now(1).next().next(), ..transaction(&cluster, 1) };
            let txn = TxnMeta { read_timestamp: txn.write_timestamp.prev(), ..txn };
            let put = Put { key: row("0500"), value: Bytes::from_static(b"own"), sequence: 1, ..Put::default() };
            let written = send(&cluster, &txn, RequestKind::Put(put)).await.expect("written").write_timestamp;
            assert_eq!(count(&cluster), (0, 1), "it has not applied yet");
            clock::Tasks::deterministic(tokio::runtime::Handle::current()).spawn("catch up", async move {
                tokio::time::sleep(std::time::Duration::from_millis(100)).await;
                engine.stall(clock::Random::from_seed(1), 0.0);
            });
            if resolves {
                commit(&cluster, &txn, written).await;
                pass(1).await;
                assert_eq!(count(&cluster), (0, 2));
            } else {
                let found = send(&cluster, &txn, RequestKind::Get(Get { key: row("0500"), lock: 0 })).await;
                let own = ResponseKind::Value(Value { value: Some(Bytes::from_static(b"own")) });
                assert_eq!(found.expect("read").responses, [own.into()]);
            }
        });
    }
}

#[test]
fn a_load_leaves_nearly_full_ranges_behind_and_what_lies_ahead_in_another() {
    for (is_transactional, rows_ahead) in [(false, 0), (true, 0), (false, 300)] {
        simulate(610, async {
            let mut cluster = Cluster::new(610);
            cluster.settings.range_split_bytes = 1 << 20;
            cluster.add("").await;
            if rows_ahead > 0 {
                let ahead = run_of(9_000..9_000 + rows_ahead, &[7; 1_000]);
                cluster.send(1, RequestKind::Ingest(ahead)).await.expect("ingested");
            }
            pass(2).await;
            for first in (0..4_000).step_by(50) {
                let run = run_of(first..first + 50, &[7; 1_000]);
                let kind = match is_transactional {
                    true => RequestKind::PutRun(Box::new(PutRun { run, sequence: 1, ..PutRun::default() })),
                    false => RequestKind::Ingest(run),
                };
                send(&cluster, &transaction(&cluster, 1), kind).await.expect("written");
                tokio::time::sleep(std::time::Duration::from_millis(200)).await;
            }
            let all = cluster.node(1).store().all().into_iter().filter(|(id, _)| *id >= DATA_RANGE_ID);
            let mut ranges = Vec::from_iter(all.map(|(_, held)| held.replica.state()));
            ranges.sort_by_key(|range| range.descriptor.start.clone());
            let eighths = Vec::from_iter(ranges.iter().map(|range| range.stats.total_bytes() >> 17));
            assert_eq!((eighths.len(), &eighths[..4]), (5 + rows_ahead.min(1), &[6; 4][..]), "{eighths:?}");
        });
    }
}

#[test]
fn a_large_commit_stays_above_a_read_of_its_last_key() {
    simulate(629, async {
        let cluster = Cluster::of(629, 1).await;
        let write_all = |txn| {
            let put = |number| Put { key: row(&format!("{number:04}")), sequence: 1, ..Put::default() };
            let end = RequestKind::EndTxn(EndTxn { commit: true, one_phase: true, ..EndTxn::default() });
            let requests = (0..5_000).map(put).map(RequestKind::Put).chain([end]).map(Request::from).collect();
            let header = BatchHeader { txn: Some(txn), no_wait: true, ..BatchHeader::default() };
            cluster.send_batch(1, BatchRequest { header, requests })
        };

        cluster.put(1, "z", "warm").await.expect("written");
        let early = transaction(&cluster, 1);
        cluster.get(1, "4999").await.expect("read");
        assert!(matches!(write_all(early).await, Err(KvError::CommitPushed(conflict)) if conflict.key == row("4999")));
        pass(1).await;
        write_all(transaction(&cluster, 2)).await.expect("committed");
    });
}

#[test]
fn a_long_locking_scan_finds_a_replicated_lock_on_its_first_or_last_row() {
    let lock = LockStrength::Exclusive as i32;
    for (key, reverse) in [("0000", false), ("0499", false), ("0000", true), ("0499", true)] {
        simulate(630, async {
            let mut cluster = Cluster::of(630, 1).await;
            let load = RequestKind::Ingest(run_of(0..500, b"old"));
            send(&cluster, &transaction(&cluster, 1), load).await.expect("loaded");
            let acquire = AcquireLock { key: row(key), strength: lock, ..AcquireLock::default() };
            send(&cluster, &transaction(&cluster, 2), RequestKind::AcquireLock(acquire)).await.expect("granted");
            // The lock table forgets it.
            cluster.stop(1).await;
            cluster.start(1).await;

            let scan = RequestKind::Scan(Scan { start: row("0"), end: row("9"), reverse, lock, ..Scan::default() });
            let answer = send(&cluster, &transaction(&cluster, 3), scan).await;
            assert!(matches!(answer, Err(KvError::LockUnavailable(found)) if found.key == row(key)));
        });
    }
}
