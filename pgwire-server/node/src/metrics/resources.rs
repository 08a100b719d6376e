//! Metrics of memory, disk and certificates.

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use clock::Tasks;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use raft_groups::disk::Dir;

use super::sync_latency::SyncLatency;

/// How often the size of the volume is read. It can be resized while the node runs.
const CAPACITY_INTERVAL: Duration = Duration::from_secs(10);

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

    /// Reads the size of the volume in the background, so that a hung disk cannot block a scrape.
    pub(crate) fn watch_disk(&self, data: PathBuf, tasks: &Tasks) {
        let (gauge, pool) = (self.disk_capacity.clone(), tasks.clone());
        drop(tasks.spawn("disk capacity", async move {
            loop {
                let data = data.clone();
                if let Some(bytes) = pool.blocking(move || capacity_bytes(&data)).await {
                    gauge.set(bytes);
                }
                tokio::time::sleep(CAPACITY_INTERVAL).await;
            }
        }));
    }

    pub(super) fn set(&self, sql_memory_bytes: usize, is_disk_full: bool) {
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

#[allow(clippy::unnecessary_cast, reason = "the fields' types differ between platforms")]
fn capacity_bytes(path: &Path) -> Option<u64> {
    let path = CString::new(path.as_os_str().as_bytes()).ok()?;
    // SAFETY: all-zero bytes are a valid value of this plain C struct.
    let mut volume: libc::statvfs = unsafe { std::mem::zeroed() };
    // SAFETY: the path ends with a zero byte, and both pointers outlive the call.
    let status = unsafe { libc::statvfs(path.as_ptr(), &raw mut volume) };
    (status == 0).then(|| (volume.f_blocks as u64).saturating_mul(volume.f_frsize as u64))
}
