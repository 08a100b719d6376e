use super::*;
use crate::LockMode::{self, AccessExclusive, AccessShare, RowExclusive, Share};

const HOLDS: bool = true;
const WANTS: bool = false;

/// Of sessions on tables, the oldest first.
fn on_tables(locks: &[(u8, bool, u8, LockMode)]) -> Vec<LockReport> {
    let report = |(&(pid, is_granted, table, mode), age_micros): (&(u8, bool, u8, LockMode), i64)| LockReport {
        is_job: false,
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

#[test]
fn a_holder_passes_the_one_who_waits_for_him() {
    let locks = on_tables(&[
        (1, HOLDS, 7, AccessShare),
        (2, HOLDS, 7, RowExclusive),
        (3, WANTS, 7, AccessExclusive),
        (1, WANTS, 7, Share),
        (4, WANTS, 7, AccessShare),
    ]);
    assert_eq!([1, 2, 3, 4].map(|pid| blocking_pids(&locks, pid)), [vec![2], vec![], vec![1, 2], vec![3]]);
    assert!(cycles(&locks).is_empty());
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
