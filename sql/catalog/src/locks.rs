//! The locks on keys and tables as users see them: who holds what, and who waits for whom.

pub(crate) mod graph;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use txn::{LockStrength, TxnId};

use crate::{AdvisoryKey, LockMode, TableLock, TableUse};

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
    /// Set while a table is awaited. Nodes of cluster version 5 neither send nor read it.
    #[serde(rename = "wait", default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<TableWait>,
}

/// What the deadlock detector needs to know of a wait for a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableWait {
    /// When it began, in microseconds since the Unix epoch.
    #[serde(rename = "since_micros")]
    pub since_micros: i64,
    /// When its `deadlock_timeout` ends, likewise.
    #[serde(rename = "check_micros")]
    pub check_micros: i64,
    /// `None` while it waits outside the queue, where it blocks nobody.
    #[serde(rename = "place")]
    pub place: Option<QueuePlace>,
}

/// A waiter's place in the queue of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuePlace {
    /// The catalog version at which it joined the queue.
    #[serde(rename = "version")]
    pub version: u64,
    /// Its identity in the stored list; `None` for a weak lock.
    #[serde(rename = "request")]
    pub request: Option<TableLock>,
    /// The stored requests that it waits for.
    #[serde(rename = "behind")]
    pub behind: BTreeSet<TableLock>,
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

    pub(crate) fn place(&self) -> Option<&QueuePlace> {
        self.wait.as_ref()?.place.as_ref()
    }

    /// Of two waiters for one table: whether the other is queued behind this one.
    fn is_ahead_of(&self, other: &LockReport) -> bool {
        let Some(own) = self.place() else { return false };
        match (&own.request, other.place()) {
            (Some(request), Some(theirs)) => theirs.behind.contains(request),
            (Some(_), None) => !other.is_job,
            (None, Some(theirs)) => {
                theirs.request.as_ref().is_some_and(|request| !own.behind.contains(request))
                    && own.version < theirs.version
            }
            // A job waits for the older uses, even those that are still queued.
            (None, None) => other.is_job,
        }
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

/// The locks on tables of all nodes, in the order of [`NodeLocks::locks`]. A strong request that waits only for the
/// nodes to hear of it, or for another table, is left out unless others are queued behind it.
pub fn in_turns(mut tables: Vec<LockReport>) -> Vec<LockReport> {
    tables.sort_by_key(|lock| (lock.table.map(|(id, _)| id), !lock.is_granted, Reverse(lock.age_micros)));

    // A holder without a process is reported by each of its waiters.
    let mut seen = BTreeSet::new();
    tables.retain(|lock| lock.backend_pid.is_some() || seen.insert((lock.table, lock.transaction)));

    let shown = by_key(&tables).flat_map(|of_key| {
        let is_running_job = |lock: &LockReport| lock.is_job && lock.backend_pid.is_some();
        let is_shown = move |(place, lock): &(usize, &LockReport)| match lock.is_granted {
            true => !lock.is_job || is_running_job(lock) || !of_key.iter().any(is_running_job),
            false => {
                lock.mode().is_weak()
                    || blockers(of_key, *place).next().is_some()
                    || of_key.iter().any(|other| lock.blocks(other) && lock.is_ahead_of(other))
            }
        };
        of_key.iter().enumerate().filter(is_shown).map(|(_, lock)| lock.clone())
    });
    shown.collect()
}

/// The locks in the way of the one at a place among those of one key. A holder passes the requests that wait for it.
fn blockers(of_key: &[LockReport], place: usize) -> impl Iterator<Item = &LockReport> {
    let own = &of_key[place];
    let held = of_key.iter().take_while(|lock| lock.is_granted).filter(|lock| lock.transaction == own.transaction);

    let is_in_way = move |(at, other): &(usize, &LockReport)| {
        let is_ahead = if own.table.is_some() { other.is_granted || other.is_ahead_of(own) } else { *at < place };
        let is_passed = || match own.place() {
            Some(_) => other.is_job && other.mode() == LockMode::ShareUpdateExclusive,
            None => !other.is_granted && held.clone().any(|held| held.blocks(other)),
        };
        is_ahead && other.blocks(own) && !is_passed()
    };
    of_key.iter().enumerate().filter(is_in_way).map(|(_, other)| other)
}

/// One session's wait for another.
#[derive(Clone, Copy, Debug)]
pub struct Wait<'a> {
    /// What the one wants.
    pub waiter: &'a LockReport,
    /// What the other holds, or wants with an earlier turn.
    pub blocker: &'a LockReport,
}

impl Wait<'_> {
    /// Whether no other order of a table's queue would end it.
    fn is_hard(&self) -> bool {
        self.waiter.table.is_none() || self.blocker.is_granted
    }
}

pub(crate) fn waits_of(locks: &[LockReport], backend_pid: u32) -> impl Iterator<Item = Wait<'_>> {
    waits_where(locks, move |lock| lock.backend_pid == Some(backend_pid))
}

/// The waits of the requests that `is_own` selects.
pub fn waits_where(
    locks: &[LockReport],
    is_own: impl Fn(&LockReport) -> bool + Copy,
) -> impl Iterator<Item = Wait<'_>> {
    by_key(locks).flat_map(move |of_key| {
        let own = of_key.iter().enumerate().filter(move |(_, lock)| is_own(lock));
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
