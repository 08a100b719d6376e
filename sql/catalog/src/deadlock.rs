//! Ends the waits for tables, sequences and jobs that are part of a deadlock.
//!
//! Ranges end the cycles that consist only of row, object and advisory locks. Every other cycle has a member that waits
//! here. It gathers the locks of all kinds from all nodes, as `pg_locks` does, and searches their
//! [graph](crate::locks::graph). The answers are not from one moment, so a victim must find its cycle twice:
//!
//! ```text
//!   node 1: B holds t, which A wants ─▶ B commits and begins again ─▶ node 2: B waits for A's row ─▶ a false cycle
//! ```
//!
//! The other waits that depend on a session or job are outside the graph, because none can keep a cycle closed:
//!
//! | wait | why it ends |
//! |---|---|
//! | contention queue, admission, notification delivery, DROP DATABASE | It has a time limit. |
//! | a node's answer, or the expiry of its lease | Answering and renewing wait for no session. Its uses are in the graph. |
//! | the catalog's version key, and so the release of a table lock | The holder limits its own waits. |
//! | a job's scan slot | It is granted once all running scans are blocked. |
//! | the refill of a sequence's cache | The holder has the sequence's lock, and only advances the counter. |
//! | a prepared transaction | It has all its locks. |
//! | parallel workers | A query runs without them if none is free. |

use std::time::Duration;

use sql_context::SessionBase;
use sql_error::{SqlError, code, shortened};
use tokio::time::{Instant, sleep_until};
use txn::TxnId;

use crate::locks::graph::{deadlock_of, is_settling, obstructors, passer};
use crate::locks::{LockReport, Wait};
use crate::manager::Requester;
use crate::{CatalogManager, KeyFormatter};

/// The pause between searches.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// Every waiter reads all queues, so long queues lengthen the pause.
const EDGES_PER_INTERVAL: usize = 500;
const INTERVALS_MAX: usize = 10;

/// The number of characters of a statement that an error shows.
const SHOWN_MAX: usize = 200;

/// Describes another transaction for an error message, as far as `session` may know it.
pub async fn describe_transaction(manager: &CatalogManager, session: &SessionBase, transaction: TxnId) -> String {
    let other = match manager.peers() {
        Some(peers) => peers.session_of(transaction).await,
        None => None,
    };
    let Some(other) = other else {
        return "a transaction that is prepared, has ended, or whose node does not answer".to_owned();
    };

    let mut words = format!("process {}", other.backend_pid);
    if manager.current().enabled_in(session).sees_sessions_of(other.user_id) {
        words += &format!(" with the statement \"{}\"", shortened(other.statement.trim(), SHOWN_MAX));
    }
    if other.node_id != manager.holder().0 {
        words += &format!(" on node {}", other.node_id);
    }
    words
}

/// Searches for cycles on behalf of one wait. REQUIRES: the wait is reported.
pub(crate) struct Detector<'a> {
    manager: &'a CatalogManager,
    requester: Requester<'a>,
    /// The end of `deadlock_timeout`.
    may_fail_at: Instant,
    next_search: Instant,
    /// The last search found its place in a cycle, and left it to another waiter to yield.
    was_obstructing: bool,
}

impl<'a> Detector<'a> {
    pub fn new(manager: &'a CatalogManager, requester: Requester<'a>) -> Self {
        let now = Instant::now();
        let timeout = requester.deadlock_timeout();
        let next_search = now + timeout.min(SEARCH_INTERVAL);
        Detector { manager, requester, may_fail_at: now + timeout, next_search, was_obstructing: false }
    }

    /// Runs a wait outside the queues, or fails with 40P01.
    pub async fn watch<T>(&mut self, wait: impl Future<Output = Result<T, SqlError>>) -> Result<T, SqlError> {
        let mut wait = Box::pin(wait);
        loop {
            tokio::select! {
                biased;
                result = &mut wait => return result,
                verdict = self.must_yield() => verdict?,
            }
        }
    }

    /// Returns when the waiter must go to the back of its queue, or fails with 40P01.
    pub async fn must_yield(&mut self) -> Result<(), SqlError> {
        loop {
            sleep_until(self.next_search).await;
            if Box::pin(self.search()).await? {
                return Ok(());
            }
        }
    }

    async fn search(&mut self) -> Result<bool, SqlError> {
        let own = self.manager.reported_pid(self.requester.activity);
        let locks = gather(self.manager).await;

        if let Some(peers) = self.manager.peers().filter(|peers| peers.has_lock_queue())
            && let Some(waiter) = passer(&locks, own)
            && peers.let_pass(waiter).await
        {
            return Ok(false);
        }

        let ends = |wait: &Wait<'_>| (wait.waiter.transaction, wait.blocker.transaction, wait.waiter.key.clone());
        if let Some(session) = self.requester.session.filter(|_| Instant::now() >= self.may_fail_at)
            && let Some(cycle) = deadlock_of(&locks, own)
            && let Some(again) = deadlock_of(&gather(self.manager).await, own)
            && cycle.iter().map(ends).eq(again.iter().map(ends))
        {
            return Err(deadlock_error(self.manager, session, &cycle).await);
        }

        let edges: usize = locks.iter().filter_map(LockReport::place).map(|place| place.behind.len()).sum();
        self.next_search =
            Instant::now() + SEARCH_INTERVAL * (1 + edges / EDGES_PER_INTERVAL).min(INTERVALS_MAX) as u32;

        let rank = obstructors(&locks, own).iter().position(|pid| *pid == own).filter(|_| !is_settling(&locks, own));
        let must_yield = rank.is_some_and(|rank| rank == 0 || self.was_obstructing);
        self.was_obstructing = rank.is_some() && !must_yield;
        Ok(must_yield)
    }
}

/// The locks of all nodes that may be part of a wait.
pub(crate) async fn gather(manager: &CatalogManager) -> Vec<LockReport> {
    match manager.peers() {
        Some(peers) => peers.contended_locks().await,
        None => Vec::new(),
    }
}

async fn deadlock_error(manager: &CatalogManager, session: &SessionBase, cycle: &[Wait<'_>]) -> SqlError {
    let catalog = manager.current();
    let mut lines = Vec::new();
    for Wait { waiter, blocker } in cycle {
        let wanted = match waiter.table.and_then(|(id, _)| catalog.relation_name(id)) {
            Some(name) => format!("{} on relation \"{name}\"", waiter.mode().name()),
            None if waiter.table.is_some() && blocker.is_job => "the end of a job".to_owned(),
            None => KeyFormatter::new(&catalog, session).in_words(&waiter.key).0,
        };
        let other = match blocker.is_job {
            true => format!("the schema change job of process {}", blocker.backend_pid.unwrap_or(0)),
            false => describe_transaction(manager, session, TxnId::from_bytes(blocker.transaction)).await,
        };
        lines.push(format!("Process {} waits for {wanted}; blocked by {other}.", waiter.backend_pid.unwrap_or(0)));
    }
    SqlError::new(code::DEADLOCK_DETECTED, "deadlock detected").detail(lines.join("\n"))
}
