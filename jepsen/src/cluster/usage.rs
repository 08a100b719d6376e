//! What processes use, as Linux tells it.

use std::collections::BTreeMap;
use std::time::Duration;

/// The processor time that a process and all that it has started have used, in user mode and in the kernel, while it runs.
pub fn processor_time(process: u32) -> Option<Duration> {
    let ids = std::fs::read_dir("/proc").ok()?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let all: BTreeMap<u32, (u32, u64)> = ids.filter_map(|id| Some((id, parent_and_ticks(id)?))).collect();
    let descends = |id: u32| std::iter::successors(Some(id), |id| Some(all.get(id)?.0)).any(|id| id == process);
    let ticks: u64 = all.iter().filter(|(id, _)| descends(**id)).map(|(_, (_, ticks))| ticks).sum();
    // A tick is a hundredth of a second wherever Linux runs today.
    all.contains_key(&process).then(|| Duration::from_millis(10 * ticks))
}

/// The ticks are its own, and those of its children that have ended.
fn parent_and_ticks(process: u32) -> Option<(u32, u64)> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    let parent = fields.nth(1)?.parse().ok()?;
    Some((parent, fields.skip(9).take(4).map(|ticks| ticks.parse::<u64>().ok()).sum::<Option<u64>>()?))
}

/// Resident memory of a process in bytes, while it runs.
pub fn resident_bytes(process: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with("VmRSS:"))?;
    line.split_whitespace().nth(1)?.parse::<u64>().ok().map(|kib| kib * 1024)
}
