//! What processes use, as Linux tells it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

/// A tick is a hundredth of a second wherever Linux runs today.
const TICK: Duration = Duration::from_millis(10);

/// What some processes and all that they have started have used: so far, or for each operation of a load.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Usage {
    /// Processor time in user mode and in the kernel, in microseconds.
    pub processor_us: f64,
    /// The same by the names of the threads that still run.
    pub threads_us: BTreeMap<String, f64>,
    /// Of those threads, whether they waited or were preempted.
    pub context_switches: f64,
    /// Bytes that they caused to be sent to a disk.
    pub bytes_written: f64,
    /// Flushes of all disks of the machine. Syncs that fall together share one.
    pub disk_flushes: f64,
    /// TCP segments that anybody on the machine has sent, clients too.
    pub tcp_segments: f64,
}

impl Usage {
    /// So far. What Linux does not tell counts as nothing.
    pub fn of(roots: &[u32]) -> Usage {
        let (disk_flushes, tcp_segments) = (disk_flushes().unwrap_or(0.0), tcp_segments().unwrap_or(0.0));
        let mut usage = Usage { disk_flushes, tcp_segments, ..Usage::default() };
        for (id, process) in family(roots) {
            usage.processor_us += (process.own + process.of_children).as_micros() as f64;
            usage.bytes_written += field(&format!("/proc/{id}/io"), "write_bytes:");
            for thread in numbers_in(&format!("/proc/{id}/task")).map(|thread| format!("/proc/{id}/task/{thread}")) {
                let Some(Stat { name, own, .. }) = Stat::of(&thread) else { continue };
                *usage.threads_us.entry(name).or_default() += own.as_micros() as f64;
                for kind in ["voluntary_ctxt_switches:", "nonvoluntary_ctxt_switches:"] {
                    usage.context_switches += field(&format!("{thread}/status"), kind);
                }
            }
        }
        usage
    }

    /// What was used since an earlier reading, for each of so many operations.
    pub fn each_since(&self, before: &Usage, operations: u64) -> Usage {
        let each = |now: f64, then: f64| (now - then).max(0.0) / operations.max(1) as f64;
        let of_thread =
            |(name, now): (&String, &f64)| (name.clone(), each(*now, *before.threads_us.get(name).unwrap_or(&0.0)));
        Usage {
            processor_us: each(self.processor_us, before.processor_us),
            threads_us: self.threads_us.iter().map(of_thread).filter(|(_, us)| *us >= 0.5).collect(),
            context_switches: each(self.context_switches, before.context_switches),
            bytes_written: each(self.bytes_written, before.bytes_written),
            disk_flushes: each(self.disk_flushes, before.disk_flushes),
            tcp_segments: each(self.tcp_segments, before.tcp_segments),
        }
    }
}

/// The processor time that a process and all that it has started have used, in user mode and in the kernel, while it runs.
pub fn processor_time(process: u32) -> Option<Duration> {
    family(&[process]).into_values().map(|stat| stat.own + stat.of_children).reduce(|sum, time| sum + time)
}

/// These processes, and all that they have started.
pub fn with_descendants(roots: &[u32]) -> impl Iterator<Item = u32> {
    family(roots).into_keys()
}

/// Of a process or a thread.
#[derive(Clone)]
struct Stat {
    name: String,
    parent: u32,
    own: Duration,
    /// Of those that have ended.
    of_children: Duration,
}

impl Stat {
    fn of(directory: &str) -> Option<Stat> {
        let text = std::fs::read_to_string(format!("{directory}/stat")).ok()?;
        let (name, fields) = text.split_once('(')?.1.rsplit_once(") ")?;
        let field = |at: usize| fields.split(' ').nth(at)?.parse::<u32>().ok();
        let time = |at: usize| Some(TICK * field(at)? + TICK * field(at + 1)?);
        Some(Stat { name: name.to_owned(), parent: field(1)?, own: time(11)?, of_children: time(13)? })
    }
}

/// These processes and their descendants.
fn family(roots: &[u32]) -> BTreeMap<u32, Stat> {
    let all: BTreeMap<_, _> =
        numbers_in("/proc").filter_map(|id| Some((id, Stat::of(&format!("/proc/{id}"))?))).collect();
    let descends =
        |id: u32| std::iter::successors(Some(id), |id| Some(all.get(id)?.parent)).any(|id| roots.contains(&id));
    all.iter().filter(|(id, _)| descends(**id)).map(|(id, stat)| (*id, stat.clone())).collect()
}

fn numbers_in(directory: &str) -> impl Iterator<Item = u32> + use<> {
    let entries = std::fs::read_dir(directory).into_iter().flatten();
    entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
}

fn field(path: &str, name: &str) -> f64 {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap_or(0.0)
}

/// They are counted for whole disks only, not for their partitions.
fn disk_flushes() -> Option<f64> {
    let text = std::fs::read_to_string("/proc/diskstats").ok()?;
    text.lines().map(|line| line.split_whitespace().nth(18)?.parse::<f64>().ok()).sum()
}

fn tcp_segments() -> Option<f64> {
    let text = std::fs::read_to_string("/proc/net/snmp").ok()?;
    let mut lines = text.lines().filter(|line| line.starts_with("Tcp:")).map(str::split_whitespace);
    lines.next()?.zip(lines.next()?).find(|(name, _)| *name == "OutSegs")?.1.parse().ok()
}

/// Resident memory of a process in bytes, while it runs.
pub fn resident_bytes(process: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with("VmRSS:"))?;
    line.split_whitespace().nth(1)?.parse::<u64>().ok().map(|kib| kib * 1024)
}
