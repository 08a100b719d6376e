//! Routines in LANGUAGE SQL.

use std::sync::Arc;

use sql_bind::tree::{Expr, RoutineCall};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{RoutineDescriptor, RoutineVolatility};
use sql_error::{SqlError, code};
use sql_execute::routines::Continuation;
use sql_execute::{KeptRows, SuspendedQuery};
use sql_parser::plpgsql::NameConflict;
use sql_types::{Datum, Field, PgType};

use crate::body::Body;
use crate::frame::Frame;
use crate::host::Host;
use crate::local::{self, Invoke};
use crate::result::{Fetch, StatementResult};
use crate::{domains, statements, values};

pub(crate) const NO_ROWS: &str = "Function's final statement must be SELECT or INSERT/UPDATE/DELETE RETURNING.";

/// The last statement of a function, between two of its rows.
struct Suspended {
    query: Result<Box<SuspendedQuery>, SqlError>,
    fields: Arc<[Field]>,
}

/// Executes the statements in order. The last one supplies the result.
///
/// With a `continuation`, a last query that has side effects gives one row per call.
pub(crate) async fn run<H: Host>(
    host: &mut H,
    invoke: Invoke<H::Plan>,
    body: &Body<H::Plan>,
    call: &RoutineCall,
    args: Vec<Datum>,
    continuation: Option<&Continuation>,
) -> Result<KeptRows, SqlError> {
    let routine = &call.routine;
    let suspended = continuation.and_then(|state| state.lock().take()?.downcast::<Suspended>().ok());
    if let Some(suspended) = suspended {
        return Box::pin(resume(host, body, call, *suspended, continuation)).await;
    }

    let mut frame = input_frame(call, args);
    let is_volatile = routine.volatility == RoutineVolatility::Volatile;
    let is_void = call.result.base == PgType::Void;
    let returns_rows = !is_void || is_plain_expression(routine, body);
    let needs_cast = call.result.domain.is_some() && values::has_routine_checks(&host.context(), &call.result);

    let mut returned = KeptRows::new(host.state().memory);
    for index in 0..body.statements.len() {
        frame.definition = routine.resolved_statements().get(index);
        let fetch = match returns_rows && index + 1 == body.statements.len() {
            true if is_void => Fetch::FirstAndCount,
            true if continuation.is_some() => Fetch::OnDemand,
            true if routine.returns_set => Fetch::All,
            true => Fetch::First(1),
            false => Fetch::Count,
        };
        let position = || format!("SQL function \"{}\" statement {}", routine.name, index + 1);
        let locate = |error: SqlError| error.context(position());
        if fetch != Fetch::Count && !is_void && !call.result.base.is_row() && !needs_cast {
            host.follow_catalog()?;
            let mut evaluator = body.evaluator(host.context(), host.state().settings_version);
            if let Some((simple, context)) = evaluator.simple(index, &frame)
                && let Some(value) =
                    local::evaluate(host, invoke, (simple, &simple.expr), context, &frame).await.map_err(locate)?
            {
                returned.push(vec![values::convert(context, value, &simple.ty, &call.result).map_err(locate)?])?;
                continue;
            }
        }

        let checks = host.postponed_checks().mark();
        let result = Box::pin(statements::run_static(host, body, index, &frame, is_volatile, fetch.clone())).await;
        host.postponed_checks().add_context(checks, position);

        let result = result.map_err(locate)?;
        let yields_void = matches!(result.fields.as_deref(), Some([only]) if only.ty.base == PgType::Void);
        if fetch == Fetch::Count || (is_void && !yields_void) {
            continue;
        }

        if result.fields.is_none() {
            return Err(return_type_mismatch(&host.context(), call, NO_ROWS));
        }
        returned = returned_values(host, call, result, continuation).await.map_err(locate)?;
    }

    if is_void && !routine.returns_set && returned.rows().is_empty() {
        returned.push(vec![Datum::Null])?;
    }
    Ok(returned)
}

/// Computes the next row of a function's last statement.
async fn resume<H: Host>(
    host: &mut H,
    body: &Body<H::Plan>,
    call: &RoutineCall,
    Suspended { query, fields }: Suspended,
    continuation: Option<&Continuation>,
) -> Result<KeptRows, SqlError> {
    let position = || format!("SQL function \"{}\" statement {}", call.routine.name, body.statements.len());
    let locate = |error: SqlError| error.context(position());

    let checks = host.postponed_checks().mark();
    let rows = host.fetch_more(*query.map_err(locate)?, 1).await;
    host.postponed_checks().add_context(checks, position);

    let mut result =
        StatementResult::from_rows(Arc::default(), rows.map_err(locate)?, Fetch::All, host.state().memory).await?;
    result.fields = Some(fields);
    returned_values(host, call, result, continuation).await.map_err(locate)
}

/// Converts the rows of the last statement to the result type, and saves the rest of its query.
async fn returned_values<H: Host>(
    host: &mut H,
    call: &RoutineCall,
    mut result: StatementResult,
    continuation: Option<&Continuation>,
) -> Result<KeptRows, SqlError> {
    let context = host.context();
    let fields = result.fields.take().unwrap_or_default();
    let needs_cast = call.result.domain.is_some() && values::has_routine_checks(&context, &call.result);
    let is_by_name = converts_by_name(&context, call, &fields);

    let mut returned = KeptRows::new(host.state().memory);
    for mut row in result.rows {
        let value = if needs_cast && fields.len() == 1 {
            Box::pin(domains::cast(host, row.swap_remove(0), &fields[0].ty, &call.result)).await
        } else if is_by_name {
            let row = Expr::constant(row.swap_remove(0), fields[0].ty.clone());
            values::evaluate(&context, |binder| binder.exprs.assign_to(row, &call.result, String::new))
        } else {
            values::row_to_value(&context, row, &fields, &call.result)
        };
        returned.push(vec![value?])?;
    }

    if let Some((state, query)) = continuation.zip(result.suspended.map(Ok).or(result.later_error.map(Err))) {
        *state.lock() = Some(Box::new(Suspended { query, fields }));
    }
    Ok(returned)
}

/// Whether PostgreSQL replaces a call by the body's expression. Only then is a `void` result not NULL.
fn is_plain_expression<P>(routine: &RoutineDescriptor, body: &Body<P>) -> bool {
    let definition = routine.resolved_statements().first().and_then(|stored| stored.resolved());
    !(routine.returns_set || routine.is_procedure || routine.is_security_definer)
        && routine.settings.is_empty()
        && matches!(&body.statements[..], [only] if sql_bind::is_expression(only, definition))
}

/// Whether the result is the whole row of a child of the declared type, or in a standard body that of any relation.
/// Earlier releases converted the rows of unrelated tables by position, but had no standard bodies.
fn converts_by_name(context: &Context, call: &RoutineCall, fields: &[Field]) -> bool {
    let [only] = fields else { return false };
    let is_other_relation =
        only.ty.base.relation().zip(call.result.base.relation()).is_some_and(|(from, to)| from != to);
    context.catalog.is_derived_row_type(only.ty.base, call.result.base)
        || (is_other_relation
            && call.routine.standard_body.is_some()
            && values::is_one_value(context, fields, &call.result))
}

/// A frame with one variable per input parameter. Missing arguments are NULL.
pub(crate) fn input_frame(call: &RoutineCall, args: Vec<Datum>) -> Frame<'_> {
    let mut frame = Frame::new(NameConflict::UseColumn);
    frame.routine_id = Some(call.routine.id);
    let mut args = args.into_iter();
    for (parameter, ty) in call.routine.parameters.iter().zip(&call.types) {
        if parameter.mode.is_input() {
            let variable =
                frame.declare(Some(&call.routine.name), &parameter.name, ty.clone(), args.next().unwrap_or_default());
            frame.number(variable, variable + 1);
        }
    }
    frame
}

pub(crate) fn return_type_mismatch(context: &Context, call: &RoutineCall, detail: &str) -> SqlError {
    let declared = context.routine_type_name(call.routine.result);
    let message = format!("return type mismatch in function declared to return {declared}");
    SqlError::new(code::INVALID_FUNCTION_DEFINITION, message).detail(detail)
}
