//! A session's dealings with schema change jobs.

use std::sync::Arc;

use sql_error::{RetryScope, SqlError, code};
use sql_jobs::JobId;
use sql_schema::SubmittedJob;
use sql_upstream::SlotCreation;

use super::{ExecuteOptions, Outcome, Prepared, Session};

impl Session {
    /// Waits for the jobs that a statement has committed.
    pub(super) async fn wait_for_jobs(
        &mut self,
        jobs: &[SubmittedJob],
        prepared: &Arc<Prepared>,
        options: &ExecuteOptions,
    ) -> Result<(), SqlError> {
        let _span = traces::span!("job wait");
        let (node, mut deadline) = (self.shared.schema_node(), self.deadline(options));
        let result = sql_schema::wait_for_jobs(&node, self.settings.base(), jobs, &options.cancel, &mut deadline).await;
        self.has_committed_writes = result.is_ok();
        self.event_progress.get_or_insert_default().has_started = true;

        // CONCURRENTLY runs index functions read-only. Side effects must be atomic with the change.
        if result.as_ref().is_err_and(|error| error.code == code::READ_ONLY_SQL_TRANSACTION) {
            self.notice("the table is locked during this change, because it calls a function that writes");
            return self.attempt(prepared, Arc::from([]), options).await.map(drop);
        }
        result?;
        adopt_sequences(self, jobs).await;

        if let Some(progress) = self.event_progress.as_mut().filter(|progress| progress.pending.is_some()) {
            progress.finished = progress.pending.take();
            self.attempt(prepared, Arc::from([]), options).await?;
        }
        Ok(())
    }
}

/// The slot that a statement has asked a publisher for, if the statement has certainly failed.
pub(super) fn abandoned_slot(session: &mut Session, result: &Result<Outcome, SqlError>) -> Option<SlotCreation> {
    let slot = session.event_progress.as_mut()?.slot_creation.take()?;
    let error = result.as_ref().err().or(session.commit_error.as_ref())?;
    (error.code != code::STATEMENT_COMPLETION_UNKNOWN).then_some(slot)
}

/// Leaves `currval` and `lastval` as they would be if the session had done the work of its finished jobs.
async fn adopt_sequences(session: &mut Session, jobs: &[SubmittedJob]) {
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
