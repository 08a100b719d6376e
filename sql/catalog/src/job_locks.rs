//! Catalog changes and table locks for background jobs, which have no session.

use std::sync::Arc;
use std::time::Duration;

use sql_context::activity::Activity;
use sql_error::{RetryScope, SqlError, code};
use txn::{Transaction, TxnOptions};

use crate::deadlock::gather;
use crate::locks::waits_of;
use crate::manager::{LockRequest, Requester};
use crate::peer_message::SyncRequest;
use crate::table_locks::Request;
use crate::{Catalog, CatalogManager, CatalogWriter, Descriptor, LockMode, TableLocks};

/// The locks of a running job. Dropping it releases them.
pub struct JobLocks {
    manager: Arc<CatalogManager>,
    activity: Arc<Activity>,
    locks: TableLocks,
    /// How long a step waits for an object lock while `locks` keep clients out.
    patience: Option<Duration>,
    _reports: Vec<LockRequest>,
}

/// A small transaction that changes descriptors. After a retryable error, drop it and begin another.
pub struct JobStep {
    /// The transaction, for the job's other writes.
    pub transaction: Arc<Transaction>,
    writer: CatalogWriter,
}

impl JobLocks {
    /// Reports the job as the holder of the tables that carry its pending change, or of its [`job_lock_id`].
    pub fn new(manager: &Arc<CatalogManager>, activity: &Arc<Activity>, tables: &[u32]) -> Self {
        let requester = Requester { activity, session: None };
        let report = |table: &u32| manager.report_wait(requester, (*table, LockMode::ShareUpdateExclusive));
        let reports = Vec::from_iter(tables.iter().map(report));
        reports.iter().for_each(LockRequest::grant);

        JobLocks {
            manager: manager.clone(),
            activity: activity.clone(),
            locks: TableLocks::default(),
            patience: None,
            _reports: reports,
        }
    }

    /// Begins a step on the newest catalog.
    pub async fn begin(&self) -> Result<JobStep, SqlError> {
        self.manager.refresh().await?;
        let writer = CatalogWriter::new(&self.manager, self.manager.current());

        let lock_timeout = self.patience.filter(|_| !self.locks.is_empty());
        let transaction = self.manager.database.begin(TxnOptions { lock_timeout, ..TxnOptions::default() })?;
        self.activity.state.lock().transaction = Some(transaction.id());
        Ok(JobStep { transaction, writer })
    }

    /// Commits a step, and releases the locks of [`JobLocks::lock`]. Returns once every node has the change.
    pub async fn commit(&mut self, mut step: JobStep) -> Result<(), SqlError> {
        let committed = step.writer.commit(&step.transaction, &mut self.locks).await?;
        self.unlock().await;
        committed.publish().await
    }

    /// Waits for all transactions that began to use a table, in a mode that conflicts with `mode`, by an older catalog
    /// than the newest. Blocks nobody.
    pub async fn wait_for_older_users(
        &self,
        table: u32,
        mode: LockMode,
        lock_timeout: Option<Duration>,
    ) -> Result<(), SqlError> {
        let _report = self.manager.report_wait(Requester { activity: &self.activity, session: None }, (table, mode));
        self.manager.refresh().await?;

        let wanted = vec![(table, mode)];
        let request = SyncRequest { version: self.manager.version(), wanted, ..SyncRequest::default() };
        self.manager.wait_for_users(request, None, lock_timeout).await
    }

    /// Locks tables in a strong mode. Fails with 55P03 once their users have blocked it for `patience`, if any.
    pub async fn lock(&mut self, tables: &[u32], mode: LockMode, patience: Option<Duration>) -> Result<(), SqlError> {
        // Long transactions and silent nodes are waited out first, while no client is queued behind the lock.
        for &table in tables {
            self.wait_for_older_users(table, mode, None).await?;
        }

        let requester = Requester { activity: &self.activity, session: None };
        self.patience = patience;
        let request = Request {
            manager: &self.manager,
            requester,
            pin: None,
            tables,
            mode,
            is_for_change: true,
            lock_timeout: patience,
        };
        self.locks.acquire(&request).await
    }

    /// Releases the locks of [`JobLocks::lock`].
    pub async fn unlock(&mut self) {
        std::mem::take(&mut self.locks).release().await;
    }
}

/// The ID under which a job without tables, and the waits for it, are reported. No relation has it.
pub fn job_lock_id(job: u64) -> u32 {
    (1 << 31) | job as u32
}

impl CatalogManager {
    /// Whether each of these processes waits for a lock.
    pub async fn are_all_blocked(&self, processes: &[u32]) -> bool {
        let locks = gather(self).await;
        processes.iter().all(|process| waits_of(&locks, *process).next().is_some())
    }

    /// For how long one transaction has kept the job that owns a table waiting, on whichever node that runs.
    pub async fn job_blocked_for(&self, table: u32) -> Duration {
        let locks = gather(self).await;
        let reservation = Some((table, LockMode::ShareUpdateExclusive));
        let owner = locks.iter().find(|lock| lock.is_job && lock.is_granted && lock.table == reservation);

        let waits = owner.and_then(|lock| lock.backend_pid).into_iter().flat_map(|job| waits_of(&locks, job));
        let longest = waits.map(|wait| wait.waiter.age_micros.min(wait.blocker.age_micros)).max();
        Duration::from_micros(longest.unwrap_or(0).unsigned_abs())
    }
}

impl JobStep {
    /// The catalog, with the step's changes.
    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.writer.catalog
    }

    /// Writes an object.
    pub async fn put(&mut self, descriptor: Descriptor) -> Result<(), SqlError> {
        self.writer.put(&self.transaction, descriptor).await.map_err(retry_waits)
    }

    /// Writes objects, and takes all their locks in one request.
    pub async fn put_all(&mut self, descriptors: Vec<Descriptor>) -> Result<(), SqlError> {
        self.writer.gather_locks();
        for descriptor in descriptors {
            self.put(descriptor).await?;
            tokio::task::yield_now().await;
        }
        self.writer.lock_gathered(&self.transaction, false).await.map_err(retry_waits)
    }

    /// Keeps other transactions from changing these objects until the step ends.
    pub async fn keep_unchanged(&mut self, ids: &[u32]) -> Result<(), SqlError> {
        self.writer.keep_unchanged(&self.transaction, ids).await.map_err(retry_waits)
    }

    /// Removes an object.
    pub async fn delete(&mut self, id: u32) -> Result<(), SqlError> {
        self.writer.delete(&self.transaction, id).await.map_err(retry_waits)
    }
}

/// A job does not fail because of another transaction's locks.
fn retry_waits(error: SqlError) -> SqlError {
    match error.code {
        code::LOCK_NOT_AVAILABLE | code::DEADLOCK_DETECTED => error.retrying(RetryScope::Transaction),
        _ => error,
    }
}
