//! A session's wait for a table: shown to others, and ended if it closes a deadlock.
//!
//! Ranges find the deadlocks among rows, and know nothing of tables. So whoever has waited `deadlock_timeout` for a table gathers the
//! locks of all nodes, and looks for a cycle of which he is the victim. The answers are not of one moment, hence he must find it twice:
//!
//! ```text
//!   node 1 says: B holds t, which A wants ─▶ B commits, and begins anew ─▶ node 2 says: B waits for A's row ─▶ a cycle that never was
//! ```

use std::time::Duration;

use sql_catalog::locks::{Wait, deadlock_of};
use sql_catalog::{LockRequest, TableUse};
use sql_error::{SqlError, code};
use txn::TxnId;

use super::Session;

/// How often a deadlock is looked for after the first time.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

impl Session {
    /// Has the session shown as waiting for a table.
    pub(super) fn report_wait(&self, wanted: TableUse) -> LockRequest {
        let has_used = self.open.handle.as_ref().is_some_and(|handle| handle.pin.has_used(wanted.0));
        self.shared.manager.report_wait(&self.activity, wanted, has_used)
    }

    /// Waits for a table until `granted` says that it has it, or it is the victim of a deadlock. REQUIRES: the wait is reported.
    ///
    /// # Errors
    /// 40P01, and what `granted` meets.
    pub(super) async fn wait_for_table<T>(
        &self,
        granted: impl Future<Output = Result<T, SqlError>>,
    ) -> Result<T, SqlError> {
        tokio::select! {
            biased;
            result = Box::pin(granted) => result,
            deadlock = Box::pin(self.find_deadlock()) => Err(deadlock),
        }
    }

    async fn find_deadlock(&self) -> SqlError {
        let (peers, own) = (&self.shared.resources.peers, self.activity.backend_pid);
        let ends = |wait: &Wait<'_>| (wait.waiter.transaction, wait.blocker.transaction, wait.waiter.key.clone());
        tokio::time::sleep(self.settings.timeouts().deadlock.unwrap_or_default()).await;
        loop {
            if let Some(cycle) = deadlock_of(&peers.locks(None, true).await, own)
                && let Some(again) = deadlock_of(&peers.locks(None, true).await, own)
                && cycle.iter().map(ends).eq(again.iter().map(ends))
            {
                return self.deadlock_error(&cycle).await;
            }
            tokio::time::sleep(SEARCH_INTERVAL).await;
        }
    }

    async fn deadlock_error(&self, cycle: &[Wait<'_>]) -> SqlError {
        let (catalog, mut lines) = (self.shared.manager.current(), Vec::new());
        for Wait { waiter, blocker } in cycle {
            let wanted = match waiter.table.and_then(|(id, _)| catalog.table(id)) {
                Some(table) => format!("{} on relation \"{}\"", waiter.mode().name(), table.name),
                None => self.key_words(&waiter.key).0,
            };
            let other = self.transaction_words(TxnId::from_bytes(blocker.transaction)).await;
            lines.push(format!("Process {} waits for {wanted}; blocked by {other}.", waiter.backend_pid.unwrap_or(0)));
        }
        SqlError::new(code::DEADLOCK_DETECTED, "deadlock detected").detail(lines.join("\n"))
    }
}
