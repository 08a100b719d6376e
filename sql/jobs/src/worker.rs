//! Runs jobs on one node.
//!
//! ```text
//!   claim ─▶ resume or revert ─┬─ returns ─▶ record the result ─▶ back off, if it is retried ─┐
//!     ▲                        └─ interrupted: paused, canceled, adopted or drained ──────────┤
//!     └───────────────────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The loop ends when there is nothing for this node to claim.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use sql_error::stack::contained_async;
use sql_error::{SqlError, code};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use txn::{Database, LockStrength, Transaction};

use crate::cluster::JobCluster;
use crate::failure::is_transient;
use crate::job::{Job, JobKind, PROTECTION_LIFETIME};
use crate::record::{JobId, JobRecord, JobStatus};
use crate::{store, waits};

/// How often a node looks for jobs to adopt, and a worker for requests from other nodes.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long a task goes on while it cannot read the record of its job.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(20);

const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(10);

/// A node's job metrics. Totals count from the node's start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JobCounts {
    /// Jobs that run or revert on this node now.
    pub running: u64,
    /// Paused jobs in the cluster, as of the last poll.
    pub paused: u64,
    /// Total attempts that ended with an error and were retried.
    pub retries: u64,
    /// Total jobs that succeeded.
    pub succeeded: u64,
    /// Total jobs that failed.
    pub failed: u64,
    /// Total jobs that were canceled.
    pub canceled: u64,
}

/// The state shared by a node's job tasks.
pub(crate) struct Worker {
    pub database: Database,
    pub cluster: Arc<dyn JobCluster>,
    pub kinds: Mutex<BTreeMap<&'static str, Arc<dyn JobKind>>>,
    pub counts: Mutex<JobCounts>,
    pub is_draining: AtomicBool,
    /// Notified after a command, a drain or the end of a task on this node, so that nobody waits for the next poll.
    pub changed: Notify,
}

impl Worker {
    /// Whether this node should claim a job, or release its claim.
    pub fn is_responsible(&self, record: &JobRecord, now_ns: u64) -> bool {
        let is_idle = record.status == JobStatus::Paused && !record.has_lost_protection(now_ns);
        if record.status.is_finished() || is_idle || self.kind_of(record).is_none() {
            return false;
        }

        let is_abandoned = || record.node.is_none_or(|node| !self.cluster.is_live(node));
        record.node == Some(self.database.gateway()) || (!self.is_draining() && is_abandoned())
    }

    /// Runs a job for as long as this node is responsible. After an error, the next poll starts it again.
    pub async fn run(&self, id: JobId) -> Result<(), SqlError> {
        let mut backoff = BACKOFF_MIN;
        while let Some((job, kind)) = self.claim(id).await? {
            tracing::info!(job = %id, epoch = job.epoch(), status = job.claimed.status.name(), "job claimed");
            let step = if job.is_reverting() { kind.revert(&job) } else { kind.resume(&job) };
            let result = tokio::select! {
                biased;
                () = self.interrupted(&job) => continue,
                result = waits::observe(&job, contained_async(0, step)) => result,
            };

            let Some(record) = self.record_result(&job, &result).await? else { continue };
            self.report(&job, &record);
            if record.status.is_finished() {
                break;
            }

            if record.status == job.claimed.status {
                let has_advanced = record.progress != job.claimed.progress;
                backoff = if has_advanced { BACKOFF_MIN } else { (2 * backoff).min(BACKOFF_MAX) };
                tokio::select! {
                    biased;
                    () = sleep(backoff) => {}
                    () = self.interrupted(&job) => {}
                }
            }
        }
        Ok(())
    }

    /// Carries out a pending request, and takes the next epoch if the job is to run here.
    async fn claim(&self, id: JobId) -> Result<Option<(Job, Arc<dyn JobKind>)>, SqlError> {
        store::transact(&self.database, |transaction| async move {
            let (mut record, read_at) = store::lock_for_replace(&transaction, id).await?;
            let now_ns = self.database.now()?.wall_ns;
            let Some(kind) = self.kind_of(&record).filter(|_| self.is_responsible(&record, now_ns)) else {
                return Ok(None);
            };

            match record.status {
                JobStatus::PauseRequested => record.status = JobStatus::Paused,
                JobStatus::CancelRequested => record.begin_revert(None),
                _ if record.has_lost_protection(now_ns) => record.begin_revert(Some(&protection_expired(id))),
                _ => {}
            }
            if record.status == JobStatus::Paused || self.is_draining() {
                record.node = None;
                return store::replace(&transaction, &mut record, read_at).await.map(|()| None);
            }

            record.node = Some(self.database.gateway());
            record.epoch += 1;
            record.started_ns.get_or_insert(transaction.read_timestamp().wall_ns);
            store::replace(&transaction, &mut record, read_at).await?;

            Ok(Some((self.job_of(&transaction, record).await?, kind)))
        })
        .await
    }

    /// The claim with this epoch, if it is running on any node.
    pub async fn join(&self, id: JobId, epoch: u64) -> Result<Job, SqlError> {
        store::transact(&self.database, |transaction| async move {
            transaction.set_non_blocking(true);
            let job = self.job_of(&transaction, store::read(&transaction, id, LockStrength::None).await?).await?;
            let is_running = job.epoch() == epoch && job.claimed.status == JobStatus::Running;
            if is_running { Ok(job) } else { Err(job.interruption()) }
        })
        .await
    }

    async fn job_of(&self, transaction: &Transaction, record: JobRecord) -> Result<Job, SqlError> {
        let payload = store::read_payload(transaction, record.id).await?;
        Ok(Job {
            database: self.database.clone(),
            cluster: self.cluster.clone(),
            payload: payload.ok_or_else(|| SqlError::internal(format!("job {} has no payload", record.id)))?,
            claimed: Arc::new(record),
        })
    }

    /// Returns when a claim has stopped working, or cannot be confirmed.
    pub async fn claim_ends(&self, job: &Job) {
        loop {
            sleep(POLL_INTERVAL).await;
            if !matches!(timeout(CONFIRMATION_TIMEOUT, job.progress()).await, Ok(Ok(_))) {
                return;
            }
        }
    }

    /// Returns when the claim should stop working. Safety does not depend on this, but on [`Job::verify`].
    async fn interrupted(&self, job: &Job) {
        loop {
            let changed = self.changed.notified();
            if self.is_draining() {
                return;
            }

            let _ = timeout(POLL_INTERVAL, changed).await;
            if store::get(&self.database, job.id()).await.is_ok_and(|record| job.check_claim(&record).is_err()) {
                return;
            }
        }
    }

    /// Stores the result of a step and returns the new record, unless the claim was interrupted.
    async fn record_result(&self, job: &Job, result: &Result<(), SqlError>) -> Result<Option<JobRecord>, SqlError> {
        let change = |record: &mut JobRecord| {
            job.check_claim(record)?;
            match result {
                Ok(()) => record.finish(),
                Err(error) if is_transient(error) || job.is_reverting() || !record.is_revertible => {
                    record.retried_error = Some(error.message.clone());
                }
                Err(error) => record.begin_revert(Some(error)),
            }
            Ok(())
        };

        match store::update(&self.database, job.id(), &change).await {
            Err(error) if error.code == code::ADMIN_SHUTDOWN => Ok(None),
            updated => updated.map(Some),
        }
    }

    fn report(&self, job: &Job, record: &JobRecord) {
        let mut counts = self.counts.lock();
        match record.status {
            JobStatus::Succeeded => counts.succeeded += 1,
            JobStatus::Failed => counts.failed += 1,
            JobStatus::Canceled => counts.canceled += 1,
            status if status == job.claimed.status => counts.retries += 1,
            _ => {}
        }
        drop(counts);

        let error = record.retried_error.clone().or_else(|| Some(record.error()?.to_string()));
        tracing::info!(job = %record.id, status = record.status.name(), error, "job attempt ended");
    }

    fn kind_of(&self, record: &JobRecord) -> Option<Arc<dyn JobKind>> {
        self.kinds.lock().get(record.kind.as_str()).cloned()
    }

    pub fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::SeqCst)
    }
}

fn protection_expired(id: JobId) -> SqlError {
    let hours = PROTECTION_LIFETIME.as_secs() / 3_600;
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("the protected timestamp of job {id} has expired"))
        .detail(format!("The job made no progress for more than {hours} hours."))
        .hint("Run the statement again.")
}
