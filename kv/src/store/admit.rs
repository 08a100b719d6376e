//! Takes a batch through [admission control](crate::admission) to its replica.

use std::borrow::Cow;
use std::time::Duration;

use prost::Message;

use super::{Held, Store};
use crate::admission::{BulkWindow, classify};
use crate::api::{BatchRequest, BatchResponse, KvError, ResponseKind, WorkClass};
use crate::pace::now;
use crate::replica::Proposer;

/// A shorter wait is not deducted from the batch's timeout, which saves copying the batch.
const NEGLIGIBLE_WAIT: Duration = Duration::from_millis(20);
/// A bulk batch that took longer than this per byte was waiting, for a lock or a quorum, and owes no pause for that.
const WORK_NS_PER_BYTE_MAX: u64 = 50;
const ENGINE_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// How a batch is delayed.
#[derive(Clone, Copy)]
pub(super) struct Delay {
    class: WorkClass,
    is_queued: bool,
}

/// Decides how a batch from a node is delayed; `None` if it is served at once.
pub(super) fn delay_of(store: &Store, from: u64, batch: &BatchRequest) -> Option<Delay> {
    let class = classify(batch)?;
    if class != WorkClass::Bulk {
        store.load.note_short_work();
    }

    // Local batches do not run on Raft's threads, and this node has already admitted their transactions.
    let is_queued = from != store.node_id() && store.load.is_raft_busy();
    (is_queued || class == WorkClass::Bulk).then_some(Delay { class, is_queued })
}

/// Serves a batch with its delay, within the batch's timeout.
pub(super) async fn serve(
    store: &Store,
    held: &Held,
    batch: &BatchRequest,
    delay: Delay,
) -> Result<BatchResponse, KvError> {
    let arrived = now();
    let timeout = held.replica.timeout_of(batch);
    let time_left = || timeout.saturating_sub(arrived.elapsed());
    let is_bulk = delay.class == WorkClass::Bulk;
    let bulk_bytes = if is_bulk { batch.written_bytes() } else { 0 };

    let span = traces::span!("admission wait", class = ?delay.class);
    if delay.is_queued {
        store.queue.wait(batch, delay.class, timeout).await?;
    }
    if bulk_bytes > 0 {
        pace(store, held, BulkWindow::patience(bulk_bytes, time_left())).await;
    }

    drop(span);
    let admitted = now();
    let mut batch = Cow::Borrowed(batch);
    if admitted - arrived > NEGLIGIBLE_WAIT {
        batch.to_mut().header.timeout_ms = (time_left().as_millis() as u64).max(1);
    }
    let response = held.replica.serve(&batch).await?;

    if bulk_bytes > 0 {
        held.replica.bulk_window.record(held.log.status().last_log.unwrap_or(0), bulk_bytes);
    }
    if is_bulk {
        let bytes = match response.responses.first().and_then(|response| response.kind.as_ref()) {
            Some(ResponseKind::Exported(page)) => page.examined_bytes,
            _ => (bulk_bytes + response.encoded_len()) as u64,
        };
        let worked = admitted.elapsed().min(Duration::from_nanos(bytes * WORK_NS_PER_BYTE_MAX));
        // Holding the response back delays the job's next batch, on whichever node the job runs.
        let _ = tokio::time::timeout(time_left() / 2, store.load.yield_after(worked)).await;
    }
    Ok(response)
}

/// Delays a bulk write, by at most `patience`, while the local engine or a live replica is behind.
async fn pace(store: &Store, held: &Held, patience: Duration) {
    let begun = now();
    while store.engine().has_backlog() && begun.elapsed() < patience {
        tokio::time::sleep(ENGINE_CHECK_INTERVAL).await;
    }

    held.replica.bulk_window.wait(|| held.log.status(), patience.saturating_sub(begun.elapsed())).await;
    store.load.counts.lock().paced += begun.elapsed();
}
