//! The queue for batches from other nodes, which share their threads with Raft.
//!
//! A dispatcher releases one round of batches and then goes to the back of the run queue. So Raft's tasks and requests that
//! bypass admission wait behind one round, not behind the whole backlog. There are no slots: the next round does not depend
//! on the batches of this one finishing.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use clock::Tasks;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::is_release;
use super::load::NodeLoad;
use crate::api::{BatchRequest, KvError, WorkClass};

/// Batches released per round.
pub(super) const ROUND_BATCHES: usize = 32;
/// The most batches of one class that may wait.
pub(super) const WAITING_MAX: usize = 16_384;

/// See the module.
#[derive(Debug)]
pub(crate) struct BatchQueue {
    load: Arc<NodeLoad>,
    raft_tasks: Tasks,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// By descending priority, each in arrival order.
    classes: [VecDeque<oneshot::Sender<()>>; 3],
    is_dispatching: bool,
}

impl BatchQueue {
    pub fn new(load: Arc<NodeLoad>, raft_tasks: Tasks) -> Arc<Self> {
        Arc::new(BatchQueue { load, raft_tasks, state: Mutex::default() })
    }

    /// Waits for the batch's turn.
    ///
    /// # Errors
    /// `Unavailable`, which routers retry, if the queue is full or `timeout` passes. Nothing has been evaluated then.
    pub async fn wait(
        self: &Arc<Self>,
        batch: &BatchRequest,
        class: WorkClass,
        timeout: Duration,
    ) -> Result<(), KvError> {
        let range = batch.header.range_id;
        let releases = batch.requests.iter().filter(|request| is_release(request)).count();
        tracing::trace!(target: "audit", event = "queued", range, releases);
        assert!(releases == 0, "release_never_queues: a heartbeat, push or resolution was queued for range {range}");

        if let Some(turn) = self.enqueue(class)
            && tokio::time::timeout(timeout, turn).await.is_ok()
        {
            self.load.counts.lock().queued += 1;
            return Ok(());
        }

        self.load.counts.lock().refused += 1;
        Err(KvError::unavailable(range, "the node is overloaded and did not admit the request", Vec::new()))
    }

    fn enqueue(self: &Arc<Self>, class: WorkClass) -> Option<oneshot::Receiver<()>> {
        let rank = match class {
            WorkClass::LockHolder => 0,
            WorkClass::Normal => 1,
            WorkClass::Bulk => 2,
        };
        let mut state = self.state.lock();
        if state.classes[rank].len() >= WAITING_MAX {
            return None;
        }

        let (admit, turn) = oneshot::channel();
        state.classes[rank].push_back(admit);
        if !std::mem::replace(&mut state.is_dispatching, true) {
            self.raft_tasks.spawn("admit batches", self.clone().dispatch());
        }
        Some(turn)
    }

    async fn dispatch(self: Arc<Self>) {
        while self.release_round() {
            tokio::task::yield_now().await;
        }
    }

    /// Returns whether any batch was waiting.
    fn release_round(&self) -> bool {
        let mut state = self.state.lock();
        let mut released = 0;
        for waiting in &mut state.classes {
            // At least one of each class, so that none starves.
            let count = ROUND_BATCHES.saturating_sub(released).max(1).min(waiting.len());
            for admit in waiting.drain(..count) {
                // The waiter may have timed out.
                let _ = admit.send(());
            }
            released += count;
        }

        let [lock_holders, normal, _] = &state.classes;
        if !lock_holders.is_empty() || !normal.is_empty() {
            self.load.note_backlog();
        }
        state.is_dispatching = released > 0;
        state.is_dispatching
    }
}
