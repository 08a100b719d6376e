use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::Tasks;
use futures::FutureExt;
use parking_lot::Mutex;
use raft_groups::{GroupStatus, PeerProgress, ReplicaId};

use super::queue::{ROUND_BATCHES, WAITING_MAX};
use super::*;
use crate::api::{EndTxn, HeartbeatTxn, KvError, Put};
use crate::pace::now;

const SECOND: Duration = Duration::from_secs(1);

fn tasks() -> Tasks {
    Tasks::deterministic(tokio::runtime::Handle::current())
}

fn queue() -> Arc<BatchQueue> {
    BatchQueue::new(Arc::new(NodeLoad::new(&tasks(), &tasks())), tasks())
}

fn put(prefix: u8, bytes: usize) -> RequestKind {
    RequestKind::Put(Put { key: Bytes::from(vec![prefix, 1]), value: vec![0; bytes].into(), ..Put::default() })
}

/// How much virtual time the work takes.
async fn duration_of(work: impl Future<Output = ()>) -> Duration {
    let begun = now();
    work.await;
    begun.elapsed()
}

#[test]
fn batches_without_a_class_are_classified_by_their_requests() {
    let commit = RequestKind::EndTxn(EndTxn { commit: true, ..EndTxn::default() });
    for (requests, class) in [
        (vec![put(keys::TABLE, 1)], Some(WorkClass::Normal)),
        (vec![put(keys::TABLE, 1 << 20)], Some(WorkClass::Bulk)),
        (vec![put(keys::TABLE, 1 << 20), commit.clone()], Some(WorkClass::Normal)),
        (vec![put(keys::SYSTEM, 1 << 20)], None),
        (vec![put(keys::TABLE, 1), RequestKind::HeartbeatTxn(HeartbeatTxn::default())], None),
        (vec![commit], None),
    ] {
        let requests = requests.into_iter().map(Request::from).collect();
        assert_eq!(classify(&BatchRequest { requests, ..BatchRequest::default() }), class);
    }
}

#[tokio::test(start_paused = true)]
async fn lock_holders_go_first_and_no_class_starves() {
    let (queue, order) = (queue(), Arc::new(Mutex::new(Vec::new())));
    let classes = [WorkClass::Bulk, WorkClass::Normal, WorkClass::LockHolder].repeat(2 * ROUND_BATCHES);
    let waiters = classes.into_iter().map(|class| {
        let (queue, order) = (queue.clone(), order.clone());
        tasks().spawn("waiter", async move {
            queue.wait(&BatchRequest::default(), class, SECOND).await.unwrap();
            order.lock().push(class);
        })
    });
    futures::future::try_join_all(waiters).await.unwrap();

    let round = [vec![WorkClass::LockHolder; ROUND_BATCHES], vec![WorkClass::Normal, WorkClass::Bulk]].concat();
    assert!(order.lock().starts_with(&round.repeat(2)));
}

#[tokio::test(start_paused = true)]
async fn a_full_class_is_refused_and_abandoned_waiters_block_nobody() {
    let (queue, batch) = (queue(), BatchRequest::default());
    for _ in 0..WAITING_MAX {
        assert!(queue.wait(&batch, WorkClass::Normal, SECOND).now_or_never().is_none());
    }

    assert!(matches!(queue.wait(&batch, WorkClass::Normal, SECOND).await, Err(KvError::Unavailable(_))));
    queue.wait(&batch, WorkClass::LockHolder, SECOND).await.unwrap();
    queue.wait(&batch, WorkClass::Normal, SECOND).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn bulk_writes_wait_a_bounded_time_and_only_for_live_replicas() {
    let window = BulkWindow::new(1, 1, 1, 200);
    (1..=5).for_each(|index| window.record(index, 100));

    for (matched, silent_s, waited_s) in [(Some(3), 0, 0), (Some(2), 0, 1), (Some(2), 5, 0), (None, 0, 0)] {
        let peer = PeerProgress { matched, heard_ago: Some(SECOND * silent_s), ..PeerProgress::default() };
        let status = GroupStatus { last_log: Some(5), peers: [(ReplicaId(2), peer)].into(), ..GroupStatus::default() };
        assert_eq!(duration_of(window.wait(|| status.clone(), SECOND)).await, SECOND * waited_s, "{status:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn background_work_keeps_a_share_and_pauses_only_under_load() {
    let load = Arc::new(NodeLoad::new(&tasks(), &tasks()));
    let step = Duration::from_millis(10);
    let overloaded = load.clone();
    let backlog = tasks().spawn("backlog", async move {
        loop {
            overloaded.note_backlog();
            tokio::time::sleep(step).await;
        }
    });

    tokio::time::sleep(SECOND).await;
    assert_eq!(duration_of(load.yield_after(step)).await, step * 19);
    assert_eq!(duration_of(load.yield_after(SECOND * 60)).await, SECOND * 2);

    backlog.abort();
    assert!(duration_of(load.yield_after(SECOND)).await < SECOND / 2, "the pause ends with the overload");
    assert_eq!(duration_of(load.yield_after(SECOND)).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_congested_leaseholder_congests_its_gateway_but_is_not_reported_onward() {
    let load = NodeLoad::new(&tasks(), &tasks());
    let delay = Duration::from_millis(20);
    load.note_peer_delay(delay);
    assert!(!load.is_congested(), "one answer is not enough");

    (0..20).for_each(|_| load.note_peer_delay(delay));
    assert!(load.is_congested());
    assert_eq!(load.own_delay(), Duration::ZERO);

    tokio::time::sleep(SECOND).await;
    assert!(!load.is_congested());
}

#[tokio::test(start_paused = true)]
async fn a_starved_probe_means_congestion_only_until_it_finds_the_run_queue_empty() {
    let gate = clock::Gate::default();
    let load = NodeLoad::new(&tasks().behind(gate.clone()), &tasks());
    load.note_short_work();
    tokio::time::sleep(SECOND / 200).await;

    gate.close();
    tokio::time::sleep(SECOND).await;
    assert!(load.is_congested());

    gate.open();
    tokio::time::sleep(SECOND / 200).await;
    assert!(!load.is_congested());
}
