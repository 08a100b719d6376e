//! Large transfers over links of 2 Mbit/s. Each takes longer than any timeout.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use raft_groups::{LinkFaults, NodeId, Stage};
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{Cluster, pass, row, simulate};
use super::commits::commit_of_two;
use crate::api::*;
use crate::replica::Proposer;

/// Takes 16 s for one hop.
const LARGE_BYTES: usize = 4_000_000;

/// Limits all links. Returns a count of the bytes sent in large messages.
fn narrow(cluster: &Cluster) -> Arc<AtomicUsize> {
    cluster.network.set_usual(LinkFaults { bytes_per_second: Some(250_000), ..LinkFaults::default() });

    let sent = Arc::new(AtomicUsize::new(0));
    let counter = sent.clone();
    cluster.network.observe(Arc::new(move |passage| {
        if passage.stage == Stage::Sent && passage.body.len() > 50_000 {
            counter.fetch_add(passage.body.len(), Ordering::Relaxed);
        }
    }));
    sent
}

/// Three nodes, and two ranges that meet at "m". Node 1 holds their leases, and node 2 knows it.
async fn two_ranges(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(seed);
    cluster.settings.lease_rebalancing = false;
    for _ in 0..3 {
        cluster.add("").await;
    }
    cluster.replicated(3).await;
    cluster.node(1).admin().split_at(row("m")).await.unwrap();

    for key in ["a", "z"] {
        cluster.node(1).admin().transfer_lease(row(key), 1).await.unwrap();
        cluster.put(2, key, "0").await.unwrap();
    }
    cluster
}

async fn put_large(cluster: &Cluster, gateway: u64) -> Result<ResponseKind, KvError> {
    let put = Put { key: row("large"), value: vec![b'x'; LARGE_BYTES].into(), ..Put::default() };
    cluster.send(gateway, RequestKind::Put(put)).await
}

/// Runs `work`, and repeats `step` until it is done.
async fn beside<T>(work: impl Future<Output = T>, mut step: impl AsyncFnMut()) -> T {
    let repeating = async {
        loop {
            step().await;
            sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::select! {
        biased;
        done = work => done,
        never = repeating => never,
    }
}

#[test]
fn large_requests_and_answers_are_sent_once_and_delay_no_other_range() {
    simulate(900, async {
        let cluster = two_ranges(900).await;
        let sent = narrow(&cluster);
        let terms = || Vec::from_iter(cluster.node(1).store().all().iter().map(|(_, held)| held.log.status().term));
        let terms_before = terms();

        let bulk = async {
            put_large(&cluster, 2).await.unwrap();
            assert_eq!(cluster.get(2, "large").await.unwrap().unwrap().len(), LARGE_BYTES);
        };
        beside(bulk, async || {
            timeout(Duration::from_secs(1), cluster.put(2, "z", "1")).await.expect("bulk_yields").unwrap();
            assert!(cluster.node(3).admin().nodes().iter().all(|node| node.live));
        })
        .await;

        assert_eq!(sent.load(Ordering::Relaxed) / LARGE_BYTES, 4, "a request, two appends and an answer");
        assert_eq!(terms(), terms_before);
    });
}

#[test]
fn requests_behind_a_large_entry_wait_and_succeed() {
    simulate(901, async {
        let cluster = two_ranges(901).await;
        let sent = narrow(&cluster);

        let small = async {
            pass(3).await;
            let put = Put { key: row("b"), value: "1".into(), ..Put::default() };
            tokio::try_join!(cluster.send(2, RequestKind::Put(put)), cluster.get(3, "a"))
        };
        tokio::try_join!(put_large(&cluster, 1), small).unwrap();

        assert_eq!(sent.load(Ordering::Relaxed) / LARGE_BYTES, 2);
        cluster.check_replica_equality().await;
    });
}

#[test]
fn a_transaction_whose_heartbeats_wait_in_the_log_is_not_aborted() {
    simulate(902, async {
        let cluster = two_ranges(902).await;
        narrow(&cluster);
        let header = commit_of_two(&cluster, 2, 7, ["a", "b"], "").header;
        let push = async || {
            let push = PushTxn { pushee: header.txn.clone().unwrap(), ..PushTxn::default() };
            match cluster.send(3, RequestKind::PushTxn(Box::new(push))).await.unwrap() {
                ResponseKind::Record(record) => record.status(),
                other => panic!("a push was answered with {other:?}"),
            }
        };

        let late_push = async {
            pass(1).await;
            push().await
        };
        let (written, status) = beside(async { tokio::join!(put_large(&cluster, 1), late_push) }, async || {
            let heartbeat = HeartbeatTxn { now: cluster.now(2), ..HeartbeatTxn::default() };
            let batch =
                BatchRequest { header: header.clone(), requests: vec![RequestKind::HeartbeatTxn(heartbeat).into()] };
            let _ = timeout(Duration::from_millis(300), cluster.send_batch(2, batch)).await;
        })
        .await;
        written.unwrap();
        assert_eq!(status, TxnStatus::Pending);

        pass(3).await;
        assert_eq!(push().await, TxnStatus::Aborted, "the heartbeats have stopped");
    });
}

#[test]
fn a_leaseholder_that_stops_during_a_transfer_is_noticed_promptly() {
    // During the request, and during its replication.
    for seconds in [5, 25] {
        simulate(903, async {
            let cluster = two_ranges(903).await;
            narrow(&cluster);

            let stop = async {
                pass(seconds).await;
                cluster.network.pause(NodeId(1));
                Instant::now()
            };
            let (written, stopped_at) = tokio::join!(put_large(&cluster, 2), stop);
            assert!(matches!(written, Err(KvError::Ambiguous(_))), "{written:?}");
            assert!(stopped_at.elapsed() < Duration::from_millis(1_500), "{:?}", stopped_at.elapsed());
            cluster.put(2, "a", "1").await.unwrap();
        });
    }
}

#[test]
fn resending_a_large_batch_to_a_range_without_a_quorum_ends() {
    simulate(904, async {
        let mut cluster = two_ranges(904).await;
        cluster.kill(3).await;
        narrow(&cluster);
        cluster.set_free_bytes(2, Some(cluster.used_bytes(2)));

        let batch = commit_of_two(&cluster, 2, 7, ["a", "b"], &"x".repeat(500_000));
        let answer = timeout(Duration::from_secs(120), cluster.send_batch(2, batch)).await.expect("it gives up");
        assert!(matches!(answer, Err(KvError::Ambiguous(_) | KvError::Unavailable(_))), "{answer:?}");
    });
}

#[test]
fn a_slow_snapshot_is_sent_once() {
    simulate(905, async {
        let mut cluster = Cluster::new(905);
        cluster.settings.learner_patience_ms = 3_000;
        cluster.groups.snapshot_chunk_timeout_ms = 1_000;
        cluster.add("").await;
        put_large(&cluster, 1).await.unwrap();
        let sent = narrow(&cluster);

        cluster.add("").await;
        cluster.add("").await;
        cluster.replicated(3).await;

        cluster.check_replica_equality().await;
        assert_eq!(sent.load(Ordering::Relaxed) / LARGE_BYTES, 2);
    });
}
