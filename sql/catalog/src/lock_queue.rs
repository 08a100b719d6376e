//! The order of the stored list of table locks, which is the queue of all tables and sequences.
//!
//! A request has one entry for each of its tables, and is granted as a whole. It waits for the conflicting entries
//! before it. A transaction passes the requests that wait for it, since they cannot be granted before it ends:
//!
//! ```text
//!   A reads t ─▶ B asks for t and u ─▶ C asks for u ─▶ A asks for u          the list: A(u)  B(t, u)  C(u)
//! ```
//!
//! Knows nothing of nodes, storage or time.
//!
//! Source: PostgreSQL's `src/backend/storage/lmgr/README`.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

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

    fn conflicts_with(&self, request: &[ExplicitLock]) -> bool {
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
        [&ahead[..], new, &behind[..]].concat()
    }

    /// Whether a request in `list` waits for the transaction.
    pub fn is_awaited(&self, list: &[ExplicitLock]) -> bool {
        requests(list).any(|request| !self.owns(request) && self.locks.conflicts_with(request))
    }

    fn owns(&self, request: &[ExplicitLock]) -> bool {
        self.requests.contains(&request[0].holder)
    }
}

fn requests(list: &[ExplicitLock]) -> impl Iterator<Item = &[ExplicitLock]> {
    list.chunk_by(|one, next| one.holder == next.holder)
}
