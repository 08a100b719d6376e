//! A statement's wait for its jobs.

use std::time::Duration;

use sql_catalog::JobLocks;
use sql_context::{CancelToken, Deadline, SessionBase};
use sql_error::{SqlError, code};
use sql_jobs::JobCommand;
use tokio::time::{sleep, timeout};

use crate::context::Node;
use crate::host::SubmittedJob;

/// How long an interrupted statement waits for the request to cancel a job, and then for the job to revert.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);
const REVERT_TIMEOUT: Duration = Duration::from_millis(500);

/// Each check of `lock_timeout` asks all nodes.
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// Starts committed jobs and waits for them. If the wait is interrupted or one of them fails, the rest are canceled.
///
/// # Errors
/// The first job's error; the interruption, unless it came after every change was published.
pub async fn wait_for_jobs(
    node: &Node,
    session: &SessionBase,
    jobs: &[SubmittedJob],
    cancel: &CancelToken,
    deadline: &mut Deadline,
) -> Result<(), SqlError> {
    let finished = async {
        for job in jobs {
            apply_lock_timeout(node, session, job).await?;
            node.jobs.start(job.id);
            tokio::select! {
                biased;
                result = node.manager.wait_for_job(session, job.table_id, node.jobs.wait(job.id)) => result?,
                error = lock_timeout_of_job(node, session, job) => return Err(error),
            }
        }
        Ok(())
    };
    let Err(error) = deadline.hold(cancel, Box::pin(finished)).await else { return Ok(()) };

    // A draining node interrupts its statements, and leaves their jobs to other nodes.
    jobs.iter().for_each(|job| node.jobs.cancel_in_background(job.id));
    if session.activity.termination.is_cancelled() {
        return Err(error);
    }

    for job in jobs.iter().rev() {
        match timeout(CANCEL_TIMEOUT, cancel_unless_published(node, job)).await {
            Ok(Ok(false)) => {}
            Ok(Ok(true)) => {
                _ = timeout(REVERT_TIMEOUT, node.jobs.finished(job.id)).await;
                return Err(error);
            }
            _ => return Err(error.hint(format!("Job {} may still complete. See SHOW JOBS.", job.id))),
        }
    }
    Ok(())
}

/// Returns once a transaction has blocked the job for the session's `lock_timeout`.
async fn lock_timeout_of_job(node: &Node, session: &SessionBase, job: &SubmittedJob) -> SqlError {
    let Some(limit) = session.settings.timeouts.lock else { return std::future::pending().await };
    let mut left = limit;
    while !left.is_zero() {
        sleep(left.max(CHECK_INTERVAL_MIN)).await;
        left = limit.saturating_sub(node.manager.job_blocked_for(job.table_id).await);
    }
    SqlError::lock_timeout()
}

/// Waits for the open transactions before the job starts, so that a timeout leaves nothing to revert.
async fn apply_lock_timeout(node: &Node, session: &SessionBase, job: &SubmittedJob) -> Result<(), SqlError> {
    let Some(limit) = session.settings.timeouts.lock else { return Ok(()) };
    let locks = JobLocks::new(&node.manager, &session.activity, &[job.table_id]);
    locks.wait_for_older_users(job.table_id, job.lock_mode, Some(limit)).await
}

/// Returns whether the job's change is, or will be, reverted.
async fn cancel_unless_published(node: &Node, job: &SubmittedJob) -> Result<bool, SqlError> {
    match node.jobs.control(&[job.id], JobCommand::Cancel).await {
        Err(refusal) if refusal.code == code::OBJECT_NOT_IN_PREREQUISITE_STATE => {
            Ok(node.jobs.get(job.id).await?.error().is_some())
        }
        requested => requested.map(|()| true),
    }
}
