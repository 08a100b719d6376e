//! The strong table locks of one transaction or job.
//!
//! ```text
//!   locker     adds its lock to the stored list ─▶ every node has it, or has lost its lease ─▶ no older use conflicts
//!   statement  registers its use ─▶ reads its node's copy of the list ─▶ on a conflict, withdraws the use and waits
//! ```
//!
//! Each writes before it reads what the other writes, so one of them sees the other. A node that was not waited for has
//! lost its lease, and its transactions commit only if their tables have had no lock (`lease_bounds_use`).
//!
//! Invariant (`locks_have_owner`): a stored lock of a live node belongs to a [`TableLocks`], which removes it when
//! dropped. The owner exists before the lock is written, because the request may be cancelled before it is answered.

use std::sync::Arc;
use std::time::Duration;

use sql_error::{SqlError, code};
use txn::Timestamp;

use crate::deadlock::must_yield;
use crate::manager::{LockRequest, Requester};
use crate::{Catalog, CatalogManager, ExplicitLock, LockMode, TableLock, TableUse};

/// How long a release is awaited before it continues in the background. A rollback must not wait for a quorum.
const RELEASE_PATIENCE: Duration = Duration::from_secs(1);

/// The pause between attempts to release in the background.
const RELEASE_PAUSE: Duration = Duration::from_secs(1);

/// How long a request leaves the queue, so that those behind it pass.
const YIELD_PAUSE: Duration = Duration::from_millis(100);

/// Stored table locks. Dropping them releases them in the background.
#[derive(Default)]
pub struct TableLocks {
    /// Each with a timestamp above the commits of the transactions that it waited for.
    held: Vec<(ExplicitLock, Timestamp)>,
    reports: Vec<LockRequest>,
    manager: Option<Arc<CatalogManager>>,
}

/// A request for one strong mode on several tables.
pub(crate) struct Request<'a> {
    pub manager: &'a Arc<CatalogManager>,
    pub requester: Requester<'a>,
    /// The requester's own uses, which do not block it.
    pub used: &'a [TableUse],
    /// The ID of the pin that has them.
    pub pin: Option<u64>,
    pub tables: &'a [u32],
    pub mode: LockMode,
    pub lock_timeout: Option<Duration>,
}

impl TableLocks {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Their number, as a mark for [`TableLocks::release_since`].
    pub fn len(&self) -> usize {
        self.held.len()
    }

    /// Releases the locks that were taken after a mark.
    pub async fn release_since(&mut self, mark: usize) {
        if mark < self.held.len() {
            let held = self.held.split_off(mark);
            let reports = self.reports.split_off(mark);
            Box::pin(TableLocks { held, reports, manager: self.manager.clone() }.release()).await;
        }
    }

    /// When a lock was granted that includes `mode`.
    pub fn granted_at(&self, table: u32, mode: LockMode) -> Option<Timestamp> {
        // SHARE is the only strong mode that does not conflict with itself.
        let includes = |held: LockMode| held == mode || held > mode.max(LockMode::Share);
        self.held.iter().find(|(lock, _)| lock.table == table && includes(lock.mode)).map(|(_, at)| *at)
    }

    /// Whether the holder of these locks and uses must wait for `wanted`. It passes requests that are waiting for it.
    pub(crate) fn is_blocked(&self, catalog: &Catalog, used: &[TableUse], wanted: TableUse) -> bool {
        let held = || used.iter().copied().chain(self.held.iter().map(|(lock, _)| (lock.table, lock.mode)));
        let blocks = |lock: &ExplicitLock| {
            lock.conflicts_with(wanted) && !self.owns(lock) && !held().any(|own| lock.conflicts_with(own))
        };

        // DDL of the previous release keeps its ACCESS EXCLUSIVE lock in the descriptor.
        let is_altered = catalog.table(wanted.0).is_some_and(|table| table.lock.is_some());
        catalog.explicit_locks.iter().any(blocks) || (is_altered && held().all(|(table, _)| table != wanted.0))
    }

    pub(crate) fn owns(&self, lock: &ExplicitLock) -> bool {
        self.held.iter().any(|(own, _)| own == lock)
    }

    /// Fails if other nodes have removed one of the locks.
    pub(crate) fn check_held(&self, newest: &Catalog) -> Result<(), SqlError> {
        if self.held.iter().all(|(lock, _)| newest.explicit_locks.contains(lock)) {
            return Ok(());
        }
        let message = "restart transaction: the lock on a relation that it changes was lost";
        Err(SqlError::new(code::SERIALIZATION_FAILURE, message)
            .detail("The other nodes did not hear from this one for so long that they thought it dead.")
            .hint("Roll back, and try the transaction again."))
    }

    /// Takes locks. After an error, or if the future is dropped, none of them is held.
    pub(crate) async fn acquire(&mut self, request: &Request<'_>) -> Result<(), SqlError> {
        let &Request { manager, requester, tables, mode, .. } = request;
        let reports = Vec::from_iter(tables.iter().map(|table| manager.report_wait(requester, (*table, mode))));

        loop {
            let holder = manager.new_holder();
            let locks = tables.iter().map(|&table| ExplicitLock { table, mode, holder: holder.clone() });
            let locks = Vec::from_iter(locks);
            let mut queued = TableLocks { held: Vec::new(), reports: Vec::new(), manager: Some(manager.clone()) };

            let is_granted = self.attempt(request, &locks, &mut queued).await;
            if matches!(is_granted, Ok(true)) {
                let now = manager.database.now()?;
                reports.iter().for_each(LockRequest::grant);
                self.reports.extend(reports);
                self.held.extend(queued.held.drain(..).map(|(lock, _)| (lock, now)));
                self.manager = Some(manager.clone());
                return Ok(());
            }

            let was_queued = !queued.is_empty();
            queued.release().await;
            is_granted?;
            if was_queued {
                tokio::time::sleep(YIELD_PAUSE).await;
            }
        }
    }

    /// Queues the locks, with `queued` as their owner, and waits for them. Returns `false` if it must start over.
    async fn attempt(
        &self,
        request: &Request<'_>,
        locks: &[ExplicitLock],
        queued: &mut TableLocks,
    ) -> Result<bool, SqlError> {
        let &Request { manager, requester, used, pin, tables, mode, lock_timeout } = request;
        let is_blocked = |catalog: &Catalog| {
            tables.iter().any(|&table| {
                self.is_blocked(catalog, used, (table, mode)) || (!requester.is_job && has_job(catalog, table))
            })
        };
        manager.wait_while(&is_blocked, tables, lock_timeout).await?;

        queued.held.extend(locks.iter().map(|lock| (lock.clone(), Timestamp::MIN)));
        let Some(mut news) = manager.enqueue_locks(locks, &is_blocked).await? else {
            queued.forget();
            return Ok(false);
        };

        news.wanted.extend(tables.iter().map(|table| (*table, mode)));
        tokio::select! {
            biased;
            waited = manager.wait_for_users(news, pin, lock_timeout) => waited?,
            () = must_yield(manager, requester.activity.backend_pid) => return Ok(false),
        }

        // Other nodes remove the locks if this node's lease ran out during the wait.
        let current = manager.current();
        if queued.check_held(&current).is_err() {
            return Ok(false);
        }

        // A transaction that it waited for may have passed it with a lock that outlasts its use, or have started a job.
        let mut others = Catalog::clone(&current);
        others.explicit_locks.retain(|lock| lock.holder != locks[0].holder);
        Ok(!is_blocked(&others))
    }

    /// Forgets locks that are not stored.
    pub(crate) fn forget(&mut self) {
        self.held.clear();
        self.reports.clear();
    }

    /// Releases the locks; in the background if that fails or is slow.
    pub async fn release(mut self) {
        let Some(manager) = self.manager.clone().filter(|_| !self.is_empty()) else { return };
        let holders = self.holders();
        match tokio::time::timeout(RELEASE_PATIENCE, Box::pin(manager.remove_locks(&holders, &[]))).await {
            Ok(Ok(())) => self.forget(),
            Ok(Err(error)) => tracing::warn!(%error, "failed to release table locks; retrying in the background"),
            Err(_) => tracing::warn!("releasing table locks timed out; retrying in the background"),
        }
    }

    fn holders(&self) -> Vec<TableLock> {
        let mut holders = Vec::from_iter(self.held.iter().map(|(lock, _)| lock.holder.clone()));
        holders.dedup();
        holders
    }
}

impl Drop for TableLocks {
    fn drop(&mut self) {
        let Some(manager) = self.manager.take().filter(|_| !self.is_empty()) else { return };
        let holders = self.holders();

        // Nobody else removes the locks of a live node, so this never gives up.
        manager.database.tasks().clone().spawn("release table locks", async move {
            while let Err(error) = manager.remove_locks(&holders, &[]).await {
                tracing::debug!(%error, "failed to release table locks");
                tokio::time::sleep(RELEASE_PAUSE).await;
            }
        });
    }
}

/// Whether an online schema change owns the table. That is a SHARE UPDATE EXCLUSIVE lock which outlives its node.
pub(crate) fn has_job(catalog: &Catalog, table: u32) -> bool {
    catalog.table(table).is_some_and(|table| table.has_pending_change())
}
