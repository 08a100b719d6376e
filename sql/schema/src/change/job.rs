//! Runs a change plan as a job, while the table stays in use.
//!
//! ```text
//!                indexes and constraints
//!             ┌▶ delete-only ─▶ write-only ─┐                           ┌───────────────┐
//!   reserved ─┤                             ├▶ backfill ─▶ validation ──┤               ├▶ published ─▶ released
//!             └▶ change log ─▶ copy rows ───┘                           └▶ replay log ──┘
//!                rewrites
//! ```
//!
//! Invariants:
//!
//! - Writers are at most one state apart, because each stage first waits for the users of older descriptors.
//! - `backfill_is_online`: a backfill never hides a concurrent write, and an index is compared with the rows before it
//!   is published.
//! - `claim_fences`: every transaction that writes verifies the job's claim. Backfills can be repeated.
//!
//! Knows nothing of syntax trees and connections.
//!
//! Source: Rae et al., "Online, Asynchronous Schema Change in F1".

mod backfill;
mod checksum;
mod chunk;
mod conflicts;
mod context;
#[cfg(test)]
mod formats;
mod messages;
mod payload;
mod presplit;
mod publisher;
mod replay;
mod scan_slots;
mod stages;
mod table_scan;
mod validation;
mod verifier;
mod wait;

use std::sync::Arc;

use async_methods::async_methods;
use kv_types::version::Feature;
use sql_context::activity::Sessions;
use sql_error::SqlError;
use sql_execute::detached::DetachedSessions;
use sql_jobs::{Job, JobKind};
use sql_peers::{Service, serve_tasks};

pub(crate) use payload::{CHUNK_TASKS, Environment, ObjectChange, Payload};
pub use wait::wait_for_jobs;

use self::context::{JobContext, Services};
use crate::context::Node;

/// The `job_type` in SHOW JOBS.
pub(crate) const JOB_KIND: &str = "SCHEMA CHANGE";

/// The tasks that a node runs at a time, for all jobs together.
const TASK_SLOTS: usize = 4;

const TYPES_IN_ERRORS: Feature = Feature::v6("the data type in a job's error");

/// Lets the node run and adopt schema change jobs.
pub fn register_schema_changes(node: &Node, sessions: Arc<dyn DetachedSessions>, activities: Arc<Sessions>) {
    let services = Arc::new(Services {
        database: node.database.clone(),
        cluster: node.cluster.clone(),
        manager: node.manager.clone(),
        sequences: node.sequences.clone(),
        sessions,
        activities,
        scans: scan_slots::ScanSlots::new(),
        task_slots: tokio::sync::Semaphore::new(TASK_SLOTS),
        peers: node.resources.peers.clone(),
        jobs: Arc::downgrade(&node.jobs),
    });
    serve_tasks(&node.resources.peers, Service::SchemaChange, &services, table_scan::run_task);
    node.jobs.register(JOB_KIND, Arc::new(SchemaChange(services)));
}

struct SchemaChange(Arc<Services>);

#[async_methods]
impl JobKind for SchemaChange {
    async fn resume(&self, job: &Job) -> Result<(), SqlError> {
        let result = stages::run(&JobContext::load(&self.0, job).await?).await;

        // An empty name is not stored.
        result
            .map_err(|error| if self.0.cluster.require(TYPES_IN_ERRORS).is_ok() { error } else { error.data_type("") })
    }

    async fn revert(&self, job: &Job) -> Result<(), SqlError> {
        stages::revert(&JobContext::load(&self.0, job).await?).await
    }
}
