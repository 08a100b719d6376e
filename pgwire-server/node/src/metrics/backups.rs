//! The metrics of backups.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use sql::BackupHealth;

#[derive(Default)]
pub(super) struct BackupMetrics {
    age_seconds: OptionalGauge,
    failing_schedules: Gauge<u64, AtomicU64>,
    proven_age_seconds: DatabaseGauge,
}

/// A gauge with a sample for each database. All are replaced at once, so that no scrape misses one.
#[derive(Clone, Debug, Default)]
struct DatabaseGauge(Arc<Mutex<Vec<(String, f64)>>>);

/// A gauge that has no sample while its value is unknown.
#[derive(Clone, Debug, Default)]
struct OptionalGauge(Arc<Mutex<Option<f64>>>);

impl BackupMetrics {
    pub fn register(&self, registry: &mut Registry) {
        registry.register(
            "backup_age_seconds",
            "Age of the cluster's newest successful backup; absent until there is one",
            self.age_seconds.clone(),
        );
        registry.register(
            "backup_schedules_failing",
            "Backup schedules whose latest run failed, or whose next is an hour late",
            self.failing_schedules.clone(),
        );
        registry.register(
            "backup_proven_age_seconds",
            "Age of a database's newest backup that passed a trial restore; infinite if there is none",
            self.proven_age_seconds.clone(),
        );
    }

    pub fn set(&self, health: BackupHealth) {
        *self.age_seconds.0.lock() = health.age.map(|age| age.as_secs_f64());
        self.failing_schedules.set(health.failing_schedules);

        let ages = health.proven_ages.into_iter();
        *self.proven_age_seconds.0.lock() =
            ages.map(|(name, age)| (name, age.map_or(f64::INFINITY, |age| age.as_secs_f64()))).collect();
    }
}

impl EncodeMetric for DatabaseGauge {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> std::fmt::Result {
        for (name, value) in self.0.lock().iter() {
            encoder.encode_family(&[("database", name.as_str())])?.encode_gauge(value)?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }
}

impl EncodeMetric for OptionalGauge {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> std::fmt::Result {
        self.0.lock().map_or(Ok(()), |value| encoder.encode_gauge(&value))
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }
}
