//! The figures that are charted for each node.

use super::scrape::Scrape;

/// How a figure follows from metrics.
enum Source {
    Gauge(&'static str),
    /// A counter's increase per second.
    Rate(&'static str),
    /// The mean of a histogram's new observations.
    Mean(&'static str),
    /// One minus the ratio of two gauges.
    Used {
        free: &'static str,
        capacity: &'static str,
    },
}

/// Reports and saved histories list the values in this order, so entries may only be appended.
const VITALS: [(&str, Source); 15] = [
    ("cpu", Source::Rate("process_cpu_seconds_total")),
    ("scheduler_delay", Source::Gauge("admission_scheduler_delay_seconds")),
    ("memory", Source::Gauge("memory_resident_bytes")),
    ("statements", Source::Rate("sql_statements_total")),
    ("statement_latency", Source::Mean("sql_statement_seconds")),
    ("requests", Source::Gauge("requests_per_second")),
    ("leases", Source::Gauge("leases")),
    ("sync_latency", Source::Mean("raft_log_sync_seconds")),
    ("disk_reads", Source::Rate("process_disk_read_bytes_total")),
    ("disk_writes", Source::Rate("process_disk_written_bytes_total")),
    ("disk_used", Source::Used { free: "disk_free_bytes", capacity: "disk_capacity_bytes" }),
    ("engine_bytes", Source::Gauge("engine_disk_bytes")),
    ("level0_runs", Source::Gauge("engine_level0_runs")),
    ("pending_compaction", Source::Gauge("engine_pending_compaction_bytes")),
    ("admission_queue", Source::Gauge("admission_sql_waiting")),
];

pub(super) fn names() -> impl Iterator<Item = &'static str> {
    VITALS.iter().map(|(name, _)| *name)
}

/// The values between two scrapes. NaN where there is none.
pub(super) fn measure(earlier: &Scrape, later: &Scrape) -> Vec<f32> {
    let gauge = |name: &str| later.gauges.get(name).copied().unwrap_or(f64::NAN);
    let increase = |name: &str| later.counter(name) - earlier.counter(name);
    let value = |source: &Source| match *source {
        Source::Gauge(name) => gauge(name),
        Source::Rate(name) => increase(name) / later.seconds_since(earlier),
        Source::Mean(name) => increase(&format!("{name}_sum")) / increase(&format!("{name}_count")),
        Source::Used { free, capacity } => 1.0 - gauge(free) / gauge(capacity),
    };
    VITALS.iter().map(|(_, source)| value(source) as f32).collect()
}

/// The mean of each figure over the samples that have it.
pub(super) fn means(samples: &[&[f32]]) -> Vec<f32> {
    let mean = |position: usize| {
        let values = samples.iter().filter_map(|sample| sample.get(position)).filter(|value| value.is_finite());
        values.clone().sum::<f32>() / values.count() as f32
    };
    (0..VITALS.len()).map(mean).collect()
}
