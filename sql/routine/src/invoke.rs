//! Serves the routine calls of a running statement.

use std::sync::Arc;

use futures::future::BoxFuture;
use sql_catalog::pg_catalog::{self, SessionFunction};
use sql_catalog::{Language, Privileges, RoutineDescriptor};
use sql_context::{RunAs, TriggerEvent};
use sql_error::stack::level_async;
use sql_error::{SqlError, code};
use sql_execute::dml::error_detail::redaction_for;
use sql_execute::postponed::{CheckMark, CheckScope};
use sql_execute::routines::{Invocation, Routines};
use sql_execute::{KeptRows, Running};
use sql_types::Datum;

use crate::body::Body;
use crate::call_stack::Usage;
use crate::host::Host;
use crate::local::LocalHost;
use crate::validate::check_strings;
use crate::{plpgsql, sql_function, statements, timing};

/// Runs a statement's `work` on `tables`, and executes the routines that it calls through `routines`.
///
/// # Errors
/// The first error of the work or of a routine.
pub async fn serve<H: Host, T>(
    host: &mut H,
    routines: Option<Arc<Routines>>,
    tables: &[u32],
    work: impl Future<Output = Result<T, SqlError>> + Unpin,
) -> Result<T, SqlError> {
    let Some(routines) = routines else { return work.await };

    let checks = host.postponed_checks().open();
    let result = serve_calls(host, &routines, tables, work).await;
    close(checks, result).await
}

/// Ends a scope of postponed checks, unless an enclosing statement has opened it.
async fn close<T>(checks: Option<CheckScope>, result: Result<T, SqlError>) -> Result<T, SqlError> {
    match checks {
        Some(checks) => checks.close(result).await,
        None => result,
    }
}

async fn serve_calls<H: Host, T>(
    host: &mut H,
    routines: &Routines,
    tables: &[u32],
    mut work: impl Future<Output = Result<T, SqlError>> + Unpin,
) -> Result<T, SqlError> {
    // The catalog and settings of the local host. They may have changed while a query was suspended.
    let mut local_state = None;
    routines.set_local(None);
    routines.note_effects();
    loop {
        let (invocation, run_as, reply) = tokio::select! {
            biased;
            done = &mut work => return done,
            next = routines.next() => next,
        };

        let settings_version = host.state().settings_version;
        let is_function = matches!(invocation, Invocation::Routine(..));
        let writes = host.call_stack().writes;
        let effects = host.call_stack().effects;
        let outer_tables = host.call_stack().tables_in_use.len();

        let was_rechecked = host.call_stack().is_rechecked;
        let outer_definition = host.call_stack().definition_of.clone();
        if let Invocation::Routine(call, _) | Invocation::NextRows(call, ..) = &invocation {
            host.call_stack().is_rechecked |= call.is_rechecked;
            if let Some(id) = call.definition_of {
                let settings = host.context().session.base.clone();
                host.call_stack().definition_of = Some((id, settings));
            }
        }
        host.call_stack().tables_in_use.extend(tables);
        let is_historical = host.state().transaction.is_some_and(|transaction| transaction.is_historical());
        let values = match is_historical {
            true => Box::pin(invoke_in_past(host, invocation, run_as)).await,
            false => invoke_as(host, invocation, run_as).await,
        };
        host.call_stack().tables_in_use.truncate(outer_tables);
        host.call_stack().is_rechecked = was_rechecked;
        host.call_stack().definition_of = outer_definition;

        if host.call_stack().writes != writes {
            routines.note_writes();
        }
        if host.call_stack().effects != effects || is_historical {
            routines.note_effects();
        }
        if host.state().settings_version != settings_version {
            routines.note_effects();
            routines.changed_view.publish(host.context().session);
            if is_historical {
                host.recheck_access(tables).await?;
            }
        }

        if is_function || local_state.is_some() {
            let context = host.context();
            let state = Some((Arc::as_ptr(&context.catalog).addr(), host.state().settings_version));
            if std::mem::replace(&mut local_state, state) != state {
                routines.note_effects();
                routines.set_local(Some(Box::new(LocalHost::new(host, context, invoke))));
            }
        }

        // The statement may no longer be waiting.
        let _ = reply.send(Ok(values?));
    }
}

/// Like [`serve`], for work on the rows of a table that is being altered.
///
/// # Errors
/// Also 55006 if a routine uses that table.
pub async fn serve_alteration<H: Host>(
    host: &mut H,
    running: &Running,
    table: u32,
    work: impl Future<Output = Result<(), SqlError>> + Unpin,
) -> Result<(), SqlError> {
    host.call_stack().altered_tables.push(table);
    let result = serve(host, running.routines.clone(), &[table], work).await;
    host.call_stack().altered_tables.pop();
    result
}

/// Executes the body of a DO statement.
pub fn run_do<'a, H: Host>(host: &'a mut H, text: &'a str) -> BoxFuture<'a, Result<(), SqlError>> {
    Box::pin(async move {
        check_strings(host.state().session, text)?;
        let body = Body::parse(Language::Plpgsql, text, host.state().memory)?;

        host.call_stack().push()?;
        let checks = host.postponed_checks().open();
        let result = plpgsql::run_inline(host, invoke, &body).await;
        host.call_stack().pop();
        close(checks, result).await
    })
}

/// Executes the function of an event trigger.
///
/// # Errors
/// Those of the function.
pub async fn run_event_trigger<H: Host>(host: &mut H, function: u32, event: Arc<TriggerEvent>) -> Result<(), SqlError> {
    let activity = host.state().session.activity.clone();
    let outer = activity.state.lock().trigger_event.replace(event.clone());
    let checks = host.postponed_checks().open();
    let result = invoke(host, Invocation::EventTrigger(function, event)).await.map(drop);
    activity.state.lock().trigger_event = outer;
    close(checks, result).await
}

/// Executes a routine outside of any statement.
pub fn run_call<H: Host>(host: &mut H, invocation: Invocation) -> BoxFuture<'_, Result<KeptRows, SqlError>> {
    invoke(host, invocation)
}

/// Executes a routine for a historical read. See [`Host::serve_denied_call`].
async fn invoke_in_past<H: Host>(
    host: &mut H,
    invocation: Invocation,
    run_as: Option<RunAs<'static>>,
) -> Result<KeptRows, SqlError> {
    let whole_call = match &invocation {
        Invocation::Routine(call, args) if call.routine.is_security_definer => Some((call.clone(), args.clone(), None)),
        Invocation::NextRows(call, args, rest) if call.routine.is_security_definer && rest.lock().is_none() => {
            Some((call.clone(), args.clone(), Some(rest.clone())))
        }
        _ => None,
    };

    let values = invoke_as(host, invocation, run_as).await;
    let Some((call, args, rest)) = whole_call else { return values };
    let Some(served) = host.serve_denied_call(call, args).await? else { return values };
    if let Some(rest) = rest {
        *rest.lock() = None;
    }
    Ok(served)
}

/// Executes a routine with the role and restriction of the expression that calls it.
async fn invoke_as<H: Host>(
    host: &mut H,
    invocation: Invocation,
    run_as: Option<RunAs<'static>>,
) -> Result<KeptRows, SqlError> {
    let Some(run_as) = run_as.filter(|run_as| !run_as.is_in_effect(&host.state().session.users)) else {
        return invoke(host, invocation).await;
    };

    host.apply_set_config()?;
    let checks = host.postponed_checks().mark();
    let saved = host.enter(run_as, None)?;
    let values = invoke(host, invocation).await;
    host.leave(saved);
    redact(host, checks, values)
}

fn invoke<H: Host>(host: &mut H, invocation: Invocation) -> BoxFuture<'_, Result<KeptRows, SqlError>> {
    Box::pin(level_async(Box::pin(async move {
        if host.call_stack().is_time_to_yield() {
            tokio::task::yield_now().await;
            sql_context::cpu::pause().await;
        }

        let memory = host.state().memory.clone();
        let catalog = host.context().catalog;
        let (routine, usage) = match &invocation {
            Invocation::Settings => return host.apply_set_config().map(|()| KeptRows::new(&memory)),
            Invocation::CurrentPolicy(args) => {
                let mut rows = KeptRows::new(&memory);
                if host.passes_current_policy(args).await? {
                    rows.push(Vec::new())?;
                }
                return Ok(rows);
            }
            Invocation::Query(text) => return Box::pin(statements::query_records(host, text)).await,
            Invocation::Session(function, args) => return call_built_in(host, *function, args).await,
            Invocation::SystemRows(id, version) => return system_rows(host, *id, *version).await,
            Invocation::Routine(call, _) | Invocation::NextRows(call, ..) => {
                if !call.is_authorized {
                    catalog.enabled_in(host.state().session).require(call.routine.securable(), Privileges::EXECUTE)?;
                }
                let role = host.state().session.user().id;
                (call.routine.clone(), if call.is_for_index { Usage::Index { role } } else { Usage::Call })
            }
            Invocation::EventTrigger(id, _) => (catalog.routine(*id).ok_or_else(dropped)?.clone(), Usage::Call),
            Invocation::Trigger(call) => {
                let routine = catalog.routine(call.table.triggers[call.place].function).ok_or_else(dropped)?;
                (
                    routine.clone(),
                    Usage::Trigger {
                        table: call.table.id,
                        hidden_columns: call
                            .table
                            .invisible_columns()
                            .fold((0, 0), |(count, _), (_, own)| (count + 1, own.id)),
                        referencing: call.transition.as_ref().map(|_| call.table.triggers[call.place].id),
                    },
                )
            }
        };

        let body = host.call_stack().body(&routine, usage, &memory)?;
        host.apply_set_config()?;

        host.call_stack().push()?;
        let was_for_index = host.call_stack().computes_index_entry;
        host.call_stack().computes_index_entry |= matches!(usage, Usage::Index { .. });
        let transition = if let Invocation::Trigger(call) = &invocation { call.transition.clone() } else { None };
        let outer_transition = std::mem::replace(&mut host.call_stack().transition, transition);
        let is_tracked = timing::is_tracked(host.state().session, &routine);
        if is_tracked {
            host.call_stack().timers.start(routine.id);
        }

        let values = run_body(host, &routine, &body, invocation).await;
        host.call_stack().effects += u64::from(is_tracked || body.has_volatile_expression());
        host.call_stack().transition = outer_transition;
        host.call_stack().computes_index_entry = was_for_index;
        host.call_stack().pop();

        if is_tracked
            && let Some(time) = host.call_stack().timers.stop()
            && values.is_ok()
        {
            host.count_call(routine.id, time)?;
        }
        values
    })))
}

fn dropped() -> SqlError {
    SqlError::new(code::UNDEFINED_FUNCTION, "the function of a trigger was dropped")
}

async fn call_built_in<H: Host>(host: &mut H, function: SessionFunction, args: &[Datum]) -> Result<KeptRows, SqlError> {
    if host.call_stack().computes_index_entry {
        let message = match function {
            SessionFunction::LargeObject(_) => "a function in an index cannot use large objects".to_owned(),
            _ => format!("a function in an index cannot call {}", function.name()),
        };
        return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
    }
    host.apply_set_config()?;
    host.call_stack().effects += 1;
    host.call_stack().writes += u64::from(function.writes());

    host.call_built_in(function, args).await
}

async fn system_rows<H: Host>(
    host: &mut H,
    id: u32,
    version: sql_context::PostgresVersion,
) -> Result<KeptRows, SqlError> {
    let table = pg_catalog::table_by_oid(id).and_then(|table| table.in_version(version));
    host.system_rows(table.ok_or_else(|| SqlError::internal("a system table has no such layout"))?).await
}

/// Executes a body with its routine's role and settings.
async fn run_body<H: Host>(
    host: &mut H,
    routine: &Arc<RoutineDescriptor>,
    body: &Body<H::Plan>,
    invocation: Invocation,
) -> Result<KeptRows, SqlError> {
    let has_scope = routine.is_security_definer || !routine.settings.is_empty();
    let as_definer = routine.is_security_definer.then(|| host.postponed_checks().mark());
    let saved = has_scope.then(|| enter_routine(host, routine)).transpose()?;

    let settings_version = host.state().settings_version;
    let has_result = !matches!(&invocation, Invocation::Trigger(call) if !call.table.triggers[call.place].is_before);
    let values = match invocation {
        Invocation::Routine(call, args) => match routine.language {
            Language::Sql | Language::Internal => sql_function::run(host, invoke, body, &call, args, None).await,
            Language::Plpgsql => plpgsql::run_routine(host, invoke, body, &call, args).await,
        },
        Invocation::NextRows(call, args, continuation) => {
            sql_function::run(host, invoke, body, &call, args, Some(&continuation)).await
        }
        Invocation::Trigger(call) => {
            host.state().session.activity.state.lock().trigger_depth += 1;
            let values = plpgsql::run_trigger(host, invoke, body, routine, call).await;
            host.state().session.activity.state.lock().trigger_depth -= 1;
            values
        }
        Invocation::EventTrigger(_, event) => plpgsql::run_event_trigger(host, invoke, body, routine, &event).await,
        Invocation::Settings
        | Invocation::CurrentPolicy(_)
        | Invocation::Session(..)
        | Invocation::SystemRows(..)
        | Invocation::Query(_) => Err(SqlError::internal("the invocation has no routine")),
    };

    let has_changed_settings = host.state().settings_version != settings_version;
    if let Some(saved) = saved {
        host.leave(saved);
    }
    let Some(checks) = as_definer else { return values };
    let values = redact(host, checks, values)?;

    // A constraint may be what keeps the caller from that result, or from those settings.
    if has_changed_settings || (has_result && host.postponed_checks().mark() != checks) {
        host.postponed_checks().verify().await?;
    }
    Ok(values)
}

/// Applies a routine's SECURITY DEFINER and SET clauses.
fn enter_routine<H: Host>(host: &mut H, routine: &RoutineDescriptor) -> Result<H::SavedSettings, SqlError> {
    if !routine.is_security_definer && host.state().session.settings.has_strict_privileges() {
        for (name, value) in &routine.settings {
            host.context().catalog.check_setting(host.state().session, name, value)?;
        }
    }

    let role = routine.is_security_definer.then(|| host.context().catalog.user_of(routine.owner)).transpose()?;
    host.enter(RunAs { role, ..RunAs::with_settings(&routine.settings) }, Some(routine.id))
}

/// Removes the values that the current role may not read from the errors of code that ran under another role: the one
/// that it raised, and those of the checks that it has postponed.
fn redact<T>(host: &impl Host, checks: CheckMark, result: Result<T, SqlError>) -> Result<T, SqlError> {
    host.postponed_checks().amend(checks, || redaction_for(host.context()));
    result.map_err(|error| redaction_for(host.context())(error))
}
