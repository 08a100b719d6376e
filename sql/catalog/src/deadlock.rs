//! Ends the waits for tables and jobs that are part of a deadlock.
//!
//! Ranges find deadlocks among row, object and advisory locks, but know nothing of tables. After `deadlock_timeout`, a
//! session that waits for a table gathers the locks of all nodes and looks for a cycle in which it is the victim. The
//! answers are not from one moment, so it must find the cycle twice:
//!
//! ```text
//!   node 1: B holds t, which A wants ─▶ B commits and begins again ─▶ node 2: B waits for A's row ─▶ a false cycle
//! ```

use std::time::Duration;

use sql_context::SessionBase;
use sql_error::{SqlError, code, shortened};
use tokio::time::sleep;
use txn::TxnId;

use crate::locks::{LockReport, Wait, blocks_own_blocker, deadlock_of};
use crate::{CatalogManager, KeyFormatter};

/// The pause between searches after the first one.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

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

/// Runs a wait, or fails with 40P01. REQUIRES: the wait is reported.
pub(crate) async fn unless_deadlocked<T>(
    manager: &CatalogManager,
    session: &SessionBase,
    wait: impl Future<Output = Result<T, SqlError>>,
) -> Result<T, SqlError> {
    tokio::select! {
        biased;
        result = Box::pin(wait) => result,
        deadlock = Box::pin(find_deadlock(manager, session)) => Err(deadlock),
    }
}

/// Returns when a queued request should let those behind it pass: see [`blocks_own_blocker`].
pub(crate) async fn must_yield(manager: &CatalogManager, backend_pid: u32) {
    loop {
        sleep(SEARCH_INTERVAL).await;
        if blocks_own_blocker(&gather(manager).await, backend_pid) {
            return;
        }
    }
}

async fn gather(manager: &CatalogManager) -> Vec<LockReport> {
    match manager.peers() {
        Some(peers) => peers.contended_locks().await,
        None => Vec::new(),
    }
}

async fn find_deadlock(manager: &CatalogManager, session: &SessionBase) -> SqlError {
    let own = session.activity.backend_pid;
    let ends = |wait: &Wait<'_>| (wait.waiter.transaction, wait.blocker.transaction, wait.waiter.key.clone());

    sleep(session.settings.timeouts.deadlock.unwrap_or_default()).await;
    loop {
        if let Some(cycle) = deadlock_of(&gather(manager).await, own)
            && let Some(again) = deadlock_of(&gather(manager).await, own)
            && cycle.iter().map(ends).eq(again.iter().map(ends))
        {
            return deadlock_error(manager, session, &cycle).await;
        }
        sleep(SEARCH_INTERVAL).await;
    }
}

async fn deadlock_error(manager: &CatalogManager, session: &SessionBase, cycle: &[Wait<'_>]) -> SqlError {
    let catalog = manager.current();
    let mut lines = Vec::new();
    for Wait { waiter, blocker } in cycle {
        let wanted = match waiter.table.and_then(|(id, _)| catalog.table(id)) {
            Some(table) => format!("{} on relation \"{}\"", waiter.mode().name(), table.name),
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
