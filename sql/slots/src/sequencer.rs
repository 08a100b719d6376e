//! The job that keeps the log current, and maintains the slots. It lives as long as the cluster.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_methods::async_methods;
use sql_catalog::CatalogManager;
use sql_changes::Lsn;
use sql_error::{SqlError, code};
use sql_jobs::{Job, JobKind, Jobs, NewJob, transact};
use tokio::time::sleep;

use crate::log::Log;
use crate::slots::{SEQUENCER_JOB, SlotCluster, Slots};

/// How far in the past the sequencer reads. A recorded transaction that takes longer is pushed, and has to refresh.
const READ_DELAY: Duration = Duration::from_millis(250);

const STEP_INTERVAL: Duration = Duration::from_millis(100);
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

struct Sequencer(Weak<Slots>);

impl Slots {
    /// Registers the sequencer's kind of job. The first slot of the cluster starts that job.
    pub fn start(manager: Arc<CatalogManager>, jobs: Arc<Jobs>, cluster: Box<dyn SlotCluster>) -> Arc<Slots> {
        let slots = Arc::new(Slots { log: Log::new(jobs.database().clone()), manager, jobs, cluster });
        slots.jobs.register(SEQUENCER_JOB, Arc::new(Sequencer(Arc::downgrade(&slots))));
        slots
    }

    pub(crate) async fn start_sequencer(&self) -> Result<(), SqlError> {
        let description = "order the changes that replication slots read".to_owned();
        let job = NewJob { kind: SEQUENCER_JOB, description, owner: sql_catalog::SUPERUSER_OID, ..NewJob::default() };
        self.jobs.ensure(job).await.map(drop)
    }
}

#[async_methods]
impl JobKind for Sequencer {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        let database = self.slots()?.log.database.clone();
        transact(&database, |transaction| async move { job.forbid_cancel(&transaction).await }).await?;

        // Neither loop ends, and neither needs the job's claim to be safe. The job is dropped when it loses that.
        let has_slots = AtomicBool::new(true);
        futures::future::try_join(self.sequence(&has_slots), self.maintain(&has_slots)).await.map(drop)
    }

    async fn revert(&self, _: &Job) -> Result<(), SqlError> {
        Ok(())
    }
}

impl Sequencer {
    fn slots(&self) -> Result<Arc<Slots>, SqlError> {
        self.0.upgrade().ok_or_else(|| SqlError::new(code::ADMIN_SHUTDOWN, "the node is shutting down"))
    }

    async fn sequence(&self, has_slots: &AtomicBool) -> Result<(), SqlError> {
        loop {
            let slots = self.slots()?;
            let until = slots.log.database.now()?.minus(READ_DELAY);
            let stepped = slots.log.advance(until).await;
            drop(slots);

            if let Err(error) = &stepped {
                tracing::info!(%error, "failed to extend the change log; will retry");
            }
            let is_busy = stepped.is_ok() && has_slots.load(Ordering::Relaxed);
            sleep(if is_busy { STEP_INTERVAL } else { MAINTENANCE_INTERVAL }).await;
        }
    }

    async fn maintain(&self, has_slots: &AtomicBool) -> Result<(), SqlError> {
        let mut deleted = Lsn::default();
        loop {
            match self.slots()?.maintain(&mut deleted).await {
                Ok(count) => has_slots.store(count > 0, Ordering::Relaxed),
                Err(error) => tracing::info!(%error, "failed to maintain the replication slots; will retry"),
            }
            sleep(MAINTENANCE_INTERVAL).await;
        }
    }
}
