//! Measures a process through Linux's `/proc`.

use std::time::Duration;

/// A process ID. The measurements of a process that has ended are zero.
#[derive(Clone, Copy)]
pub struct Process(pub u32);

impl Process {
    /// CPU time in user and kernel mode, without that of child processes.
    pub fn cpu_time(self) -> Duration {
        const TICK: Duration = Duration::from_millis(10);
        let stat = self.read("stat");
        let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
        TICK * fields.skip(11).take(2).filter_map(|ticks| ticks.parse::<u32>().ok()).sum::<u32>()
    }

    /// Lowers the peak to the current resident size, and returns it.
    pub fn reset_peak_mib(self) -> std::io::Result<u64> {
        std::fs::write(format!("/proc/{}/clear_refs", self.0), "5").map(|()| self.peak_mib())
    }

    /// The peak resident size.
    pub fn peak_mib(self) -> u64 {
        let status = self.read("status");
        let kib = status.split_once("VmHWM:").and_then(|(_, rest)| rest.split_whitespace().next()?.parse::<u64>().ok());
        kib.unwrap_or(0) >> 10
    }

    /// Whether a thread that executes statements is running or waiting for a CPU.
    pub fn is_computing(self) -> bool {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.0)).into_iter().flatten().flatten();
        let mut stats = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("stat")).ok());
        stats.any(|stat| stat.contains("(meridian-query) R") || stat.contains("(meridian-sql) R"))
    }

    fn read(self, file: &str) -> String {
        std::fs::read_to_string(format!("/proc/{}/{file}", self.0)).unwrap_or_default()
    }
}
