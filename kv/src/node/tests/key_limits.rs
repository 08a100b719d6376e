//! `proposed_is_applicable`: keys and values around the size limits. The in-memory engine asserts fjall's limits.

use bytes::Bytes;
use clock::Random;
use prost::Message;

use super::cluster::{Cluster, all_rows, pass, row, simulate};
use crate::api::*;
use crate::command::{Command, Split, Trigger};
use crate::descriptor::{Freeze, RangeDescriptor};
use crate::evaluate::TxnRecordStore;
use crate::mvcc::{self, Ingested, MvccStats};
use crate::{Proposer, keys, limits};

fn long_key(number: u8, filling: u8, length: u64) -> Bytes {
    [vec![keys::TABLE, number], vec![filling; length as usize]].concat().into()
}

fn point(key: &Bytes) -> Span {
    Span { start: key.clone(), end: Bytes::new() }
}

fn put(key: &Bytes, value_bytes: usize) -> RequestKind {
    RequestKind::Put(Put { key: key.clone(), value: vec![0; value_bytes].into(), sequence: 1, ..Put::default() })
}

fn begin(cluster: &Cluster, id: u128, anchor: Bytes) -> TxnMeta {
    let now = cluster.node(1).hlc().now().unwrap();
    let id = TxnId::from_random(id);
    TxnMeta { id, anchor, read_timestamp: now, write_timestamp: now, begin_timestamp: now, ..TxnMeta::default() }
}

async fn send(cluster: &Cluster, txn: Option<&TxnMeta>, kind: RequestKind) -> Result<(), KvError> {
    let header = BatchHeader { txn: txn.cloned(), ..BatchHeader::default() };
    cluster.send_batch(1, BatchRequest { header, requests: vec![kind.into()] }).await.map(drop)
}

fn resolve(span: Span, txn: &TxnMeta, timestamp: clock::Timestamp) -> ResolveIntents {
    ResolveIntents { span, txn: txn.id, status: TxnStatus::Committed as i32, timestamp, ..Default::default() }
}

/// Restarts the node, and copies its ranges to two new ones.
async fn check_replay_and_snapshots(cluster: &mut Cluster) {
    cluster.crash(1).await;
    cluster.start(1).await;
    cluster.add("").await;
    cluster.add("").await;
    cluster.replicated(3).await;
    cluster.check_replica_equality().await;
}

/// A list of requests, each with whether a transaction sends it. Does not compile unless it has every kind.
macro_rules! every_kind {
    ($($in_txn:literal $kind:ident($request:expr),)*) => {{
        let _ = |kind: RequestKind| match kind { $(RequestKind::$kind(_) => {})* };
        vec![$((stringify!($kind), $in_txn, RequestKind::$kind($request))),*]
    }};
}

/// Every kind of request on one key, in an order in which each succeeds unless it is too large.
fn requests(random: &Random, key: &Bytes, txn: &TxnMeta, other: &TxnMeta) -> Vec<(&'static str, bool, RequestKind)> {
    let value = Bytes::from(vec![0; [0, 1, 70_000, 1 << 20][random.range(0, 4) as usize]]);
    let beside = |last: u8| Bytes::from([&key[..], &[last]].concat());
    let run = |last| Ingest::of([(&beside(last)[..], &value[..])].into_iter()).unwrap();
    let span = || Span { start: key.clone(), end: beside(b'z') };
    let (lock, at) = (LockStrength::Exclusive as i32, txn.write_timestamp);
    let (intents, locks) = (vec![point(key), point(&beside(b'a'))], vec![point(key)]);
    let key = || key.clone();

    // Both are outdated, and change nothing.
    let stale = RangeDescriptor { range_id: 999, start: key(), end: beside(b'z'), ..Default::default() };
    let freeze = Some(Freeze { left_start: key(), ..Default::default() }.into());
    let right = FrozenRange { descriptor: RangeDescriptor { freeze, ..stale.clone() }, ..Default::default() };
    let entries = Span { start: keys::meta_scan_start(&stale.start), end: keys::next(&keys::meta(&stale.end)) };

    every_kind![
        true Get(Get { key: key(), lock }),
        true Refresh(Refresh { span: span(), from: at, ..Default::default() }),
        true AcquireLock(AcquireLock { key: key(), strength: lock, ..Default::default() }),
        true Put(Put { key: key(), value: value.clone(), sequence: 1, ..Default::default() }),
        true PutRun(Box::new(PutRun { run: run(b'a'), sequence: 2, ..Default::default() })),
        true Scan(Scan { start: key(), end: beside(b'z'), reverse: random.chance(0.5), lock, ..Default::default() }),
        true HeartbeatTxn(HeartbeatTxn { now: at, ..Default::default() }),
        false QueryIntent(QueryIntent { key: key(), txn: txn.clone() }),
        false SplitRange(SplitRange { key: key(), is_sticky: random.chance(0.5) }),
        true EndTxn(EndTxn { commit: true, can_forward_timestamp: true, intents, locks, ..Default::default() }),
        false MarkCommitted(MarkCommitted { key: key(), txn: txn.id, timestamp: at }),
        false ResolveIntents(resolve(span(), txn, at)),
        false ReleaseLocks(ReleaseLocks::new(txn.id, span())),
        false PushTxn(Box::new(PushTxn { pushee: other.clone(), force: true, ..Default::default() })),
        false QueryTxn(QueryTxn { id: other.id, anchor: key(), note: None }),
        false RecoverTxn(Box::new(RecoverTxn { txn: other.clone(), committed: false })),
        false UpdatePrepared(Box::new(UpdatePrepared { txn: other.clone(), ..Default::default() })),
        false Delete(Delete { key: key(), ..Default::default() }),
        false Increment(Increment { key: key(), by: 1, reserve_max: 0 }),
        false Ingest(run(b'b')),
        false CollectGarbage(CollectGarbage { key: key(), threshold: at }),
        false ClearSpan(ClearSpan { span: Span { start: beside(b'b'), end: beside(b'z') }, unused_since: at }),
        false TransferLease(TransferLease { key: key(), target_node: 1 }),
        false UnsplitRange(UnsplitRange { key: key() }),
        false DecideMerge(Box::new(DecideMerge { key: key(), right, commit: false })),
        false EnterRange(Box::new(EnterRange { span: entries, descriptor: stale })),
    ]
}

#[test]
#[ignore = "slow"]
fn every_kind_of_request_with_extreme_keys_is_applied_or_refused() {
    simulate(910, async {
        let mut cluster = Cluster::of(910, 1).await;
        let random = Random::from_seed(910);
        let (mut accepted, mut refused, mut failures) = (0, 0, Vec::new());

        for number in 2..34 {
            // The plain or the escaped length is close to the limit.
            let key = long_key(number, random.range(0, 3) as u8, random.range(65_470, 65_560) / random.range(1, 3));
            let may_be_refused = limits::check_local(&[&key[..], b"z"].concat()).is_err();
            assert_eq!(cluster.get(1, "z").await.unwrap(), None);
            let txn = begin(&cluster, number.into(), limits::local_prefix(&key));
            let other = begin(&cluster, 100 + u128::from(number), key.clone());

            for (name, in_txn, kind) in requests(&random, &key, &txn, &other) {
                let is_cleanup =
                    matches!(kind, RequestKind::EndTxn(_) | RequestKind::ResolveIntents(_) | RequestKind::PushTxn(_));
                match send(&cluster, in_txn.then_some(&txn), kind).await {
                    Ok(()) => accepted += 1,
                    Err(KvError::TooLarge(_)) if may_be_refused && !is_cleanup => refused += 1,
                    Err(error) => failures.push(format!("key {number}, {name}: {:.120}", error.to_string())),
                }
            }
        }
        assert!(failures.is_empty(), "{failures:#?}");
        assert!(accepted > 400 && refused > 40, "{accepted} accepted, {refused} refused");
        check_replay_and_snapshots(&mut cluster).await;
    });
}

#[test]
fn the_largest_intent_can_be_resolved() {
    simulate(911, async {
        let mut cluster = Cluster::of(911, 1).await;
        cluster.put(1, "a", "").await.unwrap();
        let (key, txn) = (long_key(2, 7, 65_000), begin(&cluster, 1, row("a")));
        let refused = send(&cluster, Some(&txn), put(&key, 48 << 20)).await;
        assert!(matches!(refused, Err(KvError::TooLarge(_))));

        // Its resolution names the key twice, and so is larger than the write.
        send(&cluster, Some(&txn), put(&key, (48 << 20) - 66_000)).await.unwrap();
        let now = cluster.node(1).hlc().now().unwrap();
        send(&cluster, None, RequestKind::ResolveIntents(resolve(point(&key), &txn, now))).await.unwrap();
        check_replay_and_snapshots(&mut cluster).await;
    });
}

#[test]
fn a_run_that_would_expand_to_gigabytes_of_intents_is_refused() {
    simulate(912, async {
        let cluster = Cluster::of(912, 1).await;
        cluster.put(1, "a", "").await.unwrap();
        let txn = begin(&cluster, 1, long_key(2, 7, 65_000));
        let rows = Vec::from_iter((0..40_000).map(|at| row(&format!("b{at:05}"))));
        let run = Ingest::of(rows.iter().map(|key| (&key[..], &b""[..]))).unwrap();
        let kind = RequestKind::PutRun(Box::new(PutRun { run, sequence: 1, ..Default::default() }));
        assert!(matches!(send(&cluster, Some(&txn), kind).await, Err(KvError::TooLarge(_))));

        // Single puts are refused by an estimate, before their intents are built.
        let header = BatchHeader { txn: Some(txn), ..BatchHeader::default() };
        let requests = rows.iter().take(5_000).map(|key| put(key, 0).into()).collect();
        let refused = cluster.send_batch(1, BatchRequest { header, requests }).await;
        assert!(matches!(refused, Err(KvError::TooLarge(detail)) if detail.limit == 256 << 20));
    });
}

#[test]
#[ignore = "slow"]
fn more_versions_of_a_long_key_than_fit_one_command_are_collected_and_cleared() {
    for clears in [false, true] {
        simulate(913, async move {
            let cluster = Cluster::of(913, 1).await;
            let key = long_key(2, 7, 65_000);
            cluster.put(1, "a", "").await.unwrap();
            for _ in 0..950 {
                send(&cluster, None, put(&key, 0)).await.unwrap();
            }

            let now = cluster.node(1).hlc().now().unwrap();
            let kind = match clears {
                true => RequestKind::ClearSpan(ClearSpan { span: point(&key), unused_since: now }),
                false => RequestKind::CollectGarbage(CollectGarbage { key: key.clone(), threshold: now }),
            };
            send(&cluster, None, kind).await.unwrap();
            pass(1).await;

            let (store, rows) = (cluster.node(1).store(), all_rows());
            let counted = mvcc::compute_stats(&*store.engine().snapshot(), &rows.start, &rows.end).unwrap();
            assert_eq!(counted.version_count, if clears { 1 } else { 2 });
            assert_eq!(store.held(2).unwrap().replica.stats(), counted, "stats_exact");
        });
    }
}

#[test]
fn oversized_keys_that_an_earlier_release_left_in_the_log_are_applied() {
    simulate(914, async {
        let mut cluster = Cluster::of(914, 1).await;
        cluster.put(1, "a", "kept").await.unwrap();
        let held = cluster.node(1).store().held(2).unwrap();
        let txn = begin(&cluster, 1, long_key(2, 1, 40_000));
        let empty = Command { lease_sequence: held.replica.lease().sequence, ..Command::default() };

        let mut writes = empty.clone();
        writes.batch.put([&keys::key_local_prefix(&txn.anchor)[..], b"t", &txn.id.to_bytes()].concat(), "");
        writes.batch.put(keys::replicated_locks(&txn.anchor), "");
        let run = Ingest::of([(&long_key(3, 0, 40_000)[..], &b""[..])].into_iter()).unwrap();
        writes.ingested = Some(Box::new(Ingested::intents(txn.clone(), run, false, &mut MvccStats::default())));

        let (boundary, mut range) = (long_key(b'x', 1, 40_000), held.replica.descriptor());
        range.generation += 1;
        let left = RangeDescriptor { end: boundary.clone(), ..range.clone() };
        let right = RangeDescriptor { range_id: 77, start: boundary, ..range };
        let split = Command { trigger: Some(Trigger::Split(Split { left, right, ..Split::default() })), ..empty };

        for command in [writes, split] {
            held.log.propose(command.encode_to_vec().into(), held.log.leader_term().unwrap()).await.unwrap();
        }
        drop(held);
        let reader = cluster.node(1).store().engine().snapshot();
        assert!(TxnRecordStore::load(&*reader, &txn.anchor, txn.id).unwrap().is_some());

        cluster.put(1, "z", "new").await.unwrap();
        check_replay_and_snapshots(&mut cluster).await;
        pass(120).await;
        assert_eq!(cluster.scan(1, "a", "zz", false, 0).await.unwrap().rows.len(), 2);
    });
}
