//! The job that keeps the log current, and maintains the slots. It runs while the log is open.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_methods::async_methods;
use sql_catalog::CatalogManager;
use sql_changes::Lsn;
use sql_error::{SqlError, code};
use sql_jobs::{Job, JobId, JobKind, Jobs};
use tokio::time::sleep;

use crate::log::Log;
use crate::slots::{SEQUENCER_JOB, SlotCluster, Slots};

/// How far in the past the sequencer reads. A recorded transaction that takes longer is pushed, and has to refresh.
const READ_DELAY: Duration = Duration::from_millis(250);

const STEP_INTERVAL: Duration = Duration::from_millis(100);
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

/// The log stays open for this many rounds without a slot, so that temporary slots do not each start a job.
const IDLE_ROUNDS: u32 = 10;

struct Sequencer(Weak<Slots>);

/// The state between rounds of maintenance.
#[derive(Default)]
struct Rounds {
    /// Where the previous round has left the log's start.
    deleted: Lsn,
    idle: u32,
}

impl Slots {
    /// Registers the sequencer's kind of job. The slot that opens the log creates that job.
    pub fn start(manager: Arc<CatalogManager>, jobs: Arc<Jobs>, cluster: Box<dyn SlotCluster>) -> Arc<Slots> {
        let slots = Arc::new(Slots { log: Log::new(jobs.database().clone()), manager, jobs, cluster });
        slots.jobs.register(SEQUENCER_JOB, Arc::new(Sequencer(Arc::downgrade(&slots))));
        slots.log.database.tasks().spawn("limit change records", crate::backlog::watch(Arc::downgrade(&slots)));
        slots
    }
}

#[async_methods]
impl JobKind for Sequencer {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        // Neither loop needs the job's claim to be safe. The job is dropped when it loses that.
        tokio::select! {
            biased;
            result = self.maintain(job.id()) => result,
            result = self.sequence() => result,
        }
    }

    async fn revert(&self, _: &Job) -> Result<(), SqlError> {
        Ok(())
    }
}

impl Sequencer {
    fn slots(&self) -> Result<Arc<Slots>, SqlError> {
        self.0.upgrade().ok_or_else(|| SqlError::new(code::ADMIN_SHUTDOWN, "the node is shutting down"))
    }

    /// Ends only with the node.
    async fn sequence(&self) -> Result<(), SqlError> {
        loop {
            let slots = self.slots()?;
            let until = slots.log.database.now()?.minus(READ_DELAY);
            let stepped = slots.log.advance(until).await;
            drop(slots);

            if let Err(error) = &stepped {
                tracing::info!(%error, "failed to extend the change log; will retry");
            }
            sleep(if stepped.is_ok() { STEP_INTERVAL } else { MAINTENANCE_INTERVAL }).await;
        }
    }

    /// Ends once the log has closed, even if it has since opened with another job.
    async fn maintain(&self, job: JobId) -> Result<(), SqlError> {
        let mut rounds = Rounds::default();
        loop {
            match rounds.run(&*self.slots()?, job).await {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                Err(error) => tracing::info!(%error, "failed to maintain the replication slots; will retry"),
            }
            sleep(MAINTENANCE_INTERVAL).await;
        }
    }
}

impl Rounds {
    /// Returns whether the job is still the log's.
    async fn run(&mut self, slots: &Slots, job: JobId) -> Result<bool, SqlError> {
        let (state, stored) = slots.snapshot().await?;
        if state.sequencer != Some(job.0) {
            return Ok(false);
        }
        slots.maintain(&stored, state.end, &mut self.deleted).await?;

        self.idle = if stored.is_empty() { self.idle.saturating_add(1) } else { 0 };
        if self.idle > IDLE_ROUNDS {
            Box::pin(slots.close_log(&mut self.deleted)).await?;
        }
        Ok(true)
    }
}
