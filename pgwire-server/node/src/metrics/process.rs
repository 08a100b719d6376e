//! Metrics of the process, as the operating system counts them.

use std::mem::MaybeUninit;
use std::sync::atomic::{AtomicU64, Ordering};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// The unit in which Linux counts input and output.
const BLOCK_BYTES: u64 = 512;

#[derive(Default)]
pub(super) struct ProcessMetrics {
    cpu_seconds: Counter<f64, AtomicU64>,
    read_bytes: Counter,
    written_bytes: Counter,
}

impl ProcessMetrics {
    pub fn register(&self, registry: &mut Registry) {
        let cpus: Gauge = Gauge::default();
        cpus.set(std::thread::available_parallelism().map_or(1, usize::from) as i64);
        registry.register("process_cpus", "CPUs that the process may use", cpus);
        registry.register("process_cpu_seconds", "CPU time of the process", self.cpu_seconds.clone());
        for (name, help, counter) in [
            (
                "process_disk_read_bytes",
                "Bytes read from disks, not from the page cache; 0 except on Linux",
                &self.read_bytes,
            ),
            ("process_disk_written_bytes", "Bytes written to files on disks; 0 except on Linux", &self.written_bytes),
        ] {
            registry.register(name, help, counter.clone());
        }
    }

    pub fn read(&self) {
        let mut usage = MaybeUninit::<libc::rusage>::zeroed();
        // SAFETY: the call only writes to the structure, for which zeros are valid too.
        let usage = unsafe {
            libc::getrusage(libc::RUSAGE_SELF, usage.as_mut_ptr());
            usage.assume_init()
        };

        let seconds = [usage.ru_utime, usage.ru_stime].map(|time| time.tv_sec as f64 + time.tv_usec as f64 / 1e6);
        self.cpu_seconds.inner().store((seconds[0] + seconds[1]).to_bits(), Ordering::Relaxed);
        if cfg!(target_os = "linux") {
            self.read_bytes.inner().store(usage.ru_inblock.unsigned_abs() * BLOCK_BYTES, Ordering::Relaxed);
            self.written_bytes.inner().store(usage.ru_oublock.unsigned_abs() * BLOCK_BYTES, Ordering::Relaxed);
        }
    }
}
