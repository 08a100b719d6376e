//! Finds cycles among the waits of sessions and jobs, and chooses who ends them.
//!
//! A wait for a holder is *hard*, and a wait behind another waiter for a table is *soft*. A cycle of hard waits needs
//! a victim. Any other cycle ends when a waiter goes to the back of its queue. A wait behind another waiter for a key
//! counts as hard only if its range cannot be told to let it [pass](passer).
//!
//! Invariant (`deterministic_victim`): the choice depends only on the strongly connected component, which is the same
//! for all its members.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{LockReport, Wait, waits_of};

/// The time that the waiters for a table have to learn of a holder's new request, and to let it go first.
const SETTLING_MICROS: i64 = 1_000_000;

/// The cycle whose victim a session is, from its own wait on.
pub(crate) fn deadlock_of(locks: &[LockReport], session: u32) -> Option<Vec<Wait<'_>>> {
    let waits = component(locks, session, Wait::is_hard);
    if victim(&waits)? != session {
        return None;
    }

    // The waits are in breadth-first order, so the first one that leads to a process is on a shortest path.
    let leading_to = |pid: Option<u32>| waits.iter().find(|wait| wait.blocker.backend_pid == pid).copied();
    let back = std::iter::successors(leading_to(Some(session)), |wait| {
        leading_to(wait.waiter.backend_pid).filter(|_| wait.waiter.backend_pid != Some(session))
    });
    let mut cycle = Vec::from_iter(back);
    cycle.reverse();
    Some(cycle)
}

/// The processes whose places in queues close cycles with `process`, in the order in which they should yield.
pub(crate) fn obstructors(locks: &[LockReport], process: u32) -> Vec<u32> {
    let waits = component(locks, process, |_| true);
    let ends = |wait: &Wait<'_>| (wait.waiter.backend_pid, wait.blocker.backend_pid);
    let hard = BTreeSet::from_iter(waits.iter().filter(|wait| wait.is_hard()).map(ends));

    let ahead = waits.iter().filter(|wait| !hard.contains(&ends(wait))).map(|wait| wait.blocker);
    let arrivals = ahead.filter_map(|lock| Some((lock.wait.as_ref()?.since_micros, lock.backend_pid?, &lock.key)));
    let mut arrivals = Vec::from_iter(BTreeSet::from_iter(arrivals));

    // The queue of the latest arrival goes first, from its head, so that its waiters keep their order among themselves.
    let latest = arrivals.last().map(|(_, _, table)| *table);
    arrivals.sort_by_key(|(_, _, table)| Some(*table) != latest);
    arrivals.into_iter().map(|(_, pid, _)| pid).collect()
}

/// Whether `process` is in a cycle with a holder of a table that has only just asked for another mode of it.
pub(crate) fn is_settling(locks: &[LockReport], process: u32) -> bool {
    let is_upgrade = |wanted: &LockReport| {
        locks.iter().any(|held| held.is_granted && held.key == wanted.key && held.backend_pid == wanted.backend_pid)
    };
    let is_new = |wanted: &LockReport| wanted.table.is_some() && wanted.age_micros < SETTLING_MICROS;
    component(locks, process, |_| true).iter().any(|wait| is_new(wait.waiter) && is_upgrade(wait.waiter))
}

/// The longest wait for a key that is in a cycle with `process`, and that no holder blocks.
pub(crate) fn passer(locks: &[LockReport], process: u32) -> Option<&LockReport> {
    let waits = component(locks, process, |_| true);
    let is_blocked = |lock: &LockReport| waits.iter().any(|wait| wait.waiter == lock && wait.blocker.is_granted);

    let waiters = waits.iter().map(|wait| wait.waiter);
    waiters.filter(|lock| lock.table.is_none() && !is_blocked(lock)).max_by_key(|lock| lock.age_micros)
}

/// As in PostgreSQL, the first session whose `deadlock_timeout` ends after the cycle has closed. Only sessions that
/// wait for tables look for such cycles.
fn victim(waits: &[Wait<'_>]) -> Option<u32> {
    let waiters = || waits.iter().map(|wait| wait.waiter).filter(|lock| lock.table.is_some() && !lock.is_job);
    let timed = waiters().map(|lock| lock.wait.as_ref().zip(lock.backend_pid));
    let Some(timed) = timed.collect::<Option<Vec<_>>>() else {
        // A node of cluster version 5 reports no times, and follows this rule.
        return waiters().filter_map(|lock| lock.backend_pid).max();
    };

    // PostgreSQL refuses the second of two conflicting upgrades.
    if waits.iter().all(|wait| wait.waiter.key == waits[0].waiter.key) {
        let ranks =
            timed.iter().map(|(wait, pid)| (Reverse(wait.check_micros - wait.since_micros), wait.since_micros, *pid));
        return ranks.max().map(|(.., pid)| pid);
    }

    let closed_at = timed.iter().map(|(wait, _)| wait.since_micros).max()?;
    let checks = timed.iter().map(|(wait, pid)| (wait.check_micros, *pid));
    checks.filter(|(at, _)| *at >= closed_at).min().map(|(_, pid)| pid)
}

/// The waits among the processes that both reach `start` and are reached from it, in breadth-first order.
fn component<'a>(locks: &'a [LockReport], start: u32, counts: impl Fn(&Wait<'a>) -> bool) -> Vec<Wait<'a>> {
    let mut waits = Vec::new();
    let mut waiters_for = BTreeMap::from([(start, Vec::new())]);
    let mut open = VecDeque::from([start]);
    while let Some(pid) = open.pop_front() {
        for wait in waits_of(locks, pid).filter(&counts) {
            let Some(blocker) = wait.blocker.backend_pid else { continue };
            if !waiters_for.contains_key(&blocker) {
                open.push_back(blocker);
            }
            waiters_for.entry(blocker).or_default().push(pid);
            waits.push(wait);
        }
    }

    // This leaves the processes that do not lead back.
    open.push_back(start);
    while let Some(pid) = open.pop_front() {
        open.extend(waiters_for.remove(&pid).unwrap_or_default());
    }
    waits.retain(|wait| wait.blocker.backend_pid.is_some_and(|pid| !waiters_for.contains_key(&pid)));
    waits
}
