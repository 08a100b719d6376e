//! Unreplicated locks survive planned moves. A write whose lock was lost fails.

use super::cluster::{Cluster, all_rows, pass, row, simulate};
use super::commits::commit_of_two;
use crate::api::*;

/// A commit that writes rows `m` and `n`, and expects to have locked `m` before its first write.
fn commit(cluster: &Cluster, name: u128) -> BatchRequest {
    let mut batch = commit_of_two(cluster, 1, name, ["m", "n"], "value");
    if let Some(RequestKind::Put(put)) = &mut batch.requests[0].kind {
        (put.expects_lock, put.locked_at) = (true, Some(0));
    }
    batch
}

async fn lock(cluster: &Cluster, commit: &BatchRequest, sequence: u32) -> Result<BatchResponse, KvError> {
    let txn = commit.header.txn.clone().map(|txn| TxnMeta { sequence, ..txn });
    let header = BatchHeader { txn, no_wait: true, ..BatchHeader::default() };
    let get = Get { key: row("m"), lock: LockStrength::NoKeyUpdate.into() };
    cluster.send_batch(1, BatchRequest { header, requests: vec![RequestKind::Get(get).into()] }).await
}

async fn assert_locked(cluster: &Cluster) {
    let rival = lock(cluster, &commit(cluster, 99), 0).await;
    assert!(matches!(rival, Err(KvError::LockUnavailable(_))), "{rival:?}");
}

async fn transfer(cluster: &Cluster, target_node: u64) {
    let transfer = RequestKind::TransferLease(TransferLease { key: row("m"), target_node });
    cluster.send(1, transfer).await.expect("transferred");
    assert_locked(cluster).await;
    assert_eq!(cluster.leaseholder("m"), Some(target_node));
}

/// Three nodes, and the commit of a transaction that has locked `m`.
async fn locked(seed: u64) -> (Cluster, BatchRequest) {
    let mut cluster = Cluster::new(seed);
    // The holder sends no heartbeats.
    (cluster.settings.merge_after_ms, cluster.settings.txn_heartbeat_ms) = (2_000, 60_000);
    for _ in 0..3 {
        cluster.add("").await;
    }
    cluster.replicated(3).await;

    let commit = commit(&cluster, 1);
    lock(&cluster, &commit, 0).await.expect("locked");
    (cluster, commit)
}

#[test]
fn a_lock_survives_a_split_a_transfer_a_merge_and_a_drain() {
    simulate(900, async {
        let (mut cluster, commit) = locked(900).await;

        cluster.node(1).admin().split_at(row("k")).await.expect("split");
        assert_locked(&cluster).await;
        transfer(&cluster, 2).await;

        cluster.node(1).admin().unsplit(all_rows()).await.expect("unsplit");
        pass(20).await;
        assert_eq!(cluster.ranges().await.len(), 1);
        assert_locked(&cluster).await;

        transfer(&cluster, 3).await;
        cluster.stop(3).await;
        assert_locked(&cluster).await;
        cluster.send_batch(1, commit).await.expect("committed");
    });
}

#[test]
fn a_lock_lost_in_a_crash_fails_the_write_even_if_it_is_taken_again() {
    simulate(901, async {
        let (mut cluster, commit) = locked(901).await;
        transfer(&cluster, 2).await;

        // The restarted node applies the transfer again, and must not trust the locks in it.
        cluster.crash(2).await;
        cluster.start(2).await;
        assert!(matches!(cluster.send_batch(1, commit.clone()).await, Err(KvError::LockLost(_))));

        lock(&cluster, &commit, 1).await.expect("locked again");
        assert!(matches!(cluster.send_batch(1, commit).await, Err(KvError::LockLost(_))));
    });
}
