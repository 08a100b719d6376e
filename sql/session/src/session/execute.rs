//! Executing statements: automatic retries, the end of implicit transactions.
//!
//! Futures are boxed where the way is long or rare, so that that of a read stays small: each level of calls copies it once.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use shortcuts::Shortcut;
use sql_context::timeouts::Deadline;
use sql_error::stack::contained_async;
use sql_error::{RetryScope, SqlError, code};
use sql_execute::dml::returning::Changed;
use sql_execute::{RowStream, Running};
use sql_parser::{CursorStatement, Statement, StatementKind};
use sql_stats::Counter;
use sql_types::Datum;
use traces::Instrument;

use super::plan::{Plan, Planned};
use super::row_limit::RowLimit;
use super::transaction::{Handle, Open};
use super::undo::AttemptMark;
use super::utility::explain;
use super::{
    ExecuteOptions, Outcome, Prepared, RowsTag, Session, imported_snapshot, procedure, schema_jobs, slots, tracking,
};
use crate::mutation::{self, Mutant};

/// How often a statement, or an implicit transaction, is tried before its client hears of a conflict.
const ATTEMPTS: u32 = 64;

impl Session {
    /// Executes a statement; in the open transaction, or in an implicit one.
    ///
    /// # Errors
    /// Whatever the statement meets. The transaction has failed then, or is gone if it was implicit.
    pub async fn execute(
        &mut self,
        prepared: &Arc<Prepared>,
        params: Vec<Datum>,
        options: ExecuteOptions,
    ) -> Result<Outcome, SqlError> {
        if self.open.failed && !prepared.statement.ends_transaction() {
            return Err(SqlError::in_failed_transaction());
        }
        if params.len() < prepared.params.len() {
            return Err(SqlError::new(
                code::SYNTAX_ERROR,
                format!("{} parameters were given where {} are needed", params.len(), prepared.params.len()),
            ));
        }
        self.has_committed_writes = false;
        self.is_in_implicit_block = options.is_in_implicit_block;
        self.is_last_statement = options.end_of_implicit && !self.open.explicit;
        self.activity.state.lock().query = Some(prepared.statement.text.clone());
        let is_alone = options.end_of_implicit && !self.open.has_several_statements();
        let (now_micros, audit_mark) = (self.now_micros(), self.audit.mark());
        self.activity.runs(&prepared.statement.sql, &prepared.statement.text, now_micros, !is_alone);
        tracking::statement_began(self, prepared, options.begun, now_micros);
        self.timed_statement = super::statement_log::begin(self, prepared, options.begun);
        self.settings.show_modes(self.modes());
        self.time_transaction(options.begun);
        let adopted = match prepared.statement.as_of {
            Some(_) => Box::pin(self.adopt_as_of(&prepared.statement, Some((&prepared.params, &params)))).await,
            None => Ok(()),
        };
        let result = match adopted {
            Ok(()) if let Some(time) = imported_snapshot::source_time(self, &prepared.statement) => {
                Box::pin(self.copy_from_snapshot(prepared, params, &options, time)).await
            }
            Ok(()) => self.dispatch(prepared, params, &options).await,
            Err(error) => Err(error),
        };
        match result {
            Ok(mut outcome) => {
                if let Outcome::CopyIn(copy) = &mut outcome
                    && is_alone
                    && sql_schema::may_stage(copy.table(), &self.view())
                    && self.local_history_start(copy.table().id).is_none()
                    && Shortcut::StagedCopy.is_enabled()
                {
                    copy.hold_back();
                }
                if self.open.explicit {
                    // The statement may have set the limit, or begun the next transaction of a chain.
                    self.time_transaction(None);
                }
                Ok(outcome)
            }
            Err(error) => {
                self.count_conflict(&error);
                tracking::count_deadlock(self, &error);
                self.audit.log_error(audit_mark, &error);
                let error = Box::pin(self.in_words(error)).await;
                Box::pin(self.fail()).await;
                Err(error)
            }
        }
    }

    /// Executes CREATE TABLE AS in a transaction that has imported the snapshot of this time.
    async fn copy_from_snapshot(
        &mut self,
        prepared: &Prepared,
        params: Vec<Datum>,
        options: &ExecuteOptions,
        time: Arc<sqlparser::ast::Expr>,
    ) -> Result<Outcome, SqlError> {
        let mut deadline = self.deadline(options);
        let copy = deadline
            .hold(&options.cancel, Box::pin(imported_snapshot::prepare_copy(self, prepared, &params, time)))
            .await?;
        let outcome = self.dispatch(&copy, params, options).await;
        self.force_read_only(true);
        outcome
    }

    async fn dispatch(
        &mut self,
        prepared: &Arc<Prepared>,
        params: Vec<Datum>,
        options: &ExecuteOptions,
    ) -> Result<Outcome, SqlError> {
        if let Some((sql, executed)) = self.open.executed_ahead.pop_front() {
            assert!(sql == prepared.statement.sql, "pipeline_is_sequential: another statement was executed ahead");
            return Ok(executed.into());
        }

        match &**prepared.statement.kind {
            StatementKind::Empty => return Ok(Outcome::Empty),
            StatementKind::Begin { tag, modes } => return self.begin_block(tag, modes),
            StatementKind::TwoPhase { action, gid } => {
                return Box::pin(super::two_phase::run(self, *action, gid, options)).await;
            }
            StatementKind::Sql(statement) => {
                if let Some(done) = self.control(statement, options).await {
                    return done;
                }
            }
            StatementKind::Cursor(CursorStatement::Declare { options: cursor, .. }) => {
                self.check_cursor_lasts(*cursor, options)?;
            }
            _ => {}
        }

        self.event_progress = None;
        self.slot_moves.are_deferred = true;
        self.schema_jobs = (options.end_of_implicit && !self.open.has_several_statements()).then(Vec::new);
        let mut result = match explain::region_trace(&self.shared, &prepared.statement) {
            Some(trace) => trace.scope(Box::pin(self.attempt(prepared, params.into(), options))).await,
            None => self.attempt(prepared, params.into(), options).await,
        };
        while std::mem::take(&mut self.repeats_statement) && result.is_ok() && self.commit_error.is_none() {
            self.event_progress.get_or_insert_default().has_started = true;
            result = Box::pin(self.attempt(prepared, Arc::from([]), options)).await;
        }

        let has_succeeded = result.is_ok() && self.commit_error.is_none();
        self.slot_moves.are_deferred = false;
        if self.slot_moves.mark() > 0 {
            Box::pin(slots::end_moves(self, has_succeeded)).await;
        }
        if let Some(slot) = schema_jobs::abandoned_slot(self, &result) {
            Box::pin(slot.discard()).await;
        }
        let created_job = self.created_job.take().filter(|_| has_succeeded);
        match self.schema_jobs.take().filter(|jobs| !jobs.is_empty() && has_succeeded) {
            Some(jobs) => Box::pin(self.wait_for_jobs(&jobs, prepared, options)).await.and(result),
            None if let Some(job) = created_job => {
                let deadline = self.deadline(options);
                Box::pin(job.finish(self, &options.cancel, deadline)).await
            }
            None => result,
        }
    }

    /// The end of a batch of statements: commits what is left of the implicit transaction.
    ///
    /// # Errors
    /// What committing meets; the implicit transaction is gone then.
    pub async fn sync(&mut self) -> Result<(), SqlError> {
        if let Some(reason) = self.termination_reason() {
            // Whoever told the session to end counts on its transaction being rolled back.
            Box::pin(self.roll_back()).await;
            return Err(reason);
        }
        self.sequences.release_uncached();
        let committed = match &self.open {
            Open { explicit: true, .. } => Ok(None),
            _ if let Some(error) = self.commit_error.take() => Err(error),
            // Mostly the last statement has committed by itself.
            Open { handle: None, cursors, .. } if cursors.is_empty() && self.advisory_locks.is_empty() => {
                self.end_open();
                Ok(None)
            }
            _ => Box::pin(self.commit()).await,
        };
        if !self.open.explicit {
            tracking::transaction_ended(self, if committed.is_ok() { Counter::Commits } else { Counter::Rollbacks });
        }
        self.rest();
        let Err(error) = committed else { return Ok(()) };
        self.abandon_routines();
        self.release_advisory_locks().await;
        Err(Box::pin(self.in_words(error)).await)
    }

    /// Executes a statement, again and again while that may help and nothing has reached the client.
    pub(super) async fn attempt(
        &mut self,
        prepared: &Arc<Prepared>,
        params: Arc<[Datum]>,
        options: &ExecuteOptions,
    ) -> Result<Outcome, SqlError> {
        let mut attempt = 0;
        let mut deadline = self.deadline(options);
        let mark = AttemptMark::of(self);
        let transactions_ended = self.procedure.ended;
        self.wait_for_turn(prepared, &options.cancel, &mut deadline).await?;
        loop {
            assert!(self.procedure.ended == transactions_ended, "procedure_commits_once: retried after a commit");
            attempt += 1;
            self.repeats_statement = false;
            if options.cancel.is_cancelled() {
                return Err(SqlError::cancelled());
            }
            // Only the first statement of a transaction stands for all of it.
            let first = self.open.statements == 0;
            let result = pin!(self.once(prepared, &params, options, &mut deadline, mark.table_uses()))
                .instrument(traces::span!("execute", attempt = (attempt > 1).then_some(attempt)))
                .await;
            let error = match result.and_then(|outcome| self.keep_snapshot().map(|()| outcome)) {
                Ok(outcome) => {
                    self.take_asked_settings()?;
                    self.open.statements += u64::from(!prepared.statement.properties().is_about_session);
                    let report = self.report.take();
                    if self.open.explicit || !options.end_of_implicit || !outcome.is_complete() {
                        return Ok(outcome.until(deadline));
                    }
                    let (attempts, database) = (self.open.attempts, &self.shared.database);
                    let report = report.map(|report| database.now().map(|now| (report, now))).transpose()?;
                    let fails_at_sync = options.precedes_sync && !self.deferred.is_empty();
                    match self.commit().await {
                        Ok(committed) => {
                            // It has committed, whether or not that can be told.
                            let told = report.zip(committed).map(|((report, begun), committed)| {
                                explain::with_commit(report, &committed, self.since(begun))
                            });
                            return Ok(told.and_then(Result::ok).unwrap_or(outcome));
                        }
                        Err(error) if fails_at_sync && error.retry == RetryScope::None => {
                            self.commit_error = Some(error);
                            return Ok(outcome);
                        }
                        Err(error) => {
                            self.open.attempts = attempts;
                            error
                        }
                    }
                }
                Err(error) => self.after_failure(error, prepared, &mark),
            };
            if self.procedure.ended != transactions_ended && !mutation::is(Mutant::ProcedureRetried) {
                return Err(procedure::without_retry(error));
            }
            let needs_restart = error.retry == RetryScope::Transaction || error.unfinished_change.is_some();
            let may_restart = first && prepared.statement.properties().is_repeatable;
            let again = error.retry == RetryScope::Statement || (needs_restart && may_restart);
            if !again || attempt >= ATTEMPTS || !Box::pin(mark.undo(self)).await {
                return Err(error);
            }
            tracing::debug!(%error, attempt, command = prepared.statement.kind.command(), "a statement is tried again");
            tracking::statement_retried(self, &error);
            if error.retry != RetryScope::Statement {
                Box::pin(self.restart_transaction(&error, attempt)).await;
            }
            if let Some(table) = error.unfinished_change {
                let outcome = Box::pin(schema_jobs::wait_for_outcome(self, table, mark.table_uses()));
                deadline.hold(&options.cancel, outcome).await?;
            }
        }
    }

    /// Returns the error of a failed attempt, which may now ask for a retry at an older snapshot.
    fn after_failure(&mut self, error: SqlError, prepared: &Prepared, mark: &AttemptMark) -> SqlError {
        // The checks at the end of a statement can fail a PREPARE that has already taken its name.
        if matches!(**prepared.statement.kind, StatementKind::Prepare { .. }) {
            mark.restore_prepared(self);
        }
        if let Some(as_of) = &mut self.open.as_of { as_of.retry_further_back(error) } else { error }
    }

    /// Discards the transaction of a failed attempt, and pauses before the next.
    async fn restart_transaction(&mut self, error: &SqlError, attempt: u32) {
        let _span = traces::span!("retry", error_code = error.code);
        let attempts = self.open.attempts + 1;
        let handle = self.open.handle.take();
        self.discard(handle).await;
        self.open.attempts = attempts;
        if !self.take_older_snapshot(error) {
            let spread = self.shared.random.range(0, 1 + u64::from(attempt.min(20)));
            tokio::time::sleep(Duration::from_millis(spread)).await;
        }
    }

    /// Executes a statement once. Earlier statements have registered so many `table_uses`.
    async fn once(
        &mut self,
        prepared: &Arc<Prepared>,
        params: &Arc<[Datum]>,
        options: &ExecuteOptions,
        deadline: &mut Deadline,
        table_uses: usize,
    ) -> Result<Outcome, SqlError> {
        if prepared.statement.properties().is_about_session && !self.records_index(&prepared.statement.kind) {
            self.adopt_catalog()?;
            // Whoever asks why nothing is answered is answered.
            let planned = prepared.planned.load_full();
            let run = contained_async(planned.levels, Box::pin(self.run(&planned, &prepared.statement, params)));
            return deadline.hold(&options.cancel, run).await;
        }
        self.advisory_locks.check_still_held()?;
        let advisory_mark = self.advisory_locks.mark();
        let planned = deadline.hold(&options.cancel, pin!(self.begin(prepared, params))).await?;
        prepared.count_execution(&planned);
        if !self.open.cursors.is_empty()
            && self.modes().isolation.runs_as == txn::Isolation::ReadCommitted
            && (planned.locks_or_calls() || planned.writes(&prepared.statement).is_some())
        {
            // A query that streams without a fork keeps the snapshot from moving, which a write or a lock needs.
            deadline.hold(&options.cancel, Box::pin(self.read_cursors_ahead(|_| true))).await?;
        }
        let reread = prepared.reread(params, || self.view())?;
        let params = reread.as_ref().unwrap_or(params);
        let lock_timeout = self.settings.timeouts().lock;
        let is_alone = options.end_of_implicit && !self.open.has_several_statements();
        self.declare_reads(&planned, is_alone);
        // A serializable transaction that may yet write does better to wait, and to read what the other commits.
        let may_push =
            self.modes().is_read_only || is_alone || self.modes().isolation.runs_as != txn::Isolation::Serializable;
        let is_query = matches!(planned.plan, Plan::Rows(_) | Plan::Cursor(_))
            && planned.query_writes.is_none()
            && !planned.calls_routines;
        let handle = self.handle().await?;
        let transaction = handle.transaction.clone();
        transaction
            .set_single_statement(is_alone && matches!(planned.plan, Plan::Modify(_)) && !planned.calls_routines);
        transaction.set_lock_timeout(lock_timeout);
        transaction.set_non_blocking(may_push && is_query);
        let mark = transaction.statement();
        let limit = RowLimit::of_portal(options, self.open.explicit);
        let checks = if is_alone { self.postpone_checks(&planned, &prepared.statement, deadline) } else { None };
        let mut result = if procedure::may_commit(self, prepared, is_alone) {
            Box::pin(procedure::run(self, &planned, &prepared.statement, params, options, deadline)).await
        } else {
            let run = pin!(self.run_limited(&planned, &prepared.statement, params, limit));
            deadline.hold(&options.cancel, contained_async(planned.levels, run)).await
        };
        // Also the last look at the token and the time, which the statement may have computed past.
        if result.is_ok()
            && let Err(error) = deadline.hold(&options.cancel, pin!(self.hold_writes())).await
        {
            result = Err(error);
        }
        if result.is_ok()
            && !self.advisory_locks.is_empty()
            && let Err(error) = deadline.hold(&options.cancel, Box::pin(self.after_advisory_locks(advisory_mark))).await
        {
            result = Err(error);
        }
        if let Some(checks) = checks {
            result = Box::pin(self.settle_checks(checks, result, &options.cancel, deadline)).await;
        }
        match result.map_err(|error| schema_jobs::retry_statement_after_job(self, error, table_uses)) {
            Err(error) if error.retry == RetryScope::Statement => {
                if !self.open.handle.as_ref().is_some_and(|handle| Arc::ptr_eq(&handle.transaction, &transaction)) {
                    // The statement has begun its transaction anew on the way.
                    return Err(error.retrying(RetryScope::Transaction));
                }
                transaction.rewind(mark)?;
                Err(error)
            }
            result => result,
        }
    }

    /// Begins the transaction that a statement runs in, with the plan it runs by.
    async fn begin(&mut self, prepared: &Arc<Prepared>, params: &[Datum]) -> Result<Arc<Planned>, SqlError> {
        if prepared.planned.load().resolves_names_late(&prepared.statement)
            && !sql_schema::is_private_ddl(&prepared.statement.kind, &self.catalog(), &self.view())
        {
            // Another node may have created a moment ago what it names, and IF EXISTS would not even fail.
            self.shared.manager.ensure_lease().await?;
            Box::pin(self.shared.manager.refresh()).await?;
        }
        loop {
            if self.open.handle.is_some() {
                // Without a lease, the node may have missed a change.
                self.lease_or_cut_off().await?;
                self.adopt_catalog()?;
            }
            self.handle().await?;
            let planned = self.current_plan(prepared, params).await?;
            if self.starts_rechecking(&planned.tables, &planned.past_reads, planned.calls_routines).await? {
                continue;
            }

            let Handle { transaction, pin, .. } = self.open_handle();
            let version = pin.committed().version;
            if pin.is_ahead_of(transaction) && transaction.isolation() == txn::Isolation::ReadCommitted {
                // Takes the statement's snapshot early, which saves a refresh.
                transaction.statement();
            }
            match self.use_planned(&planned).await {
                // A table has changed while the statement waited for it. That does not count as an attempt.
                Err(error) if error.retry == RetryScope::Statement && self.shared.manager.version() > version => {}
                used => return used.map(|()| planned),
            }
        }
    }

    /// Runs a plan: of the statement in hand, or of one within it, as EXECUTE and EXPLAIN ANALYZE have.
    pub(super) fn run(
        &mut self,
        planned: &Planned,
        statement: &Statement,
        params: &Arc<[Datum]>,
    ) -> impl Future<Output = Result<Outcome, SqlError>> {
        self.run_limited(planned, statement, params, RowLimit::None)
    }

    /// The same with a limit on the rows of a query.
    pub(super) async fn run_limited(
        &mut self,
        planned: &Planned,
        statement: &Statement,
        params: &Arc<[Datum]>,
        limit: RowLimit,
    ) -> Result<Outcome, SqlError> {
        self.check_writable(planned, statement)?;
        if !self.open.cursors.is_empty() {
            Box::pin(self.shield_cursors(planned, statement)).await?;
        }
        tracking::sample_plan(self, planned, statement, params);
        match &planned.plan {
            _ if planned.source.is_none() && statement.historical_source().is_some() => {
                super::historical_source::run(self, statement, planned, params).await
            }
            Plan::Empty => Ok(Outcome::Empty),
            Plan::Utility => self.run_utility(statement, &planned.params, params).await,
            Plan::Cursor(cursor) => {
                Box::pin(self.declare(
                    &cursor.name,
                    self.open.explicit && !self.calls.is_within(),
                    cursor,
                    planned,
                    statement,
                    params,
                ))
                .await
            }
            Plan::Rows(query) if let Some(count) = planned.suspends_after(limit, query, !self.calls.is_within()) => {
                let running = self.running_plan(planned, params);
                let rows = Box::pin(self.start_suspended(
                    query,
                    running,
                    &planned.tables,
                    planned.query_writes.is_some(),
                    count,
                ))
                .await?;
                Ok(Outcome::Rows {
                    columns: planned.columns.clone().unwrap_or_default(),
                    rows,
                    tag: RowsTag::Counted("SELECT"),
                })
            }
            Plan::Rows(_) | Plan::Modify(_) if planned.calls_session => {
                let running = self.running_plan(planned, params);
                Box::pin(sql_routine::serve(
                    self,
                    running.routines.clone(),
                    &planned.tables,
                    Box::pin(read_or_write(planned, running, limit)),
                ))
                .await
            }
            Plan::Rows(_) | Plan::Modify(_) => read_or_write(planned, self.running_plan(planned, params), limit).await,
        }
    }

    /// Refuses a plan that writes in a transaction that only reads.
    pub(super) fn check_writable(&self, planned: &Planned, statement: &Statement) -> Result<(), SqlError> {
        if self.modes().is_read_only
            && (!(planned.writes_only_temporary || statement.properties().preserves_data) || self.open.as_of.is_some())
            && let Some(what) = planned.writes(statement)
        {
            return Err(SqlError::read_only(what));
        }
        Ok(())
    }

    pub(super) fn running_plan(&self, planned: &Planned, params: &Arc<[Datum]>) -> Running {
        assert!(planned.outline.is_none(), "an outline is never executed");
        // At READ COMMITTED a conflict in another table must retry the statement, and a load cannot be undone.
        let may_be_retried =
            || planned.tables.len() > 1 && self.modes().isolation.runs_as == txn::Isolation::ReadCommitted;
        Running {
            may_load: planned.only_inserts
                && !may_be_retried()
                && planned.plan.mutation().is_some_and(|insert| self.may_load(&insert.table)),
            levels: planned.levels,
            steps: Vec::from_iter(planned.source.clone()),
            routines: planned.calls_session.then(|| self.routines_for(&planned.tables, planned.locks_rows())),
            ..self.running(params.clone())
        }
    }
}

/// Executes a query, CALL, or a statement that changes rows.
pub(super) async fn read_or_write(
    planned: &Planned,
    mut running: Running,
    limit: RowLimit,
) -> Result<Outcome, SqlError> {
    let source = planned.plan.tree().ok_or_else(|| SqlError::internal("a plan neither reads nor writes"))?;
    if let (Some(program), Some(mutation)) = (&planned.program, source.mutation()) {
        return Ok(written(program.modify(running).await?, planned, mutation.tag()));
    }

    planned.fork_for(limit, &mut running).await?;
    let demand = planned.demand(limit, source);
    let mut rows = match &planned.program {
        None => sql_execute::executor::execute_for(source, &running, demand).await?,
        Some(program) => program.query(running.clone(), demand).await?,
    };
    if !rows.is_ready() {
        // Until the first rows are there, the statement can still be executed again.
        rows.prime().await?;
        if planned.is_eager {
            Box::pin(rows.materialize(&running.memory)).await?;
        }
        // A client may have other statements executed before it has taken them all.
        rows = rows.holding(running.is_outermost.then(|| running.transaction.read_on()));
    }
    let Some(columns) = planned.columns.clone() else { return super::done("CALL") };
    let tag = if planned.call_targets.is_some() { RowsTag::Fixed("CALL") } else { RowsTag::Counted("SELECT") };
    Ok(Outcome::Rows { columns, rows, tag })
}

fn written(changed: Changed, planned: &Planned, word: &'static str) -> Outcome {
    match &planned.columns {
        None => Outcome::Command { tag: RowsTag::Counted(word).render(changed.rows) },
        Some(columns) => Outcome::Rows {
            columns: columns.clone(),
            rows: RowStream::kept(changed.returned),
            tag: RowsTag::Counted(word),
        },
    }
}
