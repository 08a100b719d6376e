//! A node's entry point to jobs: creating, adopting, controlling and waiting for them.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use kv_types::protection::ProtectionRecord;
use parking_lot::Mutex;
use sql_error::SqlError;
use sql_error::stack::contained_async;
use tokio::time::{Instant, sleep, timeout};
use txn::{Database, Span, Timestamp, Transaction};

use crate::cluster::JobCluster;
use crate::control::JobCommand;
use crate::failure::is_transient;
use crate::job::{Job, JobKind, PROTECTION_LIFETIME, PROTECTION_SLACK};
use crate::record::{JobId, JobRecord, JobStatus, NewJob};
use crate::store;
use crate::worker::{JobCounts, POLL_INTERVAL, Worker};

/// How long the record of a finished job is kept.
const RETENTION: Duration = Duration::from_secs(14 * 24 * 3_600);

/// How often older records are deleted.
const RETENTION_INTERVAL: Duration = Duration::from_secs(3_600);

/// How long a draining node tries to release its claims before it goes on.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// A node's job registry.
pub struct Jobs {
    worker: Worker,
    /// The jobs that have a task on this node.
    running: Mutex<BTreeSet<JobId>>,
    this: Weak<Jobs>,
}

impl Jobs {
    /// Creates the registry, which adopts jobs of its registered kinds until it is dropped.
    pub fn new(database: Database, cluster: Arc<dyn JobCluster>) -> Arc<Jobs> {
        let worker = Worker {
            database,
            cluster,
            kinds: Mutex::default(),
            counts: Mutex::default(),
            is_draining: false.into(),
            changed: Default::default(),
        };
        let jobs = Arc::new_cyclic(|this| Jobs { worker, running: Mutex::default(), this: this.clone() });
        jobs.database().tasks().spawn("adopt jobs", poll(jobs.this.clone()));
        jobs
    }

    /// The database that stores the jobs.
    pub fn database(&self) -> &Database {
        &self.worker.database
    }

    /// Registers a kind of job. The name is stored in records, and shown as `job_type`.
    pub fn register(&self, name: &'static str, kind: Arc<dyn JobKind>) {
        self.worker.kinds.lock().insert(name, kind);
    }

    /// Creates a job on this node if the transaction commits. It then starts with the next poll, or [`Jobs::start`].
    ///
    /// # Errors
    /// 0A000 until the cluster version allows jobs; as any write.
    pub async fn create(&self, transaction: &Transaction, job: NewJob) -> Result<JobId, SqlError> {
        self.worker.cluster.require_jobs()?;
        if !self.worker.kinds.lock().contains_key(job.kind) {
            return Err(SqlError::internal(format!("job type \"{}\" is not registered", job.kind)));
        }

        let database = self.database();
        let id = JobId(database.increment(Bytes::from_static(store::ID_COUNTER), 1).await?.unsigned_abs());
        let mut record = JobRecord::new(id, &job, database.gateway(), database.now()?.wall_ns);
        store::write(transaction, &mut record).await?;
        transaction.put(store::key(store::PAYLOAD, id), store::encode(&job.payload)?).await?;
        Ok(id)
    }

    /// Runs a task for a claim that any node may hold. The task is dropped soon after the claim stops working.
    ///
    /// # Errors
    /// The task's; 57P01 if the claim does not hold.
    pub async fn assist<T, F>(&self, id: JobId, epoch: u64, task: impl FnOnce(Job) -> F) -> Result<T, SqlError>
    where
        F: Future<Output = Result<T, SqlError>>,
    {
        let job = self.worker.join(id, epoch).await?;
        tokio::select! {
            biased;
            () = self.worker.claim_ends(&job) => Err(job.interruption()),
            result = contained_async(0, Box::pin(task(job.clone()))) => result,
        }
    }

    /// Gives a job a protected timestamp in the transaction that creates it, so that a late start loses no history.
    /// Unlike [`Job::protect`](crate::Job::protect), it leaves the verification to the job's reads.
    ///
    /// # Errors
    /// As any write.
    pub async fn protect_from_creation(
        &self,
        transaction: &Transaction,
        id: JobId,
        spans: Vec<Span>,
        read_timestamp: Timestamp,
    ) -> Result<(), SqlError> {
        let expiration = self.database().now()?.plus(PROTECTION_LIFETIME + PROTECTION_SLACK);
        let mut record = store::read(transaction, id, txn::LockStrength::None).await?;
        record.protected_until_ns = Some(expiration.wall_ns);
        store::write(transaction, &mut record).await?;

        let protection = ProtectionRecord { spans, read_timestamp, expiration };
        Ok(transaction.put(kv_types::keys::protection(id.0), protection.to_value()).await?)
    }

    /// Creates and starts a job, unless an unfinished one of its kind exists. Returns the ID of either.
    ///
    /// # Errors
    /// As [`Jobs::create`].
    pub async fn ensure(&self, job: NewJob) -> Result<JobId, SqlError> {
        let job = &job;
        let id = store::transact(self.database(), |transaction| async move {
            let active = store::scan(&transaction, store::ACTIVE).await?;
            match active.iter().find(|record| record.kind == job.kind) {
                Some(record) => Ok(record.id),
                None => self.create(&transaction, job.clone()).await,
            }
        })
        .await?;

        self.start(id);
        Ok(id)
    }

    /// Runs a committed job on this node, unless it is paused, finished or running on a live node.
    pub fn start(&self, id: JobId) {
        let Some(jobs) = self.this.upgrade() else { return };
        if !self.running.lock().insert(id) {
            return;
        }

        self.database().tasks().spawn("job", async move {
            if let Err(error) = contained_async(0, Box::pin(jobs.worker.run(id))).await {
                tracing::info!(job = %id, %error, "failed to update a job's record");
            }
            jobs.running.lock().remove(&id);
            jobs.worker.changed.notify_waiters();
        });
    }

    /// Reads a job's record.
    ///
    /// # Errors
    /// 42704 if the job does not exist; as any read.
    pub async fn get(&self, id: JobId) -> Result<JobRecord, SqlError> {
        store::get(self.database(), id).await
    }

    /// Waits through pauses and outages until a job has finished on any node, and returns its record.
    ///
    /// # Errors
    /// 42704 if the job does not exist.
    pub async fn finished(&self, id: JobId) -> Result<JobRecord, SqlError> {
        self.finished_or(id, |_| false).await
    }

    /// Like [`Jobs::finished`], but also returns a record that meets a condition.
    ///
    /// # Errors
    /// 42704 if the job does not exist.
    pub async fn finished_or(&self, id: JobId, is_reached: impl Fn(&JobRecord) -> bool) -> Result<JobRecord, SqlError> {
        loop {
            let changed = self.worker.changed.notified();
            match self.get(id).await {
                Ok(record) if record.status.is_finished() || is_reached(&record) => return Ok(record),
                Err(error) if !is_transient(&error) => return Err(error),
                _ => {}
            }
            let _ = timeout(POLL_INTERVAL / 2, changed).await;
        }
    }

    /// Waits for a job's result. Dropping the future does not affect the job.
    ///
    /// # Errors
    /// The error that failed the job; 57014 if it was canceled.
    pub async fn wait(&self, id: JobId) -> Result<(), SqlError> {
        self.finished(id).await?.error().map_or(Ok(()), Err)
    }

    /// Applies a command to all of the jobs, or to none. It does not wait for their workers.
    ///
    /// # Errors
    /// 42704 if a job does not exist; 55000 if its status does not allow the command.
    pub async fn control(&self, ids: &[JobId], command: JobCommand) -> Result<(), SqlError> {
        store::transact(self.database(), |transaction| async move {
            for id in ids {
                store::update_in(&transaction, *id, &|record| command.apply(record)).await?;
            }
            Ok(())
        })
        .await?;

        self.worker.changed.notify_waiters();
        ids.iter().for_each(|id| self.start(*id));
        Ok(())
    }

    /// Cancels a job from a background task, if it can still be canceled. Does nothing on a draining node, whose
    /// statements are interrupted without their clients asking for it.
    pub fn cancel_in_background(&self, id: JobId) {
        if self.worker.is_draining() {
            return;
        }

        let Some(jobs) = self.this.upgrade() else { return };
        self.database().tasks().spawn("cancel job", async move {
            while jobs.control(&[id], JobCommand::Cancel).await.is_err_and(|error| is_transient(&error)) {
                sleep(POLL_INTERVAL).await;
            }
        });
    }

    /// Stops this node's jobs and releases them to the other nodes. The node adopts no more jobs.
    pub async fn drain(&self) {
        self.worker.is_draining.store(true, Ordering::SeqCst);
        self.worker.changed.notify_waiters();

        let released = clock::wait_for(&self.worker.changed, || self.running.lock().is_empty().then_some(()));
        if timeout(DRAIN_TIMEOUT, released).await.is_err() {
            tracing::warn!("timed out releasing jobs; other nodes will adopt them after this node stops");
        }
    }

    /// This node's metrics.
    pub fn counts(&self) -> JobCounts {
        let running = self.running.lock().len() as u64;
        JobCounts { running, ..*self.worker.counts.lock() }
    }

    /// Adopts jobs, and deletes old records if `retention_due` has passed.
    async fn poll_once(&self, retention_due: &mut Instant) -> Result<(), SqlError> {
        let active = store::list(self.database(), false).await?;
        let now = self.database().now()?;
        for record in active.iter().filter(|record| self.worker.is_responsible(record, now.wall_ns)) {
            self.start(record.id);
        }
        self.worker.counts.lock().paused = active.iter().filter(|job| job.status == JobStatus::Paused).count() as u64;

        if *retention_due <= Instant::now() {
            *retention_due = Instant::now() + RETENTION_INTERVAL;
            store::delete_finished(self.database(), now.minus(RETENTION).wall_ns).await?;
        }
        Ok(())
    }
}

async fn poll(jobs: Weak<Jobs>) {
    let mut retention_due = Instant::now();
    loop {
        sleep(POLL_INTERVAL).await;
        let Some(jobs) = jobs.upgrade() else { return };
        if jobs.worker.cluster.require_jobs().is_ok()
            && let Err(error) = jobs.poll_once(&mut retention_due).await
        {
            tracing::debug!(%error, "failed to poll for jobs");
        }
    }
}
