//! The BACKUP job.
//!
//! ```text
//!   plan ─▶ export ─▶ counters ─▶ check the files ─▶ work/<epoch> ─▶ choose the draft ─▶ MANIFEST ─▶ clean up
//! ```
//!
//! Uploads escape the job's fence. So each attempt names its draft of the manifest by its epoch, a fenced transaction
//! picks one draft, and every later attempt publishes that one.

mod coordinator;
mod proof;
pub(crate) mod state;

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use async_methods::async_methods;
use futures::future::BoxFuture;
use sql_destination::Patience;
use sql_error::SqlError;
use sql_jobs::{Job, JobKind};
use sql_peers::{Service, serve_tasks};

pub use self::proof::TrialPlanner;
use self::state::{BackupPayload, BackupState};
use crate::chain::Chain;
use crate::collection::{COMPLETE, MANIFEST};
use crate::large_objects::{CheckedObjects, Omissions};
use crate::manifest::Manifest;
use crate::mutation::{self, Mutant};
use crate::node::Node;
use crate::store::Store;
use crate::{counters, export, plan};

/// The `job_type` of backups.
pub const JOB_KIND: &str = "BACKUP";

/// Makes a node run BACKUP jobs and their tasks.
pub fn register(node: &Arc<Node>, planner: TrialPlanner) {
    serve_tasks(&node.resources.peers, Service::Backup, node, export::run);
    node.jobs.register(JOB_KIND, Arc::new(BackupJobs { node: Arc::downgrade(node), planner }));
}

struct BackupJobs {
    node: Weak<Node>,
    planner: TrialPlanner,
}

impl BackupJobs {
    fn node(&self) -> Result<Arc<Node>, SqlError> {
        self.node.upgrade().ok_or_else(SqlError::terminated)
    }
}

#[async_methods]
impl JobKind for BackupJobs {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        Patience::Endless.scope(run(self.node()?, job)).await?;
        proof::run(&*self.node()?, job, self.planner).await
    }

    async fn revert(&self, job: &Job) -> Result<(), SqlError> {
        // The manifest may exist or still be on its way, so its files must stay. Forbidding cancellation instead would
        // leave the job running forever if its destination is lost.
        if BackupState::of(&job.progress().await?)?.chosen_draft.is_some() {
            return proof::cancel(&*self.node()?, job).await;
        }

        let payload: BackupPayload = job.payload()?;
        clean_up(&*self.node()?, job, &payload, &BTreeSet::new()).await;
        Ok(())
    }
}

fn run(node: Arc<Node>, job: &Job) -> BoxFuture<'_, Result<(), SqlError>> {
    Box::pin(async move {
        let payload: BackupPayload = job.payload()?;
        let store = Store::open(&node, &payload.access)?;
        let mut state = BackupState::of(&job.progress().await?)?;
        let [manifest_name, marker_name] = [MANIFEST, COMPLETE].map(|name| format!("{}{name}", payload.directory));

        let manifest: Manifest = match state.chosen_draft {
            None => write_draft(&node, job, &payload, &store, &mut state).await?,
            Some(_) if state.is_published => store.read_message(&manifest_name).await?,
            Some(epoch) => store.read_message(&payload.draft_name(epoch)).await?,
        };

        if !state.is_published {
            store.write_message(&manifest_name, &manifest).await?;
            store.write(&marker_name, Vec::new()).await?;
            if !payload.verifies_restore {
                crate::last_success::record(&node.database, manifest.end).await?;
            }
            state.is_published = true;
            job.checkpoint(|progress| state.store(progress)).await?;
        }

        let kept = manifest.files().map(|file| file.name.clone()).collect();
        clean_up(&node, job, &payload, &kept).await;
        Ok(())
    })
}

/// Exports everything, and makes this draft the one to publish.
async fn write_draft(
    node: &Arc<Node>,
    job: &Job,
    payload: &BackupPayload,
    store: &Store,
    state: &mut BackupState,
) -> Result<Manifest, SqlError> {
    let parent: Option<Manifest> = match &payload.parent {
        Some(directory) => Some(store.read_message(&format!("{directory}{MANIFEST}")).await?),
        None => None,
    };
    let mut manifest = payload.empty_manifest(parent.as_ref());
    let selection = plan::plan(&node.database, &mut manifest, parent.as_ref()).await?;

    // The first checkpoint fixes them, so that later attempts agree with the files that exist.
    let mut omissions = Omissions::default();
    if payload.lacks_large_objects && state.lists.is_empty() {
        let objects = CheckedObjects::new(&node.manager.current(), &selection, job.owner())?;
        omissions = objects.omissions(node, &manifest).await?;
    }

    coordinator::Coordinator { node, job, payload, store, state, manifest: &mut manifest }.run(omissions).await?;
    assert!(manifest.is_tiled(), "success_is_complete: the files of job {} do not tile its spans", job.id());
    counters::read(node, &selection, &mut manifest).await?;

    check_stored(store, &manifest).await?;
    if parent.is_some() {
        Chain::reopen(node, payload.access.clone()).await?.check_ancestors(&manifest).await?;
    }
    store.write_message(&payload.draft_name(job.epoch()), &manifest).await?;

    state.chosen_draft = Some(job.epoch());
    job.checkpoint(|progress| {
        state.store(progress);
        progress.done = manifest.rows();
        progress.total = progress.done;
    })
    .await?;
    Ok(manifest)
}

/// Checks that this node finds the files that all nodes have written, and that the chain has not been deleted.
async fn check_stored(store: &Store, manifest: &Manifest) -> Result<(), SqlError> {
    if manifest.parent.is_some() && !crate::collection::is_finished(&store.destination, "").await? {
        return Err(store.damaged(MANIFEST, "it was removed during the backup"));
    }

    let sizes = store.destination.sizes(&format!("{}data", manifest.directory)).await?;
    match manifest.files().find(|file| sizes.get(&file.name) != Some(&file.bytes)) {
        Some(file) if !mutation::is(Mutant::CloseErrorIgnored) => {
            Err(store.damaged(&file.name, "it was removed or changed during the backup"))
        }
        _ => Ok(()),
    }
}

/// Deletes the job's other files. Those that stay behind only waste space.
async fn clean_up(node: &Node, job: &Job, payload: &BackupPayload, kept: &BTreeSet<String>) {
    if let Err(error) = Patience::Brief.scope(delete_others(node, payload, kept)).await {
        tracing::warn!(job = %job.id(), %error, "failed to delete a backup's unused files");
    }
}

async fn delete_others(node: &Node, payload: &BackupPayload, kept: &BTreeSet<String>) -> Result<(), SqlError> {
    let store = Store::open(node, &payload.access)?;

    // Not the whole directory: an incremental backup may already have begun below it.
    for part in ["data", "work"] {
        let mut names = store.destination.sizes(&format!("{}{part}", payload.directory)).await?;
        names.retain(|name, _| !kept.contains(name));
        store.destination.delete(names.into_keys().collect()).await?;
    }
    Ok(())
}
