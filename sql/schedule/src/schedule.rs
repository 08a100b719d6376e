//! The stored form of a schedule, and its changes of state. Times are nanoseconds since the Unix epoch.

use serde::{Deserialize, Serialize};
use sql_backup::{Request, Scope};
use sql_error::{SqlError, code, shortened};
use sql_jobs::JobId;

use crate::mutation::{self, Mutant};
use crate::recurrence::{HOUR_NS, Recurrence, SECOND_NS};

/// Bounds the record, which lists the retained full backups.
const RETAINED_MAX: usize = 2_000;
const ERROR_CHARACTERS_MAX: usize = 1_024;
const RETRY_DELAY_NS: u64 = 60 * SECOND_NS;

/// The settings of a schedule. It holds secrets.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(Debug))]
pub struct Definition {
    /// Its unique name.
    #[serde(rename = "label")]
    pub label: String,
    /// The OID of the role whose privileges its backups use.
    #[serde(rename = "owner")]
    pub owner: u32,
    /// The statement that created it, without secrets.
    #[serde(rename = "command")]
    pub command: String,
    /// The targets of its backups.
    #[serde(rename = "scope")]
    pub scope: Scope,
    /// The URL of their collection.
    #[serde(rename = "collection")]
    pub collection: String,
    /// The option `encryption_passphrase`.
    #[serde(rename = "passphrase")]
    pub passphrase: Option<String>,
    /// The option `revision_history`.
    #[serde(rename = "has_history")]
    pub has_history: bool,
    /// When a backup is taken.
    #[serde(rename = "recurrence")]
    pub recurrence: Recurrence,
    /// When a full backup is taken; `None` if every backup is one.
    #[serde(rename = "full_recurrence")]
    pub full_recurrence: Option<Recurrence>,
    /// How far back a restore must be possible; `None` deletes nothing.
    #[serde(rename = "retention_ns")]
    pub retention_ns: Option<u64>,
    /// The option `on_execution_failure`.
    #[serde(rename = "on_failure")]
    pub on_failure: OnFailure,
    /// Whether a backup that comes due during the previous one is skipped, rather than delayed.
    #[serde(rename = "skips_missed")]
    pub skips_missed: bool,
    /// The option `verify_restore`.
    #[serde(rename = "verifies_restore", default, skip_serializing_if = "std::ops::Not::not")]
    pub verifies_restore: bool,
}

/// The reaction to a failed backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnFailure {
    /// Wait for the next scheduled time.
    #[serde(rename = "reschedule")]
    Reschedule,
    /// Try again within a minute.
    #[serde(rename = "retry")]
    Retry,
    /// Pause the schedule.
    #[serde(rename = "pause")]
    Pause,
}

/// A schedule with its state.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(Debug))]
pub struct Schedule {
    /// IDs are never reused.
    #[serde(rename = "id")]
    pub id: u64,
    /// Its definition.
    #[serde(rename = "definition")]
    pub definition: Definition,
    /// When it was created.
    #[serde(rename = "created_ns")]
    pub created_ns: u64,
    /// Whether it starts no backups.
    #[serde(rename = "is_paused")]
    pub is_paused: bool,
    /// When the next backup is due; `None` if the recurrence has ended.
    #[serde(rename = "next_run_ns")]
    pub next_run_ns: Option<u64>,
    /// The timestamp of its newest successful backup.
    #[serde(rename = "last_success_ns")]
    pub last_success_ns: Option<u64>,
    /// The error of its latest run.
    #[serde(rename = "error")]
    pub error: Option<String>,
    /// A backup from this time on is a full one.
    #[serde(rename = "next_full_ns")]
    pub(crate) next_full_ns: u64,
    /// The backup whose job has not been seen to finish.
    #[serde(rename = "running")]
    pub(crate) running: Option<Backup>,
    /// Its successful full backups, oldest first. Without a retention period, only the newest.
    #[serde(rename = "retained")]
    pub(crate) retained: Vec<Backup>,
}

/// A backup that a schedule has started.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Backup {
    #[serde(rename = "job")]
    pub job: JobId,
    /// That of its full backup.
    #[serde(rename = "subdirectory")]
    pub subdirectory: String,
    /// Its timestamp.
    #[serde(rename = "end_ns")]
    pub end_ns: u64,
}

impl Definition {
    /// The request for a full backup.
    pub fn request(&self) -> Request {
        Request {
            scope: self.scope.clone(),
            collection: self.collection.clone(),
            append_to: None,
            as_of: None,
            has_history: self.has_history,
            verifies_restore: self.verifies_restore,
            passphrase: self.passphrase.clone(),
            owner: self.owner,
            description: self.command.clone(),
        }
    }

    pub(crate) fn check_retention(&self, now_ns: u64) -> Result<(), SqlError> {
        let Some(end_ns) = self.retention_ns.map(|period| now_ns.saturating_add(period)) else { return Ok(()) };
        let full = self.full_recurrence.as_ref().unwrap_or(&self.recurrence);
        let mut times = std::iter::successors(Some(now_ns), |time| full.after(*time).filter(|next| *next <= end_ns));
        if times.nth(RETAINED_MAX).is_none() {
            return Ok(());
        }

        let message = format!("a schedule can retain at most {RETAINED_MAX} full backups");
        Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message)
            .hint("Shorten the retention, or take full backups less often."))
    }
}

impl Schedule {
    pub(crate) fn new(id: u64, definition: Definition, now_ns: u64, first_run_ns: u64) -> Self {
        Schedule {
            id,
            definition,
            created_ns: now_ns,
            is_paused: false,
            next_run_ns: Some(first_run_ns),
            last_success_ns: None,
            error: None,
            next_full_ns: 0,
            running: None,
            retained: Vec::new(),
        }
    }

    /// Whether one of its backups is running.
    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// A job that waits for its destination never fails, so a late schedule counts too.
    pub(crate) fn is_failing(&self, now_ns: u64) -> bool {
        let is_late = |due_ns: u64| now_ns.saturating_sub(due_ns.max(self.created_ns)) > HOUR_NS;
        self.error.is_some() || (!self.is_paused && self.next_run_ns.is_some_and(is_late))
    }

    /// When the scheduler next has to look at it.
    pub(crate) fn due_ns(&self) -> Option<u64> {
        if self.is_running() { Some(0) } else { self.next_run_ns.filter(|_| !self.is_paused) }
    }

    /// The full backup that a backup at this time continues.
    pub(crate) fn base(&self, now_ns: u64) -> Option<&Backup> {
        self.retained.last().filter(|_| now_ns < self.next_full_ns)
    }

    /// Makes the first time of either recurrence after `now_ns` the next run.
    pub(crate) fn advance(&mut self, now_ns: u64) {
        let recurrences = self.definition.full_recurrence.iter().chain([&self.definition.recurrence]);
        self.next_run_ns = recurrences.filter_map(|recurrence| recurrence.after(now_ns)).min();
    }

    pub(crate) fn record_success(&mut self, backup: Backup) {
        self.error = None;
        self.last_success_ns = Some(backup.end_ns);
        if self.retained.last().is_some_and(|full| full.subdirectory == backup.subdirectory) {
            return;
        }

        let Definition { full_recurrence, retention_ns, .. } = &self.definition;
        self.next_full_ns = full_recurrence.as_ref().and_then(|full| full.after(backup.end_ns)).unwrap_or(0);
        if retention_ns.is_none() {
            self.retained.clear();
        }
        self.retained.push(backup);
    }

    pub(crate) fn record_failure(&mut self, error: &SqlError, now_ns: u64) {
        self.report("backup failed", error);
        match self.definition.on_failure {
            OnFailure::Reschedule => {}
            OnFailure::Retry => self.retry_soon(now_ns),
            OnFailure::Pause => self.is_paused = true,
        }
    }

    pub(crate) fn retry_soon(&mut self, now_ns: u64) {
        self.next_run_ns = Some(self.next_run_ns.unwrap_or(u64::MAX).min(now_ns + RETRY_DELAY_NS));
    }

    pub(crate) fn report(&mut self, problem: &str, error: &SqlError) {
        tracing::warn!(schedule = self.id, problem, error = error.message.as_str(), "backup schedule failed");
        self.error = Some(shortened(&format!("{problem}: {}", error.message), ERROR_CHARACTERS_MAX));
    }

    /// The number of leading full backups that no restore within the retention period needs.
    pub(crate) fn expired(&self, now_ns: u64) -> usize {
        let oldest_ns = self.definition.retention_ns.map_or(0, |period| now_ns.saturating_sub(period));
        let older = self.retained.partition_point(|full| full.end_ns <= oldest_ns);
        let expired = if mutation::is(Mutant::RetentionByOwnAge) { older } else { older.saturating_sub(1) };

        assert!(
            expired == 0 || self.retained.get(expired).is_some_and(|kept| kept.end_ns <= oldest_ns),
            "retention_keeps_window: schedule {} would delete a backup that it needs",
            self.id
        );
        expired
    }
}
