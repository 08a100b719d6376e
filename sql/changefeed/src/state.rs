//! The checkpoint of a changefeed's job, and the status that users see.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use sql_error::SqlError;
use sql_jobs::{JobRecord, Progress};
use txn::Timestamp;

/// The `job_type` of changefeeds.
pub const JOB_KIND: &str = "CHANGEFEED";

/// Stored from the moment that the slot exists.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct State {
    #[serde(rename = "start")]
    pub start: Start,
    /// The sink has acknowledged everything up to here.
    #[serde(rename = "position")]
    pub position: Position,
    /// The error of the last attempt to deliver, if that failed.
    #[serde(rename = "error")]
    pub error: Option<String>,
}

/// The slot, and the point at which the scan ends and the stream begins.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Start {
    #[serde(rename = "slot")]
    pub slot: String,
    #[serde(rename = "wall_ns")]
    pub wall_ns: u64,
    #[serde(rename = "logical")]
    pub logical: u32,
    /// The LSN of scanned rows, which is below that of every change.
    #[serde(rename = "lsn")]
    pub lsn: u64,
}

/// A place in the sequence of messages.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Position {
    /// The key at which the initial scan continues; `None` if nothing is left to scan.
    #[serde(rename = "scan_key")]
    pub scan_key: Option<Vec<u8>>,
    /// The LSN of the last change. A restart within a transaction skips the changes up to it.
    #[serde(rename = "change_lsn")]
    pub change_lsn: u64,
    /// The LSN that the slot may confirm.
    #[serde(rename = "resume_lsn")]
    pub resume_lsn: u64,
    /// Every commit before this time lies behind the position.
    #[serde(rename = "high_water_ns")]
    pub high_water_ns: Option<u64>,
    #[serde(rename = "messages")]
    pub messages: u64,
}

/// A changefeed as of its last checkpoint.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The name of its slot, from its start until it has finished.
    pub slot: Option<String>,
    /// Every change that committed before this time has been delivered. `None` during the initial scan.
    pub high_water_ns: Option<u64>,
    /// The age of the high-water mark or, before there is one, of the job. `None` once it has finished.
    pub lag: Option<Duration>,
    /// The error that it is retrying, or that has ended it.
    pub error: Option<String>,
}

impl State {
    pub fn of(progress: &Progress) -> Result<Option<State>, SqlError> {
        serde_json::from_value(progress.state.clone()).map_err(SqlError::internal)
    }

    pub fn store(&self, progress: &mut Progress) {
        let phase = if self.position.scan_key.is_some() { "initial scan" } else { "streaming" };
        progress.phase = match &self.error {
            Some(error) => format!("{phase}; retrying after an error: {error}"),
            None => phase.to_owned(),
        };
        progress.done = self.position.messages;
        progress.state = serde_json::to_value(self).expect("the state has no maps");
    }
}

impl Start {
    pub fn snapshot(&self) -> Timestamp {
        Timestamp::new(self.wall_ns, self.logical)
    }
}

impl Status {
    /// The status of a job of [`JOB_KIND`].
    ///
    /// # Errors
    /// XX000 if its checkpoint is malformed.
    pub fn of(record: &JobRecord, now: Timestamp) -> Result<Status, SqlError> {
        let state = State::of(&record.progress)?;
        let high_water_ns = state.as_ref().and_then(|state| state.position.high_water_ns);
        let lag = Duration::from_nanos(now.wall_ns.saturating_sub(high_water_ns.unwrap_or(record.created_ns)));

        let (slot, sink_error) = state.map_or((None, None), |state| (Some(state.start.slot), state.error));
        let error = record.error().map(|error| error.message.clone()).or(record.retried_error.clone()).or(sink_error);
        Ok(Status { slot, high_water_ns, lag: (!record.status.is_finished()).then_some(lag), error })
    }
}
