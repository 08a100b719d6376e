//! Keys around the engine's limit. The in-memory engine asserts that limit.

use bytes::Bytes;
use clock::Random;

use super::cluster::{Cluster, simulate};
use crate::api::*;
use crate::{keys, limits};

/// A key of one repeated byte whose plain or escaped length is close to the limit.
fn extreme_key(random: &Random, number: u8) -> Bytes {
    let length = random.range(65_470, 65_560) / random.range(1, 3);
    [vec![keys::TABLE, number], vec![random.range(0, 3) as u8; length as usize]].concat().into()
}

fn batches(key: &Bytes, txn: &TxnMeta) -> Vec<(Option<TxnMeta>, RequestKind)> {
    let key = || key.clone();
    let put = RequestKind::Put(Put { key: key(), value: vec![0; 8].into(), sequence: 1, ..Put::default() });
    let lock = AcquireLock { key: key(), strength: LockStrength::Exclusive as i32, ..AcquireLock::default() };
    let intents = vec![Span { start: key(), end: Bytes::new() }];
    let commit = EndTxn { commit: true, locks: intents.clone(), intents, ..EndTxn::default() };
    let anchored_at_key = TxnMeta { anchor: key(), id: TxnId::from_random(100 + u128::from(key()[1])), ..txn.clone() };
    let run = Ingest::of([(&[&key()[..], b"x"].concat()[..], &b"v"[..])].into_iter()).unwrap();
    vec![
        (Some(txn.clone()), RequestKind::AcquireLock(lock)),
        (Some(txn.clone()), put.clone()),
        (Some(txn.clone()), RequestKind::EndTxn(commit)),
        (Some(anchored_at_key.clone()), RequestKind::HeartbeatTxn(HeartbeatTxn::default())),
        (None, RequestKind::PushTxn(PushTxn { pushee: anchored_at_key, force: true, ..PushTxn::default() })),
        (None, put),
        (None, RequestKind::Increment(Increment { key: key(), by: 1 })),
        (None, RequestKind::Delete(Delete { key: key(), ..Delete::default() })),
        (None, RequestKind::Ingest(run)),
        (None, RequestKind::SplitRange(SplitRange { key: key(), is_sticky: false })),
        (None, RequestKind::SplitRange(SplitRange { key: key(), is_sticky: true })),
    ]
}

#[test]
fn extreme_keys_are_written_or_refused_and_survive_snapshots() {
    simulate(910, async {
        let mut cluster = Cluster::of(910, 1).await;
        let random = Random::from_seed(910);
        let (mut accepted, mut refused) = (0, 0);

        for number in 2..26 {
            let key = extreme_key(&random, number);
            assert_eq!(cluster.get(1, "z").await.unwrap(), None);
            let now = cluster.node(1).hlc().now().unwrap();
            let txn = TxnMeta {
                id: TxnId::from_random(number.into()),
                anchor: limits::local_prefix(&key),
                read_timestamp: now,
                write_timestamp: now,
                begin_timestamp: now,
                ..TxnMeta::default()
            };
            for (step, (txn, kind)) in batches(&key, &txn).into_iter().enumerate() {
                let batch =
                    BatchRequest { header: BatchHeader { txn, ..BatchHeader::default() }, requests: vec![kind.into()] };
                match cluster.send_batch(1, batch).await {
                    Ok(_) => accepted += 1,
                    Err(KvError::TooLarge(_)) if limits::check_local(&[&key[..], b"x"].concat()).is_err() => {
                        refused += 1
                    }
                    Err(error) => panic!("key {number}, step {step}: {:.200}", error.to_string()),
                }
            }
        }
        assert!(accepted > 20 && refused > 20, "{accepted} accepted, {refused} refused");

        cluster.crash(1).await;
        cluster.start(1).await;
        cluster.add("").await;
        cluster.add("").await;
        cluster.replicated(3).await;
        cluster.check_replica_equality().await;
    });
}
