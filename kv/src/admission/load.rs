//! How short of CPU time a node is, and how long background work pauses because of that.
//!
//! A probe on the clients' runtime and one on Raft's measure the *scheduler delay*: how long a runnable task waits for a
//! thread and a CPU. Unlike request latency, it does not rise with lock waits, distant replicas or slow clients. The probes
//! run only while short statements arrive, so an idle node pays nothing and a bulk load alone is not slowed down.
//!
//! Nodes report their own delay in every answer. A gateway averages these reports, so that it also holds transactions back
//! when the bottleneck is a leaseholder that it uses a lot.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::time::Duration;

use clock::Tasks;
use parking_lot::Mutex;

use crate::pace::now;

const PROBE_INTERVAL: Duration = Duration::from_millis(10);
/// How late a timer fires on an idle runtime.
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);
/// Bounds the effect of a single stall on the average.
const SAMPLE_MAX: Duration = Duration::from_millis(50);
/// How much of a timer's lateness counts. Other processes cause it too, and holding transactions back does not help against
/// them, so lateness alone makes a node busy but never congested.
const LATENESS_MAX: Duration = Duration::from_millis(3);
/// The average scheduler delay above which work is ordered by priority.
const BUSY_DELAY: Duration = Duration::from_millis(2);
/// The average scheduler delay above which new transactions are held back.
const CONGESTED_DELAY: Duration = Duration::from_millis(4);

/// Background work pauses for this multiple of its working time while short statements queue, which leaves it 5 %.
const OVERLOADED_PAUSE_FACTOR: u32 = 19;
/// The longest pause after one step of background work.
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// How often a pause checks whether it is still needed.
const PAUSE_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// What admission control has done on a node since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AdmissionCounts {
    /// Batches that passed through the leaseholder's queue.
    pub queued: u64,
    /// Batches that the queue refused.
    pub refused: u64,
    /// Time that bulk writes waited for replicas or the storage engine.
    pub paced: Duration,
    /// Time that background work paused for short statements.
    pub paused: Duration,
    /// The current scheduler delay.
    pub scheduler_delay: Duration,
}

/// The CPU load of one node. Share it in an `Arc`.
#[derive(Debug)]
pub struct NodeLoad {
    clients: Arc<Probe>,
    raft: Arc<Probe>,
    pub(crate) counts: Mutex<AdmissionCounts>,
}

impl NodeLoad {
    /// Measures the runtimes that serve clients and Raft.
    pub fn new(clients: &Tasks, raft: &Tasks) -> Self {
        NodeLoad { clients: Probe::new(clients), raft: Probe::new(raft), counts: Mutex::default() }
    }

    /// Records that a short statement or batch has arrived.
    pub fn note_short_work(&self) {
        self.clients.keep_running();
        self.raft.keep_running();
    }

    /// Records that short work is waiting in an admission queue.
    pub fn note_backlog(&self) {
        self.note_short_work();
        self.clients.backlog.note();
    }

    /// Records the delay of a node that has answered a short batch.
    pub fn note_peer_delay(&self, delay: Duration) {
        self.note_short_work();
        self.clients.peer_delay.add(delay, 8);
    }

    /// The recent scheduler delay of this node or of the leaseholders that it uses, whichever is longer.
    pub fn scheduler_delay(&self) -> Duration {
        self.own_delay().max(self.clients.peer_delay.get())
    }

    /// The recent scheduler delay of this node's slower runtime; zero while no short work arrives.
    pub(crate) fn own_delay(&self) -> Duration {
        self.clients.delay.get().max(self.raft.delay.get())
    }

    /// Whether more concurrency would only lengthen the run queues.
    pub fn is_congested(&self) -> bool {
        self.scheduler_delay() > CONGESTED_DELAY || self.clients.is_overdue()
    }

    pub(crate) fn is_raft_busy(&self) -> bool {
        self.raft.delay.get() > BUSY_DELAY
    }

    /// Pauses after a step of background work that took `worked`, if short statements need the CPU.
    ///
    /// The pause is proportional to the step, so every job keeps a share of its speed and none waits for another.
    /// REQUIRES: the caller holds no latches.
    pub async fn yield_after(&self, worked: Duration) {
        let begun = now();
        loop {
            let left = (worked * self.pause_factor()).min(PAUSE_MAX).saturating_sub(begun.elapsed());
            if left < TIMER_RESOLUTION {
                return;
            }

            let pause = left.min(PAUSE_CHECK_INTERVAL);
            tokio::time::sleep(pause).await;
            self.counts.lock().paused += pause;
        }
    }

    fn pause_factor(&self) -> u32 {
        if self.clients.backlog.is_frequent() {
            return OVERLOADED_PAUSE_FACTOR;
        }
        u32::from(self.scheduler_delay() > BUSY_DELAY && self.clients.short_work.is_frequent())
    }

    pub(crate) fn read_counts(&self) -> AdmissionCounts {
        AdmissionCounts { scheduler_delay: self.own_delay(), ..*self.counts.lock() }
    }
}

/// Samples the scheduler delay of one runtime.
#[derive(Debug)]
struct Probe {
    tasks: Tasks,
    is_running: AtomicBool,
    created: tokio::time::Instant,
    /// When the sample in progress becomes overdue, since `created`; `u64::MAX` if there is none.
    overdue_us: AtomicU64,
    delay: Average,
    peer_delay: Average,
    short_work: History,
    backlog: History,
}

impl Probe {
    fn new(tasks: &Tasks) -> Arc<Self> {
        Arc::new(Probe {
            tasks: tasks.clone(),
            is_running: AtomicBool::new(false),
            created: now(),
            overdue_us: AtomicU64::new(u64::MAX),
            delay: Average::default(),
            peer_delay: Average::default(),
            short_work: History::default(),
            backlog: History::default(),
        })
    }

    /// Whether the probe itself is stuck behind other tasks. A sudden burst would otherwise start in full before it is measured.
    fn is_overdue(&self) -> bool {
        self.created.elapsed() > Duration::from_micros(self.overdue_us.load(Relaxed))
    }

    fn keep_running(self: &Arc<Self>) {
        self.short_work.note();
        if !self.is_running.load(Relaxed) && !self.is_running.swap(true, Relaxed) {
            self.tasks.spawn("scheduler probe", self.clone().run());
        }
    }

    async fn run(self: Arc<Self>) {
        while !self.short_work.is_empty() {
            let begun = now();
            self.overdue_us.store((begun - self.created + SAMPLE_MAX).as_micros() as u64, Relaxed);
            tokio::time::sleep(PROBE_INTERVAL).await;
            let woken = now();
            let lateness = (woken - begun).saturating_sub(PROBE_INTERVAL + TIMER_RESOLUTION);
            // This takes time only if the node's own tasks are waiting for the thread.
            tokio::task::yield_now().await;

            self.delay.add(lateness.min(LATENESS_MAX) + woken.elapsed(), 8);
            // Reports fade, so a peer that is rarely used counts for little.
            self.peer_delay.add(Duration::ZERO, 128);
            self.short_work.advance();
            self.backlog.advance();
        }

        self.overdue_us.store(u64::MAX, Relaxed);
        self.delay.clear();
        self.peer_delay.clear();
        self.is_running.store(false, Relaxed);
    }
}

/// An exponential moving average of delays, in microseconds. Concurrent updates may lose a sample.
#[derive(Debug, Default)]
struct Average(AtomicU64);

impl Average {
    fn get(&self) -> Duration {
        Duration::from_micros(self.0.load(Relaxed))
    }

    /// Adds a sample with the weight `1 / span`.
    fn add(&self, sample: Duration, span: u64) {
        let sample_us = sample.min(SAMPLE_MAX).as_micros() as u64;
        self.0.store((self.0.load(Relaxed) * (span - 1) + sample_us) / span, Relaxed);
    }

    fn clear(&self) {
        self.0.store(0, Relaxed);
    }
}

/// One bit for each of the last 32 probe intervals: whether an event occurred in it.
#[derive(Debug, Default)]
struct History(AtomicU32);

impl History {
    fn note(&self) {
        // Most calls only read, so threads do not compete for the cache line.
        if self.0.load(Relaxed) & 1 == 0 {
            self.0.fetch_or(1, Relaxed);
        }
    }

    fn advance(&self) {
        self.0.store(self.0.load(Relaxed) << 1, Relaxed);
    }

    fn is_empty(&self) -> bool {
        self.0.load(Relaxed) == 0
    }

    fn is_frequent(&self) -> bool {
        self.0.load(Relaxed).count_ones() >= u32::BITS / 4
    }
}
