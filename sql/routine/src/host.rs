//! The interface between routines and the session in which they run.

use std::sync::Arc;

use futures::future::BoxFuture;
use sql_bind::Variables;
use sql_bind::tree::RoutineCall;
use sql_catalog::pg_catalog::{Context, SessionFunction, SystemTable};
use sql_context::memory::ClientMemory;
use sql_context::{RunAs, SessionBase};
use sql_error::SqlError;
use sql_execute::postponed::PostponedChecks;
use sql_execute::{KeptRows, RowStream, SuspendedQuery};
use sql_parser::{CursorStatement, Statement};
use sql_types::{Datum, Type};
use txn::Transaction;

use crate::body::StatementPlan;
use crate::call_stack::CallStack;
use crate::result::{Fetch, StatementResult};
use crate::timing::CallTime;

/// Plans and executes the statements of routines, and owns the transaction and the settings.
///
/// Not `#[async_trait]`: its lifetime bounds make rustc prove `Send` anew for each nested future, which takes minutes.
pub trait Host: Send + Sync + 'static {
    /// An executable statement.
    type Plan: Send + Sync + 'static;
    /// The session state that an exception handler restores.
    type Mark: Send + Sync;
    /// The role and settings that [`Host::leave`] restores.
    type SavedSettings: Send;

    /// Whether its calls may be abandoned and repeated in another host.
    const IS_TENTATIVE: bool = false;

    /// The running routines.
    fn call_stack(&mut self) -> &mut CallStack<Self::Plan>;

    /// Read-only session state.
    fn state(&self) -> HostState<'_>;

    /// The constraint checks that statements have postponed.
    fn postponed_checks(&self) -> &Arc<PostponedChecks>;

    /// The current catalog and settings, for resolving names and converting values.
    fn context(&self) -> Context;

    /// Adopts the DDL that has committed meanwhile, as planning a statement does.
    fn follow_catalog(&mut self) -> Result<(), SqlError>;

    /// Queues a message for the client, subject to `client_min_messages`. Fails with 53200 if too many are queued.
    fn send_notice(&mut self, severity: &'static str, notice: SqlError) -> Result<(), SqlError>;

    /// Evaluates [`sql_bind::tree::Effect::CurrentPolicy`] for these arguments.
    fn passes_current_policy<'a>(&'a mut self, args: &'a [Datum]) -> BoxFuture<'a, Result<bool, SqlError>>;

    /// Executes a built-in function. Each value is a row of one column.
    fn call_built_in<'a>(
        &'a mut self,
        function: SessionFunction,
        args: &'a [Datum],
    ) -> BoxFuture<'a, Result<KeptRows, SqlError>>;

    /// The rows of a table that [the session serves](SystemTable::is_served_by_session).
    fn system_rows(&mut self, table: &'static SystemTable) -> BoxFuture<'_, Result<KeptRows, SqlError>>;

    /// Checks a historical statement's access to its relations again, after its settings have changed.
    fn recheck_access<'a>(&'a mut self, tables: &'a [u32]) -> BoxFuture<'a, Result<(), SqlError>>;

    /// After a historical call of a SECURITY DEFINER routine: its values, if it was denied a table but may be served anyway.
    fn serve_denied_call(
        &mut self,
        call: Arc<RoutineCall>,
        args: Vec<Datum>,
    ) -> BoxFuture<'_, Result<Option<KeptRows>, SqlError>>;

    /// Adds a call to a routine's statistics.
    fn count_call(&mut self, routine_id: u32, time: CallTime) -> Result<(), SqlError>;

    /// Applies the pending calls of `set_config`. Fails as SET would.
    fn apply_set_config(&mut self) -> Result<(), SqlError>;

    /// Begins a scope, which a rollback also ends. `routine_id` names the routine whose clauses it applies.
    fn enter(&mut self, run_as: RunAs<'_>, routine_id: Option<u32>) -> Result<Self::SavedSettings, SqlError>;

    /// Ends the innermost scope.
    fn leave(&mut self, saved: Self::SavedSettings);

    /// Plans a statement for the current values of its variables. Returns `cached` if that plan is still valid.
    fn plan_nested<'a>(
        &'a mut self,
        statement: &'a Statement,
        scope: &'a dyn VariableScope,
        cached: Option<Arc<StatementPlan<Self::Plan>>>,
    ) -> BoxFuture<'a, Result<Arc<StatementPlan<Self::Plan>>, SqlError>>;

    /// Executes a statement within the current one. In a volatile routine it sees all earlier writes.
    fn execute_nested<'a>(
        &'a mut self,
        plan: &'a StatementPlan<Self::Plan>,
        statement: &'a Statement,
        params: Arc<[Datum]>,
        is_volatile: bool,
        fetch: Fetch,
    ) -> BoxFuture<'a, Result<StatementResult, SqlError>>;

    /// Computes up to `count` more rows of a query that [`Fetch::Batch`] suspended.
    fn fetch_more(&mut self, query: SuspendedQuery, count: usize) -> BoxFuture<'_, Result<RowStream, SqlError>>;

    /// Executes FETCH, MOVE or CLOSE.
    fn run_cursor_statement(&mut self, statement: CursorStatement) -> BoxFuture<'_, Result<StatementResult, SqlError>>;

    /// A name that no cursor has.
    fn new_cursor_name(&mut self) -> Result<String, SqlError>;

    /// Commits or rolls back, and begins the next transaction.
    fn end_transaction(&mut self, end: TransactionEnd) -> BoxFuture<'_, Result<(), SqlError>>;

    /// Records the session state at the start of a block that has exception handlers.
    fn begin_subtransaction(&mut self) -> BoxFuture<'_, Result<(Arc<Transaction>, Self::Mark), SqlError>>;

    /// Restores that state, after the caller has undone the block's writes. Returns `cause` as a client would see it.
    fn abort_subtransaction<'a>(
        &'a mut self,
        mark: &'a Self::Mark,
        cause: SqlError,
    ) -> BoxFuture<'a, Result<SqlError, SqlError>>;
}

/// The session state that routines read.
pub struct HostState<'a> {
    /// The current roles and settings.
    pub session: &'a SessionBase,
    /// Changes whenever a setting does.
    pub settings_version: u64,
    /// The account for variables, results and cached plans.
    pub memory: &'a ClientMemory,
    /// The open transaction.
    pub transaction: Option<&'a Arc<Transaction>>,
    /// Whether the client has sent BEGIN.
    pub is_in_block: bool,
    /// Whether a procedure has begun the transaction, and has not read or written in it yet.
    pub is_transaction_unused: bool,
}

/// COMMIT or ROLLBACK in a procedure.
pub struct TransactionEnd {
    /// COMMIT rather than ROLLBACK.
    pub commits: bool,
    /// AND CHAIN.
    pub chains: bool,
    /// The cursors of the enclosing FOR loops, which stay open.
    pub loop_cursors: Vec<Arc<str>>,
}

/// The variables that a statement can refer to.
pub trait VariableScope: Sync {
    /// Their names and types.
    fn variables(&self) -> Variables;

    /// The values for the [parameters of a plan](StatementPlan::variables).
    ///
    /// # Errors
    /// If a row no longer fits its type.
    fn values(&self, variables: &[(usize, Type)], context: &dyn Fn() -> Context) -> Result<Arc<[Datum]>, SqlError>;
}
