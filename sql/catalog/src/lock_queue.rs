//! The order of the stored list of table locks, which is the queue of all tables and sequences.
//!
//! A request has one entry for each of its tables, and is granted as a whole. It waits for the conflicting entries
//! before it. A transaction passes the requests that wait for it, since they cannot be granted before it ends:
//!
//! ```text
//!   A reads t ─▶ B asks for t and u ─▶ C asks for u ─▶ A asks for u          the list: A(u)  B(t, u)  C(u)
//! ```
//!
//! Only its owner knows whether a SHARE request beside a SHARE holder is granted. If it is not, it waits for a writer
//! that waits for that holder, so it moves itself behind the holder's next request.
//!
//! Invariants: `table_lock_exclusive` (granted requests do not conflict), and `table_lock_fifo` (a waiter is passed
//! only by a transaction that the queue waits for, or to end a cycle).
//!
//! Knows nothing of nodes, storage or time.
//!
//! Source: PostgreSQL's `src/backend/storage/lmgr/README`.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use crate::mutation::{self, Mutant};
use crate::{ExplicitLock, LockMode, TableLock, TableUse};

/// A set of tables, each in any number of modes.
#[derive(Clone, Default)]
pub(crate) struct LockSet(pub BTreeSet<TableUse>);

/// The locks that one transaction has been granted.
#[derive(Default)]
pub(crate) struct Holdings {
    /// Weak and strong ones.
    pub locks: LockSet,
    /// The requests by which it got the strong ones.
    pub requests: BTreeSet<TableLock>,
}

impl LockSet {
    pub fn has_table(&self, table: u32) -> bool {
        self.on(table).next().is_some()
    }

    fn on(&self, table: u32) -> impl Iterator<Item = &TableUse> {
        self.0.range((table, LockMode::AccessShare)..=(table, LockMode::AccessExclusive))
    }

    pub fn conflicts_with(&self, request: &[ExplicitLock]) -> bool {
        request.iter().any(|entry| self.on(entry.table).any(|own| entry.conflicts_with(*own)))
    }
}

impl Holdings {
    /// The first entry of each request in `list` that the transaction must wait for to get `wanted`.
    pub fn blockers<'a>(&self, list: &'a [ExplicitLock], wanted: &LockSet) -> Vec<&'a ExplicitLock> {
        let others = requests(list).filter(|request| !self.owns(request));
        let blocking = others.filter(|request| wanted.conflicts_with(request) && !self.locks.conflicts_with(request));
        blocking.map(|request| &request[0]).collect()
    }

    /// Adds a request to the list, ahead of those that wait for the transaction directly or through each other.
    pub fn insert(&self, list: &[ExplicitLock], new: &[ExplicitLock]) -> Vec<ExplicitLock> {
        if mutation::is(Mutant::TableRequestJumpsQueue) {
            return [new, list].concat();
        }
        let (ahead, behind) = self.split(list);
        [&ahead[..], new, &behind[..]].concat()
    }

    /// Whether weak waiters for these tables may be waiting for the transaction, directly or behind a request.
    pub fn is_awaited_at(&self, list: &[ExplicitLock], tables: &[u32]) -> bool {
        let (_, behind) = self.split(list);
        let own = list.iter().filter(|entry| self.requests.contains(&entry.holder));
        own.chain(&behind).any(|entry| tables.contains(&entry.table))
    }

    /// Whether a blocked weak lock may be behind a request that waits for the transaction through other waiters.
    /// It can pass that one only as a stored request, since those waiters may give up at any time.
    pub fn must_pass(&self, list: &[ExplicitLock], wanted: TableUse) -> bool {
        let (_, behind) = self.split(list);
        self.has_share(wanted.0)
            || (self.locks.has_table(wanted.0) && !self.blockers(&behind, &LockSet([wanted].into())).is_empty())
    }

    pub fn has_share(&self, table: u32) -> bool {
        self.locks.0.contains(&(table, LockMode::Share))
    }

    /// Moves the transaction's waiting request behind an upgrade that it blocks, if there is one.
    pub fn admit_upgrade(&self, list: &[ExplicitLock], own: &TableLock, wanted: &LockSet) -> Option<Vec<ExplicitLock>> {
        let start = list.iter().position(|entry| entry.holder == *own)?;
        let next = start + requests(&list[start..]).next()?.len();

        let mut upgrades = list[next..].iter().filter(|entry| entry.upgrades_share);
        let upgrade = upgrades.find(|entry| wanted.conflicts_with(std::slice::from_ref(*entry)))?;
        let last = list.iter().rposition(|entry| entry.holder == upgrade.holder)?;
        if self.locks.conflicts_with(&list[next..=last]) || mutation::is(Mutant::UpgradeNotAdmitted) {
            return None;
        }

        let mut list = list.to_vec();
        list[start..=last].rotate_left(next - start);
        Some(list)
    }

    /// The requests that do not wait for the transaction, and those that do, directly or through each other.
    fn split(&self, list: &[ExplicitLock]) -> (Vec<ExplicitLock>, Vec<ExplicitLock>) {
        let mut awaited = self.locks.clone();
        let (mut ahead, mut behind) = (Vec::new(), Vec::new());

        for request in requests(list) {
            if !self.owns(request) && awaited.conflicts_with(request) {
                awaited.0.extend(request.iter().map(|entry| (entry.table, entry.mode)));
                behind.extend_from_slice(request);
            } else {
                ahead.extend_from_slice(request);
            }
        }
        (ahead, behind)
    }

    fn owns(&self, request: &[ExplicitLock]) -> bool {
        self.requests.contains(&request[0].holder)
    }
}

fn requests(list: &[ExplicitLock]) -> impl Iterator<Item = &[ExplicitLock]> {
    list.chunk_by(|one, next| one.holder == next.holder)
}
