use std::cell::Cell;

use super::*;
use crate::stall::calls::Calls;
use crate::stall::threads::{NoThreads, ThreadId};

/// Thread 1 is always runnable, thread 3 waits for the disk, and compactions always advance if there is a counter for them.
struct Busy(Option<Cell<u64>>);

impl ThreadActivity for Busy {
    fn is_runnable(&self, thread: ThreadId) -> bool {
        thread == 1
    }

    fn is_engine_in_disk_io(&self, thread: ThreadId) -> bool {
        thread == 3
    }

    fn background_io_bytes(&self) -> u64 {
        self.0.as_ref().map_or(0, |bytes| bytes.replace(bytes.get() + 1))
    }
}

/// The operation that is reported when these calls last for a minute.
fn stalled(calls: &[(Operation, ThreadId)], threads: &dyn ThreadActivity) -> Option<Operation> {
    let calls: Vec<Call> = calls.iter().map(|&(operation, thread)| Call { operation, thread, sequence: 0 }).collect();
    let mut detector = Detector::default();
    (0..240).find_map(|_| detector.observe(&calls, threads)).map(|stall| stall.operation)
}

#[test]
fn a_stall_begins_at_the_threshold_and_ends_after_the_call() {
    let calls = Calls::default();
    let mut detector = Detector::default();
    let mut is_stalled = || detector.observe(&calls.sample(), &NoThreads).is_some();

    assert_eq!(calls.track(Operation::Log, || (0..99).position(|_| is_stalled())), Some(12));
    assert_eq!((0..99).position(|_| !is_stalled()), Some(3));
}

#[test]
fn consecutive_slow_calls_are_no_stall() {
    let calls = Calls::default();
    let mut detector = Detector::default();
    for _ in 0..20 {
        calls.track(Operation::Log, || {
            assert_eq!((0..3).find_map(|_| detector.observe(&calls.sample(), &NoThreads)), None);
        });
    }
}

#[test]
fn a_nested_call_resumes_the_outer_one() {
    let calls = Calls::default();
    calls.track(Operation::EngineWrite, || {
        calls.track(Operation::EngineRead, || assert_eq!(calls.sample()[0].operation, Operation::EngineRead));
        assert_eq!(calls.sample()[0].operation, Operation::EngineWrite);
    });
    assert!(calls.sample().is_empty());
}

#[test]
fn waiting_for_a_cpu_is_no_stall() {
    use Operation::{EngineRead, EngineWrite};
    assert_eq!(stalled(&[(EngineRead, 1)], &Busy(None)), None);
    assert_eq!(stalled(&[(EngineWrite, 1), (EngineWrite, 2)], &Busy(None)), None);
    assert_eq!(stalled(&[(EngineRead, 1), (EngineWrite, 2)], &Busy(None)), Some(EngineWrite));
}

#[test]
fn compactions_excuse_only_engine_writes() {
    let threads = Busy(Some(Cell::new(0)));
    assert_eq!(stalled(&[(Operation::EngineWrite, 2)], &threads), None);
    assert_eq!(stalled(&[(Operation::Log, 2)], &threads), Some(Operation::Log));
}

#[test]
fn a_run_of_very_slow_syncs_stalls_only_a_leader_with_a_successor() {
    for has_successor in [false, true] {
        let calls = Calls::default();
        let mut detector = Detector { has_successor, ..Detector::default() };
        let mut sync =
            || calls.track(Operation::Log, || (0..5).any(|_| detector.observe(&calls.sample(), &NoThreads).is_some()));
        assert_eq!([sync(), sync(), sync()], [false, false, has_successor]);
    }
}

#[test]
fn a_write_behind_a_large_sync_has_the_threshold_of_maintenance() {
    use Operation::{EngineMaintenance, EngineWrite, Log};
    assert_eq!(stalled(&[(EngineWrite, 2), (EngineWrite, 3)], &Busy(None)), Some(EngineMaintenance));
    assert_eq!(stalled(&[(Log, 3)], &Busy(None)), Some(Log));
}

#[test]
fn a_slow_leader_stays_away_once_a_minute() {
    let mut detector = Detector { has_successor: true, ..Detector::default() };
    let samples = (0..240).map(|sample| Call { operation: Operation::Log, thread: 0, sequence: sample / 5 });
    assert_eq!(samples.filter_map(|call| detector.observe(&[call], &NoThreads)).count(), 16);
}
