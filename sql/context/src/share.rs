//! A role's share of a node: its limits, and what its sessions, jobs and flows use together.
//!
//! ```text
//!   the catalog's role_limit.* ─▶ Share ◀── Charge: memory, temporary files, uncommitted definitions
//!                                   ├─────▶ permits for query threads
//!                                   └─────▶ the node's scheduler, which divides CPU time by weight
//! ```
//!
//! A session keeps the share of the role that logged in, whatever role it acts as. All superusers have one share, without
//! limits. No limit is read from a session's settings.

mod limit;
pub(crate) mod scheduler;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use sql_error::SqlError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub use limit::{Limit, SHARED_WITH, UNLIMITED, is_role_limit, refuse_in_session};
use scheduler::Scheduler;

use crate::User;

/// The query threads of a node. Queries that sleep or wait for a lock or a client have one too.
pub const QUERY_THREADS: usize = 6_144;
/// Those of all ordinary roles. The rest is for superusers and the node's own work.
const ORDINARY_THREADS: usize = 5_120;
/// Those of one ordinary role.
const ROLE_THREADS: usize = 4_096;
/// The scheduler delay of a node that has CPU time to spare.
const HARMLESS_DELAY: Duration = Duration::from_millis(1);

/// The shares of a node's roles.
#[derive(Debug)]
pub struct Shares {
    by_role: Mutex<BTreeMap<u32, Weak<Share>>>,
    node_memory_bytes: usize,
    query_memory_bytes: usize,
    threads: Arc<Semaphore>,
    scheduler: Arc<Scheduler>,
}

/// One role's share. It exists while anything is charged to it.
#[derive(Debug)]
pub struct Share {
    /// The role's OID.
    pub role: u32,
    /// Whether this is the superusers' share.
    pub is_superuser: bool,
    /// How many more transactions it may prepare before they are counted again.
    pub uncounted_prepares: AtomicUsize,
    /// The part of its memory that is reserved in the node's pool.
    pub(crate) pooled_bytes: AtomicUsize,
    pub(crate) scheduler: Arc<Scheduler>,
    /// Locked while the limits change.
    name: Mutex<String>,
    catalog_version: AtomicU64,
    limits: [AtomicUsize; Limit::ALL.len()],
    used: [AtomicUsize; Limit::ALL.len()],
    /// The role's, and that of all ordinary roles.
    threads: [Arc<Semaphore>; 2],
}

/// An amount that counts against one limit of a share, if there is a share, until this is dropped.
#[derive(Debug)]
pub struct Charge {
    share: Option<Arc<Share>>,
    limit: Limit,
    amount: usize,
}

pub(crate) type ThreadPermits = [OwnedSemaphorePermit; 2];

/// The part of a node-wide budget that a role can get although other roles have used the budget up.
///
/// This reserve lies beyond the budget, so that a role which has the node to itself loses nothing. Each role can get a quarter of
/// the budget, and ordinary roles together exceed it by at most a half.
pub fn reserve_left(share: &Share, budget: usize, used_by_role: usize, used_by_node: usize) -> usize {
    let own = (budget / 4).saturating_sub(used_by_role);
    if share.is_superuser { own } else { own.min(budget.saturating_add(budget / 2).saturating_sub(used_by_node)) }
}

impl Shares {
    /// For a node with this much memory in all, and this much for statements and sessions.
    pub fn new(node_memory_bytes: usize, query_memory_bytes: usize) -> Self {
        Shares {
            by_role: Mutex::default(),
            node_memory_bytes,
            query_memory_bytes,
            threads: Arc::new(Semaphore::new(ORDINARY_THREADS)),
            scheduler: Arc::new(Scheduler::new(std::thread::available_parallelism().map_or(1, usize::from))),
        }
    }

    /// The value of a limit that is not set.
    pub fn default_of(&self, limit: Limit) -> usize {
        match limit {
            Limit::Memory => self.query_memory_bytes.saturating_add(self.node_memory_bytes / 4),
            Limit::Definitions => self.node_memory_bytes / 8,
            Limit::TempFiles | Limit::StatementTime => UNLIMITED,
            Limit::PreparedTransactions | Limit::Ranges => 10_000,
            Limit::Weight => 100,
        }
    }

    /// A role's share, if it is in use.
    pub fn find(&self, role: u32) -> Option<Arc<Share>> {
        self.by_role.lock().get(&role)?.upgrade()
    }

    /// A role's share. A new one has the default limits.
    pub fn open(&self, role: &User) -> Arc<Share> {
        let mut by_role = self.by_role.lock();
        if let Some(share) = by_role.get(&role.id).and_then(Weak::upgrade) {
            return share;
        }

        let share = Arc::new(Share {
            role: role.id,
            is_superuser: role.was_superuser,
            uncounted_prepares: AtomicUsize::new(0),
            pooled_bytes: AtomicUsize::new(0),
            scheduler: self.scheduler.clone(),
            name: Mutex::new(role.name.clone()),
            catalog_version: AtomicU64::new(0),
            limits: Limit::ALL.map(|limit| AtomicUsize::new(self.default_of(limit))),
            used: Default::default(),
            threads: [Arc::new(Semaphore::new(ROLE_THREADS)), self.threads.clone()],
        });
        by_role.retain(|_, share| share.strong_count() > 0);
        by_role.insert(role.id, Arc::downgrade(&share));
        share
    }
}

impl Share {
    /// The version of the catalog that its limits come from.
    pub fn catalog_version(&self) -> u64 {
        self.catalog_version.load(Relaxed)
    }

    /// Adopts the role's name and limits, unless it has those of a newer catalog.
    pub fn update(&self, catalog_version: u64, name: &str, value_of: impl Fn(Limit) -> usize) {
        let mut own_name = self.name.lock();
        if catalog_version <= self.catalog_version() {
            return;
        }

        name.clone_into(&mut own_name);
        for limit in Limit::ALL {
            self.limits[limit as usize].store(value_of(limit), Relaxed);
        }
        self.uncounted_prepares.store(0, Relaxed);
        self.catalog_version.store(catalog_version, Relaxed);
    }

    /// The value of a limit, or [`UNLIMITED`].
    pub fn limit(&self, limit: Limit) -> usize {
        self.limits[limit as usize].load(Relaxed)
    }

    /// The sum of the charges against a limit.
    pub fn used(&self, limit: Limit) -> usize {
        self.used[limit as usize].load(Relaxed)
    }

    /// The longest that a statement may take.
    pub fn statement_time(&self) -> Option<Duration> {
        let limit_ms = self.limit(Limit::StatementTime);
        (limit_ms != UNLIMITED).then(|| Duration::from_millis(limit_ms as u64))
    }

    /// How many CPUs the role has recently kept busy, and how many it may; `None` unless it competes with another role.
    pub fn cpus(&self) -> Option<(f64, f64)> {
        self.scheduler.cpus_of(self.role, tokio::time::Instant::now())
    }

    /// Records that one of its statements has met this scheduler delay.
    pub fn note_delay(&self, delay: Duration) {
        if delay > HARMLESS_DELAY && self.scheduler.has_competitor(self.role) {
            self.scheduler.note_wait(self.role, delay - HARMLESS_DELAY);
        }
    }

    /// The error for exceeding a limit.
    pub fn refusal(&self, limit: Limit) -> SqlError {
        limit.refusal(&self.name.lock(), self.limit(limit))
    }

    pub(crate) fn try_take_thread(&self) -> Option<ThreadPermits> {
        let [own, ordinary] = self.threads.clone();
        Some([own.try_acquire_owned().ok()?, ordinary.try_acquire_owned().ok()?])
    }

    pub(crate) async fn take_thread(&self) -> Option<ThreadPermits> {
        let [own, ordinary] = self.threads.clone();
        Some([own.acquire_owned().await.ok()?, ordinary.acquire_owned().await.ok()?])
    }
}

impl Charge {
    /// An empty charge.
    pub fn new(share: Option<&Arc<Share>>, limit: Limit) -> Self {
        Charge { share: share.cloned(), limit, amount: 0 }
    }

    /// Its size.
    pub fn amount(&self) -> usize {
        self.amount
    }

    /// Changes the amount, even beyond the limit.
    pub fn resize(&mut self, amount: usize) {
        if let Some(share) = self.share.as_ref().filter(|_| amount != self.amount) {
            // A negative difference wraps around, and so does the sum.
            share.used[self.limit as usize].fetch_add(amount.wrapping_sub(self.amount), Relaxed);
        }
        self.amount = amount;
    }

    /// Changes the amount. Shrinking never fails.
    ///
    /// # Errors
    /// The share's [refusal](Share::refusal).
    pub fn try_resize(&mut self, amount: usize) -> Result<(), SqlError> {
        let (Some(share), Some(more @ 1..)) = (&self.share, amount.checked_sub(self.amount)) else {
            self.resize(amount);
            return Ok(());
        };

        let most = share.limit(self.limit).saturating_add(self.limit.overdraft(more));
        let grown = |used: usize| used.checked_add(more).filter(|used| *used <= most);
        share.used[self.limit as usize].fetch_update(Relaxed, Relaxed, grown).map_err(|_| share.refusal(self.limit))?;
        self.amount = amount;
        Ok(())
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.resize(0);
    }
}
