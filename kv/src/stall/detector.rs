//! Decides from samples of the calls in flight whether storage has stalled.
//!
//! It counts samples instead of reading a clock, so time during which the process was stopped does not count. Neither
//! does a sample in which the calling thread computes or waits for a CPU. Any I/O on a call's behalf restarts its count.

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

/// A call that is overdue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stall {
    pub operation: Operation,
    pub duration: Duration,
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} has made no progress for {} s", self.operation.description(), self.duration.as_secs())
    }
}

#[derive(Clone, Copy, Default)]
struct Wait {
    duration: Duration,
    /// Unknown until the call's second sample: most calls never have one.
    io_bytes: Option<u64>,
}

#[derive(Default)]
pub(super) struct Detector {
    waits: BTreeMap<Call, Wait>,
    stall: Option<Stall>,
    healthy_samples: u32,
}

impl Detector {
    /// Takes the next sample, and returns the current stall.
    pub fn observe(&mut self, calls: &[Call], threads: &dyn ThreadActivity) -> Option<Stall> {
        let previous = std::mem::take(&mut self.waits);
        let lasting: Vec<Call> = calls.iter().copied().filter(|call| previous.contains_key(call)).collect();
        for call in calls {
            let wait = previous.get(call).map(|wait| wait.extended(call, &lasting, threads));
            self.waits.insert(*call, wait.unwrap_or_default());
        }

        let waits = self.waits.iter().map(|(call, wait)| Stall { operation: call.operation, duration: wait.duration });
        let overdue = waits.filter(|stall| stall.duration >= stall.operation.threshold());
        let longest = overdue.max_by_key(|stall| stall.duration);

        self.healthy_samples = if longest.is_some() { 0 } else { self.healthy_samples.saturating_add(1) };
        self.stall = longest.or(self.stall.filter(|_| self.healthy_samples < RECOVERY_SAMPLES));
        self.stall
    }
}

impl Wait {
    /// The wait one sample later. `lasting` has the calls that are in both samples.
    fn extended(self, call: &Call, lasting: &[Call], threads: &dyn ThreadActivity) -> Wait {
        let modifies_engine = call.operation.modifies_engine();
        let background = if modifies_engine { threads.background_io_bytes() } else { 0 };
        let io_bytes = threads.io_bytes(call.thread) + background;

        let mut awaited =
            lasting.iter().filter(|other| *other == call || (modifies_engine && other.operation.modifies_engine()));
        let duration = if self.io_bytes.is_some_and(|before| before != io_bytes) {
            Duration::ZERO
        } else if awaited.any(|other| threads.is_runnable(other.thread)) {
            self.duration
        } else {
            self.duration + SAMPLE_INTERVAL
        };
        Wait { duration, io_bytes: Some(io_bytes) }
    }
}
