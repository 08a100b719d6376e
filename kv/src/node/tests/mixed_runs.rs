//! Sorted runs of updates and deletes, compared with the single requests that they stand for.

use bytes::Bytes;
use clock::Random;

use super::cluster::{Cluster, pass, row, simulate};
use super::runs::{commit, count, run_of, send, transaction};
use crate::api::*;
use crate::directory::DATA_RANGE_ID;

fn key(number: u64) -> Bytes {
    row(&format!("{number:04}"))
}

fn packed(requests: &[Request]) -> RequestKind {
    RequestKind::PutRun(Box::new(PutRun::mixed(requests.iter().filter_map(RunWrite::of)).expect("not empty")))
}

async fn rows(cluster: &Cluster) -> Vec<KeyValue> {
    let scan = RequestKind::Scan(Scan { start: row("0"), end: row("9"), ..Scan::default() });
    let answer = cluster.send_batch(1, BatchRequest { requests: vec![scan.into()], ..BatchRequest::default() }).await;
    match answer.expect("read").responses.remove(0).kind {
        Some(ResponseKind::Rows(found)) => found.rows,
        other => panic!("{other:?}"),
    }
}

/// Puts one obstacle on a key that the batch writes. Returns the batch's error, or else the rows after its commit.
async fn outcome(seed: u64, is_packed: bool) -> Result<Vec<KeyValue>, String> {
    let (cluster, random) = (Cluster::of(seed, 1).await, Random::from_seed(seed));
    let load = RequestKind::Ingest(run_of((0..200).step_by(2), b"old"));
    send(&cluster, &transaction(&cluster, 9), load).await.expect("loaded");
    pass(1).await;

    let (target, read_at, rival) = (random.range(0, 199), cluster.now(1), transaction(&cluster, 2));
    let put = |number, value: &'static str, sequence| Put {
        key: key(number),
        value: value.into(),
        sequence,
        ..Put::default()
    };
    let mut txn = transaction(&cluster, 1);
    let mut special = put(target, "new", 5);
    match seed % 9 {
        0 => special.expects_absent = true,
        1 => _ = send(&cluster, &txn, RequestKind::Put(put(target, "own", 7))).await.expect("written"),
        2 => _ = send(&cluster, &rival, RequestKind::Put(put(target, "rival", 1))).await.expect("written"),
        3 => cluster.put(1, &format!("{target:04}"), "later").await.expect("written"),
        4 => {
            pass(1).await;
            cluster.put(1, &format!("{target:04}"), "later").await.expect("written");
            pass(1).await;
            (txn, special.read_at) = (transaction(&cluster, 1), Some(read_at));
        }
        5 => (special.expects_lock, special.locked_at) = (true, Some(1)),
        6 => {
            let lock = RequestKind::Get(Get { key: key(target), lock: LockStrength::Exclusive as i32 });
            send(&cluster, &txn, lock).await.expect("granted");
            (special.expects_lock, special.locked_at) = (true, Some(1));
        }
        7 => {
            // A parallel commit that is marked, but not resolved.
            let put = RequestKind::Put(put(target, "marked", 1));
            let timestamp = send(&cluster, &rival, put).await.expect("written").write_timestamp;
            let mark = MarkCommitted { key: key(target), txn: rival.id, timestamp };
            cluster.send(1, RequestKind::MarkCommitted(mark)).await.expect("marked");
            txn = transaction(&cluster, 1);
        }
        _ => _ = cluster.get(1, &format!("{target:04}")).await.expect("read"),
    }

    let write = |number| match number {
        _ if number == target => Some(RequestKind::Put(special.clone())),
        _ if random.chance(0.3) => None,
        _ if random.chance(0.5) => Some(RequestKind::Put(put(number, "new", 200 + number as u32))),
        _ => Some(RequestKind::Delete(Delete { key: key(number), sequence: 9, ..Delete::default() })),
    };
    let singles = Vec::from_iter((0..200).filter_map(write).map(Request::from));
    let requests = if is_packed { vec![packed(&singles).into()] } else { singles };
    let header = BatchHeader { txn: Some(txn.clone()), no_wait: true, ..BatchHeader::default() };
    let answer = cluster.send_batch(1, BatchRequest { header, requests }).await;

    let kind_of = |error: KvError| format!("{error:?}").split('(').next().unwrap_or_default().to_owned();
    commit(&cluster, &txn, answer.map_err(kind_of)?.write_timestamp).await;
    pass(1).await;
    assert_eq!(count(&cluster).0, 0);
    Ok(rows(&cluster).await)
}

#[test]
fn a_mixed_run_has_the_outcome_of_its_requests() {
    let mut errors = std::collections::BTreeSet::new();
    for seed in 0..36 {
        let mut outcomes = Vec::new();
        for is_packed in [false, true] {
            simulate(seed, async { outcomes.push(outcome(seed, is_packed).await) });
        }
        assert_eq!(outcomes[0], outcomes[1], "seed {seed}");
        errors.extend(outcomes.remove(0).err());
    }
    assert_eq!(Vec::from_iter(errors), ["KeyExists", "LockLost", "LockUnavailable", "Overwritten", "WriteTooOld"]);
}

#[test]
fn a_large_delete_and_its_resolution_log_little_more_than_their_keys() {
    for step in [1, 3] {
        simulate(640, async {
            let mut cluster = Cluster::of(640, 3).await;
            cluster.replicated(3).await;
            let load = RequestKind::Ingest(run_of(0..3_000, b"old"));
            send(&cluster, &transaction(&cluster, 9), load).await.expect("loaded");
            pass(1).await;

            let (txn, held) = (transaction(&cluster, 1), cluster.node(1).store().held(DATA_RANGE_ID).expect("held"));
            let logged = || held.log.group().expect("it runs").log_size().bytes;
            let delete = |number| Delete { key: key(number), sequence: number as u32, ..Delete::default() };
            let deletes =
                Vec::from_iter((0..3_000).step_by(step).map(delete).map(RequestKind::Delete).map(Request::from));

            let before = logged();
            let written = send(&cluster, &txn, packed(&deletes)).await.expect("written").write_timestamp;
            commit(&cluster, &txn, written).await;
            let per_key = (logged() - before) as usize / deletes.len();
            assert!(per_key < 2 * (key(0).len() + 6), "{per_key} bytes for each key went through the log");

            cluster.crash(3).await;
            cluster.start(3).await;
            cluster.check_replica_equality().await;
            assert_eq!(count(&cluster), (0, 3_000 - deletes.len() as i64));
        });
    }
}

#[test]
fn a_run_whose_intents_are_too_large_for_one_command_is_halved() {
    simulate(641, async {
        let cluster = Cluster::of(641, 1).await;
        let txn = transaction(&cluster, 1);
        // Each intent keeps the values that it has replaced.
        for sequence in 1..=3 {
            let put = PutRun { run: run_of(0..4, &vec![7; 5 << 20]), sequence, ..PutRun::default() };
            send(&cluster, &txn, RequestKind::PutRun(Box::new(put))).await.expect("written");
        }
        pass(1).await;
        assert_eq!(count(&cluster), (4, 0));
    });
}

#[test]
fn a_run_passes_over_the_ranges_between_its_keys() {
    simulate(642, async {
        let cluster = Cluster::of(642, 1).await;
        for boundary in [100, 200, 300] {
            cluster.node(1).admin().split_at(key(boundary)).await.expect("split");
        }
        let put = PutRun { run: run_of([5, 300, 301].into_iter(), b"new"), sequence: 1, ..PutRun::default() };
        let written = send(&cluster, &transaction(&cluster, 1), RequestKind::PutRun(Box::new(put))).await;
        assert_eq!(written.expect("written").ranges.len(), 2);
        pass(1).await;
        assert_eq!(count(&cluster), (3, 0));
    });
}
