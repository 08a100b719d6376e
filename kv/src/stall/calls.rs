//! The storage calls that a node's threads are in.
//!
//! Every step of a cursor is recorded, so recording reads no clock and writes only to a slot of the calling thread.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::time::Duration;

use parking_lot::Mutex;
use thread_local::ThreadLocal;

use super::threads::{self, ThreadId};

/// A kind of storage call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Operation {
    Log,
    Ceiling,
    EngineRead,
    EngineWrite,
    EngineMaintenance,
    FileMaintenance,
}

impl Operation {
    /// In the order of their discriminants.
    const ALL: [Operation; 6] = [
        Operation::Log,
        Operation::Ceiling,
        Operation::EngineRead,
        Operation::EngineWrite,
        Operation::EngineMaintenance,
        Operation::FileMaintenance,
    ];

    /// How long a call may make no progress. Failover takes up to six seconds more, and must end within ten.
    pub(super) fn threshold(self) -> Duration {
        Duration::from_secs(match self {
            Operation::Log | Operation::Ceiling | Operation::EngineRead | Operation::EngineWrite => 3,
            // These sync many megabytes at once, and requests do not normally wait for them.
            Operation::EngineMaintenance | Operation::FileMaintenance => 20,
        })
    }

    /// Whether the call may wait for other such calls, for flushes and for compactions.
    pub(super) fn modifies_engine(self) -> bool {
        matches!(self, Operation::EngineWrite | Operation::EngineMaintenance)
    }

    pub(super) fn description(self) -> &'static str {
        match self {
            Operation::Log => "I/O on the Raft log",
            Operation::Ceiling => "a write of the clock ceiling",
            Operation::EngineRead => "a storage engine read",
            Operation::EngineWrite => "a storage engine write",
            Operation::EngineMaintenance => "a storage engine sync or flush",
            Operation::FileMaintenance => "a file operation in the data directory",
        }
    }
}

/// One call in flight. It compares equal in successive samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Call {
    pub operation: Operation,
    pub thread: ThreadId,
    pub sequence: u64,
}

/// The low bits of a slot's state: 0 between calls, otherwise the operation plus one. The other bits count calls.
const OPERATION_MASK: u64 = 0b111;

/// Aligned so that threads share no cache line.
#[derive(Default)]
#[repr(align(128))]
struct Slot {
    state: AtomicU64,
    thread: AtomicU32,
}

impl Slot {
    /// Only the slot's own thread calls this. Returns the previous operation bits.
    fn advance(&self, operation_bits: u64) -> u64 {
        let state = self.state.load(Relaxed);
        self.state.store((state | OPERATION_MASK) + 1 + operation_bits, Relaxed);
        state & OPERATION_MASK
    }

    fn call(&self) -> Option<Call> {
        let state = self.state.load(Relaxed);
        let operation = Operation::ALL[(state & OPERATION_MASK).checked_sub(1)? as usize];
        Some(Call { operation, thread: self.thread.load(Relaxed), sequence: state })
    }
}

/// Ends a call, even one that panics, and resumes the call that it was nested in.
struct CallGuard<'a> {
    slot: &'a Slot,
    outer_bits: u64,
}

impl Drop for CallGuard<'_> {
    fn drop(&mut self) {
        self.slot.advance(self.outer_bits);
    }
}

/// Simulated calls of one kind, which wait by polling.
#[derive(Default)]
struct Polled {
    completed: u64,
    has_waited: bool,
}

/// The calls in flight.
#[derive(Default)]
pub(super) struct Calls {
    slots: ThreadLocal<Slot>,
    polled: Mutex<BTreeMap<Operation, Polled>>,
}

impl Calls {
    /// Runs a call that may block.
    pub fn track<T>(&self, operation: Operation, call: impl FnOnce() -> T) -> T {
        let slot = self.slots.get_or_default();
        // A new thread can inherit the slot of one that has ended.
        slot.thread.store(threads::current(), Relaxed);
        let _guard = CallGuard { slot, outer_bits: slot.advance(operation as u64 + 1) };
        call()
    }

    /// Records that a simulated call still waits, or goes ahead. It must poll at least once between two samples.
    pub fn record_poll(&self, operation: Operation, is_waiting: bool) {
        let mut all = self.polled.lock();
        let polled = all.entry(operation).or_default();
        polled.has_waited = is_waiting;
        polled.completed += u64::from(!is_waiting);
    }

    /// Whether some thread is in a call of this kind.
    pub fn is_in_flight(&self, operation: Operation) -> bool {
        self.slots.iter().filter_map(Slot::call).any(|call| call.operation == operation)
    }

    /// The calls in flight now.
    pub fn sample(&self) -> Vec<Call> {
        let mut calls: Vec<Call> = self.slots.iter().filter_map(Slot::call).collect();
        for (operation, polled) in self.polled.lock().iter_mut() {
            if std::mem::take(&mut polled.has_waited) {
                calls.push(Call { operation: *operation, thread: 0, sequence: polled.completed });
            }
        }
        calls
    }
}
