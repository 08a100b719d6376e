//! Starts jobs at recurring times, for entries that are defined elsewhere, such as in a table's options.
//!
//! ```text
//!   \x03 q \x7f r <timetable> \0 <entry>      the entry's state, in JSON
//! ```
//!
//! One transaction creates the job and advances the state, so a due time starts one job, whichever nodes believe to be in charge.
//! An entry has at most one unfinished job.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use kv_types::version::Feature;
use serde::{Deserialize, Serialize};
use sql_backup::Node;
use sql_error::stack::contained_async;
use sql_error::{SqlError, code};
use sql_jobs::{JobId, JobRecord, NewJob};
use txn::{LockStrength, Transaction};

use crate::poll::{POLL_MAX, POLL_MIN, is_in_charge};
use crate::recurrence::SECOND_NS;
use crate::store;

const TIMETABLES: Feature = Feature::v6("recurring jobs");

const STATES: &[u8] = b"\x03q\x7fr";

/// A source of recurring jobs.
#[async_methods]
pub trait Timetable: Send + Sync {
    /// Its current entries.
    async fn entries(&self) -> Result<Vec<Entry>, SqlError>;

    /// The first time of a schedule after another, in seconds since the Unix epoch.
    fn next_run(&self, schedule: &str, after_seconds: i64) -> Option<i64>;
}

/// A recurring job.
pub struct Entry {
    /// Unique within its timetable.
    pub id: String,
    /// When it runs.
    pub schedule: String,
    /// What each run creates.
    pub job: NewJob,
    /// A run is left out once it could have started this long ago. Otherwise one run makes up for all missed ones.
    pub grace: Option<Duration>,
    /// Whether the record of a finished job outlasts the start of the next.
    pub keeps_records: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    #[serde(rename = "schedule")]
    pub schedule: String,
    /// The times up to this one are dealt with.
    #[serde(rename = "since_seconds")]
    pub since_seconds: i64,
    #[serde(rename = "job")]
    pub job: Option<JobId>,
}

pub(crate) fn key(timetable: &str, entry: &str) -> Bytes {
    [STATES, timetable.as_bytes(), b"\0", entry.as_bytes()].concat().into()
}

/// Follows a timetable until the node stops.
pub(crate) async fn follow(node: Weak<Node>, name: &'static str, timetable: Arc<dyn Timetable>) {
    let (mut pause, mut has_states) = (POLL_MAX, false);
    loop {
        tokio::time::sleep(pause).await;
        let Some(node) = node.upgrade() else { return };
        pause = POLL_MAX;
        if node.cluster.require(TIMETABLES).is_ok() && is_in_charge(&node) {
            match contained_async(0, Box::pin(poll(&node, name, &*timetable, &mut has_states))).await {
                Ok(next) => pause = next,
                Err(error) => tracing::info!(timetable = name, %error, "failed to start recurring jobs; retrying"),
            }
        }
    }
}

/// Returns the time until the next poll.
async fn poll(node: &Node, name: &str, timetable: &dyn Timetable, has_states: &mut bool) -> Result<Duration, SqlError> {
    let entries = timetable.entries().await?;
    if entries.is_empty() && !*has_states {
        return Ok(POLL_MAX);
    }

    let prefix = &key(name, "");
    let stored =
        sql_jobs::transact(&node.database, |transaction| async move { store::scan(&transaction, prefix).await });
    let mut states: BTreeMap<Bytes, State> = stored.await?.into_iter().collect();
    *has_states = !entries.is_empty();

    let mut next_seconds = i64::MAX;
    for entry in &entries {
        let (key, now_seconds) = (&key(name, &entry.id), now_seconds(node)?);
        let known = states.remove(key).filter(|state| state.schedule == entry.schedule);
        let due = |state: &State| timetable.next_run(&entry.schedule, state.since_seconds).unwrap_or(i64::MAX);

        let state = match known {
            Some(state) if due(&state) > now_seconds => state,
            _ => {
                let step = |transaction: Arc<Transaction>| async move {
                    advance(node, &transaction, key, timetable, entry).await
                };
                let advanced = sql_jobs::transact(&node.database, step).await;
                let report = |error: &SqlError| tracing::info!(timetable = name, entry = entry.id, %error, "failed to start a job");
                let Ok(state) = advanced.inspect_err(report) else { continue };
                state.job.inspect(|job| node.jobs.start(*job));
                state
            }
        };
        next_seconds = next_seconds.min(due(&state));
    }

    for (key, state) in &states {
        // Its entry may return.
        if last_job(node, state).await?.is_some_and(|job| !job.status.is_finished()) {
            *has_states = true;
            continue;
        }
        let delete = |transaction: Arc<Transaction>| async move { Ok(transaction.delete(key.clone()).await?) };
        sql_jobs::transact(&node.database, delete).await?;
    }

    let next_ns = next_seconds.unsigned_abs().saturating_mul(SECOND_NS);
    Ok(match next_ns.saturating_sub(node.database.now()?.wall_ns) {
        0 => POLL_MIN,
        left_ns => Duration::from_nanos(left_ns).min(POLL_MAX),
    })
}

/// Creates an entry's job if it is due and the previous one has finished. Returns the new state.
async fn advance(
    node: &Node,
    transaction: &Transaction,
    key: &Bytes,
    timetable: &dyn Timetable,
    entry: &Entry,
) -> Result<State, SqlError> {
    let stored = transaction.get(key.clone(), LockStrength::Exclusive).await?;
    let stored: Option<State> =
        stored.map(|value| serde_json::from_slice(&value)).transpose().map_err(SqlError::internal)?;
    let now_seconds = now_seconds(node)?;
    let mut next = State {
        schedule: entry.schedule.clone(),
        since_seconds: now_seconds,
        job: stored.as_ref().and_then(|state| state.job),
    };

    if let Some(state) = stored.filter(|state| state.schedule == entry.schedule) {
        let is_due_after = |time: i64| timetable.next_run(&entry.schedule, time).is_some_and(|due| due <= now_seconds);
        let previous = last_job(node, &state).await?;
        if !is_due_after(state.since_seconds) || previous.as_ref().is_some_and(|job| !job.status.is_finished()) {
            return Ok(state);
        }

        let is_timely = |grace: Duration| {
            let oldest = now_seconds - grace.as_secs().cast_signed();
            is_due_after(oldest.max(state.since_seconds))
                || previous.as_ref().is_some_and(|job| (job.modified_ns / SECOND_NS).cast_signed() >= oldest)
        };
        if entry.grace.is_none_or(is_timely) {
            if let Some(job) = previous.as_ref().filter(|_| !entry.keeps_records) {
                sql_jobs::forget(transaction, job.id).await?;
            }
            next.job = Some(node.jobs.create(transaction, entry.job.clone()).await?);
        }
    }

    transaction.put(key.clone(), serde_json::to_vec(&next).map_err(SqlError::internal)?.into()).await?;
    Ok(next)
}

/// `None` if there was none, or its record has expired.
async fn last_job(node: &Node, state: &State) -> Result<Option<JobRecord>, SqlError> {
    let Some(id) = state.job else { return Ok(None) };
    match node.jobs.get(id).await {
        Err(error) if error.code == code::UNDEFINED_OBJECT => Ok(None),
        record => record.map(Some),
    }
}

fn now_seconds(node: &Node) -> Result<i64, SqlError> {
    Ok((node.database.now()?.wall_ns / SECOND_NS).cast_signed())
}
