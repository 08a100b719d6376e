//! Expressions within an execution, where they may wait: for a subquery, a sequence, another node, or time.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use shortcuts::Shortcut;
use sql_bind::tree::{Constraints, Effect, EvalContext, Expr, Op, RoutineCall, Step, Traits};
use sql_catalog::locks::blocking_pids;
use sql_catalog::peer_message::Signal;
use sql_catalog::pg_catalog::BuiltInFunction;
use sql_catalog::{BuiltIn, Privileges};
use sql_context::interrupt::guarded;
use sql_coordination::AdvisoryCaller;
use sql_error::stack::level_async;
use sql_functions::Volatility;
use sql_types::{Datum, PgType};

use super::{Execution, Result, aside, aside_async};
use crate::routines::Invocation;

/// How deep [`Execution::is_ready`] looks for subqueries.
const READY_LEVELS_MAX: usize = 4;

/// Whether conditions are all true. REQUIRES: none of them waits.
pub(crate) fn all_hold(conditions: &[Expr], context: &EvalContext<'_>) -> Result<bool> {
    for condition in conditions {
        if condition.eval_ref(context)?.as_bool() != Some(true) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The values of expressions. REQUIRES: none of them waits.
pub(super) fn values_of(exprs: &[Expr], context: &EvalContext<'_>) -> Result<Vec<Datum>> {
    guarded(|| {
        let mut values = Vec::with_capacity(exprs.len());
        for expr in exprs {
            values.push(expr.eval(context)?);
        }
        Ok(values)
    })
}

impl<'p> Execution<'p> {
    pub(super) fn context<'a>(&'a self, operands: &'a [Datum]) -> EvalContext<'a> {
        EvalContext { row: &self.row, operands, ..self.running.eval_context() }
    }

    /// The value of an expression for the row at hand.
    pub(super) async fn eval(&mut self, expr: &'p Expr) -> Result<Datum> {
        let value = self.eval_with(expr, &[]).await?;
        self.spend(value.heap_bytes()).map(|()| value)
    }

    /// Adds the values of expressions to a list.
    pub(super) async fn eval_into(&mut self, exprs: &'p [Expr], values: &mut Vec<Datum>) -> Result<()> {
        for expr in exprs {
            let value = match expr.as_column() {
                Some(id) => self.row[id].clone(),
                None => self.eval_with(expr, &[]).await?,
            };
            self.spend(value.heap_bytes())?;
            values.push(value);
        }
        Ok(())
    }

    pub(super) async fn eval_all(&mut self, exprs: &'p [Expr]) -> Result<Vec<Datum>> {
        let mut values = Vec::with_capacity(exprs.len());
        self.eval_into(exprs, &mut values).await.map(|()| values)
    }

    pub(super) async fn all_hold(&mut self, conditions: &'p [Expr]) -> Result<bool> {
        for condition in conditions {
            if self.eval(condition).await?.as_bool() != Some(true) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The same for conditions none of which waits.
    pub(super) fn all_hold_now(&mut self, conditions: &[Expr]) -> Result<bool> {
        self.steps += conditions.len();
        all_hold(conditions, &self.context(&[]))
    }

    /// The sum of a count of rows and an offset; `None` where there is no limit.
    pub(super) fn row_count(&self, terms: &[Expr]) -> Result<Option<usize>> {
        let mut sum = terms.first().map(|_| 0_usize);
        for term in terms {
            let rows = term.eval(&self.context(&[]))?.as_i64().and_then(|rows| usize::try_from(rows).ok());
            sum = sum.zip(rows).and_then(|(sum, rows)| sum.checked_add(rows));
        }
        Ok(sum)
    }

    /// The values of a routine. What the session's thread frees, or has allocated, is not counted here.
    pub(super) async fn call_routine(&mut self, call: &Arc<RoutineCall>, args: &[Datum]) -> Result<Vec<Datum>> {
        if call.routine.is_strict && args.iter().any(Datum::is_null) {
            return Ok(Vec::new());
        }
        self.invoke(|| Invocation::Routine(call.clone(), args.to_vec())).await
    }

    /// The values of an invocation, which is built outside the query's memory account.
    pub(super) async fn invoke(&mut self, invocation: impl FnOnce() -> Invocation) -> Result<Vec<Datum>> {
        let (account, running) = (self.account.as_deref(), self.running);
        let kept = aside_async(account, async { running.invoke(invocation()).await }).await?;
        let values = kept.rows().iter().flatten().cloned().collect();
        aside(account, || drop(kept));
        Ok(values)
    }

    async fn passes_current_policy(&mut self, args: &[Datum]) -> Result<Datum> {
        let running = self.running;
        let test = async {
            running.invoke(Invocation::CurrentPolicy(args.to_vec())).await.map(|kept| !kept.rows().is_empty())
        };
        aside_async(self.account.as_deref(), test).await.map(Datum::Bool)
    }

    pub(super) async fn eval_with(&mut self, expr: &'p Expr, operands: &[Datum]) -> Result<Datum> {
        match expr.traits.has(Traits::WAITS) {
            true if self.is_ready(expr, READY_LEVELS_MAX) && Shortcut::ReadySubqueries.is_taken() => {
                self.eval_ready(expr, &self.context(operands))
            }
            true => level_async(self.eval_waiting(expr, operands)).await,
            false => expr.eval(&self.context(operands)),
        }
    }

    /// Whether an expression only combines subqueries whose values are known, so that it needs no future.
    fn is_ready(&self, expr: &Expr, levels: usize) -> bool {
        match &expr.op {
            _ if !expr.traits.has(Traits::WAITS) => true,
            Op::Subquery(subquery) => self.constant_value(subquery).is_some(),
            Op::And | Op::Or | Op::Not | Op::Compare(_) if levels > 0 => {
                expr.args.iter().all(|arg| self.is_ready(arg, levels - 1))
            }
            _ => false,
        }
    }

    /// REQUIRES: [`Execution::is_ready`].
    fn eval_ready(&self, expr: &Expr, context: &EvalContext<'_>) -> Result<Datum> {
        match &expr.op {
            _ if !expr.traits.has(Traits::WAITS) => expr.eval(context),
            Op::Subquery(subquery) => Ok(self.constant_value(subquery).cloned().unwrap_or_default()),
            Op::And | Op::Or => {
                let (mut at, mut met_null) = (0, false);
                loop {
                    match expr.step(at, self.eval_ready(&expr.args[at], context)?, &mut met_null) {
                        Step::Next(next) => at = next,
                        Step::Done(value) => return Ok(value),
                    }
                }
            }
            Op::Not => {
                Ok(self.eval_ready(&expr.args[0], context)?.as_bool().map_or(Datum::Null, |is| Datum::Bool(!is)))
            }
            _ => {
                let values = expr.args.iter().map(|arg| self.eval_ready(arg, context).map(Cow::Owned));
                let mut values = values.collect::<Result<Vec<_>>>()?;
                guarded(|| expr.apply(&mut values, context))
            }
        }
    }

    /// [`Expr::holds_for_any`] for a test that calls a routine.
    pub(super) async fn any_waiting(
        &mut self,
        test: &'p Expr,
        operands: &[Datum],
        rows: &mut (dyn Iterator<Item = Result<Vec<Datum>>> + Send),
    ) -> Result<Datum> {
        let mut result = Datum::Bool(false);
        for row in rows {
            match self.eval_with(test, &[operands, &row?].concat()).await?.as_bool() {
                Some(true) => return Ok(Datum::Bool(true)),
                Some(false) => {}
                None => result = Datum::Null,
            }
        }
        Ok(result)
    }

    /// Verifies a value against domain constraints that call routines.
    async fn constrain(&mut self, constraints: &'p Constraints, value: Datum) -> Result<Datum> {
        let mut checks = Vec::new();
        constraints.for_each_check(&value, &self.context(&[]), &mut |check, part| {
            checks.push((check, part));
            Ok(())
        })?;

        for (check, part) in checks {
            let row = std::mem::replace(&mut self.row, vec![part.clone()]);
            let result = self.eval_with(check.condition, &[]).await;
            self.row = row;
            check.accept(&result?, &self.context(&[]))?;
        }
        Ok(value)
    }

    fn eval_waiting<'a>(&'a mut self, expr: &'p Expr, operands: &'a [Datum]) -> BoxFuture<'a, Result<Datum>> {
        Box::pin(async move {
            let (mut at, mut met_null) = (0, false);
            while expr.is_conditional() {
                match expr.step(at, self.eval_with(&expr.args[at], operands).await?, &mut met_null) {
                    Step::Next(next) => at = next,
                    Step::Done(value) => return Ok(value),
                }
            }
            let mut values = Vec::new();
            for arg in expr.operands() {
                values.push(self.eval_with(arg, operands).await?);
            }
            match &expr.op {
                Op::Let => self.eval_with(&expr.args[values.len()], &values).await,
                Op::Constrain(constraints) if constraints.calls_routines() => {
                    Box::pin(self.constrain(constraints, values.remove(0))).await
                }
                Op::Subquery(subquery) => self.subquery(expr, subquery, values).await,
                Op::Routine(call) => self.call_scalar(call, &values).await,
                Op::Effect(Effect::CurrentPolicy) => Box::pin(self.passes_current_policy(&values)).await,
                Op::Effect(effect) if *effect != Effect::Notify && values.iter().any(Datum::is_null) => Ok(Datum::Null),
                Op::Effect(Effect::Session(function)) => {
                    let result = self.invoke(|| Invocation::Session(*function, values.clone())).await?;
                    Ok(result.into_iter().next().unwrap_or(Datum::Null))
                }
                Op::Effect(Effect::QueryToXml) => Box::pin(self.query_to_xml(&values)).await,
                Op::Effect(Effect::Statistic(function)) => Ok(Box::pin(self.read_counter(*function, &values[0])).await),
                Op::Effect(Effect::SequenceData) => Box::pin(self.sequence_data(&values[0])).await,
                Op::Effect(column @ (Effect::SequenceValue | Effect::SequenceIsCalled)) => {
                    Box::pin(self.sequence_column(*column, &values[0], matches!(values[1], Datum::Bool(true)))).await
                }
                Op::Effect(Effect::Transaction(function)) => {
                    Box::pin(crate::transaction_id::call(self.running, *function, &values, expr.ty.base)).await
                }
                Op::Any if expr.args[2].traits.has(Traits::WAITS) && !values[1].is_null() => {
                    let mut rows = values.remove(1).into_elements().into_iter().map(|element| Ok(vec![element]));
                    Box::pin(self.any_waiting(&expr.args[2], &values, &mut rows)).await
                }
                Op::Effect(effect) => {
                    Box::pin(effect_of(&self.running.with_current_settings(), *effect, &values)).await
                }
                Op::Call(function) if let Some(function) = function.reads_view() => {
                    Ok(Box::pin(self.read_view(function, &values)).await?.pop().unwrap_or_default())
                }
                Op::Call(function) if function.reads_large_objects => {
                    match guarded(|| function.call(self.running.functions(), &values))? {
                        Datum::Null => Box::pin(super::large_object_scan::comment(self.running, &values)).await,
                        comment => Ok(comment),
                    }
                }
                Op::Call(function) if let Some(function) = function.prints() => {
                    sql_context::interrupt::check()?;
                    let context = self.running.with_current_settings().functions().to_owned();
                    guarded(|| sql_pg_catalog::print(function, &context, &values))
                }
                Op::Call(function)
                    if function.volatility() == Volatility::Effects && self.running.routines.is_some() =>
                {
                    let value = guarded(|| function.call(self.running.with_current_settings().functions(), &values))?;
                    aside_async(self.account.as_deref(), self.running.invoke(Invocation::Settings)).await?;
                    Ok(value)
                }
                _ => guarded(|| {
                    expr.apply(&mut values.into_iter().map(Cow::Owned).collect::<Vec<_>>(), &self.context(operands))
                }),
            }
        })
    }
}

/// The privileges of which a function needs one on the sequence that is its first argument.
fn needed_on_sequence(effect: Effect) -> Option<Privileges> {
    Some(match effect {
        Effect::NextVal => Privileges::USAGE | Privileges::UPDATE,
        Effect::CurrVal | Effect::SequenceLastValue => Privileges::USAGE | Privileges::SELECT,
        Effect::SetVal => Privileges::UPDATE,
        _ => return None,
    })
}

/// Whether a statement that has violated a constraint must not go on to an effect.
fn outlasts_rollback(effect: Effect) -> bool {
    use Effect::{ClockTimestamp, CurrVal, LastVal, NextIdentity, NextVal, Notify};
    !matches!(effect, NextVal | NextIdentity | CurrVal | LastVal | ClockTimestamp | Notify)
}

/// Requires EXECUTE on a built-in function that PUBLIC starts without.
fn require_execute(running: &crate::Running, name: &str) -> Result<()> {
    let function = match BuiltInFunction::named(name).first() {
        Some(listed) => BuiltIn::Function(listed.id),
        None => BuiltIn::UnlistedFunction(name.to_owned()),
    };
    running.catalog.require_on_built_in(&running.catalog.enabled_in(&running.view), &function, Privileges::EXECUTE)
}

/// `pg_reload_conf`. As in PostgreSQL, it does not wait for the outcome.
fn request_reload(running: &crate::Running) -> Result<Datum> {
    require_execute(running, "pg_reload_conf")?;
    running.resources.reload_requests.notify_one();
    Ok(Datum::Bool(true))
}

fn set_seed(running: &crate::Running, seed: &Datum) -> Result<Datum> {
    let Datum::Float8(seed @ -1.0..=1.0) = seed else {
        let message = "setseed parameter is out of allowed range [-1,1]";
        return Err(sql_error::SqlError::new(sql_error::code::INVALID_PARAMETER_VALUE, message));
    };
    running.view.activity.seeded_random.seed(*seed);
    Ok(Datum::Text(String::new()))
}

async fn notification_usage(running: &crate::Running) -> Datum {
    Datum::Float8(running.resources.peers.notification_usage(&running.view.activity).await)
}

async fn blockers_of(running: &crate::Running, backend_pid: u32) -> Datum {
    let locks = running.resources.peers.locks(Some(&running.view.activity), true).await;
    let pids = blocking_pids(&locks, backend_pid).into_iter().map(|pid| Datum::Int4(pid as i32));
    Datum::array(PgType::Int4, pids.collect())
}

/// `pg_stat_statements_reset`, `pg_stat_reset` and `pg_stat_reset_single_table_counters`, on all nodes.
async fn reset_statistics(running: &crate::Running, effect: Effect, args: &[Datum]) -> Result<Datum> {
    // Where two functions have one effect and either was granted, the binder has told them apart.
    let [name, other] = match effect {
        Effect::ResetStatements => ["pg_stat_statements_reset", "pg_statement_statistics_reset"],
        _ if args.is_empty() => ["pg_stat_reset"; 2],
        _ => ["pg_stat_reset_single_table_counters", "pg_stat_reset_single_function_counters"],
    };
    require_execute(running, other).or_else(|_| require_execute(running, name))?;

    let [first, second, third] = [0, 1, 2].map(|at| args.get(at).and_then(Datum::as_i64).unwrap_or(0));
    let request = match effect {
        Effect::ResetStatements => sql_stats::Request::ResetStatements(first as u32, second as u32, third as u64),
        _ => sql_stats::Request::ResetCounters(running.view.database_id, args.first().map(|_| first as u32)),
    };

    Box::pin(running.resources.peers.statistics(request, &running.view.activity)).await;
    Ok(Datum::Text(String::new()))
}

/// Among concurrent pipelined statements, refuses every effect but a `nextval` that can be given back.
fn require_undoable(running: &crate::Running, effect: Effect, args: &[Datum]) -> Result<()> {
    if !running.sequences.is_tentative() {
        return Ok(running.transaction.require_sequential()?);
    }
    if let (Effect::NextVal | Effect::NextIdentity, Some(id)) = (effect, args.first().and_then(Datum::as_i64))
        && !running.catalog.is_temporary(running.sequence(id as u32)?.schema_id)
    {
        return Ok(());
    }
    Err(sql_error::SqlError::internal("a statement with side effects cannot run concurrently with others"))
}

async fn effect_of(running: &crate::Running, effect: Effect, args: &[Datum]) -> Result<Datum> {
    let number = |place: usize| args[place].as_i64().unwrap_or_default();
    let (sequences, sequence) = (&running.sequences, |function| running.sequence_to_move(number(0) as u32, function));
    if let Some(privileges) = needed_on_sequence(effect) {
        let securable = running.sequence(number(0) as u32)?.securable();
        running.catalog.enabled_in(&running.view).require(securable, privileges)?;
    }
    require_undoable(running, effect, args)?;
    if outlasts_rollback(effect) {
        running.deferred.postponed.verify().await?;
    }
    if effect == Effect::NextIdentity || needed_on_sequence(effect).is_some() {
        running.lock_sequence(number(0) as u32, sql_catalog::LockMode::RowExclusive).await?;
    }
    Ok(Datum::Int8(match effect {
        Effect::NextVal | Effect::NextIdentity => sequences.next(&running.catalog, sequence("nextval")?).await?,
        Effect::CurrVal => sequences.current(running.sequence(number(0) as u32)?)?,
        Effect::LastVal => sequences.last(&running.catalog, &running.catalog.enabled_in(&running.view))?,
        Effect::SequenceValue | Effect::SequenceIsCalled | Effect::SequenceData => unreachable!("read as a row"),
        Effect::Transaction(_) => unreachable!("the execution knows the result type"),
        Effect::Statistic(_) => unreachable!("the execution caches the counters"),
        Effect::SetSeed => return set_seed(running, &args[0]),
        Effect::SequenceLastValue => {
            match Box::pin(sequences.read(&running.catalog, running.sequence(number(0) as u32)?)).await? {
                state if !state.is_called => return Ok(Datum::Null),
                state => state.last_value,
            }
        }
        Effect::SetVal => {
            sequences
                .set(&running.catalog, sequence("setval")?, number(1), args.get(2) != Some(&Datum::Bool(false)))
                .await?;
            number(1)
        }
        Effect::ClockTimestamp => {
            return Ok(Datum::TimestampTz((running.resources.database.now()?.wall_ns / 1_000) as i64));
        }
        Effect::CancelBackend | Effect::TerminateBackend => {
            let signal = if effect == Effect::CancelBackend { Signal::Cancel } else { Signal::Terminate };
            let (asker, timeout_ms) = (&running.view.activity, args.get(1).and_then(Datum::as_i64).unwrap_or(0));
            running.resources.peers.check_signal(running.functions(), number(0) as u32, signal).await?;
            let given = running.resources.peers.signal_backend(asker, number(0) as i32, signal, timeout_ms);
            return given.await.map(Datum::Bool);
        }
        Effect::Size(function) => return crate::size::call(running, function, args).await,
        Effect::CurrentPolicy | Effect::Session(_) | Effect::QueryToXml => unreachable!("the session executes it"),
        Effect::ReloadConfig => return request_reload(running),
        Effect::ResetStatements | Effect::ResetCounters => return reset_statistics(running, effect, args).await,
        Effect::NotificationUsage => return Ok(Box::pin(notification_usage(running)).await),
        Effect::BlockingPids => return Ok(blockers_of(running, number(0) as u32).await),
        Effect::Notify => {
            // NULL counts as empty.
            running.notify(args[0].as_str().unwrap_or_default(), args[1].as_str().unwrap_or_default())?;
            return Ok(Datum::Text(String::new()));
        }
        Effect::Advisory(what) => return call_advisory(running, what, args).await,
        Effect::ExportSnapshot => {
            let snapshot = running.transaction.export_snapshot().await?;
            return Ok(Datum::Text(format!("{}.{:010}", snapshot.wall_ns, snapshot.logical)));
        }
        Effect::Sleep => {
            tokio::time::sleep(sleep_duration(&args[0], running.resources.database.now()?.wall_ns)).await;
            return Ok(Datum::Text(String::new()));
        }
    }))
}

async fn call_advisory(running: &crate::Running, what: sql_bind::tree::Advisory, args: &[Datum]) -> Result<Datum> {
    let crate::Running { resources, transaction, view, memory, .. } = running;
    let (database, tasks) = (&resources.database, &resources.tasks);
    let caller = AdvisoryCaller { database, tasks, transaction, session: view, memory };
    running.advisory_locks.call(&caller, what, args).await
}

fn sleep_duration(argument: &Datum, now_ns: u64) -> Duration {
    let seconds = match argument {
        Datum::Interval(span) => span.comparable_micros() as f64 / 1e6,
        Datum::Float8(seconds) => *seconds,
        Datum::TimestampTz(end_micros) => *end_micros as f64 / 1e6 - now_ns as f64 / 1e9,
        _ => 0.0,
    };
    Duration::try_from_secs_f64(seconds.max(0.0)).unwrap_or(Duration::MAX)
}
