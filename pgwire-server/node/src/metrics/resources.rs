//! Metrics of CPU, memory, disk and certificates.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use raft_groups::disk::Dir;

use super::process::ProcessMetrics;
use super::sync_latency::SyncLatency;

type ByteGauge = Gauge<u64, AtomicU64>;

/// Shows how close the node is to running out of something.
#[derive(Default)]
pub struct ResourceMetrics {
    resident: ByteGauge,
    memory_limit: ByteGauge,
    sql_memory: ByteGauge,
    sql_memory_limit: ByteGauge,
    disk_capacity: ByteGauge,
    disk_full: Gauge,
    log_syncs: SyncLatency,
    process: ProcessMetrics,
    expiry: Family<[(&'static str, &'static str); 1], Gauge>,
}

impl ResourceMetrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        for (name, help, gauge) in [
            ("memory_resident_bytes", "Resident memory of the process; 0 except on Linux", &self.resident),
            ("memory_limit_bytes", "Memory that the node is sized for, as by --memory-mib", &self.memory_limit),
            ("sql_memory_bytes", "Memory reserved by statements and sessions", &self.sql_memory),
            ("sql_memory_limit_bytes", "Memory limit for statements and sessions", &self.sql_memory_limit),
            ("disk_capacity_bytes", "Size of the store's file system", &self.disk_capacity),
        ] {
            registry.register(name, help, gauge.clone());
        }
        registry.register(
            "disk_full",
            "1 while writes are refused for lack of disk space, otherwise 0",
            self.disk_full.clone(),
        );
        self.log_syncs.register(registry);
        self.process.register(registry);
        registry.register(
            "certificate_expiry_timestamp_seconds",
            "Unix time at which the first of the loaded certificates in ca.crt or node.crt expires",
            self.expiry.clone(),
        );
    }

    /// Records when the `ca` or `node` certificate expires.
    pub fn set_certificate_expiry(&self, certificate: &'static str, unix_seconds: i64) {
        self.expiry.get_or_create(&[("certificate", certificate)]).set(unix_seconds);
    }

    pub(crate) fn set_memory_limits(&self, total_bytes: usize, sql_bytes: usize) {
        self.memory_limit.set(total_bytes as u64);
        self.sql_memory_limit.set(sql_bytes as u64);
    }

    /// Wraps the directory of the Raft log, to measure its syncs.
    pub(crate) fn time_log_syncs(&self, log: Arc<dyn Dir>) -> Arc<dyn Dir> {
        self.log_syncs.wrap(log)
    }

    pub(super) fn set(&self, sql_memory_bytes: usize, is_disk_full: bool, disk_capacity_bytes: u64) {
        self.process.read();
        self.disk_capacity.set(disk_capacity_bytes);
        self.sql_memory.set(sql_memory_bytes as u64);
        self.disk_full.set(is_disk_full.into());
        if let Some(bytes) = resident_bytes() {
            self.resident.set(bytes);
        }
    }
}

fn resident_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(line.split_whitespace().next()?.parse::<u64>().ok()? * 1024)
}
