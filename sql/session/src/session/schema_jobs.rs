//! A session's dealings with schema change jobs.

use sql_error::{RetryScope, SqlError};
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

/// Lets a later statement of a transaction wait for the job whose constraint it violates. It cannot if the job waits for
/// the transaction, because of one of its first `table_uses`.
pub(super) fn retry_statement_after_job(session: &Session, error: SqlError, table_uses: usize) -> SqlError {
    let Some(handle) = session.open.handle.as_ref().filter(|_| session.open.statements > 0) else { return error };
    let Some(table) = error.unfinished_change.and_then(|id| handle.catalog.table(id)) else { return error };

    let is_involved = |id: u32| {
        id == table.id
            || table.foreign_keys.iter().any(|key| key.referenced_table == id && table.is_provisional(key.id))
    };
    let blocks_job = handle.ddl.is_some() || handle.pin.noted().iter().take(table_uses).any(|(id, _)| is_involved(*id));
    if blocks_job || handle.transaction.is_reading_on() { error } else { error.retrying(RetryScope::Statement) }
}

/// Releases the tables of an undone statement, and waits until the job that is changing one has succeeded or failed.
pub(super) async fn wait_for_outcome(session: &mut Session, table_id: u32, table_uses: usize) -> Result<(), SqlError> {
    if let Some(handle) = &mut session.open.handle {
        handle.pin.truncate(table_uses);
    }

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
