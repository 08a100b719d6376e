//! A node's stall state, and the loop that keeps it current.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clock::Tasks;
use parking_lot::Mutex;

use super::calls::Calls;
use super::detector::{Detector, SAMPLE_INTERVAL, Stall};
use super::threads::{NoThreads, ProcessThreads, ThreadActivity};
use crate::mutation::{self, Mutant};

/// How long a node with peers may be stalled before it exits, unless configured.
const DEFAULT_LIMIT: Duration = Duration::from_secs(60);

/// Knows whether a node's storage has stalled. No method waits for the disk or for an async runtime.
#[derive(Default)]
pub struct StallMonitor {
    pub(super) calls: Calls,
    limit: Option<Duration>,
    has_peers: AtomicBool,
    has_successor: AtomicBool,
    is_log_slow: AtomicBool,
    is_withdrawn: AtomicBool,
    stall: Mutex<Option<Stall>>,
    failure: OnceLock<String>,
}

impl StallMonitor {
    /// A stall that lasts for `limit` is fatal; zero means never. The default is a minute, or never without peers.
    pub fn new(limit: Option<Duration>) -> Arc<Self> {
        Arc::new(StallMonitor { limit, ..StallMonitor::default() })
    }

    /// Describes the current stall.
    pub fn stall(&self) -> Option<String> {
        self.stall.lock().map(|stall| stall.to_string())
    }

    /// Why the process must exit, once a stall has reached the limit.
    pub fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    /// Says whether the cluster has other nodes, which could take over.
    pub(crate) fn set_has_peers(&self, has_peers: bool) {
        self.has_peers.store(has_peers, Ordering::Relaxed);
    }

    /// Says whether the node leads a range that another could lead. That is computed only while the log is slow.
    pub(crate) fn update_has_successor(&self, compute: impl FnOnce() -> bool) {
        self.has_successor.store(self.is_log_slow.load(Ordering::Relaxed) && compute(), Ordering::Relaxed);
    }

    /// Fails with the reason while the node is withdrawn from the cluster.
    pub(crate) fn check(&self) -> Result<(), String> {
        let stall = if self.is_withdrawn.load(Ordering::Relaxed) { self.stall() } else { None };
        stall.map_or(Ok(()), |stall| Err(format!("the node's disk is stalled: {stall}")))
    }

    /// Samples until the monitor is dropped. That takes a thread, since a stall can block all those of a runtime.
    #[allow(clippy::disallowed_methods, reason = "the thread does not run under simulation")]
    pub(crate) fn start(self: &Arc<Self>, tasks: &Tasks) {
        let monitor = Arc::downgrade(self);
        let mut detector = Detector::default();
        let mut sample = move |threads: &dyn ThreadActivity| {
            let Some(monitor) = monitor.upgrade() else { return false };
            detector.has_successor = monitor.has_successor.load(Ordering::Relaxed);
            monitor.publish(detector.observe(&monitor.calls.sample(), threads));
            monitor.is_log_slow.store(detector.is_log_slow(), Ordering::Relaxed);
            true
        };

        if tasks.is_deterministic() {
            tasks.spawn("stall detector", async move {
                while sample(&NoThreads) {
                    tokio::time::sleep(SAMPLE_INTERVAL).await;
                }
            });
        } else {
            std::thread::spawn(move || {
                while sample(&ProcessThreads) {
                    std::thread::sleep(SAMPLE_INTERVAL);
                }
            });
        }
    }

    pub(super) fn publish(&self, stall: Option<Stall>) {
        let has_peers = self.has_peers.load(Ordering::Relaxed);
        let withdraws = stall.is_some() && has_peers && !mutation::is(Mutant::StalledNodeKeepsLeases);
        let previous = std::mem::replace(&mut *self.stall.lock(), stall);
        self.is_withdrawn.store(withdraws, Ordering::Relaxed);

        let limit = self.limit.or(has_peers.then_some(DEFAULT_LIMIT)).filter(|limit| !limit.is_zero());
        if let Some((stall, _)) =
            stall.zip(limit).filter(|(stall, limit)| stall.is_overdue() && stall.duration >= *limit)
        {
            self.failure
                .get_or_init(|| format!("disk stalled: {stall}; check the disk, then restart or replace the node"));
        }

        match (previous, stall) {
            (None, Some(stall)) if withdraws => {
                tracing::error!("disk stalled: {stall}; this node stops serving so that others take over its ranges");
            }
            (None, Some(stall)) => tracing::error!("disk stalled: {stall}"),
            (Some(_), None) => tracing::warn!("the disk stall is over"),
            _ => {}
        }
    }
}
