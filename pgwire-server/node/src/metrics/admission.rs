//! Metrics of admission control, at the gateway and at the leaseholder.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kv::admission::AdmissionCounts;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

type Seconds = Counter<f64, AtomicU64>;

/// See the module.
#[derive(Default)]
pub(crate) struct AdmissionMetrics {
    scheduler_delay: Gauge<f64, AtomicU64>,
    sql_waiting: Gauge,
    sql_queued: Counter,
    sql_refused: Counter,
    sql_wait: Seconds,
    kv_queued: Counter,
    kv_refused: Counter,
    paced: Seconds,
    paused: Seconds,
}

impl AdmissionMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("admission");
        registry.register(
            "scheduler_delay_seconds",
            "Recent average time that a runnable task waits for a CPU",
            self.scheduler_delay.clone(),
        );
        registry.register("sql_waiting", "Transactions waiting to start", self.sql_waiting.clone());

        for (name, help, counter) in [
            ("sql_queued", "Transactions that started after waiting", &self.sql_queued),
            ("sql_refused", "Transactions refused after admission.max_wait", &self.sql_refused),
            ("kv_queued", "Batches from other nodes that were served after waiting", &self.kv_queued),
            ("kv_refused", "Batches from other nodes that were refused because of overload", &self.kv_refused),
        ] {
            registry.register(name, help, counter.clone());
        }
        for (name, help, seconds) in [
            ("sql_wait_seconds", "Time that transactions waited to start or be refused", &self.sql_wait),
            ("bulk_wait_seconds", "Time that bulk writes waited for replicas or the storage engine", &self.paced),
            (
                "background_pause_seconds",
                "Time that bulk and background work paused for short statements",
                &self.paused,
            ),
        ] {
            registry.register(name, help, seconds.clone());
        }
    }

    /// A transaction has left the gateway's queue.
    pub fn waited(&self, wait: Duration, is_admitted: bool) {
        let outcome = if is_admitted { &self.sql_queued } else { &self.sql_refused };
        outcome.inc();
        self.sql_wait.inc_by(wait.as_secs_f64());
    }

    /// Records the length of the gateway's queue.
    pub fn set_waiting(&self, transactions: usize) {
        self.sql_waiting.set(transactions as i64);
    }

    /// Copies the store's counts.
    pub(super) fn set(&self, counts: AdmissionCounts) {
        self.scheduler_delay.set(counts.scheduler_delay.as_secs_f64());
        self.kv_queued.inner().store(counts.queued, Ordering::Relaxed);
        self.kv_refused.inner().store(counts.refused, Ordering::Relaxed);
        self.paced.inner().store(counts.paced.as_secs_f64().to_bits(), Ordering::Relaxed);
        self.paused.inner().store(counts.paused.as_secs_f64().to_bits(), Ordering::Relaxed);
    }
}
