//! The TRIAL RESTORE job, which proves a backup.
//!
//! ```text
//!   load, as RESTORE does ─▶ compare with the original ─▶ record the proof ─▶ discard the rows
//! ```
//!
//! The restored databases exist only in the job's plan. No session can see them and no backup includes them, and
//! whichever node ends the job removes their rows.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use async_methods::async_methods;
use futures::future::BoxFuture;
use sql_backup::{Access, Chain, Node};
use sql_catalog::backup_proofs::BackupProof;
use sql_destination::Patience;
use sql_error::{SqlError, code};
use sql_execute::detached::DetachedSessions;
use sql_jobs::{Job, JobKind, NewJob};
use txn::{Timestamp, TxnOptions};

use super::attempt::Attempt;
use super::state::{RestorePayload, RestoreState};
use super::{comparison, spans};
use crate::plan::{Plan, placement};
use crate::rehearsal;
use crate::request::Selection;

/// The `job_type` of trial restores.
pub const TRIAL_KIND: &str = "TRIAL RESTORE";

/// Replaces the [`RestoreState`] once the proof is recorded.
const PROVEN: &str = "proven";

/// A [`sql_backup::TrialPlanner`].
///
/// # Errors
/// Those with which RESTORE would refuse.
pub fn plan_trials(
    node: &Node,
    access: Access,
    end: Timestamp,
    owner: u32,
) -> BoxFuture<'_, Result<(Vec<NewJob>, Vec<String>), SqlError>> {
    Box::pin(async move {
        let chain = Chain::reopen(node, access.clone()).await?;
        let snapshot = Arc::new(chain.snapshot(Some(end))?);
        node.manager.refresh().await?;

        let mut jobs = Vec::new();
        let mut notices = Vec::new();
        for request in rehearsal::requests(node, &chain, &snapshot, owner).await? {
            let target = rehearsal::empty_cluster(&snapshot, &node.manager.current(), &request);
            let id_count = Plan::id_count(&request.source(&snapshot), &request.selection);
            let first_id = node.manager.allocate_ids(id_count).await?;
            let mut payload = RestorePayload {
                access: access.clone(),
                timestamp: (end.wall_ns, end.logical),
                request,
                first_id,
                indexes: Vec::new(),
                settings: Vec::new(),
            };

            let plan = payload.plan(node, &snapshot, target).await?;
            placement::check_cluster(&*node.cluster, &plan.descriptors, &[], true)?;
            rehearsal::check_contents(&snapshot, &plan)?;

            if let Some(connections) = &mut payload.request.connections {
                connections.stale_checksum = plan.staleness.checksum;
            }
            payload.indexes = plan.indexes();
            let payload = serde_json::to_value(&payload).map_err(SqlError::internal)?;
            jobs.push(NewJob { kind: TRIAL_KIND, owner, payload, ..NewJob::default() });
            notices.extend(plan.notices);
        }
        Ok((jobs, notices))
    })
}

pub(super) struct TrialJobs {
    pub node: Weak<Node>,
    pub sessions: Arc<dyn DetachedSessions>,
}

#[async_methods]
impl JobKind for TrialJobs {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        let node = self.node.upgrade().ok_or_else(SqlError::terminated)?;
        let progress = job.progress().await?;
        if progress.state.as_str() != Some(PROVEN) {
            Patience::Endless
                .scope(self.prove(&node, job, RestoreState::of(&progress)?))
                .await
                .map_err(give_up_if_full)?;
        }
        spans::discard(node, job).await
    }

    async fn revert(&self, job: &Job) -> Result<(), SqlError> {
        spans::discard(self.node.upgrade().ok_or_else(SqlError::terminated)?, job).await
    }
}

impl TrialJobs {
    fn prove<'a>(
        &'a self,
        node: &'a Arc<Node>,
        job: &'a Job,
        mut state: RestoreState,
    ) -> BoxFuture<'a, Result<(), SqlError>> {
        Box::pin(async move {
            let mut payload: RestorePayload = job.payload()?;
            payload.request.role = job.owner();
            let end = Timestamp::new(payload.timestamp.0, payload.timestamp.1);
            let snapshot = Chain::reopen(node, payload.access.clone()).await?.snapshot(Some(end))?;

            node.manager.refresh().await?;
            let target = rehearsal::empty_cluster(&snapshot, &node.manager.current(), &payload.request);
            let databases = match payload.request.selection {
                Selection::Relations(_) => BTreeSet::new(),
                _ => rehearsal::whole_databases(&snapshot),
            };
            drop(snapshot);

            let attempt = Attempt::begin(node, job, &payload, target).await?;
            super::load(&attempt, &*self.sessions, &mut state).await?;
            check_indexes(&attempt.plan, &state)?;
            comparison::compare(&attempt, &databases).await?;
            record(&attempt, databases).await
        })
    }
}

/// Other jobs wait for disk space. A trial that did would keep the disk full, and so stop the cluster's writes.
fn give_up_if_full(error: SqlError) -> SqlError {
    if error.code != code::DISK_FULL {
        return error;
    }
    SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("the trial restore does not fit: {}", error.message))
}

/// RESTORE goes on without an index that it cannot build, but such a backup does not restore whole.
fn check_indexes(plan: &Plan, state: &RestoreState) -> Result<(), SqlError> {
    let indexes = plan.tables.iter().flat_map(|table| &table.new.indexes);
    let valid = BTreeSet::from_iter(indexes.filter(|index| !index.is_invalid).map(|index| index.id));
    match state.invalid.iter().find(|(id, _)| valid.contains(id)) {
        Some((_, warning)) => Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, warning.clone())),
        None => Ok(()),
    }
}

async fn record(attempt: &Attempt<'_>, databases: BTreeSet<u32>) -> Result<(), SqlError> {
    let Attempt { node, job, payload, .. } = attempt;
    let transaction = node.database.begin(TxnOptions::default())?;

    // A backup that lacks large objects proves no whole database.
    for database_id in databases.into_iter().filter(|_| !attempt.snapshot.lacks_large_objects) {
        let subdirectory = payload.access.subdirectory.clone();
        let proof = BackupProof { database_id, backup_ns: payload.timestamp.0, subdirectory, job: job.id().0 };
        proof.record(&transaction).await?;
    }

    job.checkpoint_in(&transaction, |progress| {
        "discarding".clone_into(&mut progress.phase);
        progress.state = PROVEN.into();
    })
    .await?;
    Ok(transaction.commit().await.map(drop)?)
}
