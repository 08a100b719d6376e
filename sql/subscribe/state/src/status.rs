//! A subscription's state, lag and error, for views and metrics.

use std::collections::BTreeMap;
use std::time::Duration;

use sql_error::SqlError;
use sql_jobs::JobStatus;
use txn::{Database, Transaction};

use crate::record::{Control, Progress, TablePhase, TableState};
use crate::store::{read_control, read_progress, read_tables};

/// All that is stored about a subscription, apart from its descriptor.
#[derive(Clone, Debug)]
pub struct Status {
    /// What it is doing.
    pub phase: Phase,
    /// What DDL has decided.
    pub control: Control,
    /// How far it is.
    pub progress: Progress,
    /// Its tables by OID. Some may have been dropped.
    pub tables: BTreeMap<u32, TableState>,
    /// The age of the publisher's state that was last applied. It includes the offset between the two clocks.
    pub lag: Option<Duration>,
}

/// What a subscription is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It has no job.
    Disabled,
    /// PAUSE JOB has stopped it.
    Paused,
    /// A conflict or another lasting error has stopped it.
    Stopped,
    /// It waits for the end of an outage.
    Retrying,
    /// Some tables have not been copied.
    Copying,
    /// It applies changes, and some copies are still ahead of them.
    CatchingUp,
    /// It applies changes to all tables.
    Streaming,
}

impl Phase {
    /// Its name in views and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Phase::Disabled => "disabled",
            Phase::Paused => "paused",
            Phase::Stopped => "stopped",
            Phase::Retrying => "retrying",
            Phase::Copying => "copying",
            Phase::CatchingUp => "catching up",
            Phase::Streaming => "streaming",
        }
    }
}

/// The status of each of these subscriptions, as the transaction sees it. Only [`Phase::Paused`] is always current.
pub async fn statuses(
    database: &Database,
    transaction: &Transaction,
    subscriptions: &[u32],
) -> Result<Vec<Status>, SqlError> {
    if subscriptions.is_empty() {
        return Ok(Vec::new());
    }

    let mut paused = sql_jobs::list(database, false).await?;
    paused.retain(|job| matches!(job.status, JobStatus::PauseRequested | JobStatus::Paused));

    let mut statuses = Vec::new();
    for &subscription in subscriptions {
        let control = read_control(transaction, subscription).await?;
        let progress = read_progress(transaction, subscription).await?;
        let tables = read_tables(transaction, subscription).await?;

        let phase = match (control.job, &progress.failure, tables.values().map(|table| table.phase).min()) {
            (None, ..) => Phase::Disabled,
            (Some(id), ..) if paused.iter().any(|job| job.id == id) => Phase::Paused,
            (_, Some(failure), _) if failure.needs_operator => Phase::Stopped,
            (_, Some(_), _) => Phase::Retrying,
            (_, _, Some(TablePhase::Waiting | TablePhase::Copying)) => Phase::Copying,
            (_, _, Some(TablePhase::Copied)) => Phase::CatchingUp,
            (_, _, Some(TablePhase::Ready) | None) => Phase::Streaming,
        };
        let now_micros = (transaction.read_timestamp().wall_ns / 1_000).cast_signed();
        let age = |micros: i64| Duration::from_micros(now_micros.saturating_sub(micros).max(0).unsigned_abs());
        statuses.push(Status { phase, lag: progress.applied_micros.map(age), control, progress, tables });
    }
    Ok(statuses)
}
