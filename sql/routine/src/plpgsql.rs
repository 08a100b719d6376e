//! The PL/pgSQL interpreter: entry, return and control flow.

mod assignment;
mod checks;
mod cursors;
mod errors;
mod parts;
mod rows;
mod transaction;

pub(crate) use checks::{check_return, check_shadowing};

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use sql_bind::tree::{RoutineCall, Supplier};
use sql_bind::{TransitionTable, name_parts};
use sql_catalog::{RoutineDescriptor, RoutineType, RoutineVolatility};
use sql_error::stack::level_async;
use sql_error::{SqlError, code};
use sql_execute::KeptRows;
use sql_execute::routines::TriggerCall;
use sql_parser::TypeSyntax;
use sql_parser::plpgsql::{Action, Block, CASE_OPERAND, Declaration, Iteration, Program, Sql, Step};
use sql_types::{Datum, Dimension, PgType, Type};

use crate::body::Body;
use crate::expression::Evaluator;
use crate::frame::Frame;
use crate::host::Host;
use crate::local::Invoke;
use crate::values::{convert, fields_of_type, void};

/// One call of a routine.
struct Interpreter<'a, H: Host> {
    host: &'a mut H,
    invoke: Invoke<H::Plan>,
    body: &'a Body<H::Plan>,
    program: &'a Program,
    /// None for DO.
    routine: Option<&'a RoutineDescriptor>,
    frame: Frame<'a>,
    evaluator: Evaluator<'a>,
    /// The catalog or the settings may have changed since the evaluator was made.
    is_stale: bool,
    /// The result type, or the element type of a set.
    result: Type,
    /// The variables of the output parameters.
    outputs: Vec<usize>,
    /// The variable FOUND.
    found: usize,
    /// ROW_COUNT.
    row_count: u64,
    returned: KeptRows,
    /// The errors being handled, innermost last.
    handled: Vec<SqlError>,
    /// The number of enclosing blocks whose handlers would catch an error.
    subtransactions: usize,
    /// The bound cursors, by their variables.
    cursors: BTreeMap<usize, cursors::DeclaredCursor<'a>>,
    /// The current step. While an error propagates, the step that raised it.
    at: Option<&'a Step>,
}

/// Where control goes after a step.
#[derive(PartialEq)]
enum Flow<'a> {
    Next,
    /// EXIT or CONTINUE, with its label.
    Leave(bool, Option<&'a String>),
    Return,
}

/// Executes a DO block.
pub(crate) async fn run_inline<H: Host>(
    host: &mut H,
    invoke: Invoke<H::Plan>,
    body: &Body<H::Plan>,
) -> Result<(), SqlError> {
    Interpreter::new(host, invoke, body, None, PgType::Void.into())?.run().await.map(drop)
}

/// Executes a function or a procedure.
pub(crate) async fn run_routine<H: Host>(
    host: &mut H,
    invoke: Invoke<H::Plan>,
    body: &Body<H::Plan>,
    call: &RoutineCall,
    args: Vec<Datum>,
) -> Result<KeptRows, SqlError> {
    let routine = &*call.routine;
    let mut args = args.into_iter();
    let mut interpreter = Interpreter::new(host, invoke, body, Some(routine), call.result.clone())?;
    for (number, (parameter, ty)) in (1..).zip(routine.parameters.iter().zip(&call.types)) {
        let value = if parameter.mode.is_input() { args.next().unwrap_or_default() } else { Datum::Null };
        let variable = interpreter.frame.declare(Some(&routine.name), &parameter.name, ty.clone(), value);
        interpreter.frame.number(variable, number);
        interpreter.outputs.extend(parameter.mode.is_output().then_some(variable));
    }

    if routine.result.pg_type().is_polymorphic() && interpreter.outputs.is_empty() {
        interpreter.frame.declare(None, "$0", call.result.clone(), Datum::Null);
    }
    interpreter.run().await
}

/// Executes a trigger function.
pub(crate) async fn run_trigger<H: Host>(
    host: &mut H,
    invoke: Invoke<H::Plan>,
    body: &Body<H::Plan>,
    routine: &RoutineDescriptor,
    call: TriggerCall,
) -> Result<KeptRows, SqlError> {
    let catalog = host.context().catalog;
    let table = &call.table;
    let row = catalog.type_of(RoutineType::Row(table.id))?;
    let trigger = &table.triggers[call.place];
    let schema = catalog.schema_by_id(table.schema_id).map_or("", |schema| &schema.name);
    // Only the result of a BEFORE ROW trigger is used.
    let result = if trigger.is_before && trigger.is_for_each_row { row.clone() } else { PgType::Record.into() };
    let arguments = trigger.arguments.iter().map(|text| Datum::from(&**text)).collect::<Vec<_>>();
    let variables: [(&str, Type, Datum); 10] = [
        ("tg_name", PgType::Name.into(), Datum::from(&*trigger.name)),
        ("tg_when", PgType::Text.into(), trigger.timing().into()),
        ("tg_level", PgType::Text.into(), trigger.level().into()),
        ("tg_op", PgType::Text.into(), call.event.word().into()),
        ("tg_relid", PgType::Oid.into(), Datum::Oid(table.id)),
        ("tg_relname", PgType::Name.into(), Datum::from(&*table.name)),
        ("tg_table_name", PgType::Name.into(), Datum::from(&*table.name)),
        ("tg_table_schema", PgType::Name.into(), schema.into()),
        ("tg_nargs", PgType::Int4.into(), Datum::Int4(arguments.len() as i32)),
        ("tg_argv", PgType::TextArray.into(), trigger_arguments(arguments)?),
    ];

    let mut interpreter = Interpreter::new(host, invoke, body, Some(routine), result)?;
    for (name, source) in [(&trigger.old_table, Supplier::OldRows), (&trigger.new_table, Supplier::NewRows)] {
        let declare = |name| TransitionTable { name, source, fields: row.fields.clone().unwrap_or_default() };
        interpreter.frame.transition_tables.extend(name.clone().map(declare));
    }
    for (name, value) in [("new", call.new), ("old", call.old)] {
        let variable = interpreter.frame.declare(Some(&routine.name), name, row.clone(), value);
        if let Some(fields) = &call.hidden {
            interpreter.frame.declare_hidden(variable, fields.clone());
        }
    }
    for (name, ty, value) in variables {
        interpreter.frame.declare(Some(&routine.name), name, ty, value);
    }
    interpreter.run().await
}

/// Executes the function of an event trigger.
pub(crate) async fn run_event_trigger<H: Host>(
    host: &mut H,
    invoke: Invoke<H::Plan>,
    body: &Body<H::Plan>,
    routine: &RoutineDescriptor,
    event: &sql_context::TriggerEvent,
) -> Result<KeptRows, SqlError> {
    let mut interpreter = Interpreter::new(host, invoke, body, Some(routine), PgType::Void.into())?;
    for (name, value) in [("tg_event", event.name), ("tg_tag", &*event.tag)] {
        interpreter.frame.declare(Some(&routine.name), name, PgType::Text, value.into());
    }
    interpreter.run().await
}

/// Builds TG_ARGV, whose lower bound is zero.
fn trigger_arguments(texts: Vec<Datum>) -> Result<Datum, SqlError> {
    if texts.is_empty() {
        return Ok(Datum::Null);
    }

    let dimension = Dimension { lower: 0, length: texts.len() as i32 };
    Datum::shaped_array(PgType::Text, texts, &[dimension])
}

impl<'a, H: Host> Interpreter<'a, H> {
    fn new(
        host: &'a mut H,
        invoke: Invoke<H::Plan>,
        body: &'a Body<H::Plan>,
        routine: Option<&'a RoutineDescriptor>,
        result: Type,
    ) -> Result<Self, SqlError> {
        let program = body.program.as_ref().ok_or_else(|| SqlError::internal("a body is not in PL/pgSQL"))?;
        let mut frame = Frame::new(checks::name_conflict(program, &host.state().session.settings));
        frame.routine_id = routine.map(|routine| routine.id);
        let returned = KeptRows::new(host.state().memory);
        let found = frame.declare(routine.map(|routine| &*routine.name), "found", PgType::Bool, Datum::Bool(false));

        host.follow_catalog()?;
        Ok(Interpreter {
            evaluator: body.evaluator(host.context(), host.state().settings_version),
            is_stale: false,
            invoke,
            host,
            body,
            program,
            routine,
            frame,
            result,
            outputs: Vec::new(),
            found,
            row_count: 0,
            returned,
            handled: Vec::new(),
            subtransactions: 0,
            cursors: BTreeMap::new(),
            at: None,
        })
    }

    /// Brings the evaluator up to date.
    #[inline]
    fn refresh(&mut self) -> Result<(), SqlError> {
        if self.is_stale {
            self.host.follow_catalog()?;
            self.evaluator = self.body.evaluator(self.host.context(), self.host.state().settings_version);
            self.is_stale = false;
        }
        Ok(())
    }

    fn is_volatile(&self) -> bool {
        self.routine.is_none_or(|routine| routine.volatility == RoutineVolatility::Volatile)
    }

    fn returns_set(&self) -> bool {
        self.routine.is_some_and(|routine| routine.returns_set)
    }

    async fn run(mut self) -> Result<KeptRows, SqlError> {
        let ended = self.block(&self.program.block).await;
        match ended.and_then(|flow| self.finish(flow == Flow::Return)) {
            Ok(()) => Ok(self.returned),
            Err(error) => Err(error.context(self.error_context())),
        }
    }

    fn finish(&mut self, has_returned: bool) -> Result<(), SqlError> {
        self.at = None;
        if self.returns_set() || !self.returned.rows().is_empty() {
            return Ok(());
        }

        let value = match self.result.base {
            _ if !self.outputs.is_empty() => self.value_of_outputs()?,
            PgType::Void => void(),
            _ if has_returned => return Err(SqlError::syntax("missing expression at or near \";\"")),
            _ => {
                return Err(SqlError::new(
                    code::FUNCTION_EXECUTED_NO_RETURN_STATEMENT,
                    "control reached end of function without RETURN",
                ));
            }
        };
        self.returned.push(vec![value])
    }

    fn value_of_outputs(&self) -> Result<Datum, SqlError> {
        let mut values: Vec<Datum> = self.outputs.iter().map(|variable| self.frame.value(*variable).clone()).collect();
        match &self.result.fields {
            Some(fields) if values.len() > 1 || self.routine.is_some_and(|routine| routine.is_procedure) => {
                Datum::record(fields.clone(), values)
            }
            _ => Ok(values.swap_remove(0)),
        }
    }

    /// The current position, for the CONTEXT of an error.
    fn error_context(&self) -> String {
        let name = self
            .routine
            .map_or_else(|| "inline_code_block".to_owned(), |routine| self.host.context().routine_signature(routine));
        let step = self.at.map(|step| format!(" line {} at {}", step.line, step.action.name()));
        format!("PL/pgSQL function {name}{}", step.unwrap_or_default())
    }

    async fn block(&mut self, block: &'a Block) -> Result<Flow<'a>, SqlError> {
        let extent = self.frame.extent();
        for (name, declaration) in &block.declarations {
            self.declare(block.label.as_deref(), name, declaration).await?;
        }

        let flow = if block.handlers.is_empty() {
            self.steps(&block.steps).await?
        } else {
            Box::pin(self.run_with_handlers(block)).await?
        };

        self.frame.truncate(extent);
        Ok(if block.label.is_some() && flow == Flow::Leave(true, block.label.as_ref()) { Flow::Next } else { flow })
    }

    async fn declare(
        &mut self,
        label: Option<&'a str>,
        name: &'a str,
        declaration: &'a Declaration,
    ) -> Result<(), SqlError> {
        let (ty, is_constant, is_not_null, default) = match declaration {
            Declaration::Variable { ty, is_array, collation, is_constant, is_not_null, default } => {
                let mut ty = self.declared_type(ty)?;
                if *is_array {
                    ty = crate::values::array_of(&self.context(), ty, name)?;
                }
                if let Some(name) = collation {
                    let context = self.host.context();
                    ty.collation = sql_bind::find_collation(&context.catalog, &context.session, name, ty.base)?;
                } else if ty.base.is_collatable() {
                    // The parameters follow FOUND, and have the collation of the call.
                    let parameters = self.routine.map_or(0, |routine| routine.parameters.len());
                    ty.collation = self.frame.collation_of_first(self.found + 1 + parameters).unwrap_or(ty.collation);
                }
                (ty, *is_constant, *is_not_null, *default)
            }
            Declaration::Cursor(cursor) => return self.declare_cursor(label, name, cursor),
            Declaration::Alias(other) => {
                let known = self.frame.resolve(std::slice::from_ref(other)).ok().map(|(variable, _)| variable);
                let missing = || SqlError::new(code::UNDEFINED_OBJECT, format!("variable \"{other}\" does not exist"));
                self.frame.name(known.ok_or_else(missing)?, label, name);
                return Ok(());
            }
        };
        if ty.base.has_no_values() {
            return Err(SqlError::new(
                code::FEATURE_NOT_SUPPORTED,
                format!("variable \"{name}\" has pseudo-type {}", ty.base),
            ));
        }

        let first = match default {
            Some(default) => self.value(default).await?,
            None => (Datum::Null, PgType::Unknown.into()),
        };
        let first = self.checked(first, &ty).await?;

        let variable = self.frame.declare(label, name, ty, Datum::Null);
        self.frame.restrict(variable, false, is_not_null);
        self.assign(&self.frame.whole(variable), first)?;
        self.frame.restrict(variable, is_constant, is_not_null);
        Ok(())
    }

    fn declared_type(&mut self, syntax: &'a TypeSyntax) -> Result<Type, SqlError> {
        self.refresh()?;
        if let TypeSyntax::TypeOf(name) = syntax
            && let Ok(place) = self.place(&name_parts(name)?)
        {
            return Ok(place.ty);
        }
        self.evaluator.declared_type(syntax)
    }

    /// Executes a list of steps. Only those that may wait cost a future.
    async fn steps(&mut self, steps: &'a [Step]) -> Result<Flow<'a>, SqlError> {
        for step in steps {
            if self.run_integer_steps(std::slice::from_ref(step)) == 1 {
                continue;
            }

            let outer_step = self.at.replace(step);
            let flow = match self.step_now(&step.action)? {
                Some(flow) => flow,
                None => level_async(self.boxed_step(&step.action)).await?,
            };
            self.at = outer_step;
            if !matches!(flow, Flow::Next) {
                return Ok(flow);
            }
        }
        Ok(Flow::Next)
    }

    /// Executes a step that needs only one simple expression. Otherwise returns `None`, having done nothing.
    fn step_now(&mut self, action: &'a Action) -> Result<Option<Flow<'a>>, SqlError> {
        Ok(match action {
            Action::Assign { target, path, value } if path.is_empty() => {
                self.assign_now(target, *value)?.then_some(Flow::Next)
            }
            Action::Leave { is_exit, label, condition } => self
                .is_true_now(*condition)?
                .map(|holds| if holds { Flow::Leave(*is_exit, label.as_ref()) } else { Flow::Next }),
            _ => None,
        })
    }

    fn boxed_step<'s>(&'s mut self, action: &'a Action) -> BoxFuture<'s, Result<Flow<'a>, SqlError>> {
        Box::pin(self.step(action))
    }

    async fn step(&mut self, action: &'a Action) -> Result<Flow<'a>, SqlError> {
        match action {
            Action::Block(block) => return Box::pin(self.block(block)).await,
            Action::Choose { operand, branches, otherwise } => {
                return self.choose(*operand, branches, otherwise.as_deref()).await;
            }
            Action::Loop { label, iteration, steps } => {
                let extent = self.frame.extent();
                let flow = Box::pin(self.repeat(label.as_ref(), iteration, steps)).await?;
                self.frame.truncate(extent);
                return Ok(flow);
            }
            Action::Leave { is_exit, label, condition } => {
                return Ok(if self.is_true(*condition).await? {
                    Flow::Leave(*is_exit, label.as_ref())
                } else {
                    Flow::Next
                });
            }
            Action::Return(None) => return Ok(Flow::Return),
            Action::Return(Some(value)) => return self.return_value(Some(*value), false).await.map(|()| Flow::Return),
            Action::ReturnNext(value) => self.return_value(*value, true).await?,
            Action::ReturnQuery(source) => Box::pin(self.return_query(source)).await?,
            Action::Assign { target, path, value } => self.assignment(target, path, *value).await?,
            Action::Perform(query) => Box::pin(self.perform(*query)).await?,
            Action::Run { source, into, is_strict } => Box::pin(self.run_sql(source, into, *is_strict)).await?,
            Action::Raise(raise) => Box::pin(self.raise(raise)).await?,
            Action::Assert { condition, message } => Box::pin(self.assert(*condition, *message)).await?,
            Action::Diagnostics { is_stacked, items } => self.diagnostics(*is_stacked, items)?,
            Action::Cursor(cursor, action) => Box::pin(self.cursor_action(cursor, action)).await?,
            Action::EndTransaction { commits, chains } => Box::pin(self.end_transaction(*commits, *chains)).await?,
            Action::Nothing => {}
        }
        Ok(Flow::Next)
    }

    /// RETURN with a value, or RETURN NEXT.
    async fn return_value(&mut self, value: Option<Sql>, is_next: bool) -> Result<(), SqlError> {
        let refuse = |message: &str| Err(SqlError::new(code::DATATYPE_MISMATCH, message));
        let value = match value {
            _ if is_next && !self.returns_set() => return refuse("cannot use RETURN NEXT in a non-SETOF function"),
            _ if !is_next && self.returns_set() => {
                return refuse("RETURN cannot have a parameter in function returning set");
            }
            Some(_) if !self.outputs.is_empty() => {
                return refuse("RETURN cannot have a parameter in function with OUT parameters");
            }
            Some(_) if self.result.base == PgType::Void => {
                return refuse("RETURN cannot have a parameter in function returning void");
            }
            None if self.outputs.is_empty() => return Err(SqlError::syntax("RETURN NEXT must have a parameter")),
            None => self.value_of_outputs()?,
            Some(value) => {
                let value = self.value(value).await?;
                let (value, ty) = self.checked(value, &self.result.clone()).await?;
                let context = self.context();
                if fields_of_type(&context, &self.result).is_some() && !matches!(value, Datum::Null | Datum::Record(_))
                {
                    return refuse("cannot return non-composite value from function returning composite type");
                }
                convert(&context, value, &ty, &self.result)?
            }
        };
        self.returned.push(vec![value])
    }

    async fn choose(
        &mut self,
        operand: Option<Sql>,
        branches: &'a [(Sql, Vec<Step>)],
        mut chosen: Option<&'a [Step]>,
    ) -> Result<Flow<'a>, SqlError> {
        let extent = self.frame.extent();
        if let Some(operand) = operand {
            let (value, ty) = self.value(operand).await?;
            self.frame.declare(None, CASE_OPERAND, ty, value);
        }

        for (condition, steps) in branches {
            if self.is_true(Some(*condition)).await? {
                chosen = Some(steps);
                break;
            }
        }

        self.frame.truncate(extent);
        let missing =
            || SqlError::new(code::CASE_NOT_FOUND, "case not found").hint("CASE statement is missing ELSE part.");
        self.steps(chosen.ok_or_else(missing)?).await
    }

    async fn repeat(
        &mut self,
        label: Option<&'a String>,
        iteration: &'a Iteration,
        steps: &'a [Step],
    ) -> Result<Flow<'a>, SqlError> {
        let mut state = self.start_loop(label, iteration).await?;
        let mut has_run = false;
        let flow = loop {
            if !(self.continues_now(&mut state) || self.next_iteration(&mut state).await?) {
                break Flow::Next;
            }
            has_run = true;
            if self.host.call_stack().is_time_to_yield() {
                tokio::task::yield_now().await;
                sql_context::cpu::pause().await;
                self.is_stale = true;
            }

            let rest = &steps[self.run_integer_steps(steps)..];
            if rest.is_empty() {
                continue;
            }
            match self.steps(rest).await? {
                Flow::Leave(is_exit, target) if target.is_none() || target == label => {
                    if is_exit {
                        break Flow::Next;
                    }
                }
                Flow::Next => {}
                outer => break outer,
            }
        };
        if let rows::LoopState::Cursor(_, cursor) = state {
            Box::pin(self.end_cursor_loop(cursor)).await?;
        }
        if !matches!(iteration, Iteration::While(_)) {
            self.frame.set(self.found, Datum::Bool(has_run));
        }
        Ok(flow)
    }
}
