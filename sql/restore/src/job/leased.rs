//! Holds a lease on a restore's backup until its job ends (`retention_spares_readers`).

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_methods::async_methods;
use sql_backup::{Node, ReadLease};
use sql_error::{SqlError, code};
use sql_jobs::{Job, JobId, JobKind, NewJob};
use tokio::time::sleep;
use txn::Transaction;

use super::state::{RestorePayload, RestoreState};

/// The time until the next renewal, after one that succeeded and after one that failed.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(3_600);
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// How often to check whether the transaction that creates a job has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Creates a [prepared](crate::prepare()) job. If that is rolled back, its lease is released when the transaction ends.
///
/// # Errors
/// As [`sql_jobs::Jobs::create`].
pub async fn create_job(node: &Arc<Node>, transaction: &Arc<Transaction>, job: NewJob) -> Result<JobId, SqlError> {
    let payload: RestorePayload = serde_json::from_value(job.payload.clone()).map_err(SqlError::internal)?;
    let id = node.jobs.create(transaction, job).await?;

    let (weak_node, transaction) = (Arc::downgrade(node), Arc::downgrade(transaction));
    node.database.tasks().spawn("release unused backup lease", async move {
        while transaction.strong_count() > 0 {
            sleep(POLL_INTERVAL).await;
        }

        let Some(node) = weak_node.upgrade() else { return };
        let is_rolled_back = node.jobs.get(id).await.is_err_and(|error| error.code == code::UNDEFINED_OBJECT);
        if is_rolled_back && let Ok(lease) = ReadLease::new(&node, &payload.access, payload.first_id).await {
            lease.release().await;
        }
    });
    Ok(id)
}

/// Wraps the code of RESTORE jobs. A paused job keeps its lease.
pub(super) struct Leased {
    pub node: Weak<Node>,
    pub restores: Box<dyn JobKind>,
}

#[async_methods]
impl JobKind for Leased {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        let node = self.node.upgrade().ok_or_else(SqlError::terminated)?;
        let lease = lease_of(&node, job).await?;

        let mut is_held = lease.renew().await.is_ok();
        let is_published = RestoreState::of(&job.progress().await?)?.is_published;
        if !is_published {
            lease.wait_for_deleters().await?;
        }

        let mut restore = self.restores.resume(job);
        loop {
            let pause = if is_held { RENEWAL_INTERVAL } else { RETRY_INTERVAL };
            let renewal = async {
                sleep(pause).await;
                lease.renew().await.is_ok()
            };
            tokio::select! {
                biased;
                result = &mut restore => break result?,
                is_renewed = renewal => is_held = is_renewed,
            }
        }

        lease.release().await;
        Ok(())
    }

    async fn revert(&self, job: &Job) -> Result<(), SqlError> {
        self.restores.revert(job).await?;

        // A destination that can no longer be opened must not keep the job from ending.
        let node = self.node.upgrade().ok_or_else(SqlError::terminated)?;
        if let Ok(lease) = lease_of(&node, job).await {
            lease.release().await;
        }
        Ok(())
    }
}

async fn lease_of<'a>(node: &'a Node, job: &Job) -> Result<ReadLease<'a>, SqlError> {
    let payload: RestorePayload = job.payload()?;
    ReadLease::new(node, &payload.access, payload.first_id).await
}
