//! Measures a session's statements and transactions for `pg_stat_statements` and `pg_stat_database`.
//!
//! ```text
//!   execute ─▶ the rows are sent ─┬─▶ complete_statement ─▶ a call
//!                                 ├─▶ fail ───────────────▶ an error
//!                                 └─▶ suspend_statement ──▶ kept by its portal: resumed, or a call when dropped
//! ```

mod identity;
mod plan_sample;

use std::sync::Arc;
use std::time::Duration;

use sql_context::settings::Track;
use sql_error::{SqlError, code};
use sql_parser::Statement;
use sql_stats::{Counter, Execution, NodeStats, PlanSample, RowChanges, StatementKey, TableChanges};
use sql_types::Datum;
use tokio::time::Instant;

use super::plan::{Plan, Planned};
use super::{Prepared, Session, conflict_counts};

/// What a session has measured and not yet recorded.
#[derive(Default)]
pub(super) struct Tracker {
    statement: Option<TrackedStatement>,
    /// When the running statement began or resumed.
    begun: Option<Instant>,
    /// When the previous statement ended.
    ended: Option<Instant>,
    /// The round trips of the transactions that have ended.
    past_round_trips: u64,
    pub fingerprint: conflict_counts::Fingerprint,
    /// The session's round trips when the previous statement ended.
    counted_round_trips: u64,
    /// The time that counts for each statement of the group that was executed ahead.
    pub time_ahead: Duration,
    /// Whether a transaction has begun whose end is not counted yet.
    pub is_in_transaction: bool,
    active: Duration,
    idle: Duration,
    idle_in_transaction: Duration,
}

struct TrackedStatement {
    key: StatementKey,
    prepared: Arc<Prepared>,
    execution: Execution,
}

impl TrackedStatement {
    fn record(self, stats: &NodeStats) {
        stats.statements.record(&self.key, self.execution, || identity::text(&self.prepared.statement));
    }
}

/// The measurements of a suspended portal. Dropping this counts the statement as complete.
pub struct SuspendedStatement {
    statement: Option<Box<TrackedStatement>>,
    stats: Arc<NodeStats>,
}

impl Drop for SuspendedStatement {
    fn drop(&mut self) {
        if let Some(statement) = self.statement.take() {
            statement.record(&self.stats);
        }
    }
}

/// Why a client's session ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disconnect {
    /// The client said so.
    Requested,
    /// The connection was lost.
    Abandoned,
    /// A fatal error.
    Fatal,
    /// It was terminated, or the node stopped.
    Killed,
}

impl Session {
    /// The running statement has succeeded with this command tag, and its rows are sent.
    pub fn complete_statement(&mut self, tag: &str, now: Instant) {
        if let Some(mut statement) = stop(self, now) {
            let count = &tag[tag.trim_end_matches(|digit: char| digit.is_ascii_digit()).len()..];
            statement.execution.rows += count.parse::<u64>().unwrap_or(0);
            statement.record(&self.shared.resources.stats);
        }
    }

    /// The running statement pauses after this many rows, until its client asks for more.
    pub fn suspend_statement(&mut self, rows: u64) -> Option<SuspendedStatement> {
        let mut statement = Box::new(stop(self, Instant::now())?);
        statement.execution.rows += rows;
        Some(SuspendedStatement { statement: Some(statement), stats: self.shared.resources.stats.clone() })
    }

    /// A suspended statement runs again.
    pub fn resume_statement(&mut self, mut suspended: SuspendedStatement) {
        start(self, Instant::now());
        self.tracker.statement = suspended.statement.take().map(|statement| *statement);
    }

    /// Counts the end of a client's session.
    pub fn count_disconnect(&mut self, why: Disconnect) {
        statement_failed(self);
        start(self, Instant::now());
        flush(
            self,
            match why {
                Disconnect::Requested => (Counter::Sessions, 0),
                Disconnect::Abandoned => (Counter::SessionsAbandoned, 1),
                Disconnect::Fatal => (Counter::SessionsFatal, 1),
                Disconnect::Killed => (Counter::SessionsKilled, 1),
            },
        );
    }

    /// Keeps the work of an internal session out of the statistics.
    pub fn exclude_from_statistics(&mut self) {
        for (name, value) in [("pg_stat_statements.track", "none"), ("track_counts", "off")] {
            if let Err(error) = self.settings.set(name, Some(value), false, &mut Vec::new()) {
                self.warning(error);
            }
        }
        self.settings.end_transaction(true, &mut Vec::new());
    }
}

pub(super) fn client_connected(session: &mut Session) {
    session.tracker.ended = Some(Instant::now());
    flush(session, (Counter::Sessions, 1));
}

/// A client's statement begins. EXECUTE counts as the statement that it runs.
pub(super) fn statement_began(
    session: &mut Session,
    prepared: &Arc<Prepared>,
    begun: Option<Instant>,
    micros: Option<i64>,
) {
    session.tracker.is_in_transaction = true;
    session.tracker.fingerprint.begin_statement();
    session.tracker.statement = None;
    session.tracker.begun = None;
    if prepared.statement.is_empty() {
        return;
    }
    start(session, begun.unwrap_or_else(Instant::now));
    if session.settings.frequent().track == Track::None {
        return;
    }

    let prepared = match prepared.statement.executed_name() {
        Some(name) => session.prepared(&sql_bind::normalize(name)).ok(),
        None => Some(prepared.clone()),
    };
    let mut execution = Execution { started_micros: micros.unwrap_or(0), ..Execution::default() };
    match session.open.executed_ahead.is_empty() {
        true => session.tracker.counted_round_trips = round_trips(session),
        false => execution.time = session.tracker.time_ahead,
    }
    session.tracker.statement = prepared.and_then(|prepared| {
        let key = identity::key(session.settings.base(), &prepared.statement, &prepared.planned.load())?;
        Some(TrackedStatement { key, prepared, execution })
    });
    if let Some(TrackedStatement { key, prepared, .. }) = &session.tracker.statement
        && conflict_counts::is_telling(&prepared.statement)
    {
        session.tracker.fingerprint.add(*key);
    }
}

/// Counts what an attempt at a transaction has waited for, once it has committed or rolled back.
pub(super) fn attempt_ended(session: &mut Session, transaction: &txn::Transaction) {
    session.tracker.past_round_trips += u64::from(transaction.rounds());
    conflict_counts::count_waits(session, transaction.cost().lock_wait_micros);
}

/// Samples a plan that is about to run, if it is the tracked statement's and its last sample is out of date.
pub(super) fn sample_plan(session: &mut Session, planned: &Planned, statement: &Statement, params: &Arc<[Datum]>) {
    let Some(TrackedStatement { key, prepared, execution }) = &session.tracker.statement else { return };
    let version = planned.catalog_version.wrapping_add(planned.statistics_version);
    let is_wanted = Arc::ptr_eq(&prepared.statement.kind, &statement.kind)
        && matches!(planned.plan, Plan::Rows(_) | Plan::Modify(_))
        && execution.plan.is_none()
        && session.shared.resources.stats.statements.wants_plan(key, version, execution.started_micros);
    if !is_wanted {
        return;
    }

    let text = plan_sample::text(planned, statement, &session.running_plan(planned, params));
    if let Some(tracked) = &mut session.tracker.statement {
        tracked.execution.plan = Some(PlanSample { version, text });
    }
}

/// An attempt at a statement has failed, and the server tries again.
pub(super) fn statement_retried(session: &mut Session, error: &SqlError) {
    if error.retry == sql_error::RetryScope::Statement {
        // It neither rolls back nor pauses, but the trace should say why there is another attempt.
        drop(traces::span!("retry", error_code = error.code));
    }
    count_deadlock(session, error);
    conflict_counts::count_retried(session, error);
    if let Some(statement) = &mut session.tracker.statement {
        statement.execution.retries += 1;
    }
}

pub(super) fn count_deadlock(session: &mut Session, error: &SqlError) {
    if error.code == code::DEADLOCK_DETECTED {
        flush(session, (Counter::Deadlocks, 1));
    }
}

pub(super) fn statement_failed(session: &mut Session) {
    if let Some(mut statement) = stop(session, Instant::now()) {
        statement.execution.has_failed = true;
        statement.record(&session.shared.resources.stats);
    }
}

/// Counts the end of a transaction as its client sees it: the server's own retries are not rollbacks.
pub(super) fn transaction_ended(session: &mut Session, outcome: Counter) {
    session.tracker.fingerprint.end_transaction();
    let changes = take_changes(session);
    if outcome == Counter::Commits {
        count_committed(session, changes.tables());
    }

    if std::mem::take(&mut session.tracker.is_in_transaction) {
        flush(session, (outcome, 1));
    }
}

/// Ends the statistics of the session's transaction, and returns its row changes.
pub(super) fn take_changes(session: &Session) -> RowChanges {
    let activity = &session.activity;
    let statistics = std::mem::take(&mut *activity.statistics.lock());
    statistics.end(session.shared.resources.stats.counters.recorder(activity.id, activity.database_id))
}

pub(super) fn count_committed(session: &Session, tables: &[TableChanges]) {
    if !tables.is_empty() {
        let stats = &session.shared.resources.stats;
        sql_execute::counting::count_committed(stats, &session.activity, &session.catalog(), tables);
    }
}

/// A statement of a routine, under `pg_stat_statements.track = all`.
pub(super) struct NestedCall {
    key: StatementKey,
    begun: Instant,
    started_micros: i64,
    round_trips_before: u64,
}

impl NestedCall {
    pub fn begin(session: &Session, statement: &Statement, planned: &Planned) -> Option<Self> {
        if session.settings.frequent().track != Track::All {
            return None;
        }
        Some(NestedCall {
            key: StatementKey { is_top_level: false, ..identity::key(session.settings.base(), statement, planned)? },
            begun: Instant::now(),
            started_micros: session.now_micros().unwrap_or(0),
            round_trips_before: round_trips(session),
        })
    }

    /// `rows` is `None` if it has failed.
    pub fn end(self, session: &Session, statement: &Statement, rows: Option<u64>) {
        let execution = Execution {
            started_micros: self.started_micros,
            time: self.begun.elapsed(),
            rows: rows.unwrap_or(0),
            round_trips: round_trips(session).saturating_sub(self.round_trips_before),
            has_failed: rows.is_none(),
            ..Execution::default()
        };
        session.shared.resources.stats.statements.record(&self.key, execution, || identity::text(statement));
    }
}

fn round_trips(session: &Session) -> u64 {
    session.tracker.past_round_trips
        + session.open.handle.as_ref().map_or(0, |handle| u64::from(handle.transaction.rounds()))
}

fn start(session: &mut Session, now: Instant) {
    let tracker = &mut session.tracker;
    tracker.begun = Some(now);
    if let Some(ended) = tracker.ended.take() {
        let idle = if session.open.explicit { &mut tracker.idle_in_transaction } else { &mut tracker.idle };
        *idle += now - ended;
    }
}

/// Stops the clock of the running statement, and returns it if it is tracked.
fn stop(session: &mut Session, now: Instant) -> Option<TrackedStatement> {
    let time = now - session.tracker.begun.take()?;
    session.tracker.active += time;
    session.tracker.ended = Some(now);

    let mut statement = session.tracker.statement.take()?;
    let total = round_trips(session);
    let counted = std::mem::replace(&mut session.tracker.counted_round_trips, total);
    statement.execution.round_trips += total.saturating_sub(counted);
    statement.execution.time += time;
    Some(statement)
}

/// Adds an event to the database's counters, together with the session's time so far.
fn flush(session: &mut Session, event: (Counter, u64)) {
    let take_micros = |time: &mut Duration| std::mem::take(time).as_micros() as u64;
    let active = take_micros(&mut session.tracker.active);
    let idle = take_micros(&mut session.tracker.idle);
    let idle_in_transaction = take_micros(&mut session.tracker.idle_in_transaction);

    if let Some(recorder) = sql_execute::counting::recorder(&session.shared.resources.stats, session.settings.base()) {
        recorder.add(&[
            event,
            (Counter::ActiveMicros, active),
            (Counter::IdleInTransactionMicros, idle_in_transaction),
            (Counter::SessionMicros, active + idle + idle_in_transaction),
        ]);
    }
}
