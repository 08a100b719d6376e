//! The session as the [`Host`] of routines: plans and executes statements that are nested in another one.

use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use shortcuts::Shortcut;
use sql_bind::Variables;
use sql_bind::tree::{Expr, Op, RoutineCall, Traits};
use sql_catalog::Catalog;
use sql_catalog::pg_catalog::{Context, SessionFunction, SystemTable};
use sql_context::RunAs;
use sql_context::memory::ClientMemory;
use sql_error::stack::contained_async;
use sql_error::{RetryScope, SqlError};
use sql_execute::postponed::PostponedChecks;
use sql_execute::{KeptRows, RowStream, SuspendedQuery};
use sql_parser::{CursorStatement, Statement, StatementKind};
use sql_routine::{CallStack, Fetch, Host, HostState, StatementPlan, StatementResult, TransactionEnd, VariableScope};
use sql_types::{Datum, PgType};
use txn::Transaction;

use super::plan::{Plan, Planned, Purpose};
use super::row_limit::RowLimit;
use super::settings::{Entered, Severity};
use super::undo::{AttemptMark, SessionMark};
use super::{Notice, Outcome, Session, custom_plans};

/// Attempts of a statement that has its own snapshot, before its transaction fails.
const ATTEMPTS_MAX: u32 = 64;
/// Estimated size of a notice without its texts.
const NOTICE_BYTES: usize = 512;

/// A plan, and the catalog for which it is valid.
#[derive(Clone)]
pub struct NestedPlan {
    /// The plan of the latest execution.
    planned: Arc<Planned>,
    /// The same, or its outline.
    prepared: Arc<Planned>,
    catalog: Weak<Catalog>,
    /// See [`is_repeatable`].
    is_repeatable: bool,
}

/// The session state at the start of a block with exception handlers.
pub struct Subtransaction(SessionMark, Option<txn::LockMark>);

impl Host for Session {
    type Plan = NestedPlan;
    type Mark = Subtransaction;
    type SavedSettings = Entered;

    fn call_stack(&mut self) -> &mut CallStack<NestedPlan> {
        &mut self.calls
    }

    fn count_call(&mut self, routine_id: u32, time: sql_routine::CallTime) -> Result<(), SqlError> {
        sql_execute::counting::count_call(&self.activity, routine_id, time.total, time.own);
        Ok(())
    }

    fn state(&self) -> HostState<'_> {
        HostState {
            session: self.settings.base(),
            settings_version: self.settings.version(),
            memory: &self.memory,
            transaction: self.open.handle.as_ref().map(|handle| &handle.transaction),
            is_in_block: self.open.explicit,
            is_transaction_unused: self.open.is_unused,
        }
    }

    fn postponed_checks(&self) -> &Arc<PostponedChecks> {
        &self.deferred.postponed
    }

    fn context(&self) -> Context {
        Context { catalog: self.catalog(), session: self.view() }
    }

    fn follow_catalog(&mut self) -> Result<(), SqlError> {
        self.adopt_catalog()
    }

    fn send_notice(&mut self, severity: &'static str, error: SqlError) -> Result<(), SqlError> {
        let level = match severity {
            "DEBUG" => Some(Severity::Debug),
            "LOG" => Some(Severity::Log),
            "NOTICE" => Some(Severity::Notice),
            "WARNING" => Some(Severity::Warning),
            _ => None,
        };
        if level.is_some_and(|level| !self.settings.tells(level)) {
            return Ok(());
        }

        let parts = [
            &error.detail,
            &error.hint,
            &error.context,
            &error.column,
            &error.constraint,
            &error.table,
            &error.schema,
            &error.data_type,
        ];
        let text_bytes = error.message.len() + parts.into_iter().flatten().map(String::len).sum::<usize>();
        self.calls.effects += 1;
        self.notices_hold.grow(NOTICE_BYTES + text_bytes)?;
        self.notices.push(Notice { severity, error });
        Ok(())
    }

    fn passes_current_policy<'a>(&'a mut self, args: &'a [Datum]) -> BoxFuture<'a, Result<bool, SqlError>> {
        Box::pin(self.recheck_policy(args))
    }

    fn call_built_in<'a>(
        &'a mut self,
        function: SessionFunction,
        args: &'a [Datum],
    ) -> BoxFuture<'a, Result<KeptRows, SqlError>> {
        Box::pin(super::built_in::call(self, function, args))
    }

    fn system_rows(&mut self, table: &'static SystemTable) -> BoxFuture<'_, Result<KeptRows, SqlError>> {
        Box::pin(super::built_in::system_rows(self, table))
    }

    fn recheck_access<'a>(&'a mut self, tables: &'a [u32]) -> BoxFuture<'a, Result<(), SqlError>> {
        Box::pin(async move {
            let stored = Vec::from_iter(tables.iter().copied().filter(|id| self.local_history_start(*id).is_none()));
            self.check_historical_access(&stored).await
        })
    }

    fn serve_denied_call(
        &mut self,
        call: Arc<RoutineCall>,
        args: Vec<Datum>,
    ) -> BoxFuture<'_, Result<Option<KeptRows>, SqlError>> {
        Box::pin(self.recheck_call(call, args))
    }

    fn apply_set_config(&mut self) -> Result<(), SqlError> {
        self.take_asked_settings()
    }

    fn enter(&mut self, run_as: RunAs<'_>, routine_id: Option<u32>) -> Result<Entered, SqlError> {
        self.settings.enter(run_as, routine_id)
    }

    fn leave(&mut self, entered: Entered) {
        self.settings.leave(entered, &mut self.parameter_changes);
    }

    fn plan_nested<'a>(
        &'a mut self,
        statement: &'a Statement,
        scope: &'a dyn VariableScope,
        cached: Option<Arc<StatementPlan<NestedPlan>>>,
    ) -> BoxFuture<'a, Result<Arc<StatementPlan<NestedPlan>>, SqlError>> {
        Box::pin(async move {
            self.handle().await?.transaction.require_sequential()?;
            self.settings.check_restrictions(statement)?;
            self.adopt_catalog()?;
            loop {
                let catalog = Arc::downgrade(self.handle().await?.catalog());
                let mut plan = match cached.as_ref().filter(|cached| cached.executable.is_valid(self, &catalog)) {
                    Some(cached) => cached.clone(),
                    None => NestedPlan::make(self, statement, &scope.variables(), catalog).await?,
                };
                if plan.executable.prepared.outline.is_some() {
                    plan = Box::pin(NestedPlan::for_values(self, plan, scope)).await?;
                }

                let planned = &plan.executable.planned;
                if self.starts_rechecking(&plan.tables, &planned.past_reads, planned.calls_routines).await? {
                    continue;
                }
                if plan.tables.is_empty() || self.open.as_of.is_some() {
                    return Ok(plan);
                }

                // If a table changes during the wait, only this statement is planned again, and its caller goes on.
                let locked = self.locker().0.use_tables(&plan.tables, &plan.executable.planned.row_modes).await;
                match locked {
                    Err(error) if error.retry == RetryScope::Statement && adopts_newer_catalog(self)? => {}
                    locked => return locked.map(|()| plan),
                }
            }
        })
    }

    fn execute_nested<'a>(
        &'a mut self,
        plan: &'a StatementPlan<NestedPlan>,
        statement: &'a Statement,
        params: Arc<[Datum]>,
        is_volatile: bool,
        fetch: Fetch,
    ) -> BoxFuture<'a, Result<StatementResult, SqlError>> {
        Box::pin(async move {
            let planned = &plan.executable.planned;
            self.handle().await?.transaction.require_sequential()?;

            let is_serializable = self.open_handle().transaction.isolation() == txn::Isolation::Serializable;
            let is_utility = matches!(planned.plan, Plan::Utility);
            // Below SERIALIZABLE an insert locks its keys, and what is read next may rely on that.
            let needs_locks = is_volatile && !is_serializable;
            if is_utility
                || (planned.reads_tables && (needs_locks || self.deferred.postponed.affects_any(&planned.tables)))
            {
                self.deferred.postponed.verify().await?;
            }
            let _immediate = is_utility.then(|| self.deferred.postponed.pause());

            if planned.tables.is_empty() && planned.resolves_names_late(statement) {
                self.shared.manager.refresh().await?;
                self.adopt_catalog()?;
            }

            let transaction = &self.open_handle().transaction;
            let has_own_snapshot = is_volatile && transaction.isolation() == txn::Isolation::ReadCommitted;
            if !(has_own_snapshot || planned.tables.is_empty()) {
                self.use_planned(planned).await?;
            }

            let nested = NestedStatement { planned, statement, params, fetch, is_volatile };
            let call = super::tracking::NestedCall::begin(self, statement, planned);
            let is_unobserved =
                plan.executable.is_repeatable && call.is_none() && !matches!(nested.fetch, Fetch::Cursor(..));
            self.calls.effects += u64::from(!is_unobserved);

            let result = if is_volatile { nested.run_volatile(self).await } else { nested.run(self).await };
            if let Some(call) = call {
                call.end(self, statement, result.as_ref().ok().map(|result| result.count.unwrap_or(0)));
            }
            let result = result?;

            self.report = None;
            if statement.sets_transaction() {
                self.settings.show_modes(self.modes());
            }
            self.take_asked_settings()?;
            if plan.write_command.is_some() {
                self.hold_writes().await?;
            }
            Ok(result)
        })
    }

    fn fetch_more(&mut self, query: SuspendedQuery, count: usize) -> BoxFuture<'_, Result<RowStream, SqlError>> {
        Box::pin(self.resume_query(query, count))
    }

    fn run_cursor_statement(&mut self, statement: CursorStatement) -> BoxFuture<'_, Result<StatementResult, SqlError>> {
        Box::pin(async move {
            self.handle().await?.transaction.require_sequential()?;
            self.calls.effects += 1;
            let outcome = self.use_cursor(&statement).await?;
            result_of(outcome, Fetch::All, &self.memory).await
        })
    }

    fn new_cursor_name(&mut self) -> Result<String, SqlError> {
        Ok(self.generate_cursor_name())
    }

    fn end_transaction(&mut self, end: TransactionEnd) -> BoxFuture<'_, Result<(), SqlError>> {
        Box::pin(super::procedure::end_transaction(self, end))
    }

    fn begin_subtransaction(&mut self) -> BoxFuture<'_, Result<(Arc<Transaction>, Subtransaction), SqlError>> {
        Box::pin(async move {
            let transaction = self.handle().await?.transaction.clone();
            transaction.require_sequential()?;
            if self.settings.timeouts().lock.is_some() {
                // Otherwise the block could catch the timeout of an earlier statement's check.
                self.deferred.postponed.verify().await?;
            }
            self.open.is_unused = false;
            let locks = transaction.mark_locks();
            Ok((transaction, Subtransaction(SessionMark::of(self), locks)))
        })
    }

    fn abort_subtransaction<'a>(
        &'a mut self,
        mark: &'a Subtransaction,
        cause: SqlError,
    ) -> BoxFuture<'a, Result<SqlError, SqlError>> {
        Box::pin(async move {
            if let Some(locks) = mark.1 {
                let transaction = self.open_handle().transaction.clone();
                Box::pin(transaction.release_held(transaction.undo_locks(locks))).await;
            }
            mark.0.roll_back(self).await;
            Ok(self.in_words(cause).await)
        })
    }
}

/// Adopts the node's catalog. Returns whether it is newer, and no enclosing DDL statement keeps the old one.
fn adopts_newer_catalog(session: &mut Session) -> Result<bool, SqlError> {
    let version = session.open_handle().pin.committed().version;
    session.adopt_catalog()?;
    Ok(session.open_handle().pin.committed().version > version)
}

/// Whether a statement changes nothing, and gives the same rows again at the same snapshot. Its calls are judged separately.
fn is_repeatable(planned: &Planned) -> bool {
    let Plan::Rows(query) = &planned.plan else { return false };

    // Reading a sequence is not volatile, but ignores the snapshot.
    let mut varies = query.traits.has(Traits::VOLATILE | Traits::SYSTEM);
    let mut visit = |expr: &Expr| expr.walk(&mut |part| varies |= matches!(part.op, Op::Effect(_)));
    query.outputs.iter().for_each(&mut visit);
    for root in query.subplans.values().map(|root| &**root).chain([&query.root]) {
        root.walk_with_subplans(&query.subplans, &mut |operator| operator.node.for_each_expr(&mut visit));
    }
    !varies && planned.query_writes.is_none() && query.ctes.is_empty()
}

impl NestedPlan {
    async fn make(
        session: &mut Session,
        statement: &Statement,
        variables: &Variables,
        catalog: Weak<Catalog>,
    ) -> Result<Arc<StatementPlan<NestedPlan>>, SqlError> {
        session.calls.set_variables(statement, variables);
        let request = Box::new(session.request(statement, &[], Purpose::Prepared));
        let planned = Box::pin(session.plan_request(&request)).await.map_err(SqlError::without_position)?;

        let is_utility = matches!(planned.plan, Plan::Utility);
        let write_command = planned.writes(statement);
        let variable = |target: &Option<usize>| planned.used_variables.get((*target)?).copied();
        let record_type = match &planned.plan {
            Plan::Rows(query) if let [only] = &query.outputs[..] => Some(only.ty.clone()),
            _ => None,
        };
        Ok(Arc::new(StatementPlan {
            record_type: record_type.filter(|ty| ty.base == PgType::Record),
            variables: planned.used_variables.iter().map(|at| (*at, variables.types[*at].clone())).collect(),
            call_targets: planned.call_targets.as_ref().map(|targets| targets.iter().map(variable).collect()),
            columns: planned.columns.clone().filter(|_| !is_utility),
            tables: planned.tables.clone(),
            may_write: write_command.is_some() || (is_utility && planned.may_change_rows(statement)),
            write_command,
            executable: NestedPlan {
                is_repeatable: is_repeatable(&planned),
                prepared: planned.clone(),
                planned,
                catalog,
            },
        }))
    }

    /// The plan for the current values of the variables.
    async fn for_values(
        session: &mut Session,
        latest: Arc<StatementPlan<NestedPlan>>,
        scope: &dyn VariableScope,
    ) -> Result<Arc<StatementPlan<NestedPlan>>, SqlError> {
        let params = scope.values(&latest.variables, &|| session.context())?;
        let planned = custom_plans::for_values(session, latest.executable.prepared.clone(), &params).await;
        let planned = planned.map_err(SqlError::without_position)?;
        if Arc::ptr_eq(&planned, &latest.executable.planned) {
            return Ok(latest);
        }
        assert!(
            planned.used_variables == latest.executable.prepared.used_variables,
            "values have changed the parameters of a statement"
        );

        let mut plan = Arc::unwrap_or_clone(latest);
        plan.tables.clone_from(&planned.tables);
        plan.executable.is_repeatable = is_repeatable(&planned);
        plan.executable.planned = planned;
        Ok(Arc::new(plan))
    }

    fn is_valid(&self, session: &Session, catalog: &Weak<Catalog>) -> bool {
        self.catalog.ptr_eq(catalog)
            && self.prepared.settings_version == session.settings.version()
            && self.prepared.statistics_version == session.shared.manager.current().statistics.version()
            // A utility statement plans its query as it runs, so its variables must be recorded again.
            && !matches!(self.planned.plan, Plan::Utility)
            && Shortcut::RoutinePlans.is_taken()
    }
}

struct NestedStatement<'a> {
    planned: &'a Planned,
    statement: &'a Statement,
    params: Arc<[Datum]>,
    fetch: Fetch,
    is_volatile: bool,
}

impl NestedStatement<'_> {
    /// Executes it for a volatile routine. At READ COMMITTED it has its own snapshot, and is retried after a conflict.
    /// DDL is retried at every level if its objects have changed.
    async fn run_volatile(&self, session: &mut Session) -> Result<StatementResult, SqlError> {
        let planned = self.planned;
        let transaction = session.open_handle().transaction.clone();
        let is_expression =
            matches!(planned.plan, Plan::Rows(_)) && planned.tables.is_empty() && !planned.calls_routines;
        let is_ddl = planned.tables.is_empty() && planned.resolves_names_late(self.statement);
        let is_neutral =
            (is_expression && !planned.is_eager) || matches!(**self.statement.kind, StatementKind::Set { .. });
        let is_first = !is_neutral && std::mem::take(&mut session.open.is_unused);
        let shares_snapshot = transaction.isolation() != txn::Isolation::ReadCommitted && !is_ddl;
        if is_first && shares_snapshot && !self.statement.properties().runs_procedure {
            return Box::pin(self.run_first(session)).await;
        }
        if is_expression || shares_snapshot || self.statement.sets_transaction() {
            let _nested = transaction.nest();
            return self.run(session).await;
        }

        let mark = AttemptMark::of(session);
        let transactions_ended = session.procedure.ended;
        let mut attempts = 0;
        loop {
            let nested = transaction.nest_with_snapshot();
            let error = match self.run_at_snapshot(session).await {
                result if session.procedure.ended != transactions_ended => return result,
                Err(error) if error.retry == RetryScope::Statement && (is_ddl || nested.can_rewind()) => error,
                result => return result,
            };

            attempts += 1;
            if attempts == ATTEMPTS_MAX || !Box::pin(mark.undo(session)).await {
                return Err(error.retrying(RetryScope::Transaction));
            }
            super::conflict_counts::count_retried(session, &error);
            let is_row_conflict = nested.can_rewind();
            if is_row_conflict {
                nested.rewind()?;
            } else {
                nested.undo()?;
            }

            if !is_row_conflict && !adopts_newer_catalog(session)? {
                return Err(error);
            }
        }
    }

    /// Executes the first statement after a procedure's COMMIT or ROLLBACK. The procedure cannot be retried any more,
    /// but this statement can, because nothing else has used its snapshot.
    async fn run_first(&self, session: &mut Session) -> Result<StatementResult, SqlError> {
        let transaction = session.open_handle().transaction.clone();
        let mark = AttemptMark::of(session);

        let mut attempts = 0;
        loop {
            let statement = transaction.statement();
            let nested = transaction.nest();
            let error = match self.run(session).await {
                Err(error) if error.retry == RetryScope::Statement => error,
                result => return result,
            };
            drop(nested);

            attempts += 1;
            if attempts == ATTEMPTS_MAX || !mark.undo(session).await {
                return Err(error);
            }
            super::conflict_counts::count_retried(session, &error);
            transaction.rewind(statement)?;
            session.use_tables(&self.planned.tables, &self.planned.row_modes).await?;
        }
    }

    async fn run_at_snapshot(&self, session: &mut Session) -> Result<StatementResult, SqlError> {
        session.note_past_reads(&self.planned.past_reads);
        session.use_tables(&self.planned.tables, &self.planned.row_modes).await?;
        let result = self.run(session).await?;

        let handle = session.open_handle();
        if let Some(ddl) = handle.ddl.as_mut().filter(|_| matches!(self.planned.plan, Plan::Utility))
            && handle.transaction.isolation() == txn::Isolation::ReadCommitted
        {
            handle.transaction.finish_bulk().await?;
            ddl.filled_at = ddl.filled_at.max(handle.transaction.read_timestamp());
        }
        Ok(result)
    }

    async fn run(&self, session: &mut Session) -> Result<StatementResult, SqlError> {
        if let Fetch::Cursor(name, scrolls) = &self.fetch {
            let open =
                session.open_cursor((name, *scrolls), self.is_volatile, self.planned, self.statement, &self.params);
            contained_async(self.planned.levels, Box::pin(open)).await.map_err(SqlError::without_position)?;
            return Ok(StatementResult::default());
        }

        let has_effects = matches!(&self.planned.plan, Plan::Rows(query) if sql_execute::executor::has_effects(query));
        let limit = match self.fetch {
            Fetch::First(rows) => RowLimit::Final(rows),
            Fetch::Batch(rows) if self.planned.is_eager || has_effects => RowLimit::Resumable(rows),
            Fetch::OnDemand if self.is_volatile || !has_effects => RowLimit::Resumable(1),
            _ => RowLimit::None,
        };

        let run = Box::pin(session.run_limited(self.planned, self.statement, &self.params, limit));
        let outcome = contained_async(self.planned.levels, run).await.map_err(SqlError::without_position)?;
        result_of(outcome, self.fetch.clone(), &session.memory).await
    }
}

async fn result_of(outcome: Outcome, fetch: Fetch, memory: &ClientMemory) -> Result<StatementResult, SqlError> {
    match outcome {
        Outcome::Rows { columns, rows, .. } => StatementResult::from_rows(columns, rows, fetch, memory).await,
        Outcome::Command { tag } => Ok(StatementResult::from_tag(&tag)),
        _ => Ok(StatementResult::default()),
    }
}
