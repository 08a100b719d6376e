//! A session's dealings with schema change jobs, between its transactions.

use sql_error::SqlError;
use sql_jobs::JobId;
use sql_schema::SubmittedJob;

use super::Session;

/// Leaves `currval` and `lastval` as they would be if the session had done the work of its finished jobs.
pub(super) async fn adopt_sequences(session: &mut Session, jobs: &[SubmittedJob]) {
    for job in jobs {
        for id in &job.sequences {
            // The change is committed, so the statement must not fail.
            if let Err(error) = session.sequences.adopt_last_value(*id).await {
                tracing::warn!(%error, "failed to read the position of a new sequence");
            }
        }
    }
}

/// Waits until the job that is changing a table has succeeded or failed. REQUIRES: the transaction was restarted.
pub(super) async fn wait_for_outcome(session: &mut Session, table_id: u32) -> Result<(), SqlError> {
    let shared = session.shared.clone();
    let job = shared.manager.current().table(table_id).and_then(|table| Some(JobId(table.pending.as_ref()?.job)));
    let Some(job) = job else { return Ok(()) };

    let lock_timeout = session.settings.timeouts().lock;
    let ended = shared.manager.wait_for_job(session.settings.base(), table_id, shared.jobs.finished(job));
    match lock_timeout {
        Some(limit) => tokio::time::timeout(limit, ended).await.map_err(|_| SqlError::lock_timeout())?.map(drop),
        None => ended.await.map(drop),
    }
}
