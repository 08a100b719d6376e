//! Takes the table locks of a client's statement.
//!
//! | mode | held as | consensus rounds |
//! |---|---|---|
//! | up to ROW EXCLUSIVE | a use in the transaction's [`Pin`] | 0 |
//! | SHARE UPDATE EXCLUSIVE, for DDL | the same, and the table's object lock, which excludes other DDL | 0 |
//! | any other | an entry of the stored list: see [`TableLocks`] | 1 |
//!
//! The first two are stored too if they would otherwise wait out of order.
//!
//! A statement is planned before it locks. If a table has changed in between, the error has `RetryScope::Statement`.

use std::sync::Arc;
use std::time::Duration;

use sql_context::SessionBase;
use sql_error::{RetryScope, SqlError, code};
use txn::Transaction;

use crate::deadlock::Detector;
use crate::legacy::version_4::is_locked_in_descriptor;
use crate::lock_queue::LockSet;
use crate::manager::Requester;
use crate::mutation::{self, Mutant};
use crate::queued_use::QueuedUse;
use crate::table_locks::{Request, has_job};
use crate::{Catalog, CatalogManager, CatalogWriter, LockMode, Pin, TableLocks, TableUse, keys};

/// How long DDL waits for a table's object lock without a place in the table's queue.
const OBJECT_LOCK_PATIENCE: Duration = Duration::from_millis(20);

/// How long it waits at the head of that queue, for the previous holder's release to arrive.
const OBJECT_RELEASE_TIME: Duration = Duration::from_millis(500);

/// The parts of a transaction that locking needs. Its methods fail with 55P03, 40P01 and 40001.
pub struct Locker<'a> {
    /// The session that waits.
    pub session: &'a SessionBase,
    /// Its transaction.
    pub transaction: &'a Transaction,
    /// The transaction's weak locks.
    pub pin: &'a mut Pin,
    /// Its strong locks.
    pub locks: &'a mut TableLocks,
    /// The limit of each wait; zero for NOWAIT.
    pub lock_timeout: Option<Duration>,
    /// Whether the statement belongs to a routine, whose caller may be using the snapshot.
    pub is_nested: bool,
}

impl Locker<'_> {
    /// Takes ACCESS SHARE on `tables`, and the weak modes of `row_modes`.
    pub async fn use_tables(&mut self, tables: &[u32], row_modes: &[TableUse]) -> Result<(), SqlError> {
        while let Some(wanted) = self.try_use(tables, row_modes)? {
            Box::pin(self.queue(wanted)).await?;
        }
        Ok(())
    }

    /// Registers all uses, or none. Returns one that is blocked.
    fn try_use(&mut self, tables: &[u32], row_modes: &[TableUse]) -> Result<Option<TableUse>, SqlError> {
        let before = self.pin.noted().len();
        self.pin.note(tables.iter().map(|id| (*id, LockMode::AccessShare)).chain(row_modes.iter().copied()));
        let new = &self.pin.noted()[before..];
        if new.is_empty() {
            return Ok(None);
        }

        let current = self.pin.manager.current();
        let is_current = current.version == self.pin.committed().version
            || self.transaction.is_historical()
            || mutation::is(Mutant::WaiterKeepsPlan);
        let is_contended = new.iter().any(|wanted| is_contended(&current, *wanted));
        let outcome = match is_contended.then(|| self.find_blocked(&current, new)).flatten() {
            None if !is_current => {
                let tables = new.iter().try_for_each(|(id, _)| self.pin.check_current(*id, &current));
                tables.and_then(|()| self.check_captures(new, &current)).map(|()| None)
            }
            blocked => Ok(blocked),
        };
        if !matches!(outcome, Ok(None)) {
            self.pin.truncate(before);
            return outcome;
        }

        if is_contended {
            self.pin.backdate(before);
        }
        self.pin.turn = None;
        Ok(None)
    }

    /// Fails if a write was planned before a replication slot was created, which may have stopped waiting for writers.
    fn check_captures(&self, new: &[TableUse], current: &Catalog) -> Result<(), SqlError> {
        let id = self.session.activity.database_id;
        let Some((known, current)) = self.pin.committed().database_by_id(id).zip(current.database_by_id(id)) else {
            return Ok(());
        };
        let writes = new.iter().any(|(_, mode)| mode.conflicts_with(LockMode::Share));
        if !writes || current.captures.iter().all(|capture| known.captures.contains(capture)) {
            return Ok(());
        }

        let message = "could not serialize access: a replication slot was created during the statement";
        Err(SqlError::new(code::SERIALIZATION_FAILURE, message).retrying(RetryScope::Statement))
    }

    /// The last of some new uses that must wait for a strong lock.
    fn find_blocked(&self, catalog: &Catalog, new: &[TableUse]) -> Option<TableUse> {
        let mut holdings = self.pin.manager.holdings(&self.session.activity, Some(self.pin.id));
        let unstored = new.iter().filter(|(table, mode)| self.locks.granted_at(*table, *mode).is_none());
        unstored.for_each(|wanted| _ = holdings.locks.0.remove(wanted));
        holdings.locks.0.extend(self.pin.turn.as_ref().map(|turn| turn.wanted));

        // With many partitions, one search for all of them is much cheaper.
        let blocks = |wanted: &[TableUse]| {
            !holdings.blockers(&catalog.explicit_locks, &LockSet(wanted.iter().copied().collect())).is_empty()
                || wanted.iter().any(|(table, _)| is_locked_in_descriptor(catalog, &holdings, *table))
        };
        if blocks(new) { new.iter().copied().rfind(|wanted| blocks(&[*wanted])) } else { None }
    }

    /// Waits for its turn at a table. It gives up an earlier turn, because statements list their tables in any order.
    async fn queue(&mut self, wanted: TableUse) -> Result<(), SqlError> {
        self.pin.turn = None;
        let manager = self.pin.manager.clone();
        let (table, mode) = wanted;
        let explain = |error| explain_timeout(error, &manager.current(), table, "locked by another transaction");

        let holdings = manager.holdings(&self.session.activity, Some(self.pin.id));
        let must_store = !mode.is_weak() || holdings.must_pass(&manager.current().explicit_locks, wanted);
        if must_store && self.may_store_waiters() {
            self.store(&[table], mode, !mode.is_weak()).await.map_err(explain)?;
            // The previous holder may have committed a change, or a job, that this node has not heard of.
            manager.refresh().await?;
        } else {
            let turn = QueuedUse::acquire(&manager, self.session, self.pin.id, wanted, self.lock_timeout).await;
            self.pin.turn = Some(turn.map_err(explain)?);
        }

        if !self.is_nested {
            // A transaction that has read nothing yet sees the holder's writes.
            self.transaction.renew_unused_snapshot();
        }
        Ok(())
    }

    fn may_store_waiters(&self) -> bool {
        self.pin.manager.peers().is_some_and(|peers| peers.has_lock_queue()) && !mutation::is(Mutant::WaiterNeverStored)
    }

    /// Takes locks through the stored list.
    async fn store(&mut self, tables: &[u32], mode: LockMode, is_for_change: bool) -> Result<(), SqlError> {
        let request = Request {
            manager: &self.pin.manager,
            requester: Requester::of(self.session),
            pin: Some(self.pin.id),
            tables,
            mode,
            is_for_change,
            lock_timeout: self.lock_timeout,
        };
        Box::pin(self.locks.acquire(&request)).await
    }

    /// Takes a strong mode on tables and sequences, as LOCK TABLE does.
    pub async fn lock_tables(&mut self, tables: &[u32], mode: LockMode) -> Result<(), SqlError> {
        self.lock_strongly(tables, mode, false).await
    }

    async fn lock_strongly(&mut self, tables: &[u32], mode: LockMode, is_for_change: bool) -> Result<(), SqlError> {
        let manager = self.pin.manager.clone();
        let mut missing = Vec::from_iter(tables.iter().copied());
        missing.retain(|id| {
            self.pin.committed().relation_name(*id).is_some() && self.locks.granted_at(*id, mode).is_none()
        });

        if let Some(&first) = missing.first() {
            let stored = self.store(&missing, mode, is_for_change).await;
            stored
                .map_err(|error| explain_timeout(error, &manager.current(), first, "in use by other transactions"))?;
        }

        // An earlier LOCK TABLE may have passed a job.
        for &table in tables {
            if is_for_change && has_job(&manager.current(), table) {
                Box::pin(self.wait_for_reservation(table)).await?;
            }
        }

        // A restarted transaction keeps its locks, but its new pin notices only later removals.
        let current = manager.current();
        self.locks.check_held(&current)?;
        tables.iter().try_for_each(|id| self.pin.check_current(*id, &current))
    }

    /// Locks committed tables so that `writer` may change them, and moves the snapshot as `alter_sees_all` requires.
    pub async fn lock_for_change(
        &mut self,
        writer: &mut CatalogWriter,
        tables: &[u32],
        mode: LockMode,
    ) -> Result<(), SqlError> {
        // Transactions of the previous release cannot adopt a new version of a table that they have used.
        let mode = if self.pin.manager.has_object_locks() { mode } else { LockMode::AccessExclusive };

        if mode >= LockMode::Share {
            self.lock_strongly(tables, mode, true).await?;
        } else {
            for &table in tables {
                self.lock_definition(writer, (table, mode)).await?;
            }
        }
        if mode > LockMode::Share {
            writer.touch(self.transaction, tables, mode).await?;
        }

        // The wait may have outlasted the privileges that the statement was checked with.
        writer.check_roles(self.session)?;

        // Only a lock that has waited for writers moves the snapshot.
        let mode = if mode < LockMode::Share { LockMode::ShareRowExclusive } else { mode };
        let snapshot = Some(self.transaction.read_timestamp());
        let is_behind =
            |id: &u32| snapshot < self.locks.granted_at(*id, mode) || self.pin.is_newer(*id, self.transaction);
        if tables.iter().any(is_behind) && !mutation::is(Mutant::AlterAtOldSnapshot) {
            self.transaction.refresh_to_now().await?;
        }
        Ok(())
    }

    /// Takes a table's object lock and a use. It does not wait with the object lock, which the table's holder may need.
    async fn lock_definition(&mut self, writer: &mut CatalogWriter, wanted: TableUse) -> Result<(), SqlError> {
        let (table, mode) = wanted;
        let mark = self.locks.len();
        let mut may_queue = !mode.is_weak() && self.may_store_waiters();
        loop {
            let current = self.pin.manager.current();
            let has_job = has_job(&current, table);
            if has_job || (!self.pin.noted().contains(&wanted) && self.find_blocked(&current, &[wanted]).is_some()) {
                if !writer.has_locked(table) {
                    // An earlier attempt of the statement may have left the object lock.
                    self.transaction.unlock_unreplicated(keys::object_lock_key(table)).await?;
                }
                if has_job {
                    self.locks.release_since(mark).await;
                    self.wait_for_reservation(table).await?;
                } else {
                    Box::pin(self.queue(wanted)).await?;
                }
                continue;
            }

            let before = writer.clone();
            if !may_queue {
                writer.lock_objects(self.transaction, &[table]).await?;
            } else if !self.try_lock_object(writer, wanted).await? {
                // A holder that the queue has not waited for, such as GRANT, may still need the table.
                may_queue = self.locks.granted_at(table, mode).is_none();
                match may_queue {
                    true => Box::pin(self.queue(wanted)).await?,
                    false => self.locks.release_since(mark).await,
                }
                continue;
            }
            if self.try_use(&[], &[wanted])?.is_none() {
                return Ok(());
            }
            *writer = before;
        }
    }

    /// Takes a table's object lock, unless another transaction keeps it.
    async fn try_lock_object(&mut self, writer: &mut CatalogWriter, (table, mode): TableUse) -> Result<bool, SqlError> {
        let is_at_head = self.locks.granted_at(table, mode).is_some();
        let patience = if is_at_head { OBJECT_RELEASE_TIME } else { OBJECT_LOCK_PATIENCE };

        let _restore = RestoreLockTimeout { transaction: self.transaction, limit: self.lock_timeout };
        self.transaction.set_lock_timeout(Some(self.lock_timeout.unwrap_or(patience).min(patience)));

        match writer.lock_objects(self.transaction, &[table]).await {
            Err(error) if error.code == code::LOCK_NOT_AVAILABLE => Ok(false),
            locked => locked.map(|()| true),
        }
    }

    /// Waits until no job owns a table.
    async fn wait_for_reservation(&mut self, table: u32) -> Result<(), SqlError> {
        self.pin.turn = None;
        let manager = &self.pin.manager;
        let is_reserved = |catalog: &Catalog| has_job(catalog, table);
        let tables = [table];

        let freed = manager.wait_while(&is_reserved, &tables, self.lock_timeout);
        let waited = manager.wait_for_job(self.session, table, freed).await;
        waited.map_err(|error| explain_timeout(error, &manager.current(), table, "locked by another transaction"))
    }
}

/// Gives a transaction its own limit back, even if the statement is canceled.
struct RestoreLockTimeout<'a> {
    transaction: &'a Transaction,
    limit: Option<Duration>,
}

impl Drop for RestoreLockTimeout<'_> {
    fn drop(&mut self) {
        self.transaction.set_lock_timeout(self.limit);
    }
}

impl CatalogManager {
    /// Runs a client's wait for the job that changes a table, so that deadlocks through it are found.
    ///
    /// # Errors
    /// 40P01, and those of `finished`.
    pub async fn wait_for_job<T>(
        self: &Arc<Self>,
        session: &SessionBase,
        table: u32,
        finished: impl Future<Output = Result<T, SqlError>>,
    ) -> Result<T, SqlError> {
        let _report = self.report_wait(Requester::of(session), (table, LockMode::ShareUpdateExclusive));
        Detector::new(self, Requester::of(session)).watch(finished).await
    }
}

/// Whether any transaction holds or awaits a strong lock that conflicts with a use.
fn is_contended(catalog: &Catalog, wanted: TableUse) -> bool {
    catalog.explicit_locks.iter().any(|entry| entry.conflicts_with(wanted))
        || catalog.table(wanted.0).is_some_and(|table| table.lock.is_some())
}

fn explain_timeout(error: SqlError, catalog: &Catalog, table: u32, state: &str) -> SqlError {
    match catalog.table(table).filter(|_| error.code == code::LOCK_NOT_AVAILABLE) {
        Some(table) if has_job(catalog, table.id) => {
            error.detail(format!("Relation \"{}\" is being changed by a job.", table.name)).hint("See SHOW JOBS.")
        }
        Some(table) => error.detail(format!("Relation \"{}\" is {state}.", table.name)),
        None => error,
    }
}
