//! The records of a subscription. Times are microseconds since the Unix epoch.

use serde::{Deserialize, Serialize};
use sql_jobs::JobId;

/// What DDL has decided. The job never writes it, so DDL does not conflict with the job's commits.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Control {
    /// Set while the subscription is enabled.
    #[serde(rename = "job")]
    pub job: Option<JobId>,
    /// The commit LSN of a source transaction to skip. It has no effect once the job has passed it.
    #[serde(rename = "skip_lsn")]
    pub skip_lsn: Option<u64>,
}

/// How far the job is. It commits together with the applied rows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Progress {
    /// Exactly the source transactions that commit below this LSN are applied. 0 before the first message.
    #[serde(rename = "applied_lsn")]
    pub applied_lsn: u64,
    /// The publisher's time at `applied_lsn`.
    #[serde(rename = "applied_micros")]
    pub applied_micros: Option<i64>,
    /// The highest LSN that the publisher has mentioned.
    #[serde(rename = "received_lsn")]
    pub received_lsn: u64,
    /// When the publisher sent its latest message.
    #[serde(rename = "sent_micros")]
    pub sent_micros: Option<i64>,
    /// When that message was received.
    #[serde(rename = "received_micros")]
    pub received_micros: Option<i64>,
    /// The process ID of the session that applies changes.
    #[serde(rename = "pid")]
    pub pid: Option<i32>,
    /// The last error, until the job has overcome it.
    #[serde(rename = "failure")]
    pub failure: Option<Failure>,
    /// Failed attempts to stream.
    #[serde(rename = "apply_errors")]
    pub apply_errors: u64,
    /// Failed attempts to copy.
    #[serde(rename = "copy_errors")]
    pub copy_errors: u64,
    /// Attempts that an insert ended with a duplicate key.
    #[serde(rename = "inserts_existing")]
    pub inserts_existing: u64,
    /// Attempts that an update ended with a duplicate key.
    #[serde(rename = "updates_existing")]
    pub updates_existing: u64,
    /// Attempts that ended because the row of an update was missing.
    #[serde(rename = "updates_missing")]
    pub updates_missing: u64,
    /// Deletes whose row was already gone.
    #[serde(rename = "deletes_missing")]
    pub deletes_missing: u64,
}

/// An error of the job.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Failure {
    /// Its SQLSTATE.
    #[serde(rename = "sqlstate")]
    pub sqlstate: String,
    /// The message, with its detail, context and hint on further lines. It may contain rows.
    #[serde(rename = "message")]
    pub message: String,
    /// The commit LSN of the source transaction that could not be applied.
    #[serde(rename = "lsn")]
    pub lsn: Option<u64>,
    /// It lasts until somebody removes its cause, unlike an outage.
    #[serde(rename = "needs_operator")]
    pub needs_operator: bool,
    /// When it last happened.
    #[serde(rename = "micros")]
    pub micros: i64,
}

/// A table of a subscription.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TableState {
    /// Its phase.
    #[serde(rename = "phase")]
    pub phase: TablePhase,
    /// Its copy contains exactly the source transactions that commit below this LSN. `None` if it was not copied.
    #[serde(rename = "copy_lsn")]
    pub copy_lsn: Option<u64>,
    /// The rows that its latest copy has received.
    #[serde(rename = "rows_copied")]
    pub rows_copied: u64,
    /// Their size in COPY's text format.
    #[serde(rename = "bytes_copied")]
    pub bytes_copied: u64,
}

/// The steps of a table, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TablePhase {
    /// It waits for its copy.
    #[serde(rename = "waiting")]
    Waiting,
    /// A copy has begun, and none has committed.
    #[serde(rename = "copying")]
    Copying,
    /// Its copy has committed, and is ahead of the stream.
    #[serde(rename = "copied")]
    Copied,
    /// It is at the subscription's applied LSN.
    #[serde(rename = "ready")]
    Ready,
}

impl Control {
    /// `pg_subscription.subskiplsn`.
    pub fn pending_skip(&self, progress: &Progress) -> Option<u64> {
        self.skip_lsn.filter(|lsn| *lsn >= progress.applied_lsn)
    }
}

impl TableState {
    /// A table of which nothing was copied.
    pub fn new(phase: TablePhase) -> Self {
        TableState { phase, copy_lsn: None, rows_copied: 0, bytes_copied: 0 }
    }
}

impl TablePhase {
    /// `pg_subscription_rel.srsubstate`.
    pub fn code(self) -> char {
        match self {
            TablePhase::Waiting => 'i',
            TablePhase::Copying => 'd',
            TablePhase::Copied => 's',
            TablePhase::Ready => 'r',
        }
    }
}

/// The text form of `pg_lsn`.
pub fn format_lsn(lsn: u64) -> String {
    format!("{:X}/{:X}", lsn >> 32, lsn as u32)
}
