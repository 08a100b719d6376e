//! The stored state of a job.

use std::fmt;

use serde::{Deserialize, Serialize};
use sql_error::{SqlError, code, shortened};

use crate::failure::StoredError;
use crate::progress::Progress;

/// Longer descriptions are truncated, because every checkpoint rewrites the record.
const DESCRIPTION_CHARACTERS_MAX: usize = 1_024;

/// Identifies a job. IDs increase and are never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct JobId(pub u64);

impl fmt::Display for JobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A job to be created.
#[derive(Clone, Debug, Default)]
pub struct NewJob {
    /// The name that its kind is registered under.
    pub kind: &'static str,
    /// Usually the statement that creates it.
    pub description: String,
    /// The OID of the role that may see and control it.
    pub owner: u32,
    /// The immutable input of its kind.
    pub payload: serde_json::Value,
    /// Set if it appears in `pg_stat_progress_create_index`.
    pub index_build: Option<IndexBuild>,
    /// It starts past the [point of no return](crate::Job::forbid_cancel).
    pub forbids_cancel: bool,
}

/// The constant columns of a row in `pg_stat_progress_create_index`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct IndexBuild {
    /// The database's OID.
    #[serde(rename = "database")]
    pub database: u32,
    /// The table's OID.
    #[serde(rename = "table")]
    pub table: u32,
    /// The index's OID.
    #[serde(rename = "index")]
    pub index: u32,
    /// For example `CREATE INDEX CONCURRENTLY`.
    #[serde(rename = "command")]
    pub command: String,
    /// The process ID of the session that started the build.
    #[serde(rename = "pid")]
    pub pid: i32,
}

/// A job's place in its [life cycle](crate).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobStatus {
    /// A node runs it, or is about to adopt it.
    #[serde(rename = "running")]
    Running,
    /// Its worker can no longer commit, but has not stopped yet.
    #[serde(rename = "pause-requested")]
    PauseRequested,
    /// No node runs it until it is resumed or canceled.
    #[serde(rename = "paused")]
    Paused,
    /// Its worker can no longer commit, and will revert it.
    #[serde(rename = "cancel-requested")]
    CancelRequested,
    /// Its effects are being undone.
    #[serde(rename = "reverting")]
    Reverting,
    /// It has completed.
    #[serde(rename = "succeeded")]
    Succeeded,
    /// It was reverted after a permanent error.
    #[serde(rename = "failed")]
    Failed,
    /// It was reverted on request.
    #[serde(rename = "canceled")]
    Canceled,
}

impl JobStatus {
    /// The name in `SHOW JOBS`.
    pub fn name(self) -> &'static str {
        match self {
            JobStatus::Running => "running",
            JobStatus::PauseRequested => "pause-requested",
            JobStatus::Paused => "paused",
            JobStatus::CancelRequested => "cancel-requested",
            JobStatus::Reverting => "reverting",
            JobStatus::Succeeded => "succeeded",
            JobStatus::Failed => "failed",
            JobStatus::Canceled => "canceled",
        }
    }

    /// Whether the status is final.
    pub fn is_finished(self) -> bool {
        matches!(self, JobStatus::Succeeded | JobStatus::Failed | JobStatus::Canceled)
    }
}

/// The stored state of a job, without its payload. Times are nanoseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct JobRecord {
    /// Its ID.
    #[serde(rename = "id")]
    pub id: JobId,
    /// See [`NewJob::kind`].
    #[serde(rename = "kind")]
    pub kind: String,
    /// See [`NewJob::description`].
    #[serde(rename = "description")]
    pub description: String,
    /// See [`NewJob::owner`].
    #[serde(rename = "owner")]
    pub owner: u32,
    /// See [`NewJob::index_build`].
    #[serde(rename = "index_build")]
    pub index_build: Option<IndexBuild>,
    /// Its status.
    #[serde(rename = "status")]
    pub status: JobStatus,
    /// The node that holds the claim.
    #[serde(rename = "node")]
    pub node: Option<u64>,
    /// The number of claims so far. Every attempt takes a new one.
    #[serde(rename = "epoch")]
    pub epoch: u64,
    /// Its last checkpoint.
    #[serde(rename = "progress")]
    pub progress: Progress,
    /// When it was created.
    #[serde(rename = "created_ns")]
    pub created_ns: u64,
    /// When it was first claimed.
    #[serde(rename = "started_ns")]
    pub started_ns: Option<u64>,
    /// When the record last changed. For a finished job, this is when it finished.
    #[serde(rename = "modified_ns")]
    pub modified_ns: u64,
    /// The message of the last error that was retried, until the next checkpoint.
    #[serde(rename = "retried_error")]
    pub retried_error: Option<String>,
    /// When its protected timestamp expires, if it has one.
    #[serde(rename = "protected_until_ns")]
    pub protected_until_ns: Option<u64>,
    /// The reason why it waits. Only a [listing](crate::list) of all jobs has it.
    #[serde(skip)]
    pub waiting_for: Option<String>,
    /// False after the point of no return.
    #[serde(rename = "is_revertible")]
    pub(crate) is_revertible: bool,
    /// The permanent error. A job that reverts without one was canceled.
    #[serde(rename = "failure")]
    pub(crate) failure: Option<StoredError>,
}

impl JobRecord {
    pub(crate) fn new(id: JobId, job: &NewJob, node: u64, now_ns: u64) -> Self {
        JobRecord {
            id,
            kind: job.kind.to_owned(),
            description: shortened(&job.description, DESCRIPTION_CHARACTERS_MAX),
            owner: job.owner,
            index_build: job.index_build.clone(),
            status: JobStatus::Running,
            node: Some(node),
            epoch: 0,
            progress: Progress::default(),
            created_ns: now_ns,
            started_ns: None,
            modified_ns: now_ns,
            retried_error: None,
            protected_until_ns: None,
            waiting_for: None,
            is_revertible: !job.forbids_cancel,
            failure: None,
        }
    }

    /// The reason why the job is reverting or was reverted.
    pub fn error(&self) -> Option<SqlError> {
        let canceled = || SqlError::new(code::QUERY_CANCELED, format!("job {} was canceled", self.id));
        let is_reverted = matches!(self.status, JobStatus::Reverting | JobStatus::Failed | JobStatus::Canceled);
        is_reverted.then(|| self.failure.clone().map_or_else(canceled, SqlError::from))
    }

    /// Whether the job must fail because its protected timestamp has expired.
    pub(crate) fn has_lost_protection(&self, now_ns: u64) -> bool {
        self.is_revertible
            && matches!(self.status, JobStatus::Running | JobStatus::Paused)
            && self.protected_until_ns.is_some_and(|until_ns| until_ns <= now_ns)
    }

    /// Starts reverting after an error or, without one, a cancellation.
    pub(crate) fn begin_revert(&mut self, error: Option<&SqlError>) {
        assert!(self.is_revertible, "job {} reverts after its point of no return", self.id);
        self.status = JobStatus::Reverting;
        self.failure = error.map(StoredError::from);
    }

    /// Records that the job has completed its work or its revert.
    pub(crate) fn finish(&mut self) {
        self.status = match (self.status, &self.failure) {
            (JobStatus::Reverting, Some(_)) => JobStatus::Failed,
            (JobStatus::Reverting, None) => JobStatus::Canceled,
            _ => JobStatus::Succeeded,
        };
        let Progress { done, total, warnings, .. } = std::mem::take(&mut self.progress);
        let warnings = if self.status == JobStatus::Succeeded { warnings } else { Vec::new() };
        self.progress = Progress { done, total, warnings, ..Progress::default() };
        self.retried_error = None;
        self.protected_until_ns = None;
    }
}
