//! Admission control at the gateway: on a congested node, new transactions wait so that running ones can finish.
//!
//! ```text
//!   first statement ─▶ congested lately? ─ no ───────────────────────────────────▶ runs, uncounted
//!                             └ yes ─▶ queue ┬─ a slot is free ──────────────────▶ runs, until its transaction ends
//!                                            └─ admission.max_wait has passed ───▶ 53000
//! ```
//!
//! Most CPU time goes to SQL, so this is where excess work has to wait: before it has a plan, a snapshot or locks. Later
//! statements of the transaction, nested statements and flows of distributed queries never queue. The number of slots
//! follows the [scheduler delay](NodeLoad), and slots expire, so no transaction can block the queue.
//!
//! Knows nothing of what a statement will cost, or of which ranges it will use.

mod slots;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clock::Tasks;
use kv::admission::NodeLoad;
use parking_lot::Mutex;
use sql::SqlError;
use tokio::time::Instant;

use crate::metrics::Metrics;
use slots::Slots;
pub(crate) use slots::{Claimant, Patience};

/// Slots per CPU under moderate congestion: enough to fill group commits, and to keep the CPU busy while transactions replicate.
const SLOTS_PER_CPU: usize = 16;
/// How often the limit is adjusted, and slots and waiters expire.
const TICK: Duration = Duration::from_millis(10);
/// How long after the last congestion transactions are still counted.
const ENGAGED_FOR: Duration = Duration::from_secs(1);
/// A scheduler delay that suggests a backlog of connections in the runtime's own queue.
const BACKLOG_DELAY: Duration = Duration::from_millis(10);

const INSUFFICIENT_RESOURCES: &str = "53000";

/// The queue of one node's new transactions.
pub struct Admission {
    pub(crate) load: Arc<NodeLoad>,
    tasks: Tasks,
    metrics: Arc<Metrics>,
    /// Whether the controller task runs. Changed only while `slots` is locked.
    is_engaged: AtomicBool,
    slots: Mutex<Slots>,
}

/// A transaction's place in the queue, and then its slot. Dropping it gives up either.
pub(crate) struct Ticket {
    admission: Arc<Admission>,
    role: u32,
    number: u64,
}

impl Admission {
    /// A queue sized for this machine.
    pub(crate) fn new(load: Arc<NodeLoad>, tasks: Tasks, metrics: Arc<Metrics>) -> Arc<Self> {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        Admission::with_slots(SLOTS_PER_CPU * cpus, load, tasks, metrics)
    }

    /// A queue that has `count` slots under moderate congestion.
    pub(crate) fn with_slots(count: usize, load: Arc<NodeLoad>, tasks: Tasks, metrics: Arc<Metrics>) -> Arc<Self> {
        let slots = Mutex::new(Slots::new(count));
        Arc::new(Admission { load, tasks, metrics, is_engaged: AtomicBool::new(false), slots })
    }

    /// Notes a new transaction, and returns whether it needs a ticket. Takes no lock.
    pub(crate) fn needs_ticket(&self) -> bool {
        self.load.note_short_work();
        self.is_engaged.load(Ordering::Relaxed) || self.load.is_congested()
    }

    /// Waits for a slot.
    ///
    /// # Errors
    /// 53000 after the `max_wait` of `patience`.
    pub(crate) async fn admit(self: Arc<Self>, claimant: Claimant, patience: Patience) -> Result<Ticket, SqlError> {
        let arrived = Instant::now();
        let (number, turn) = {
            let mut slots = self.slots.lock();
            if !self.is_engaged.swap(true, Ordering::Relaxed) {
                self.tasks.spawn("admission control", self.clone().control());
            }
            slots.arrive(claimant, arrived, patience)
        };
        let ticket = Ticket { admission: self.clone(), role: claimant.role, number };

        if let Some(turn) = turn {
            let is_admitted = turn.await.is_ok();
            self.metrics.admission.waited(arrived.elapsed(), is_admitted);
            if !is_admitted {
                return Err(overloaded(arrived.elapsed()));
            }
        } else if self.load.scheduler_delay() > BACKLOG_DELAY {
            // Local reads finish without ever waiting, so they would not fill the slots, and their backlog would stay in
            // the run queue, ahead of heartbeats. Yielding moves it here.
            tokio::task::yield_now().await;
        }
        Ok(ticket)
    }

    /// Runs until the node has been calm for a while.
    async fn control(self: Arc<Self>) {
        let mut last_needed = Instant::now();
        loop {
            tokio::time::sleep(TICK).await;
            let now = Instant::now();
            let is_congested = self.load.is_congested();

            let mut slots = self.slots.lock();
            slots.tick(now, is_congested, self.load.scheduler_delay());
            self.metrics.admission.set_waiting(slots.waiting());
            if slots.waiting() > 0 {
                self.load.note_backlog();
            }

            if is_congested || slots.waiting() > 0 {
                last_needed = now;
            } else if now - last_needed > ENGAGED_FOR {
                self.is_engaged.store(false, Ordering::Relaxed);
                return;
            }
        }
    }
}

impl Ticket {
    /// Records that the transaction starts another statement.
    pub fn renew(&self) {
        self.admission.slots.lock().renew(self.number, Instant::now());
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.admission.slots.lock().leave(self.role, self.number, Instant::now());
    }
}

fn overloaded(waited: Duration) -> SqlError {
    SqlError::new(INSUFFICIENT_RESOURCES, "the node is overloaded and did not start the transaction")
        .detail(format!("It waited {} ms, which exceeds admission.max_wait.", waited.as_millis()))
        .hint("The statement was not executed. Retry the transaction after a pause, or on another node.")
}
