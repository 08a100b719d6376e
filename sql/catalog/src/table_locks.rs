//! The strong table locks of one transaction or job.
//!
//! ```text
//!   locker     joins the stored list ─▶ its turn comes ─▶ every node has the list, or no lease ─▶ no older use conflicts
//!   statement  registers its use ─▶ reads its node's copy of the list ─▶ on a conflict, withdraws the use and queues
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
use tokio::time::Instant;
use txn::Timestamp;

use crate::deadlock::Detector;
use crate::legacy::version_4::is_locked_in_descriptor;
use crate::lock_queue::{Holdings, LockSet};
use crate::locks::QueuePlace;
use crate::manager::{LockRequest, PinId, Requester};
use crate::mutation::{self, Mutant};
use crate::peer_message::SyncRequest;
use crate::{Catalog, CatalogManager, ExplicitLock, LockMode, TableLock};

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

/// A request for one mode on several tables.
pub(crate) struct Request<'a> {
    pub manager: &'a Arc<CatalogManager>,
    pub requester: Requester<'a>,
    /// The pin with the requester's own uses, which do not block it.
    pub pin: Option<PinId>,
    pub tables: &'a [u32],
    pub mode: LockMode,
    /// Whether it is for changing the tables. Otherwise a user of a table passes its job, which may be waiting for it.
    pub is_for_change: bool,
    pub lock_timeout: Option<Duration>,
}

impl TableLocks {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Whether any is stronger than the locks that statements take.
    pub fn has_strong(&self) -> bool {
        self.held.iter().any(|(lock, _)| !lock.mode.is_weak())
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
        let &Request { manager, requester, pin, tables, mode, .. } = request;
        let waiter = Waiter {
            request,
            holdings: manager.holdings(requester.activity, pin),
            wanted: LockSet(tables.iter().map(|table| (*table, mode)).collect()),
            reports: tables.iter().map(|table| manager.report_wait(requester, (*table, mode))).collect(),
            has_queue: manager.peers().is_some_and(|peers| peers.has_lock_queue()),
        };
        let mut detector = Detector::new(manager, requester);
        let mut lock_timeout = request.lock_timeout;

        loop {
            let begun = Instant::now();
            let mut queued = TableLocks { held: Vec::new(), reports: Vec::new(), manager: Some(manager.clone()) };
            let is_granted = tokio::select! {
                biased;
                is_granted = Box::pin(waiter.attempt(&mut queued, lock_timeout)) => is_granted,
                verdict = detector.must_yield() => verdict.map(|()| false),
            };

            if matches!(is_granted, Ok(true)) {
                debug_assert!(!waiter.has_granted_rival([&*self, &queued]), "table_lock_exclusive: {tables:?}");
                let now = manager.database.now()?;
                waiter.reports.iter().for_each(LockRequest::grant);
                self.reports.extend(waiter.reports);
                self.held.extend(queued.held.drain(..).map(|(lock, _)| (lock, now)));
                self.manager = Some(manager.clone());
                return Ok(());
            }

            let was_queued = !queued.is_empty();
            waiter.reports.iter().for_each(LockRequest::leave_queue);
            queued.release().await;
            is_granted?;
            if was_queued {
                tokio::time::sleep(YIELD_PAUSE).await;
            }
            lock_timeout = time_left(lock_timeout, begun);
        }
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

/// A request that is not granted yet.
struct Waiter<'a> {
    request: &'a Request<'a>,
    holdings: Holdings,
    wanted: LockSet,
    reports: Vec<LockRequest>,
    /// Before cluster version 6, the list has no order, and a request joins it only when nothing there blocks it.
    has_queue: bool,
}

impl Waiter<'_> {
    /// Joins the list, with `queued` as the owner of its entries, and waits. Returns `false` if it must start over.
    async fn attempt(&self, queued: &mut TableLocks, lock_timeout: Option<Duration>) -> Result<bool, SqlError> {
        let &Request { manager, tables, .. } = self.request;
        let may_queue = self.has_queue && lock_timeout != Some(Duration::ZERO);
        let stays_out = |catalog: &Catalog| self.is_reserved(catalog) || (!may_queue && self.has_rival(catalog, None));

        let begun = Instant::now();
        manager.wait_while(&stays_out, tables, lock_timeout).await?;
        let lock_timeout = time_left(lock_timeout, begun);

        let holder = manager.new_holder();
        let locks = self.entries(&holder);
        queued.held.extend(locks.iter().map(|lock| (lock.clone(), Timestamp::MIN)));
        let Some(news) = manager.enqueue_locks(&locks, &self.holdings, &stays_out, lock_timeout).await? else {
            queued.forget();
            return Ok(false);
        };

        // Other nodes remove the entries if this node loses its lease. A job must not find them ahead of its own.
        let version = news.version;
        let may_stay = |catalog: &Catalog| {
            let is_stored = catalog.explicit_locks.iter().any(|entry| entry.holder == holder);
            catalog.version < version || (is_stored && !self.is_reserved(catalog))
        };
        let admit = |catalog: &Catalog| self.holdings.admit_upgrade(&catalog.explicit_locks, &holder, &self.wanted);
        let blocks_no_upgrade = |catalog: &Catalog| admit(catalog).is_none();

        let begun = Instant::now();
        loop {
            tokio::select! {
                biased;
                () = manager.until_not(&blocks_no_upgrade) => {}
                waited = self.wait_for_turn(&holder, news.clone(), time_left(lock_timeout, begun)) => break waited?,
                () = manager.until_not(&may_stay) => return Ok(false),
            }
            Box::pin(manager.reorder_locks(&admit)).await?;
        }

        let current = manager.current();
        Ok(may_stay(&current) && (self.has_queue || !self.has_rival(&current, Some(&holder))))
    }

    /// Its entries for the list.
    fn entries(&self, holder: &TableLock) -> Vec<ExplicitLock> {
        let &Request { manager, tables, mode, .. } = self.request;
        let is_fair = self.has_queue
            && !self.holdings.is_awaited_at(&manager.current().explicit_locks, tables)
            && !mutation::is(Mutant::WeakWaiterPassed);

        let entry = |&table: &u32| {
            let upgrades_share = self.has_queue && self.holdings.has_share(table);
            ExplicitLock { table, mode, holder: holder.clone(), is_fair, upgrades_share }
        };
        tables.iter().map(entry).collect()
    }

    /// Whether this node has granted a conflicting request. That may happen once one of the `own` locks is lost.
    fn has_granted_rival(&self, own: [&TableLocks; 2]) -> bool {
        let granted = &self.request.manager.granted_requests() - &self.holdings.requests;
        let current = self.request.manager.current();
        let others = current.explicit_locks.iter().filter(|entry| granted.contains(&entry.holder));

        self.wanted.conflicts_with(&Vec::from_iter(others.cloned()))
            && own.iter().all(|locks| locks.check_held(&current).is_ok())
    }

    /// Waits for the conflicting requests ahead of it, and then for the older uses on all nodes.
    async fn wait_for_turn(
        &self,
        own: &TableLock,
        mut news: SyncRequest,
        mut lock_timeout: Option<Duration>,
    ) -> Result<(), SqlError> {
        let &Request { manager, pin, tables, .. } = self.request;
        let version = news.version;
        let is_behind = |catalog: &Catalog| {
            let list = &catalog.explicit_locks;
            let ahead = &list[..list.iter().position(|entry| entry.holder == *own).unwrap_or(list.len())];
            let behind = self.holdings.blockers(ahead, &self.wanted).into_iter().map(|entry| entry.holder.clone());

            let place = QueuePlace { version, request: Some(own.clone()), behind: behind.collect() };
            self.reports.iter().for_each(|report| report.set_place(place.clone()));
            !place.behind.is_empty()
        };

        if is_behind(&manager.current()) {
            manager.broadcast(news.clone()).await;
        }
        news.request = Some(own.clone());
        news.wanted.extend(self.wanted.0.iter().copied());
        loop {
            let begun = Instant::now();
            manager.wait_while(&is_behind, tables, lock_timeout).await?;
            manager.wait_for_users(news.clone(), pin, time_left(lock_timeout, begun)).await?;

            // A transaction that it waited for may have passed it with a lock that outlasts its use.
            if !is_behind(&manager.current()) {
                return Ok(());
            }
            lock_timeout = time_left(lock_timeout, begun);
        }
    }

    /// Whether a request anywhere in the list blocks it.
    fn has_rival(&self, catalog: &Catalog, own: Option<&TableLock>) -> bool {
        self.holdings.blockers(&catalog.explicit_locks, &self.wanted).iter().any(|entry| Some(&entry.holder) != own)
    }

    /// Whether a lock outside the list blocks it.
    fn is_reserved(&self, catalog: &Catalog) -> bool {
        let is_job = self.request.requester.session.is_none();
        self.request.tables.iter().any(|&table| {
            let passes_job = is_job || (!self.request.is_for_change && self.holdings.locks.has_table(table));
            is_locked_in_descriptor(catalog, &self.holdings, table) || (!passes_job && has_job(catalog, table))
        })
    }
}

fn time_left(limit: Option<Duration>, begun: Instant) -> Option<Duration> {
    limit.map(|limit| limit.saturating_sub(begun.elapsed()))
}

/// Whether an online schema change owns the table. That is a SHARE UPDATE EXCLUSIVE lock which outlives its node.
pub(crate) fn has_job(catalog: &Catalog, table: u32) -> bool {
    catalog.table(table).is_some_and(|table| table.has_pending_change())
}
