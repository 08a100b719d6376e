use super::graph::{deadlock_of, obstructors};
use super::*;
use crate::LockMode::{self, AccessExclusive, AccessShare, RowExclusive, Share};

const HOLDS: bool = true;
const WANTS: bool = false;

/// Of sessions on tables, the oldest first.
fn on_tables(locks: &[(u8, bool, u8, LockMode)]) -> Vec<LockReport> {
    let report = |(&(pid, is_granted, table, mode), age_micros): (&(u8, bool, u8, LockMode), i64)| LockReport {
        is_job: false,
        wait: None,
        key: vec![table],
        table: Some((table.into(), mode)),
        transaction: [pid; 16],
        strength: LockStrength::Exclusive as i32,
        is_granted,
        age_micros,
        backend_pid: Some(pid.into()),
    };
    in_turns(locks.iter().rev().zip(0..).map(report).collect())
}

/// Each victim's cycle, by its waiters.
fn cycles(locks: &[LockReport]) -> Vec<Vec<u32>> {
    let waiters = |cycle: Vec<Wait<'_>>| cycle.iter().filter_map(|wait| wait.waiter.backend_pid).collect();
    let at_tables = locks.iter().filter(|lock| lock.table.is_some() && !lock.is_granted);
    at_tables.filter_map(|lock| deadlock_of(locks, lock.backend_pid?)).map(waiters).collect()
}

#[test]
fn a_cycle_has_one_victim_who_waits_for_a_table_and_is_part_of_it() {
    let held = [1, 2, 3].map(|pid| (pid, HOLDS, pid, Share));
    let wanted = [(1, 2), (2, 3), (3, 1), (4, 2)].map(|(pid, table)| (pid, WANTS, table, RowExclusive));
    let mut locks = on_tables(&[&held[..], &wanted].concat());
    assert_eq!(cycles(&locks), [[3, 1, 2]]);
    locks.iter_mut().filter(|lock| lock.key == [1]).for_each(|lock| lock.table = None);
    assert_eq!(cycles(&locks), [[2, 3, 1]], "the highest now waits for a row");
}

fn request(pid: u32) -> TableLock {
    TableLock { node: 1, incarnation: 1, number: pid.into() }
}

/// Has a session's wait begin at a time, with a `deadlock_timeout` of 10, behind the requests of others.
fn queue(locks: &mut [LockReport], pid: u32, since_micros: i64, behind: &[u32]) {
    for lock in locks.iter_mut().filter(|lock| lock.backend_pid == Some(pid) && !lock.is_granted) {
        let place = QueuePlace {
            version: since_micros.unsigned_abs(),
            request: (!lock.mode().is_weak()).then(|| request(pid)),
            behind: behind.iter().copied().map(request).collect(),
        };
        lock.wait = Some(TableWait { since_micros, check_micros: since_micros + 10, place: Some(place) });
    }
}

#[test]
fn the_victim_is_the_first_to_check_after_the_cycle_closes() {
    let mut locks = on_tables(&[
        (1, HOLDS, 1, Share),
        (2, HOLDS, 2, Share),
        (1, WANTS, 2, RowExclusive),
        (2, WANTS, 1, RowExclusive),
    ]);
    queue(&mut locks, 1, 0, &[]);
    queue(&mut locks, 2, 5, &[]);
    assert_eq!(cycles(&locks), [[1, 2]]);

    queue(&mut locks, 2, 15, &[]);
    assert_eq!(cycles(&locks), [[2, 1]]);
}

#[test]
fn a_cycle_through_a_queue_needs_no_victim() {
    let mut locks = on_tables(&[
        (1, HOLDS, 7, AccessShare),
        (3, HOLDS, 8, AccessExclusive),
        (2, WANTS, 7, AccessExclusive),
        (3, WANTS, 7, AccessShare),
        (1, WANTS, 8, AccessShare),
    ]);
    queue(&mut locks, 2, 0, &[]);
    queue(&mut locks, 3, 1, &[2]);
    queue(&mut locks, 1, 2, &[3]);

    assert_eq!([1, 2, 3].map(|pid| blocking_pids(&locks, pid)), [[3], [1], [2]]);
    assert!(cycles(&locks).is_empty());
    assert_eq!([1, 2, 3].map(|pid| obstructors(&locks, pid)), [[2]; 3]);
}

#[test]
fn a_job_is_never_the_victim() {
    let mut locks = on_tables(&[
        (1, HOLDS, 1, Share),
        (2, HOLDS, 2, Share),
        (1, WANTS, 2, RowExclusive),
        (2, WANTS, 1, RowExclusive),
    ]);
    assert!(deadlock_of(&locks, 1).is_none());

    locks.iter_mut().for_each(|lock| lock.is_job = lock.backend_pid == Some(2));
    assert!(deadlock_of(&locks, 1).is_some());
}
