//! Runs an UPDATE or DELETE for one span of a table's primary key after another.
//!
//! ```text
//!   SELECT key … WHERE key > reached ORDER BY key OFFSET n - 1 LIMIT 1               ─▶ bound
//!   BEGIN; statement … AND key > reached AND key <= bound; checkpoint(bound); COMMIT
//! ```
//!
//! The walk ends at the key that was the last when it began, so inserts cannot prolong it. A batch that meets a lock rolls
//! back and is halved, so that it never holds many rows while it waits.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sql_catalog::Catalog;
use sql_context::SessionView;
use sql_error::{SqlError, code};
use sql_jobs::{Job, Progress};
use sql_types::{Datum, PgType};
use tokio::time::Instant;

use crate::host::{Host, JobSession, Reply, settings};
use crate::key::{Key, StoredValue};
use crate::mutation::{self, Mutant};
use crate::pace::Pace;

/// The least time between attempts to change a single row.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// A statement to run in batches. It is derived from the catalog anew for each batch.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Step {
    /// The table's OID.
    pub table: u32,
    /// The table as an item of FROM.
    pub source: String,
    pub key: Key,
    /// The statement up to its WHERE.
    pub head: String,
    pub condition: Option<String>,
    pub parameters: Vec<StoredValue>,
    pub is_update: bool,
    pub limits: Limits,
    /// A row whose change fails because of its data, a constraint or a trigger is left as it is.
    pub skips_refused_rows: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Limits {
    /// The rows of the table in one batch.
    pub examined: u64,
    /// Those of them that meet the condition, which is then evaluated twice and must refer to the table alone.
    pub changed: Option<u64>,
    pub examined_per_second: Option<u64>,
    pub changed_per_second: Option<u64>,
}

/// The checkpoint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Position {
    /// See [`Key::identity`].
    #[serde(rename = "key")]
    pub key: serde_json::Value,
    /// The rows up to this key are done.
    #[serde(rename = "reached")]
    pub reached: Option<Vec<StoredValue>>,
    #[serde(rename = "last")]
    pub last: Vec<StoredValue>,
    /// The estimated rows of the table; 0 if unknown.
    #[serde(rename = "rows")]
    pub rows: u64,
    #[serde(rename = "examined")]
    pub examined: u64,
    #[serde(rename = "skipped")]
    pub skipped: u64,
}

/// Gives the current statement, or `None` if there is nothing left to do.
pub(crate) type Describe<'a> = &'a (dyn Fn(&Catalog, &SessionView) -> Result<Option<Step>, SqlError> + Sync);

/// The end of a batch.
struct Bound {
    key: Vec<StoredValue>,
    /// The rows of the table that the batch spans.
    examined: u64,
}

pub(crate) struct Walk<'a> {
    job: &'a Job,
    host: &'a dyn Host,
    session: Box<dyn JobSession>,
    describe: Describe<'a>,
}

impl<'a> Walk<'a> {
    /// Opens the session of a job, in which `role` has these settings.
    pub async fn open(
        job: &'a Job,
        host: &'a Arc<dyn Host>,
        (database, role): (u32, u32),
        mut own_settings: Vec<(String, String)>,
        describe: Describe<'a>,
    ) -> Result<Self, SqlError> {
        let name = format!("job {}", job.id());
        own_settings.extend(settings(&[("application_name", &name), ("lock_timeout", "200ms")]));
        Ok(Walk { job, host: &**host, session: host.open(database, role, own_settings).await?, describe })
    }

    /// Continues from the job's checkpoint to the end.
    pub async fn run(mut self) -> Result<(), SqlError> {
        let Some(mut position) = self.start().await? else { return Ok(()) };
        let (mut pace, mut size) = (Pace::default(), u64::MAX);

        while position.reached.as_ref() != Some(&position.last) {
            let Some(step) = self.step()? else { break };
            if step.key.identity != position.key {
                let message = "the table's primary key has changed since the job began";
                return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
            }

            let begun = Instant::now();
            size = size.min(step.limits.changed.unwrap_or(step.limits.examined));
            let allowed = match self.batch(&step, &mut position, size).await {
                Ok(allowed) => {
                    size = size.saturating_mul(2);
                    allowed
                }
                Err(error) if is_conflict(&error) || (size > 1 && step.skips(&error)) => {
                    self.session.query("ROLLBACK", Vec::new()).await?;
                    let pause = if size == 1 { RETRY_PAUSE } else { Duration::ZERO };
                    size = size.div_ceil(2);
                    pause
                }
                Err(error) => return Err(error),
            };
            pace.rest(self.host, begun, allowed).await;
        }
        Ok(())
    }

    fn step(&self) -> Result<Option<Step>, SqlError> {
        (self.describe)(&self.session.catalog(), &self.session.view())
    }

    /// Returns `None` if there is nothing to do.
    async fn start(&mut self) -> Result<Option<Position>, SqlError> {
        let state = self.job.progress().await?.state;
        if !state.is_null() {
            return serde_json::from_value(state).map(Some).map_err(SqlError::internal);
        }
        let Some(Step { table, source, key, .. }) = self.step()? else { return Ok(None) };

        let sql = format!("SELECT {} FROM {source} ORDER BY {} LIMIT 1", key.list(), key.order(true));
        let Some(last) = self.session.query(&sql, Vec::new()).await?.rows.pop() else { return Ok(None) };

        let sql = "SELECT reltuples::pg_catalog.int8 FROM pg_catalog.pg_class WHERE oid = $1";
        let estimate = self.session.query(sql, vec![(PgType::Oid, Datum::Oid(table))]).await?.rows.pop();
        let rows = estimate.and_then(|row| u64::try_from(row[0].as_i64()?).ok()).unwrap_or(0);
        Ok(Some(Position { last: key.store(&last)?, key: key.identity, reached: None, rows, examined: 0, skipped: 0 }))
    }

    /// Commits one batch, and returns the least time that the rate limits allow for it.
    async fn batch(&mut self, step: &Step, position: &mut Position, size: u64) -> Result<Duration, SqlError> {
        let Bound { key, examined } = self.bound(step, position, size).await?;
        let mut next =
            Position { reached: Some(key.clone()), examined: position.examined + examined, ..position.clone() };

        let changed = match self.commit(step, position, &key, &next).await {
            Err(error) if size == 1 && step.skips(&error) => {
                self.session.query("ROLLBACK", Vec::new()).await?;
                next.skipped += 1;
                let warning = format!("{} rows were skipped. The last error was: {}", next.skipped, error.message);
                let record = |progress: &mut Progress| {
                    next.record(progress, 0);
                    progress.warnings = vec![warning.clone()];
                };
                self.job.checkpoint(record).await.map(|()| 0)?
            }
            result => result?,
        };
        *position = next;

        let time = |rows: u64, rate: Option<u64>| rate.map_or(0.0, |rate| rows as f64 / rate as f64);
        let Limits { examined_per_second, changed_per_second, .. } = step.limits;
        Ok(Duration::from_secs_f64(time(examined, examined_per_second).max(time(changed, changed_per_second))))
    }

    /// Finds the end of a batch with at most `size` rows to change.
    async fn bound(&mut self, step: &Step, position: &Position, size: u64) -> Result<Bound, SqlError> {
        // A halved batch reads only its own rows, so that it can pass a row for which the condition fails.
        if step.limits.changed == Some(size) && size > 1 {
            return self.first_matches(step, position, size).await;
        }

        let (span, parameters) = self.span(step, &[], position, &position.last)?;
        let Step { source, key, .. } = step;
        let sql = format!(
            "SELECT {} FROM {source} WHERE {span} ORDER BY {} OFFSET {} LIMIT 1",
            key.list(),
            key.order(false),
            size - 1
        );
        let row = self.session.query(&sql, parameters).await?.rows.pop();
        Ok(Bound { key: row.map_or_else(|| Ok(position.last.clone()), |row| key.store(&row))?, examined: size })
    }

    /// Reads as many rows as a batch may examine, and ends the batch at the `size`th that meets the condition, or at the last.
    async fn first_matches(&mut self, step: &Step, position: &Position, size: u64) -> Result<Bound, SqlError> {
        let window = step.limits.examined;
        let (span, parameters) = self.span(step, &step.parameters, position, &position.last)?;
        let Step { source, key, condition, .. } = step;
        let sql = format!(
            "SELECT {}, ({}\n) FROM {source} WHERE {span} ORDER BY {} LIMIT {window}",
            key.list(),
            condition.as_deref().unwrap_or("true"),
            key.order(false),
        );
        let rows = self.session.query(&sql, parameters).await?.rows;

        let mut matches = rows.iter().enumerate().filter(|(_, row)| matches!(row[key.width()], Datum::Bool(true)));
        let end = matches
            .nth(size as usize - 1)
            .map(|(at, _)| at + 1)
            .or((rows.len() as u64 == window).then_some(rows.len()));
        Ok(match end {
            Some(end) => Bound { key: key.store(&rows[end - 1])?, examined: end as u64 },
            None => Bound { key: position.last.clone(), examined: rows.len() as u64 },
        })
    }

    /// Runs the statement up to `bound`, and returns the number of changed rows.
    async fn commit(
        &mut self,
        step: &Step,
        position: &Position,
        bound: &[StoredValue],
        next: &Position,
    ) -> Result<u64, SqlError> {
        let (span, parameters) = self.span(step, &step.parameters, position, bound)?;
        let mut sql = match &step.condition {
            Some(condition) => format!("{} WHERE {span} AND ({condition}\n)", step.head),
            None => format!("{} WHERE {span}", step.head),
        };
        if step.skips_refused_rows && mutation::is(Mutant::ExpiryNotRechecked) {
            let Step { source, condition, .. } = step;
            let live = format!("SELECT FROM {source} WHERE {span} AND NOT {}", condition.as_deref().unwrap_or("true"));
            if self.session.query(&live, parameters.clone()).await?.rows.is_empty() {
                sql = format!("{} WHERE {span}", step.head);
            }
        }
        if step.is_update {
            sql += &format!(" RETURNING {}", step.key.follows(step.parameters.len()));
        }

        self.session.query("BEGIN", Vec::new()).await?;
        let Reply { rows, count } = self.session.query(&sql, parameters).await?;
        if self.step()?.as_ref() != Some(step) {
            return Err(SqlError::new(code::SERIALIZATION_FAILURE, "the table was altered during a batch"));
        }
        if rows.iter().any(|row| matches!(row[0], Datum::Bool(true))) {
            return Err(SqlError::unsupported("BATCH UPDATE with a trigger that changes the primary key"));
        }

        if mutation::is(Mutant::BatchCommitsBeforeCheckpoint) {
            self.session.query("COMMIT", Vec::new()).await?;
            return self.job.checkpoint(|progress| next.record(progress, count)).await.map(|()| count);
        }
        let transaction = self.session.transaction().await?;
        let advance = |progress: &mut Progress| {
            debug_assert_eq!(
                progress.state["reached"],
                serde_json::json!(position.reached),
                "batch_commits_with_checkpoint: the batch does not begin at the stored key"
            );
            next.record(progress, count);
        };
        self.job.checkpoint_in(&transaction, advance).await?;
        drop(transaction);
        self.session.query("COMMIT", Vec::new()).await.map(|_| count)
    }

    /// The condition for the rows after `position` and up to `bound`. Its parameters are `own`, `bound` and the position.
    fn span(
        &self,
        step: &Step,
        own: &[StoredValue],
        position: &Position,
        bound: &[StoredValue],
    ) -> Result<(String, Vec<(PgType, Datum)>), SqlError> {
        let mut condition = step.key.is_up_to(own.len());
        if position.reached.is_some() {
            condition += &format!(" AND {}", step.key.follows(own.len() + bound.len()));
        }

        let view = self.session.view();
        let values = own.iter().chain(bound).chain(position.reached.iter().flatten());
        Ok((condition, values.map(|value| value.load(&view)).collect::<Result<_, _>>()?))
    }
}

impl Step {
    fn skips(&self, error: &SqlError) -> bool {
        self.skips_refused_rows && (error.code == code::RAISE_EXCEPTION || matches!(&error.code[..2], "22" | "23"))
    }
}

impl Position {
    /// The total assumes that the rest of the table has the same share of changed rows.
    fn record(&self, progress: &mut Progress, changed: u64) {
        progress.state = serde_json::json!(self);
        progress.done += changed;
        let scale = self.rows.max(self.examined) as f64 / self.examined.max(1) as f64;
        progress.total = if self.rows == 0 { 0 } else { (progress.done as f64 * scale) as u64 };
    }
}

/// Whether a transaction has certainly rolled back, and a smaller one may commit.
fn is_conflict(error: &SqlError) -> bool {
    [code::SERIALIZATION_FAILURE, code::DEADLOCK_DETECTED, code::LOCK_NOT_AVAILABLE].contains(&error.code)
}
