//! The RESTORE job.
//!
//! Loads escape the job's fence, so each attempt writes as a backfill does, at a timestamp from before the publication.
//! A worker that has lost its claim then cannot hide a client's write, or bring back a deleted row.

mod attempt;
mod comparison;
mod connect;
mod copy;
mod counters;
mod domains;
mod foreign_keys;
#[cfg(test)]
mod formats;
mod leased;
mod loader;
mod publish;
mod rebuild;
mod scan;
mod spans;
pub(crate) mod state;
mod translate;
mod trial;
mod validate;

pub(crate) use counters::sequence_notices;
pub use leased::create_job;
pub use trial::{TRIAL_KIND, plan_trials};

use std::sync::{Arc, Weak};

use async_methods::async_methods;
use futures::future::BoxFuture;
use sql_backup::Node;
use sql_context::activity::Sessions;
use sql_destination::Patience;
use sql_error::{SqlError, code};
use sql_execute::detached::DetachedSessions;
use sql_jobs::{Job, JobKind};
use sql_peers::{Service, serve_tasks};

use self::attempt::Attempt;
use self::state::{RestorePayload, RestoreState};
use crate::mutation::{self, Mutant};

/// The `job_type` in SHOW JOBS.
pub const JOB_KIND: &str = "RESTORE";

/// Makes a node run RESTORE jobs and their tasks.
pub fn register(node: &Arc<Node>, sessions: Arc<dyn DetachedSessions>, activities: Arc<Sessions>) {
    serve_tasks(&node.resources.peers, Service::Restore, node, copy::run_task);
    node.jobs
        .register(TRIAL_KIND, Arc::new(trial::TrialJobs { node: Arc::downgrade(node), sessions: sessions.clone() }));

    let restores = Box::new(RestoreJobs { node: Arc::downgrade(node), sessions, activities });
    node.jobs.register(JOB_KIND, Arc::new(leased::Leased { node: Arc::downgrade(node), restores }));
}

struct RestoreJobs {
    node: Weak<Node>,
    sessions: Arc<dyn DetachedSessions>,
    activities: Arc<Sessions>,
}

#[async_methods]
impl JobKind for RestoreJobs {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        Patience::Endless.scope(self.run(job)).await
    }

    async fn revert(&self, job: &Job) -> Result<(), SqlError> {
        spans::discard(self.node()?, job).await
    }
}

impl RestoreJobs {
    fn node(&self) -> Result<Arc<Node>, SqlError> {
        self.node.upgrade().ok_or_else(SqlError::terminated)
    }

    fn run<'a>(&'a self, job: &'a Job) -> BoxFuture<'a, Result<(), SqlError>> {
        Box::pin(async move {
            let node = self.node()?;
            let mut payload: RestorePayload = job.payload()?;
            payload.request.set_role(job.owner());

            // Read before the progress, so that it cannot include a publication by a later claim.
            node.manager.refresh().await?;
            let catalog = node.manager.current();
            let mut state = RestoreState::of(&job.progress().await?)?;
            if state.is_published {
                node.manager.refresh().await?;
                node.manager.wait_until_known().await?;
                return self.finish(&node, job, &payload, state).await;
            }
            let is_unseen = payload.indexes.iter().all(|(table_id, _)| catalog.table(*table_id).is_none());
            assert!(is_unseen, "restore_is_unseen: a table is public while it is being loaded");

            let attempt = Attempt::begin(&node, job, &payload, catalog).await?;
            if mutation::is(Mutant::PublishedEarly) {
                publish::publish(&attempt, &self.activities, &mut state).await?;
            }

            load(&attempt, &*self.sessions, &mut state).await?;
            if !state.is_published {
                publish::publish(&attempt, &self.activities, &mut state).await?;
            }
            self.finish(&node, job, &payload, state).await
        })
    }

    /// All steps after the publication.
    async fn finish(
        &self,
        node: &Node,
        job: &Job,
        payload: &RestorePayload,
        mut state: RestoreState,
    ) -> Result<(), SqlError> {
        Box::pin(foreign_keys::validate(node, job, &*self.sessions, &self.activities, &mut state)).await?;
        apply_settings(node, payload).await
    }
}

/// All steps before the publication.
async fn load(
    attempt: &Attempt<'_>,
    sessions: &dyn DetachedSessions,
    state: &mut RestoreState,
) -> Result<(), SqlError> {
    spans::place(attempt).await?;
    copy::copy_indexes(attempt, state).await?;
    rebuild::rebuild_indexes(attempt, sessions, state).await?;
    validate::validate_tables(attempt, sessions, state).await?;
    spans::settle_splits(attempt).await
}

/// Cluster settings are not transactional, so they follow the publication.
async fn apply_settings(node: &Node, payload: &RestorePayload) -> Result<(), SqlError> {
    for (name, value) in &payload.settings {
        match node.cluster.set_setting(name, Some(value)).await {
            Err(error) if matches!(error.code, code::UNDEFINED_OBJECT | code::INVALID_PARAMETER_VALUE) => {
                tracing::warn!(%error, setting = name, "skipped a cluster setting of the restored backup");
            }
            applied => applied?,
        }
    }
    Ok(())
}
