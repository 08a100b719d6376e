//! Executes pipelined statements ahead of their turn, concurrently, so that they share round trips.
//!
//! ```text
//!   statements 1 to n ─▶ run at once ─┬─ all succeed, independently ─▶ each outcome waits for its Execute message
//!                                     └─ k fails, or depends on an earlier one ─▶ undo all ─▶ try 1 to k - 1
//! ```
//!
//! Invariant (`pipeline_is_sequential`): the client gets the results and errors of running the statements in order.
//! Only successes are kept. A statement that fails, waits for a lock or has other effects runs later in the ordinary way,
//! which reports its error in its place. See [`ConcurrentStatements`] for what makes statements independent.

use std::sync::Arc;

use futures::future::join_all;
use sql_coordination::SessionSequences;
use sql_error::stack::contained_async;
use sql_error::{RetryScope, SqlError};
use sql_execute::Running;
use sql_types::Datum;
use txn::ConcurrentStatements;

use super::execute::read_or_write;
use super::outcome::Executed;
use super::plan::{Plan, Planned};
use super::row_limit::RowLimit;
use super::undo::AttemptMark;
use super::{ExecuteOptions, Outcome, Prepared, Session};
use crate::lookahead::{Lookahead, Waits};
use crate::mutation::{self, Mutant};

/// Attempts at a group, or at its first statements.
const ATTEMPTS: usize = 3;

/// A plan with its parameters.
type Execution = (Arc<Planned>, Arc<[Datum]>);

enum Attempt {
    Done(Vec<Executed>),
    /// All were undone. So many may succeed at the next attempt.
    Undone(usize),
}

impl Prepared {
    /// Whether [`Session::execute_ahead`] accepts it, for an Execute message with or without a row limit.
    pub fn may_execute_ahead(&self, has_row_limit: bool) -> bool {
        let planned = self.planned.load();
        self.statement.as_of.is_none()
            && match planned.plan {
                Plan::Modify(_) => true,
                Plan::Rows(_) => !has_row_limit && !planned.tables.is_empty() && planned.call_targets.is_none(),
                _ => false,
            }
    }
}

impl Session {
    /// After a statement: how many of the following ones to pass to [`Session::execute_ahead`].
    pub fn lookahead(&mut self) -> usize {
        let is_possible = self.open.executed_ahead.is_empty()
            && !self.open.failed
            && self.open.cursors.is_empty()
            && self.open.as_of.is_none()
            && self.open.handle.as_ref().is_some_and(|handle| handle.ddl.is_none());
        if !is_possible {
            return 0;
        }

        let waits = self.waits();
        self.open.lookahead.group_size(waits)
    }

    /// Executes as many of the next statements as can run at once. REQUIRES: they are then passed to
    /// [`Session::execute`] in order, unless [`Session::fail`] comes first.
    ///
    /// # Errors
    /// Only those that the first statement would meet as well: a cancellation, or the end of the transaction.
    pub async fn execute_ahead(
        &mut self,
        statements: Vec<(Arc<Prepared>, Vec<Datum>)>,
        options: &ExecuteOptions,
    ) -> Result<(), SqlError> {
        if !Lookahead::is_worthwhile(statements.len()) {
            return Ok(());
        }
        self.advisory_locks.check_still_held()?;
        self.activity.runs(&statements[0].0.statement.sql, &statements[0].0.statement.text, self.now_micros(), true);
        let mut group = self.deadline(options).hold(&options.cancel, Box::pin(self.plan_group(&statements))).await?;

        let mut outcomes = Vec::new();
        for _ in 0..ATTEMPTS {
            if !outcomes.is_empty() || !Lookahead::is_worthwhile(group.len()) {
                break;
            }
            match self.attempt_group(&group, options).await.inspect_err(|error| self.count_conflict(error))? {
                Attempt::Done(done) => outcomes = done,
                Attempt::Undone(count) => group.truncate(count),
            }
        }

        for ((prepared, _), (planned, _)) in statements.iter().zip(&group).take(outcomes.len()) {
            prepared.count_execution(planned);
        }

        let waits = self.waits();
        self.open.lookahead.record(statements.len(), outcomes.len(), waits);
        self.tracker.time_ahead =
            options.begun.map(|begun| begun.elapsed() / outcomes.len().max(1) as u32).unwrap_or_default();
        self.open.statements += outcomes.len() as u64;
        self.open.executed_ahead =
            statements.iter().map(|(next, _)| next.statement.sql.clone()).zip(outcomes).collect();
        Ok(())
    }

    fn waits(&mut self) -> Waits {
        let draws = self.sequences.uncached_draws();
        let transaction = &self.open_handle().transaction;
        Waits { rounds: transaction.rounds(), remote: transaction.cost().network_rounds.wrapping_add(draws) }
    }

    /// The plans of the first statements, as long as they need no new table lock and meet no error.
    async fn plan_group(&mut self, statements: &[(Arc<Prepared>, Vec<Datum>)]) -> Result<Vec<Execution>, SqlError> {
        self.shared.manager.ensure_lease().await?;
        self.adopt_catalog()?;
        let version = self.catalog().version;

        let mut group = Vec::new();
        for (prepared, params) in statements {
            let Ok(planned) = self.current_plan(prepared, params).await else { break };
            let Ok(reread) = prepared.reread(params, || self.view()) else { break };

            let pin = &self.open_handle().pin;
            let is_locked = planned.tables.iter().all(|table| pin.has_used(*table))
                && planned.row_modes.iter().all(|mode| pin.noted().contains(mode));
            if !is_locked
                || self.check_writable(&planned, &prepared.statement).is_err()
                || self.use_planned(&planned).await.is_err()
            {
                break;
            }
            group.push((planned, reread.unwrap_or_else(|| params[..].into())));
        }

        // Planning may have adopted a newer catalog (`plan_follows_pin`).
        if version == 0 || self.catalog().version != version {
            group.clear();
        }
        Ok(group)
    }

    async fn attempt_group(&mut self, group: &[Execution], options: &ExecuteOptions) -> Result<Attempt, SqlError> {
        let transaction = self.open_handle().transaction.clone();
        let Some(concurrent) = transaction.concurrent_statements() else { return Ok(Attempt::Undone(0)) };
        transaction.set_non_blocking(false);

        let mark = AttemptMark::of(self);
        let deferred_mark = self.deferred.mark();
        let settings_version = self.settings.version();
        let sequences = Vec::from_iter(group.iter().map(|_| self.sequences.fork()));

        // The group has the time of one statement. If that runs out, each statement gets its own.
        let mut deadline = self.deadline(options);
        let results = deadline.hold(&options.cancel, Box::pin(self.run_group(group, &sequences))).await;
        let is_unordered = self.settings.version() == settings_version && !mark.has_ordered_effects(self);
        let results = results.ok().filter(|_| is_unordered).unwrap_or_default();

        let failed =
            results.iter().position(|result| result.as_ref().is_err_and(|error| error.retry != RetryScope::Statement));
        let dependent = concurrent.first_dependent().filter(|_| !mutation::is(Mutant::PipelineIgnoresDependencies));
        let mut count = failed.into_iter().chain(dependent).fold(results.len(), usize::min);
        let mut is_kept =
            count == group.len() && results.iter().all(Result::is_ok) && SessionSequences::are_in_order(&sequences);

        // At READ COMMITTED a statement must see the commits of those who held the locks that earlier statements took.
        // The group's snapshot is older than its locks.
        if is_kept && transaction.isolation() == txn::Isolation::ReadCommitted && reads_after_locking(group) {
            let refresh = async { transaction.try_refresh_to_now().await.map_err(SqlError::from) };
            if !deadline.hold(&options.cancel, Box::pin(refresh)).await.unwrap_or(false) {
                (is_kept, count) = (false, 0);
            }
        }

        if is_kept {
            drop(concurrent);
            self.deferred.sort_by_statement(&deferred_mark);
            self.sequences.keep(&sequences);
            self.untimed().hold(&options.cancel, Box::pin(self.hold_writes())).await?;
            return Ok(Attempt::Done(results.into_iter().flatten().collect()));
        }

        self.abandon_routines();
        let is_undone = mutation::is(Mutant::ShortcutPipelineUndo) || Box::pin(mark.undo(self)).await;
        assert!(is_undone, "pipeline_is_sequential: a concurrent statement had an effect that cannot be undone");
        self.sequences.give_back(&sequences);

        let locks = concurrent.undo()?;
        let release = async {
            transaction.release_held(locks).await;
            Ok(Attempt::Undone(count))
        };
        self.untimed().hold(&options.cancel, Box::pin(release)).await
    }

    async fn run_group(
        &mut self,
        group: &[Execution],
        sequences: &[Arc<SessionSequences>],
    ) -> Result<Vec<Result<Executed, SqlError>>, SqlError> {
        let routines = group.iter().any(|(planned, _)| planned.calls_session).then(Arc::default);

        let mut statements = Vec::new();
        for (position, (planned, params)) in group.iter().enumerate() {
            let running = Running {
                sequences: sequences[position].clone(),
                routines: routines.clone().filter(|_| planned.calls_session),
                levels: planned.levels,
                ..self.running(params.clone())
            };
            let work = contained_async(planned.levels, Box::pin(run_to_end(planned, running)));
            statements.push(ConcurrentStatements::statement(position, work));
        }

        // These routines cannot execute statements, so no table needs protection from them.
        let all = Box::pin(async { Ok(join_all(statements).await) });
        contained_async(0, Box::pin(sql_routine::serve(self, routines, &[], all))).await
    }
}

/// Whether a statement that reads rows follows one that locks rows.
fn reads_after_locking(group: &[Execution]) -> bool {
    let from_first_lock = group.iter().skip_while(|(planned, _)| planned.row_modes.is_empty());
    from_first_lock.skip(1).any(|(planned, _)| planned.reads_tables)
}

async fn run_to_end(planned: &Planned, running: Running) -> Result<Executed, SqlError> {
    let memory = running.memory.clone();
    match read_or_write(planned, running, RowLimit::None).await? {
        Outcome::Rows { columns, rows, tag } => Ok(Executed::Rows(columns, rows.keep(&memory).await?, tag)),
        Outcome::Command { tag } => Ok(Executed::Command(tag)),
        _ => Err(SqlError::internal("a pipelined statement has neither rows nor a command tag")),
    }
}
