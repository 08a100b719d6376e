//! The tables that a transaction has locked, to change them or by LOCK TABLE.
//!
//! ```text
//!   ask ─▶ TableLocks ─┬─ release ─▶ unlocked, or being unlocked beside the caller
//!                      ├─ forget  ─▶ the commit took the locks out of the descriptors
//!                      └─ dropped (cancelled, timed out, its client or its task gone) ─▶ being unlocked
//! ```
//!
//! Invariant (`locks_have_owner`): a lock on a table stands only while a value of this type in the same process says so; it exists
//! before the lock is asked for, because whoever asks may be stopped before it hears that it has it. Each lock has a holder of its own, so
//! that what removes one lock late does not remove the next one.

use std::sync::Arc;
use std::time::Duration;

use clock::Tasks;
use sql_catalog::{CatalogManager, ExplicitLock, LockMode, LockRequest, Pin, Table, TableLock, TableUse};
use sql_error::SqlError;

use crate::shared::Shared;

/// How long whoever lets go of locks waits until others know: a failed statement or a rollback that goes on waiting for a range
/// without a quorum would have outlived its time.
const RELEASE_PATIENCE: Duration = Duration::from_secs(1);

/// How long it rests between two attempts to unlock tables.
const UNLOCK_PAUSE: Duration = Duration::from_secs(1);

/// Locks on tables. Whoever lets go of them unlocks the tables.
#[derive(Default)]
pub(crate) struct TableLocks {
    /// Those in descriptors.
    held: Vec<(u32, TableLock)>,
    explicit: Vec<ExplicitLock>,
    unlocker: Option<Unlocker>,
    /// What has them shown to others.
    reported: Vec<LockRequest>,
}

/// What unlocks tables.
#[derive(Clone)]
struct Unlocker {
    manager: Arc<CatalogManager>,
    tasks: Tasks,
}

impl Unlocker {
    async fn unlock(&self, held: &[(u32, TableLock)], explicit: &[ExplicitLock]) -> Result<(), SqlError> {
        if !held.is_empty() {
            self.manager.unlock_tables(held).await?;
        }
        if !explicit.is_empty() {
            let holders: Vec<TableLock> = explicit.iter().map(|lock| lock.holder.clone()).collect();
            self.manager.release_explicit_locks(&holders).await?;
        }
        Ok(())
    }
}

impl TableLocks {
    /// A lock on a table that is going to be asked for.
    pub fn ask(shared: &Shared, table: u32) -> TableLocks {
        TableLocks::of(shared, vec![(table, shared.new_lock())], Vec::new())
    }

    fn of(shared: &Shared, held: Vec<(u32, TableLock)>, explicit: Vec<ExplicitLock>) -> TableLocks {
        let unlocker = Unlocker { manager: shared.manager.clone(), tasks: shared.tasks.clone() };
        TableLocks { held, explicit, unlocker: Some(unlocker), reported: Vec::new() }
    }

    /// Takes an explicit lock, to be joined to these, unless it is held; as [`CatalogManager::lock_explicitly`].
    pub async fn lock_explicitly(
        &self,
        shared: &Shared,
        (table, mode): (&Table, LockMode),
        own: &Pin,
        lock_timeout: Option<Duration>,
    ) -> Result<TableLocks, SqlError> {
        if self.contains(table.id) || self.explicit.iter().any(|held| held.table == table.id && held.mode == mode) {
            return Ok(TableLocks::default());
        }
        let lock = ExplicitLock { table: table.id, mode, holder: shared.new_lock() };
        let asked = TableLocks::of(shared, Vec::new(), vec![lock.clone()]);
        let is_in_the_way = |other: &ExplicitLock| self.must_wait_for(other, own.noted(), &[(table.id, mode)]);
        if let Err(error) = shared.manager.lock_explicitly(table, &lock, &is_in_the_way, own, lock_timeout).await {
            asked.release().await;
            return Err(error);
        }
        Ok(asked)
    }

    /// Whether a transaction that has these locks, and has used tables so, must wait for a lock before it gets what it wants. It does
    /// not wait for one that is itself waiting for it.
    pub fn must_wait_for(&self, lock: &ExplicitLock, used: &[TableUse], wanted: &[TableUse]) -> bool {
        let conflicts = |uses: &[TableUse]| uses.iter().any(|one| lock.conflicts_with(*one));
        conflicts(wanted) && !conflicts(used) && !self.contains(lock.table) && !self.explicit.contains(lock)
    }

    /// Takes the lock that is to be asked for; as [`CatalogManager::lock_table`].
    pub async fn take(&self, table: &Table, own: &Pin, lock_timeout: Option<Duration>) -> Result<(), SqlError> {
        match (&self.unlocker, self.held.last()) {
            (Some(unlocker), Some((_, lock))) => unlocker.manager.lock_table(table, lock, own, lock_timeout).await,
            _ => Err(SqlError::internal("no lock is to be asked for")),
        }
    }

    /// Takes over the lock that a request was granted.
    pub fn join(&mut self, mut more: TableLocks, request: LockRequest) {
        request.grant();
        self.reported.extend((!more.is_empty()).then_some(request));
        self.held.append(&mut more.held);
        self.explicit.append(&mut more.explicit);
        self.unlocker = self.unlocker.take().or(more.unlocker.take());
    }

    /// The tables that are locked to be changed, in the order in which they were locked.
    pub fn tables(&self) -> impl Iterator<Item = u32> {
        self.held.iter().map(|(table, _)| *table)
    }

    pub fn len(&self) -> usize {
        self.held.len()
    }

    pub fn is_empty(&self) -> bool {
        self.held.is_empty() && self.explicit.is_empty()
    }

    pub fn contains(&self, table: u32) -> bool {
        self.tables().any(|held| held == table)
    }

    /// Whether this is one of the locks.
    pub fn holds(&self, table: u32, lock: &TableLock) -> bool {
        self.held.iter().any(|(held, own)| *held == table && own == lock)
    }

    /// The locks in descriptors stand no more: a commit has taken them away.
    pub fn forget(&mut self) {
        self.held.clear();
    }

    /// Unlocks the tables; beside the caller if that takes more than one attempt, or a moment.
    pub async fn release(mut self) {
        if let Some(unlocker) = &self.unlocker
            && !self.is_empty()
        {
            match tokio::time::timeout(RELEASE_PATIENCE, Box::pin(unlocker.unlock(&self.held, &self.explicit))).await {
                Ok(Ok(())) => self.unlocker = None,
                Ok(Err(error)) => tracing::warn!(%error, "tables are not unlocked yet"),
                Err(_) => tracing::warn!("tables are not unlocked yet: the catalog does not answer"),
            }
        }
    }
}

impl Drop for TableLocks {
    fn drop(&mut self) {
        let Some(unlocker) = self.unlocker.take().filter(|_| !self.is_empty()) else { return };
        let (held, explicit) = (std::mem::take(&mut self.held), std::mem::take(&mut self.explicit));
        // Nobody else may remove the lock of a node that lives: it has to go, however long that takes.
        unlocker.tasks.clone().spawn("unlock tables", async move {
            while let Err(error) = unlocker.unlock(&held, &explicit).await {
                tracing::debug!(%error, "tables are not unlocked yet");
                tokio::time::sleep(UNLOCK_PAUSE).await;
            }
        });
    }
}
