//! Decides from samples of the calls in flight whether storage has stalled.
//!
//! It counts samples instead of reading a clock, so time during which the process was stopped does not count. Neither
//! does a sample in which the calling thread computes or waits for a CPU. Any I/O on a call's behalf restarts its count.
//!
//! A leader also stalls when successive log syncs each take about half a lease's duration: its leases expire about as fast
//! as it renews them. That rule applies only while the other nodes can do without it, and at most once a minute,
//! since their disks may be just as slow.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use super::calls::{Call, Operation};
use super::threads::ThreadActivity;

/// The time between two samples.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);

/// A stall ends after this many samples without an overdue call.
const RECOVERY_SAMPLES: u32 = 4;

/// A log call of this duration is slow.
const SLOW_LOG_CALL: Duration = Duration::from_millis(750);

/// How many samples a slow leader stays away: enough for an election.
const SLOW_LOG_SAMPLES: u32 = 16;

/// How many samples pass before it does that again.
const COOL_DOWN_SAMPLES: u32 = 240;

/// A call that is overdue, or the latest of a long run of slow ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stall {
    pub operation: Operation,
    pub duration: Duration,
}

impl Stall {
    pub fn is_overdue(&self) -> bool {
        self.duration >= self.operation.threshold()
    }

    fn is_slow_log_call(&self) -> bool {
        self.operation == Operation::Log && self.duration >= SLOW_LOG_CALL
    }
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.is_overdue() {
            return write!(f, "{} is too slow to keep leases", self.operation.description());
        }
        write!(f, "{} has made no progress for {} s", self.operation.description(), self.duration.as_secs())
    }
}

#[derive(Clone, Copy, Default)]
struct Wait {
    duration: Duration,
    /// Unknown until the call's second sample: most calls never have one.
    io_bytes: Option<u64>,
    /// The part of `duration` for which an engine call waited for the disk. A large sync shows no progress, so that time
    /// counts as maintenance. If the disk itself hangs, the log and the ceiling notice first.
    syncing: Duration,
}

#[derive(Default)]
pub(super) struct Detector {
    waits: BTreeMap<Call, Wait>,
    stall: Option<Stall>,
    /// Samples until the stall ends.
    recovery_samples: u32,
    /// Samples until a slow log can be a stall again.
    cool_down_samples: u32,
    /// The total duration of the slow log calls that have completed back to back.
    slow_log_time: Duration,
    /// Whether the node leads a range that another node could lead. Needed only while [`Detector::is_log_slow`].
    pub has_successor: bool,
}

impl Detector {
    /// Whether the log is busy, and its last call was slow.
    pub fn is_log_slow(&self) -> bool {
        !self.slow_log_time.is_zero()
    }

    /// Takes the next sample, and returns the current stall.
    pub fn observe(&mut self, calls: &[Call], threads: &dyn ThreadActivity) -> Option<Stall> {
        let previous = std::mem::take(&mut self.waits);
        let lasting: Vec<Call> = calls.iter().copied().filter(|call| previous.contains_key(call)).collect();
        for call in calls {
            let wait = previous.get(call).map(|wait| wait.extended(call, &lasting, threads));
            self.waits.insert(*call, wait.unwrap_or_default());
        }

        let as_stall = |(call, wait): (&Call, &Wait)| wait.to_stall(call.operation);
        let completed = previous.iter().filter(|(call, _)| !self.waits.contains_key(*call)).map(as_stall);
        let completed = completed.filter(|call| call.operation == Operation::Log).max_by_key(|call| call.duration);
        let is_log_busy = calls.iter().any(|call| call.operation == Operation::Log);
        self.slow_log_time = match completed {
            Some(call) if call.is_slow_log_call() => self.slow_log_time + call.duration,
            None if is_log_busy => self.slow_log_time,
            _ => Duration::ZERO,
        };

        let counts = |stall: &Stall| {
            let is_long_run =
                stall.is_slow_log_call() && self.slow_log_time + stall.duration >= Operation::Log.threshold();
            stall.is_overdue() || (self.has_successor && is_long_run && self.cool_down_samples == 0)
        };
        let longest = self.waits.iter().map(as_stall).filter(counts).max_by_key(|stall| stall.duration);

        let is_slow_leader = longest.is_some_and(|stall| !stall.is_overdue());
        self.cool_down_samples =
            if is_slow_leader { COOL_DOWN_SAMPLES } else { self.cool_down_samples.saturating_sub(1) };
        let hold = longest.map_or(0, |stall| if stall.is_overdue() { RECOVERY_SAMPLES } else { SLOW_LOG_SAMPLES });
        self.recovery_samples = self.recovery_samples.saturating_sub(1).max(hold);
        self.stall = longest.or(self.stall.filter(|_| self.recovery_samples > 0));
        self.stall
    }
}

impl Wait {
    fn to_stall(self, operation: Operation) -> Stall {
        let is_excused = !self.syncing.is_zero() && self.duration < self.syncing + operation.threshold();
        Stall { operation: if is_excused { Operation::EngineMaintenance } else { operation }, duration: self.duration }
    }

    /// The wait one sample later. `lasting` has the calls that are in both samples.
    fn extended(self, call: &Call, lasting: &[Call], threads: &dyn ThreadActivity) -> Wait {
        let modifies_engine = call.operation.modifies_engine();
        let background = if modifies_engine { threads.background_io_bytes() } else { 0 };
        let io_bytes = threads.io_bytes(call.thread) + background;

        let mut awaited =
            lasting.iter().filter(|other| *other == call || (modifies_engine && other.operation.modifies_engine()));
        let mut next = Wait { io_bytes: Some(io_bytes), ..self };
        if self.io_bytes.is_some_and(|before| before != io_bytes) {
            next.duration = Duration::ZERO;
            next.syncing = Duration::ZERO;
        } else if !awaited.clone().any(|other| threads.is_runnable(other.thread)) {
            next.duration += SAMPLE_INTERVAL;
            if modifies_engine && awaited.any(|other| threads.is_engine_in_disk_io(other.thread)) {
                next.syncing += SAMPLE_INTERVAL;
            }
        }
        next
    }
}
