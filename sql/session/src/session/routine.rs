//! Executing what users have written: functions, procedures, the functions of triggers, and DO.
//!
//! ```text
//!   statement ── invocation ─▶ serve ─▶ its owner's rights, its settings ─▶ SQL: statement by statement
//!       ▲                                                                └▶ PL/pgSQL: the interpreter
//!       └────────────── each of their statements is executed as the outermost one is, nested in it ◀─┘
//! ```
//!
//! Invariants:
//! - Each statement of a VOLATILE routine sees all that was written before it, and at READ COMMITTED has its own snapshot
//!   (`nested_snapshot_is_fresh`). The statements of any other routine see what the calling statement sees.
//! - A conflict retries the innermost statement that has its own snapshot, or fails with 40001. No exception handler sees it.
//!
//! Source: PostgreSQL 15 manual, chapters 38 (extending SQL), 39 (triggers) and 43 (PL/pgSQL).

mod body;
mod frame;
mod plpgsql;
mod values;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use sql_bind::tree::RoutineCall;
use sql_bind::{VariableName, Variables};
use sql_catalog::pg_catalog::Context;
use sql_catalog::{Language, Privileges, RoutineDescriptor, RoutineVolatility, Table};
use sql_context::User;
use sql_error::stack::level_async;
use sql_error::{SqlError, code};
use sql_execute::dml::error_detail::for_caller;
use sql_execute::routines::{Invocation, Routines};
use sql_execute::{KeptRows, Running};
use sql_parser::Statement;
use sql_parser::plpgsql::NameConflict;
use sql_types::{CastContext, Datum, PgType, cast_context};

use super::Session;
use super::plan::Plan;
use body::{Body, Wanted};
use frame::Frame;

/// How many routines may run, one within the other.
const DEPTH_MAX: usize = 128;
/// For how many routines a session keeps trees and plans.
const BODIES_MAX: usize = 256;

/// Work on the heap, as that which recurs has to be.
type Boxed<'a, T> = Pin<Box<dyn Future<Output = Result<T, SqlError>> + Send + 'a>>;

/// The routines that a session is executing, and what it keeps of those that it has.
#[derive(Default)]
pub(super) struct Calls {
    /// How many run, one within the other.
    depth: usize,
    /// The tables of the statements that wait for them.
    in_use: Vec<u32>,
    /// Those of them that are being altered.
    altered: Vec<u32>,
    /// Counts their statements that write.
    writes: u64,
    /// Counts the steps of PL/pgSQL.
    steps: u64,
    /// The text of the statement that is being planned, and the variables that it can name.
    variables: Option<(Arc<str>, Arc<Variables>)>,
    /// By the OIDs of the routine, and of the table for whose trigger it runs or 0.
    bodies: BTreeMap<(u32, u32), (Arc<RoutineDescriptor>, Arc<Body>)>,
}

impl Calls {
    /// Whether the statement in hand is one of a routine.
    pub fn is_within(&self) -> bool {
        self.depth > 0
    }

    /// The variables that a statement can name, if it is one of a routine or a part of such.
    pub fn variables_of(&self, statement: &Statement) -> Option<Arc<Variables>> {
        self.variables
            .as_ref()
            .filter(|(text, _)| Arc::ptr_eq(text, &statement.text))
            .map(|(_, variables)| variables.clone())
    }

    /// Refuses to alter a table that a statement around the one in hand is using.
    pub fn refuse_if_in_use(&self, table: &Table) -> Result<(), SqlError> {
        if !self.in_use.contains(&table.id) {
            return Ok(());
        }
        let message =
            format!("cannot alter \"{}\" because it is being used by active queries in this session", table.name);
        Err(SqlError::new(code::OBJECT_IN_USE, message))
    }

    /// The outermost statement has failed, perhaps cut short in the middle of them.
    pub fn abandon(&mut self) {
        (self.depth, self.variables) = (0, None);
        self.in_use.clear();
        self.altered.clear();
    }
}

impl Session {
    /// Does the work of a statement over these tables, and executes the routines that it calls meanwhile.
    pub(super) async fn serve<T>(
        &mut self,
        routines: Option<Arc<Routines>>,
        tables: &[u32],
        mut work: impl Future<Output = Result<T, SqlError>> + Unpin,
    ) -> Result<T, SqlError> {
        let Some(routines) = routines else { return work.await };
        loop {
            let (invocation, owner, reply) = tokio::select! {
                biased;
                done = &mut work => return done,
                next = routines.next() => next,
            };
            let (writes, in_use) = (self.calls.writes, self.calls.in_use.len());
            let settings_version = self.settings.version();
            self.calls.in_use.extend(tables);
            let values = self.invoke_as(invocation, owner).await;
            self.calls.in_use.truncate(in_use);
            if self.calls.writes != writes {
                routines.note_writes();
            }
            if self.settings.version() != settings_version {
                routines.changed_view.publish(self.view());
            }
            // The statement may have ended without them.
            let _ = reply.send(Ok(values?));
        }
    }

    /// The same for work on the rows of a table that is being altered, which is in no state to be used by them.
    pub(super) async fn serve_alteration(
        &mut self,
        running: &Running,
        table: u32,
        work: impl Future<Output = Result<(), SqlError>> + Unpin,
    ) -> Result<(), SqlError> {
        self.calls.altered.push(table);
        let done = self.serve(running.routines.clone(), &[table], work).await;
        self.calls.altered.pop();
        done
    }

    /// Whether a backslash begins an escape in the client's plain strings.
    pub(super) fn has_escapes(&self) -> bool {
        self.settings.base().settings.changed("standard_conforming_strings").is_some()
    }

    /// A body is read with standard strings. Refuses one by which the client means something else.
    pub(super) fn check_strings(&self, body: &str) -> Result<(), SqlError> {
        if self.has_escapes() && sql_parser::with_standard_strings(body, |_| Ok(()))? != body {
            let what = "a backslash in a plain string of a routine while standard_conforming_strings is off";
            return Err(SqlError::unsupported(what).hint("Write that string as E'…'."));
        }
        Ok(())
    }

    /// DO.
    pub(super) fn run_do<'a>(&'a mut self, text: &'a str) -> Boxed<'a, ()> {
        Box::pin(async move {
            self.check_strings(text)?;
            let body = Body::parse(Language::Plpgsql, text, &self.memory)?;
            self.descend()?;
            let done = self.run_inline(&body).await;
            self.calls.depth -= 1;
            done
        })
    }

    fn descend(&mut self) -> Result<(), SqlError> {
        if self.calls.depth >= DEPTH_MAX {
            return Err(SqlError::new(code::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
                .hint(format!("Routines may call each other {DEPTH_MAX} levels deep.")));
        }
        self.calls.depth += 1;
        Ok(())
    }

    /// Executes a routine, as the `owner` of a table if a referential action calls it.
    async fn invoke_as(&mut self, invocation: Invocation, owner: Option<User>) -> Result<KeptRows, SqlError> {
        let Some(owner) = owner.filter(|owner| self.settings.base().users.referential_owner() != Some(owner)) else {
            return self.invoke(invocation).await;
        };

        self.take_asked_settings()?;
        let entered = self.settings.enter_referential_action(owner);
        let values = self.invoke(invocation).await;
        self.settings.leave_referential_action(entered);
        values.map_err(|error| for_caller(error, &self.catalog(), &self.roles()))
    }

    fn invoke(&mut self, invocation: Invocation) -> Boxed<'_, KeptRows> {
        Box::pin(level_async(Box::pin(async move {
            if matches!(invocation, Invocation::Settings) {
                return self.take_asked_settings().map(|()| KeptRows::new(&self.memory));
            }

            let (routine, table_id) = self.routine_of(&invocation)?;
            let body = self.body_of(&routine, table_id)?;
            self.take_asked_settings()?;
            self.descend()?;
            let values = self.invoke_with_settings(&routine, &body, invocation).await;
            self.calls.depth -= 1;
            values
        })))
    }

    /// The routine to be executed, if it may be; and the OID of the table whose trigger has fired, or 0.
    fn routine_of(&self, invocation: &Invocation) -> Result<(Arc<RoutineDescriptor>, u32), SqlError> {
        match invocation {
            Invocation::Routine(call, _) => {
                self.roles().require(call.routine.securable(), Privileges::EXECUTE).map(|()| (call.routine.clone(), 0))
            }
            Invocation::Settings => Err(SqlError::internal("a change of settings has no routine")),
            Invocation::Trigger(call) => {
                let routine = self.catalog().routine(call.table.triggers[call.place].function).cloned();
                Ok((
                    routine.ok_or_else(|| {
                        SqlError::new(code::UNDEFINED_FUNCTION, "the function of a trigger was dropped")
                    })?,
                    call.table.id,
                ))
            }
        }
    }

    fn body_of(&mut self, routine: &Arc<RoutineDescriptor>, table_id: u32) -> Result<Arc<Body>, SqlError> {
        let (bodies, key) = (&mut self.calls.bodies, (routine.id, table_id));
        if let Some((_, body)) = bodies.get(&key).filter(|(known, _)| Arc::ptr_eq(known, routine) || known == routine) {
            return Ok(body.clone());
        }
        if bodies.len() >= BODIES_MAX {
            bodies.clear();
        }
        let body = Arc::new(Body::parse(routine.language, &routine.body, &self.memory)?);
        bodies.insert(key, (routine.clone(), body.clone()));
        Ok(body)
    }

    async fn invoke_with_settings(
        &mut self,
        routine: &RoutineDescriptor,
        body: &Body,
        invocation: Invocation,
    ) -> Result<KeptRows, SqlError> {
        let mut entered = None;
        if routine.is_security_definer || !routine.settings.is_empty() {
            let definer = routine.is_security_definer.then(|| self.user_of(routine.owner)).transpose()?;
            let mut known = body.settings.lock();
            entered = Some(self.settings.enter_routine(definer, &routine.settings, known.take())?);
            *known = entered.as_ref().map(|(settings, _)| settings.clone());
        }
        let values = match invocation {
            Invocation::Routine(call, args) if routine.language == Language::Sql => {
                self.run_sql_routine(body, &call, args).await
            }
            Invocation::Routine(call, args) => self.run_plpgsql_routine(body, &call, args).await,
            Invocation::Settings => Err(SqlError::internal("a change of settings has no routine")),
            Invocation::Trigger(call) => {
                self.activity.state.lock().trigger_depth += 1;
                let values = self.run_trigger(body, routine, call).await;
                self.activity.state.lock().trigger_depth -= 1;
                values
            }
        };
        if let Some(entered) = entered {
            self.settings.leave_routine(entered, &routine.settings);
        }
        match values {
            Err(error) if routine.is_security_definer => Err(for_caller(error, &self.catalog(), &self.roles())),
            values => values,
        }
    }

    /// The role of this OID, to act as it.
    pub(super) fn user_of(&self, id: u32) -> Result<User, SqlError> {
        let user = self.catalog().role(id).map(|role| role.user());
        user.ok_or_else(|| SqlError::new(code::UNDEFINED_OBJECT, format!("role with OID {id} does not exist")))
    }

    /// What values are converted and named in: the catalog and the settings as they stand.
    fn names(&self) -> Context {
        Context { catalog: self.catalog(), session: self.view() }
    }

    async fn run_sql_routine(
        &mut self,
        body: &Body,
        call: &RoutineCall,
        args: Vec<Datum>,
    ) -> Result<KeptRows, SqlError> {
        let (frame, routine, mut values) = (frame_of_inputs(call, args), &call.routine, KeptRows::new(&self.memory));
        let gives_rows = call.result.base != PgType::Void;
        for place in 0..body.statements.len() {
            let wanted = match gives_rows && place + 1 == body.statements.len() {
                true if routine.returns_set => Wanted::All,
                true => Wanted::First(1),
                false => Wanted::Count,
            };
            let context =
                |error: SqlError| error.context(format!("SQL function \"{}\" statement {}", routine.name, place + 1));
            let is_volatile = routine.volatility == RoutineVolatility::Volatile;
            let mut answer = self.run_written(body, place, &frame, is_volatile, wanted).await.map_err(context)?;
            if wanted != Wanted::Count {
                let (fields, names) =
                    (answer.fields.take().ok_or_else(|| self.wrong_result(call, NO_ROWS))?, self.names());
                for row in answer.rows.into_iter().take(if routine.returns_set { usize::MAX } else { 1 }) {
                    values.push(vec![values::of_row(&names, row, &fields, &call.result).map_err(context)?])?;
                }
            }
        }
        if !gives_rows && !routine.returns_set {
            values.push(vec![values::void()])?;
        }
        Ok(values)
    }

    /// Refuses a routine whose body has a mistake that shows without running it.
    pub(super) async fn check_body(&mut self, routine: Arc<RoutineDescriptor>) -> Result<(), SqlError> {
        let body = Body::parse(routine.language, &routine.body, &self.memory)?;
        if let Some(program) = &body.program {
            let warnings = plpgsql::check_shadowing(program, &routine, &self.settings.base().settings)?;
            warnings.into_iter().for_each(|warning| self.warning(warning));
        }
        if routine.language == Language::Plpgsql || routine.types().any(|ty| ty.is_polymorphic()) {
            return Ok(());
        }
        let call = RoutineCall::new(self.running(Arc::from([])).functions(), routine, None)?;
        let (frame, mut last) = (frame_of_inputs(&call, Vec::new()), None);
        for place in 0..body.statements.len() {
            last = match self.plan_written(&body, place, &frame).await {
                // Whoever calls it may have the privileges.
                Err(error) if error.code == code::INSUFFICIENT_PRIVILEGE => return Ok(()),
                planned => Some(planned?),
            };
        }
        if call.result.base == PgType::Void {
            return Ok(());
        }
        let columns =
            last.as_ref().filter(|last| !matches!(last.plan, Plan::Utility)).and_then(|last| last.columns.as_ref());
        let names = self.names();
        let fields = values::fields_of(&names, columns.ok_or_else(|| self.wrong_result(&call, NO_ROWS))?)?;
        // A literal has become text by now.
        let fits = |from: PgType, to: PgType| {
            from == PgType::Text || cast_context(from, to).is_some_and(|least| least <= CastContext::Assignment)
        };
        let is_right = match values::fields_of_type(&names, &call.result) {
            _ if values::is_one_value(&names, &fields, &call.result) => {
                call.result.base.is_row() || fits(fields[0].ty.base, call.result.base)
            }
            Some(wanted) => {
                wanted.len() == fields.len()
                    && fields.iter().zip(wanted.iter()).all(|(own, wanted)| fits(own.ty.base, wanted.ty.base))
            }
            None => call.result.base.is_row(),
        };
        let given = fields.iter().map(|field| field.ty.base.to_string()).collect::<Vec<_>>().join(", ");
        if is_right { Ok(()) } else { Err(self.wrong_result(&call, &format!("Final statement returns {given}."))) }
    }

    fn wrong_result(&self, call: &RoutineCall, detail: &str) -> SqlError {
        let message = format!(
            "return type mismatch in function declared to return {}",
            self.names().routine_type_name(call.routine.result)
        );
        SqlError::new(code::INVALID_FUNCTION_DEFINITION, message).detail(detail)
    }
}

const NO_ROWS: &str = "Function's final statement must be SELECT or INSERT/UPDATE/DELETE RETURNING.";

/// The variables of a routine in SQL.
fn frame_of_inputs(call: &RoutineCall, args: Vec<Datum>) -> Frame {
    let inputs = call.routine.parameters.iter().zip(&call.types).filter(|(parameter, _)| parameter.mode.is_input());
    let (mut frame, mut args) = (Frame::new(NameConflict::UseColumn), args.into_iter());
    inputs.for_each(|(_, ty)| _ = frame.add(ty.clone(), args.next().unwrap_or_default()));
    frame.variables.names = VariableName::of_inputs(&call.routine);
    frame
}
