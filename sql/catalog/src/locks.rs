//! The locks on keys and tables as users see them: who holds what, and who waits for whom.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use txn::{LockStrength, TxnId};

use crate::{AdvisoryKey, LockMode, TableUse};

/// A lock that is held or waited for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockReport {
    /// On what. For a whole table, what its keys begin with.
    #[serde(rename = "key")]
    pub key: Vec<u8>,
    /// The table and the mode, if it is on a whole table.
    #[serde(rename = "table", default)]
    pub table: Option<TableUse>,
    /// By which transaction, as [`TxnId::to_bytes`] gives it.
    #[serde(rename = "transaction")]
    pub transaction: [u8; 16],
    /// A [`LockStrength`], if it is on a key.
    #[serde(rename = "strength")]
    pub strength: i32,
    /// It is held, not waited for.
    #[serde(rename = "is_granted")]
    pub is_granted: bool,
    /// For how long its node has known of it.
    #[serde(rename = "age_micros")]
    pub age_micros: i64,
    /// The session of the transaction, once that is looked for, and if it is found.
    #[serde(rename = "backend_pid")]
    pub backend_pid: Option<u32>,
    /// It belongs to a job, which is never the victim of a deadlock.
    #[serde(rename = "is_job", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_job: bool,
}

/// The locks at the leaseholders of one node, and those that its sessions have on tables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeLocks {
    /// Those of one key together: its holders, then those who wait, in the order of their turns.
    #[serde(rename = "locks")]
    pub locks: Vec<LockReport>,
    /// There may be more, for which nobody waits.
    #[serde(rename = "is_cut")]
    pub is_cut: bool,
    /// Those on whole tables, in no order.
    #[serde(rename = "tables", default)]
    pub tables: Vec<LockReport>,
}

impl LockReport {
    /// How strongly; `None` for a read that waits for a write to be decided.
    pub fn strength(&self) -> LockStrength {
        LockStrength::try_from(self.strength).unwrap_or(LockStrength::Exclusive)
    }

    /// The mode that PostgreSQL shows for a lock on a table, for an advisory one, or for one who waits for a row.
    pub fn mode(&self) -> LockMode {
        let is_advisory = AdvisoryKey::decode(&self.key).is_some();
        match self.strength() {
            _ if let Some((_, mode)) = self.table => mode,
            LockStrength::Share if is_advisory => LockMode::Share,
            _ if is_advisory => LockMode::Exclusive,
            LockStrength::None | LockStrength::KeyShare => LockMode::AccessShare,
            LockStrength::Share => LockMode::RowShare,
            LockStrength::NoKeyUpdate => LockMode::Exclusive,
            LockStrength::Exclusive => LockMode::AccessExclusive,
        }
    }

    /// The transaction, as `SHOW TRANSACTIONS` names it.
    pub fn transaction_id(&self) -> String {
        TxnId::from_bytes(self.transaction).to_string()
    }

    /// Whether it is a request for a table that may be queued ahead of another, whatever their ages.
    fn may_precede(&self, other: &LockReport) -> bool {
        self.table.is_some_and(|(_, mode)| !mode.is_weak()) && !self.is_granted && !self.is_job && self.blocks(other)
    }

    /// Whether it is in the way of a later one on the same key.
    fn blocks(&self, later: &LockReport) -> bool {
        if let (Some((_, own)), Some((_, wanted))) = (self.table, later.table) {
            return own.conflicts_with(wanted) && !later.is_granted && later.backend_pid != self.backend_pid;
        }
        let conflicts = match later.strength() {
            LockStrength::None => self.is_granted && self.strength() == LockStrength::Exclusive,
            wanted => wanted.conflicts_with(self.strength()),
        };
        conflicts && !later.is_granted && later.transaction != self.transaction
    }
}

/// The locks of each key, of a list in the order of [`NodeLocks::locks`].
pub fn by_key(locks: &[LockReport]) -> impl Iterator<Item = &[LockReport]> {
    locks.chunk_by(|left, right| left.key == right.key)
}

/// The sessions that wait for the lock at a place among those of one key, in the order of their turns. As in PostgreSQL, 0 stands for a
/// transaction without a session.
pub fn waiting_pids(of_key: &[LockReport], place: usize) -> impl Iterator<Item = u32> {
    let waiting = of_key[place + 1..].iter().filter(move |later| of_key[place].blocks(later));
    waiting.map(|later| later.backend_pid.unwrap_or(0))
}

/// The locks on tables of all nodes, in the order of [`NodeLocks::locks`]. One that waits only for the nodes to hear of it is left out.
pub fn in_turns(mut tables: Vec<LockReport>) -> Vec<LockReport> {
    tables.sort_by_key(|lock| (lock.table.map(|(id, _)| id), !lock.is_granted, Reverse(lock.age_micros)));
    let shown = by_key(&tables).flat_map(|of_key| {
        let is_shown = |(place, lock): &(usize, &LockReport)| {
            lock.is_granted
                || blockers(of_key, *place).next().is_some()
                || of_key.iter().any(|other| other.may_precede(lock))
        };
        of_key.iter().enumerate().filter(is_shown).map(|(_, lock)| lock.clone())
    });
    shown.collect()
}

/// The locks in the way of the one at a place among those of one key. Nobody queues behind one who waits for him.
fn blockers(of_key: &[LockReport], place: usize) -> impl Iterator<Item = &LockReport> {
    let own = &of_key[place];
    let held = of_key.iter().take_while(|lock| lock.is_granted).filter(|lock| lock.transaction == own.transaction);
    of_key[..place].iter().filter(move |earlier| earlier.blocks(own) && !held.clone().any(|held| held.blocks(earlier)))
}

/// One session's wait for another.
#[derive(Clone, Copy, Debug)]
pub struct Wait<'a> {
    /// What the one wants.
    pub waiter: &'a LockReport,
    /// What the other holds, or wants with an earlier turn.
    pub blocker: &'a LockReport,
}

fn waits_of(locks: &[LockReport], backend_pid: u32) -> impl Iterator<Item = Wait<'_>> {
    by_key(locks).flat_map(move |of_key| {
        let own = of_key.iter().enumerate().filter(move |(_, lock)| lock.backend_pid == Some(backend_pid));
        own.flat_map(|(place, waiter)| blockers(of_key, place).map(|blocker| Wait { waiter, blocker }))
    })
}

/// `pg_blocking_pids`: the sessions that hold what a session waits for, or wait for it with an earlier turn. 0 as in [`waiting_pids`].
pub fn blocking_pids(locks: &[LockReport], backend_pid: u32) -> Vec<u32> {
    let mut blocking = Vec::from_iter(waits_of(locks, backend_pid).map(|wait| wait.blocker.backend_pid.unwrap_or(0)));
    blocking.sort_unstable();
    blocking.dedup();
    blocking
}

/// A cycle of waits whose victim a session is, from its own wait on: of those in it that wait for a table, it has the highest process ID
/// (`deterministic_victim`). For a table only holders count, since those who wait for one keep no certain order.
pub(crate) fn deadlock_of(locks: &[LockReport], victim: u32) -> Option<Vec<Wait<'_>>> {
    let (mut reached, mut open) = (BTreeMap::new(), VecDeque::from([victim]));
    while !reached.contains_key(&victim) {
        let pid = open.pop_front()?;
        let counts = |wait: &Wait<'_>| {
            wait.waiter.table.is_none() || (wait.blocker.is_granted && (pid <= victim || wait.waiter.is_job))
        };
        for wait in waits_of(locks, pid).filter(counts) {
            if let Some(next) = wait.blocker.backend_pid.filter(|next| !reached.contains_key(next)) {
                reached.insert(next, (pid, wait));
                open.push_back(next);
            }
        }
    }
    let back = std::iter::successors(reached.get(&victim), |(pid, _)| reached.get(pid).filter(|_| *pid != victim));
    let mut cycle = Vec::from_iter(back.map(|(_, wait)| *wait));
    cycle.reverse();
    Some(cycle)
}

/// Whether a holder that `requester` waits for is itself waiting, however indirectly, behind that request. Letting the
/// queue pass ends such a deadlock without a victim.
pub(crate) fn blocks_own_blocker(locks: &[LockReport], requester: u32) -> bool {
    let holders = waits_of(locks, requester).filter(|wait| wait.blocker.is_granted);
    let mut open = Vec::from_iter(holders.filter_map(|wait| wait.blocker.backend_pid));
    let mut reached = BTreeSet::from([requester]);

    while let Some(pid) = open.pop() {
        if !reached.insert(pid) {
            continue;
        }
        open.extend(waits_of(locks, pid).filter_map(|wait| wait.blocker.backend_pid));

        for of_key in by_key(locks) {
            let own = || of_key.iter().filter(|lock| lock.backend_pid == Some(pid));
            let is_ahead = |other: &&LockReport| {
                own().any(|own| other.may_precede(own)) && !own().any(|own| own.is_granted && own.blocks(other))
            };
            for ahead in of_key.iter().filter(is_ahead).filter_map(|lock| lock.backend_pid) {
                if ahead == requester {
                    return true;
                }
                open.push(ahead);
            }
        }
    }
    false
}
