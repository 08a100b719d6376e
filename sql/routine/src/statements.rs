//! Runs the SQL statements of a routine through its host.

use std::sync::Arc;

use sql_bind::Variables;
use sql_catalog::pg_catalog::Context;
use sql_error::{SqlError, code};
use sql_execute::KeptRows;
use sql_parser::plpgsql::{NameConflict, Sql};
use sql_parser::{Control, Statement, StatementKind};
use sql_types::{Datum, Type};
use sqlparser::ast;

use crate::body::{BYTES_PER_SOURCE_BYTE, Body, StatementPlan, parse_statements};
use crate::frame::Frame;
use crate::host::{Host, VariableScope};
use crate::result::{Fetch, StatementResult};
use crate::values::{fields_of, with_current_fields};

/// Plans a statement of a body, or reuses its cached plan.
pub(crate) async fn plan_static<H: Host>(
    host: &mut H,
    body: &Body<H::Plan>,
    index: Sql,
    frame: &Frame<'_>,
) -> Result<Arc<StatementPlan<H::Plan>>, SqlError> {
    // Records and polymorphic parameters can change their types between executions.
    let cached = body.plans.lock()[index].clone().filter(|plan| frame.has_types(&plan.variables));

    let plan = host.plan_nested(&body.statements[index], frame, cached).await?;
    body.plans.lock()[index] = Some(plan.clone());
    Ok(plan)
}

/// Executes a statement of a body.
pub(crate) async fn run_static<H: Host>(
    host: &mut H,
    body: &Body<H::Plan>,
    index: Sql,
    frame: &Frame<'_>,
    is_volatile: bool,
    fetch: Fetch,
) -> Result<StatementResult, SqlError> {
    let plan = plan_static(host, body, index, frame).await?;
    run_plan(host, &plan, &body.statements[index], frame, is_volatile, fetch).await
}

/// Executes the command string of EXECUTE, and returns the result of its last statement.
pub(crate) async fn run_dynamic<H: Host>(
    host: &mut H,
    text: &str,
    params: Vec<(Datum, Type)>,
    caller: &Frame<'_>,
    is_volatile: bool,
    fetch: Fetch,
) -> Result<StatementResult, SqlError> {
    let _hold = host.state().memory.hold(text.len() * BYTES_PER_SOURCE_BYTE)?;
    let mut frame = Frame::new(NameConflict::UseColumn);
    frame.routine_id = caller.routine_id;
    frame.transition_tables.clone_from(&caller.transition_tables);
    for (number, (value, ty)) in (1..).zip(params) {
        let variable = frame.add(ty, value);
        frame.number(variable, number);
    }

    let mut result = StatementResult::default();
    let mut statements = parse_statements(text)?;
    if let Fetch::Cursor(_, scrolls) = fetch {
        let not_one = |_| SqlError::new(code::INVALID_CURSOR_DEFINITION, "cannot open multi-query plan as cursor");
        let [only] = <[Statement; 1]>::try_from(statements).map_err(not_one)?;
        statements = vec![only.into_cursor(scrolls)];
    }
    for statement in statements {
        let plan = host.plan_nested(&statement, &frame, None).await?;
        result = run_plan(host, &plan, &statement, &frame, is_volatile, fetch.clone()).await?;
    }
    Ok(result)
}

/// Executes a query as a stable function would, and returns each of its rows as one record.
pub(crate) async fn query_records<H: Host>(host: &mut H, text: &str) -> Result<KeptRows, SqlError> {
    let hold = host.state().memory.hold(text.len() * BYTES_PER_SOURCE_BYTE)?;
    parse_statements(text)?.iter().try_for_each(require_query)?;
    drop(hold);

    host.apply_set_config()?;
    host.call_stack().push()?;
    let frame = Frame::new(NameConflict::UseColumn);
    let result = run_dynamic(host, text, Vec::new(), &frame, false, Fetch::All).await;
    host.call_stack().pop();

    let mut result = result?;
    let fields = result.fields.take().ok_or_else(|| SqlError::new("22000", "invalid query"))?;
    let mut records = KeptRows::new(host.state().memory);
    for row in std::mem::take(&mut result.rows) {
        records.push(vec![Datum::record(fields.clone(), row)?])?;
    }
    Ok(records)
}

/// A stable function may run utility statements, of which CALL, DO, EXECUTE and EXPLAIN ANALYZE can write.
fn require_query(statement: &Statement) -> Result<(), SqlError> {
    if matches!(**statement.kind, StatementKind::Sql(ast::Statement::Query(_))) {
        return Ok(());
    }
    let message = format!("{} is not allowed in a non-volatile function", statement.kind.command());
    Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message))
}

async fn run_plan<H: Host>(
    host: &mut H,
    plan: &StatementPlan<H::Plan>,
    statement: &Statement,
    frame: &Frame<'_>,
    is_volatile: bool,
    fetch: Fetch,
) -> Result<StatementResult, SqlError> {
    check_nestable(statement, host.state().is_transaction_unused)?;
    if host.call_stack().computes_index_entry && !plan.tables.is_empty() {
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "a function in an index cannot use tables")
            .hint("Store the function's result in a generated column, and index that."));
    }
    if plan.tables.iter().any(|table| host.call_stack().altered_tables.contains(table)) {
        let message = "a routine cannot use a table for whose alteration it is called";
        return Err(SqlError::new(code::OBJECT_IN_USE, message));
    }
    if let Some(command) = plan.write_command.as_ref().filter(|_| !is_volatile) {
        let message = format!("{command} is not allowed in a non-volatile function");
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    }

    host.call_stack().writes += u64::from(plan.may_write);
    let params = VariableScope::values(frame, &plan.variables, &|| host.context())?;
    let mut result = host.execute_nested(plan, statement, params, is_volatile, fetch.clone()).await?;

    result.fields = result.columns.as_ref().map(|columns| fields_of(&host.context(), columns)).transpose()?;
    if let (Some(ty), Some([only])) = (&plan.record_type, result.fields.as_mut().and_then(Arc::get_mut)) {
        only.ty = ty.clone();
    }
    result.targets.clone_from(&plan.call_targets);
    if matches!(fetch, Fetch::First(2) | Fetch::FirstAndCount) && result.count != Some(1) {
        result.parameters = frame.named_values(&Vec::from_iter(plan.variables.iter().map(|(variable, _)| *variable)));
    }
    Ok(result)
}

impl VariableScope for Frame<'_> {
    fn variables(&self) -> Variables {
        Frame::variables(self)
    }

    fn values(&self, variables: &[(usize, Type)], context: &dyn Fn() -> Context) -> Result<Arc<[Datum]>, SqlError> {
        let value_of = |(variable, ty): &(usize, Type)| {
            let value = self.value(*variable).clone();
            let has_rows = ty.base.element().unwrap_or(ty.base).is_row();
            if has_rows { with_current_fields(&context(), value, ty.base) } else { Ok(value) }
        };
        variables.iter().map(value_of).collect()
    }
}

/// Rejects the statements that only a client can run.
fn check_nestable(statement: &Statement, is_transaction_unused: bool) -> Result<(), SqlError> {
    let properties = statement.properties();
    let feature = match properties.control {
        Some(Control::SetModes) if is_transaction_unused && statement.as_of.is_none() => return Ok(()),
        Some(Control::Savepoint) => "a savepoint".to_owned(),
        Some(Control::EndPrepared) => "two-phase commit".to_owned(),
        Some(_) => "controlling the transaction".to_owned(),
        None if properties.is_top_level_only => statement.kind.command(),
        None if statement.as_of.is_some() => "AS OF SYSTEM TIME".to_owned(),
        None => return Ok(()),
    };
    Err(SqlError::unsupported(format!("{feature} within a routine")))
}
