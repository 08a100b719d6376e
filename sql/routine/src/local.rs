//! Calls that do not involve the session.
//!
//! A function that only computes can run on its caller's thread, without a nested statement or a snapshot. Whether a
//! call only computes is found by trying: [`LocalHost`] refuses everything that could have an effect or read a table.
//! The caller then repeats the call through the session, and does not try again.

use std::borrow::Cow;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::BoxFuture;
use shortcuts::Shortcut;
use sql_bind::tree::{EvalContext, Expr, Op, RoutineCall, Step, Traits};
use sql_catalog::pg_catalog::{Context, SessionFunction, SystemTable};
use sql_context::interrupt::guarded;
use sql_context::memory::ClientMemory;
use sql_context::{RunAs, Users};
use sql_error::stack::level_async;
use sql_error::{SqlError, code};
use sql_execute::postponed::PostponedChecks;
use sql_execute::routines::{Invocation, LocalCalls};
use sql_execute::{KeptRows, RowStream, SuspendedQuery};
use sql_parser::{CursorStatement, Statement};
use sql_types::Datum;
use txn::Transaction;

use crate::body::StatementPlan;
use crate::call_stack::CallStack;
use crate::expression::{SimpleExpr, eval_context};
use crate::frame::Frame;
use crate::host::{Host, HostState, TransactionEnd, VariableScope};
use crate::result::{Fetch, StatementResult};
use crate::timing::CallTime;

const REFUSAL: &str = "a routine needs its session";

/// Executes a routine in a local host.
pub(crate) type Invoke<P> = for<'h> fn(&'h mut LocalHost<P>, Invocation) -> BoxFuture<'h, Result<KeptRows, SqlError>>;

/// A snapshot of a session's catalog and settings, which shares its cache of bodies.
pub(crate) struct LocalHost<P> {
    calls: CallStack<P>,
    context: Context,
    settings_version: u64,
    memory: ClientMemory,
    invoke: Invoke<P>,
    /// The OIDs of the routines that have needed the session.
    refused: Vec<u32>,
    /// Always empty, since it writes nothing.
    postponed: std::sync::OnceLock<Arc<PostponedChecks>>,
}

fn refuse<T>() -> Result<T, SqlError> {
    Err(SqlError::new(code::INTERNAL_ERROR, REFUSAL))
}

fn unless_refused<T>(result: Result<T, SqlError>) -> Result<Option<T>, SqlError> {
    match result {
        Err(error) if error.code == code::INTERNAL_ERROR && error.message == REFUSAL => Ok(None),
        result => result.map(Some),
    }
}

/// Evaluates `part` of a simple expression; `None` if the expression must run as a statement.
pub(crate) async fn evaluate<H: Host>(
    host: &mut H,
    invoke: Invoke<H::Plan>,
    (simple, part): (&SimpleExpr, &Expr),
    context: &Context,
    frame: &Frame<'_>,
) -> Result<Option<Datum>, SqlError> {
    let may_be_repeated = H::IS_TENTATIVE || simple.calls_routines();
    if (simple.draws_random && may_be_repeated) || simple.needs_session.load(Ordering::Relaxed) {
        return Ok(None);
    }
    if !simple.calls_routines() {
        return part.eval(&eval_context(context, frame)).map(Some);
    }
    if !Shortcut::LocalCalls.is_enabled() {
        return Ok(None);
    }

    let mut local = LocalHost::new(host, context.clone(), invoke);
    let value = local.eval(part, &eval_context(context, frame)).await;
    host.call_stack().steps = local.calls.steps;

    let value = unless_refused(value)?;
    simple.needs_session.store(value.is_none(), Ordering::Relaxed);
    Ok(value)
}

impl<P: Send + Sync + 'static> LocalHost<P> {
    pub fn new(host: &mut impl Host<Plan = P>, context: Context, invoke: Invoke<P>) -> Self {
        let calls = host.call_stack().fork();
        let HostState { settings_version, memory, .. } = host.state();
        LocalHost {
            calls,
            context,
            settings_version,
            memory: memory.clone(),
            invoke,
            refused: Vec::new(),
            postponed: Default::default(),
        }
    }

    async fn eval(&mut self, expr: &Expr, context: &EvalContext<'_>) -> Result<Datum, SqlError> {
        if expr.traits.has(Traits::WAITS) {
            level_async(self.eval_calls(expr, context)).await
        } else {
            expr.eval(context)
        }
    }

    fn eval_calls<'a>(
        &'a mut self,
        expr: &'a Expr,
        context: &'a EvalContext<'a>,
    ) -> BoxFuture<'a, Result<Datum, SqlError>> {
        Box::pin(async move {
            let (mut at, mut met_null) = (0, false);
            while expr.is_conditional() {
                match expr.step(at, self.eval(&expr.args[at], context).await?, &mut met_null) {
                    Step::Next(next) => at = next,
                    Step::Done(value) => return Ok(value),
                }
            }

            let mut values = Vec::with_capacity(expr.args.len());
            for arg in expr.operands() {
                values.push(if arg.is_leaf() {
                    arg.eval_ref(context)?
                } else {
                    Cow::Owned(self.eval(arg, context).await?)
                });
            }
            if !matches!(expr.op, Op::Let | Op::Routine(_)) {
                return guarded(|| expr.apply(&mut values, context));
            }

            let values = Vec::from_iter(values.into_iter().map(Cow::into_owned));
            match &expr.op {
                Op::Routine(call) if call.routine.is_strict && values.iter().any(Datum::is_null) => Ok(Datum::Null),
                Op::Routine(call) => {
                    let returned = (self.invoke)(self, Invocation::Routine(call.clone(), values)).await?;
                    Ok(returned.into_parts().0.into_iter().flatten().next().unwrap_or_default())
                }
                _ => self.eval(&expr.args[values.len()], &EvalContext { operands: &values, ..*context }).await,
            }
        })
    }
}

impl<P: Send + Sync + 'static> LocalCalls for LocalHost<P> {
    fn users(&self) -> &Users {
        &self.context.session.users
    }

    fn try_call<'a>(
        &'a mut self,
        call: &'a Arc<RoutineCall>,
        args: &'a [Datum],
    ) -> BoxFuture<'a, Result<Option<KeptRows>, SqlError>> {
        Box::pin(async move {
            if self.refused.contains(&call.routine.id) || !Shortcut::LocalCalls.is_enabled() {
                return Ok(None);
            }

            let values = unless_refused((self.invoke)(self, Invocation::Routine(call.clone(), args.to_vec())).await)?;
            Shortcut::LocalCalls.reached_if(values.is_some());
            self.refused.extend(values.is_none().then_some(call.routine.id));
            Ok(values)
        })
    }
}

impl<P: Send + Sync + 'static> Host for LocalHost<P> {
    type Plan = P;
    type Mark = Infallible;
    type SavedSettings = Infallible;

    const IS_TENTATIVE: bool = true;

    fn call_stack(&mut self) -> &mut CallStack<P> {
        &mut self.calls
    }

    fn state(&self) -> HostState<'_> {
        let LocalHost { context, settings_version, memory, .. } = self;
        HostState {
            session: &context.session,
            settings_version: *settings_version,
            memory,
            transaction: None,
            is_in_block: false,
            is_transaction_unused: false,
        }
    }

    fn postponed_checks(&self) -> &Arc<PostponedChecks> {
        self.postponed.get_or_init(Arc::default)
    }

    fn context(&self) -> Context {
        self.context.clone()
    }

    fn count_call(&mut self, _: u32, _: CallTime) -> Result<(), SqlError> {
        refuse()
    }

    fn follow_catalog(&mut self) -> Result<(), SqlError> {
        Ok(())
    }

    fn send_notice(&mut self, _: &'static str, _: SqlError) -> Result<(), SqlError> {
        refuse()
    }

    fn passes_current_policy<'a>(&'a mut self, _: &'a [Datum]) -> BoxFuture<'a, Result<bool, SqlError>> {
        Box::pin(async { refuse() })
    }

    fn call_built_in<'a>(
        &'a mut self,
        _: SessionFunction,
        _: &'a [Datum],
    ) -> BoxFuture<'a, Result<KeptRows, SqlError>> {
        Box::pin(async { refuse() })
    }

    fn system_rows(&mut self, _: &'static SystemTable) -> BoxFuture<'_, Result<KeptRows, SqlError>> {
        Box::pin(async { refuse() })
    }

    fn recheck_access<'a>(&'a mut self, _: &'a [u32]) -> BoxFuture<'a, Result<(), SqlError>> {
        Box::pin(async { refuse() })
    }

    fn serve_denied_call(
        &mut self,
        _: Arc<RoutineCall>,
        _: Vec<Datum>,
    ) -> BoxFuture<'_, Result<Option<KeptRows>, SqlError>> {
        Box::pin(async { refuse() })
    }

    fn apply_set_config(&mut self) -> Result<(), SqlError> {
        Ok(())
    }

    fn enter(&mut self, _: RunAs<'_>, _: Option<u32>) -> Result<Infallible, SqlError> {
        refuse()
    }

    fn leave(&mut self, saved: Infallible) {
        match saved {}
    }

    fn plan_nested<'a>(
        &'a mut self,
        _: &'a Statement,
        _: &'a dyn VariableScope,
        _: Option<Arc<StatementPlan<P>>>,
    ) -> BoxFuture<'a, Result<Arc<StatementPlan<P>>, SqlError>> {
        Box::pin(async move { refuse() })
    }

    fn execute_nested<'a>(
        &'a mut self,
        _: &'a StatementPlan<P>,
        _: &'a Statement,
        _: Arc<[Datum]>,
        _: bool,
        _: Fetch,
    ) -> BoxFuture<'a, Result<StatementResult, SqlError>> {
        Box::pin(async move { refuse() })
    }

    fn fetch_more(&mut self, _: SuspendedQuery, _: usize) -> BoxFuture<'_, Result<RowStream, SqlError>> {
        Box::pin(async move { refuse() })
    }

    fn run_cursor_statement(&mut self, _: CursorStatement) -> BoxFuture<'_, Result<StatementResult, SqlError>> {
        Box::pin(async move { refuse() })
    }

    fn new_cursor_name(&mut self) -> Result<String, SqlError> {
        refuse()
    }

    fn end_transaction(&mut self, _: TransactionEnd) -> BoxFuture<'_, Result<(), SqlError>> {
        Box::pin(async move { refuse() })
    }

    fn begin_subtransaction(&mut self) -> BoxFuture<'_, Result<(Arc<Transaction>, Infallible), SqlError>> {
        Box::pin(async move { refuse() })
    }

    fn abort_subtransaction<'a>(
        &'a mut self,
        mark: &'a Infallible,
        _: SqlError,
    ) -> BoxFuture<'a, Result<SqlError, SqlError>> {
        Box::pin(async move { match *mark {} })
    }
}
