//! The last phase of a backup with `verify_restore`: it waits for the jobs that restore it on trial.
//!
//! Those compare their rows with the original's, which the backup's protected timestamp keeps readable.

use std::time::Duration;

use futures::future::BoxFuture;
use sql_error::{SqlError, code};
use sql_jobs::{Job, JobCommand, JobId, NewJob};
use tokio::time::timeout;
use txn::{Timestamp, TxnOptions};

use super::state::{BackupPayload, BackupState};
use crate::node::Node;
use crate::store::Access;

/// How often the protected timestamp is renewed while a trial makes progress.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(600);

/// Bounds the job's record.
const WARNINGS_MAX: usize = 20;

/// Makes the jobs that restore a chain's backup of a timestamp on trial, as the role with the given OID.
/// Also returns the notices of those restores.
pub type TrialPlanner =
    for<'a> fn(&'a Node, Access, Timestamp, u32) -> BoxFuture<'a, Result<(Vec<NewJob>, Vec<String>), SqlError>>;

/// Proves a published backup, if it has the option.
pub(super) async fn run(node: &Node, job: &Job, planner: TrialPlanner) -> Result<(), SqlError> {
    let payload: BackupPayload = job.payload()?;
    if !payload.verifies_restore {
        return Ok(());
    }

    let end = Timestamp::new(payload.end.0, payload.end.1);
    let context = format!("trial restore of backup \"{}\", whose files were kept", payload.access.subdirectory);
    let mut state = BackupState::of(&job.progress().await?)?;
    if state.trials.is_empty() {
        let (trials, notices) =
            planner(node, payload.access, end, job.owner()).await.map_err(|error| error.context(context.clone()))?;
        let transaction = node.database.begin(TxnOptions::default())?;
        for trial in trials {
            let description = format!("trial restore for job {}", job.id());
            state.trials.push(node.jobs.create(&transaction, NewJob { description, ..trial }).await?);
        }
        job.checkpoint_in(&transaction, |progress| {
            state.store(progress);
            let notices = notices.iter().take(WARNINGS_MAX);
            progress.warnings.extend(notices.map(|notice| format!("in the trial restore: {notice}")));
        })
        .await?;
        transaction.commit().await?;
    }

    for trial in state.trials {
        wait(node, job, trial).await.map_err(|error| error.context(context.clone()))?;
    }
    crate::last_success::record(&node.database, end).await
}

/// Cancels a backup's trials, and waits until their rows are gone.
pub(super) async fn cancel(node: &Node, job: &Job) -> Result<(), SqlError> {
    let state = BackupState::of(&job.progress().await?)?;
    for trial in state.trials {
        let _wait = sql_jobs::waiting_for(format!("job {trial}"));
        match node.jobs.control(&[trial], JobCommand::Cancel).await {
            Ok(()) => _ = node.jobs.finished(trial).await?,
            // It has already finished.
            Err(error) if matches!(error.code, code::OBJECT_NOT_IN_PREREQUISITE_STATE | code::UNDEFINED_OBJECT) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

async fn wait(node: &Node, job: &Job, trial: JobId) -> Result<(), SqlError> {
    let _wait = sql_jobs::waiting_for(format!("job {trial}"));
    node.jobs.start(trial);
    loop {
        let since_ns = node.database.now()?.wall_ns;
        if let Ok(result) = timeout(RENEWAL_INTERVAL, node.jobs.wait(trial)).await {
            return result;
        }
        if node.jobs.get(trial).await?.modified_ns > since_ns {
            job.checkpoint(|_| {}).await?;
        }
    }
}
