//! The metrics of background jobs.

use std::sync::atomic::{AtomicU64, Ordering};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use sql::jobs::JobCounts;

#[derive(Default)]
pub(super) struct JobMetrics {
    running: Gauge<u64, AtomicU64>,
    paused: Gauge<u64, AtomicU64>,
    retries: Counter,
    succeeded: Counter,
    failed: Counter,
    canceled: Counter,
}

impl JobMetrics {
    pub fn register(&self, registry: &mut Registry) {
        registry.register("jobs_running", "Jobs running or reverting on this node", self.running.clone());
        registry.register("jobs_paused", "Paused jobs in the cluster", self.paused.clone());
        registry.register(
            "jobs_retries",
            "Job attempts on this node that were retried after an error",
            self.retries.clone(),
        );
        registry.register("jobs_succeeded", "Jobs that succeeded on this node", self.succeeded.clone());
        registry.register("jobs_failed", "Jobs that this node reverted after an error", self.failed.clone());
        registry.register("jobs_canceled", "Jobs that this node reverted on request", self.canceled.clone());
    }

    pub fn set(&self, counts: JobCounts) {
        self.running.set(counts.running);
        self.paused.set(counts.paused);
        self.retries.inner().store(counts.retries, Ordering::Relaxed);
        self.succeeded.inner().store(counts.succeeded, Ordering::Relaxed);
        self.failed.inner().store(counts.failed, Ordering::Relaxed);
        self.canceled.inner().store(counts.canceled, Ordering::Relaxed);
    }
}
