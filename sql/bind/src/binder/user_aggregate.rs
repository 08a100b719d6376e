//! Calls of user-defined aggregates.
//!
//! Source: PostgreSQL 15 manual, 38.12 (user-defined aggregates).

use std::sync::Arc;

use sql_catalog::{AggregateMode, BuiltIn, ParameterMode, Privileges, RoutineDescriptor, RoutineType};
use sql_error::{SqlError, code};
use sql_functions::{AggregateFunction, Polymorphism, is_aggregate};
use sql_types::{CastContext, Datum, PgType, Type};
use sqlparser::ast;

use super::call::{CallSyntax, is_built_in, types_of};
use super::literal::string;
use super::operator::operand;
use super::precedence::has_built_in_name;
use super::routine::{Argument, choose, given};
use super::{Binder, Result, fail, name_parts, refuse_any};
use crate::tree::{Expr, FrameBound, Op, RoutineCall, UserAggregate};

/// The aggregate that a call resolves to.
pub(super) struct ChosenAggregate {
    pub function: AggregateFunction,
    pub user: Option<Arc<UserAggregate>>,
    pub args: Vec<Expr>,
    /// The arguments before their casts, which ORDER BY may repeat. Those of a VARIADIC parameter are left out.
    pub written: Vec<Expr>,
}

impl Binder<'_> {
    /// The user-defined aggregates that a call may mean.
    pub(super) fn user_aggregates(
        &mut self,
        name: &ast::ObjectName,
        call: &CallSyntax<'_>,
    ) -> Result<Vec<Arc<RoutineDescriptor>>> {
        let is_one = |routine: &Arc<RoutineDescriptor>| routine.aggregate.is_some();
        if self.pinned.is_some() {
            return Ok(self.pinned_routine(name)?.into_iter().filter(is_one).collect());
        }

        let parts = name_parts(name)?;
        if !parts.last().is_some_and(|own| self.context.catalog.has_routine_named(own)) {
            return Ok(Vec::new());
        }
        let mut found = self.routines_of(&parts)?;
        if found.iter().any(|routine| is_one(routine) && !self.name_rules().may_replace_built_in(routine.id))
            && (found.len() > 1 || has_built_in_name(&call.name))
        {
            let args = self.trial_arguments(call.args)?;
            self.remove_yielding(&parts, &mut found, &args);
        }

        // If plain functions share the name, the arguments decide.
        let has_built_in = is_built_in(&call.name) && !is_aggregate(&call.name);
        if found.iter().any(is_one) && (has_built_in || !found.iter().all(is_one)) {
            let args = self.trial_arguments(call.args)?;
            found = Vec::from_iter(
                choose(&call.name, found, &args, has_built_in, self.context)?.map(|(routine, _)| routine),
            );
        }
        found.retain(is_one);
        Ok(found)
    }

    /// Binds arguments only for their types, and forgets the calls among them that operators would compute.
    pub(super) fn trial_arguments(&mut self, args: &[ast::FunctionArg]) -> Result<Vec<Argument>> {
        sql_context::interrupt::check()?;
        let first_new = self.columns.len();
        let args = self.named_arguments(args);

        for scope in &mut self.scopes {
            scope.aggregates.retain(|(id, _)| *id < first_new);
            scope.windows.retain(|(id, _)| *id < first_new);
            scope.set_functions.retain(|(id, _)| *id < first_new);
        }
        args
    }

    /// Chooses among the user-defined and the built-in aggregates. `frame_start` is that of a window function.
    pub(super) fn choose_aggregate(
        &mut self,
        syntax: &CallSyntax<'_>,
        frame_start: Option<FrameBound>,
    ) -> Result<ChosenAggregate> {
        let is_named = |arg: &ast::FunctionArg| matches!(arg, ast::FunctionArg::Named { .. });
        refuse_any(&[(syntax.args.iter().any(is_named), "an argument of an aggregate by name")])?;
        let args = self.named_arguments(syntax.args)?;
        let mut written = Vec::from_iter(args.iter().map(|(_, value)| value.clone()));

        let built_in = AggregateFunction::resolve(&syntax.name, &types_of(&written));
        let has_built_in = built_in.as_ref().is_ok_and(|function| !function.is_ordered_set());
        let chosen = choose(&syntax.name, syntax.user_aggregates.clone(), &args, false, self.context);
        let chosen = match has_built_in {
            true => chosen.ok().flatten().filter(|(routine, _)| self.beats_built_in(routine, &given(&args))),
            false => chosen?,
        };
        let Some(chosen) = chosen else {
            return Ok(ChosenAggregate { function: built_in?, user: None, args: written.clone(), written });
        };

        self.require_open_schema(chosen.0.id)?;
        let (call, polymorphism, args) = self.routine_inputs(chosen, args)?;
        if self.rights.is_checked {
            self.context
                .catalog
                .enabled_in(self.context.session)
                .require(call.routine.securable(), Privileges::EXECUTE)?;
        }
        if let Some(source) = syntax.source {
            self.record_routine(source, call.routine.id);
        }
        written.truncate(call.routine.inputs().filter(|input| input.mode != ParameterMode::Variadic).count());

        let mode = mode_for(&call.routine, frame_start, &args)?;
        let user = self.bind_mode(&call, mode, &polymorphism, &types_of(&args))?;
        let function = AggregateFunction::user_defined(types_of(&args), user.result.ty.clone());
        Ok(ChosenAggregate { function, user: Some(Arc::new(user)), args, written })
    }

    /// An aggregate's `INITCOND` as a value of its state type.
    pub fn initial_state(&mut self, text: Option<&str>, ty: &Type) -> Result<Expr> {
        match text {
            Some(text) => self.cast(string(text), ty, CastContext::Explicit),
            None => Ok(Expr::constant(Datum::Null, ty.clone())),
        }
    }

    /// Calls a support function. The aggregate's owner needs EXECUTE on it. Without `strict_privileges`, the current
    /// user's privilege will also do.
    fn aggregate_step(&mut self, aggregate: &RoutineDescriptor, function: u32, values: Vec<Expr>) -> Result<Expr> {
        if !self.rights.is_checked {
            return self.support_call(function, values);
        }

        let catalog = self.context.catalog;
        let owner = catalog.enabled_roles(aggregate.owner, self.context.session.database_id);
        let permission = match catalog.routine(function) {
            Some(routine) => owner.require(routine.securable(), Privileges::EXECUTE),
            None => catalog.require_on_built_in(&owner, &BuiltIn::Function(function), Privileges::EXECUTE),
        };
        if permission.is_err() && !self.context.session.settings.has_strict_privileges() {
            return self.support_call(function, values);
        }
        permission?;

        let checked_functions = self.rights.checks_functions;
        self.rights.checks_functions &= catalog.routine(function).is_some();
        let step = self.support_call(function, values);
        self.rights.checks_functions = checked_functions;

        let mut step = step?;
        if let Op::Routine(call) = &mut step.op
            && call.routine.id == function
        {
            Arc::make_mut(call).is_authorized = true;
        }
        Ok(step)
    }

    fn bind_mode(
        &mut self,
        call: &RoutineCall,
        mode: &AggregateMode,
        polymorphism: &Polymorphism,
        args: &[Type],
    ) -> Result<UserAggregate> {
        let state_type = match mode.state.is_polymorphic() {
            true => polymorphism.resolve(mode.state)?,
            false => self.context.catalog.type_of(RoutineType::of(mode.state))?,
        };
        let state_type = state_type.collated_like(args);
        let state = operand(0, &state_type);

        // The function may have become strict since the aggregate was created.
        let is_strict = self.function_entry(mode.transition)?.is_strict;
        let is_state = |first: &Type| {
            first.base == state_type.base || (first.base, state_type.base) == (PgType::Varchar, PgType::Text)
        };
        if is_strict && mode.initial.is_none() && !args.first().is_some_and(is_state) {
            let message =
                format!("aggregate {} needs to have compatible input type and transition type", call.routine.name);
            return fail(code::INVALID_FUNCTION_DEFINITION, message);
        }

        let operands =
            Vec::from_iter(std::iter::once(state.clone()).chain((1..).zip(args).map(|(at, ty)| operand(at, ty))));
        let mut step = |function: u32| {
            let next = self.aggregate_step(&call.routine, function, operands.clone())?;
            self.coerce(next, state_type.base)
        };
        let transition = step(mode.transition)?;
        let inverse = mode.inverse.map(step).transpose()?;

        let extra = args.iter().filter(|_| mode.final_extra).map(|ty| Expr::constant(Datum::Null, ty.clone()));
        let result = match mode.final_function {
            Some(function) => {
                self.aggregate_step(&call.routine, function, std::iter::once(state).chain(extra).collect())?
            }
            None => state,
        };
        Ok(UserAggregate {
            name: call.routine.name.clone(),
            initial: self.initial_state(mode.initial.as_deref(), &state_type)?,
            transition,
            inverse,
            result: self.coerce(result, call.result.base)?,
            is_strict,
        })
    }
}

fn mode_for<'r>(
    routine: &'r RoutineDescriptor,
    frame_start: Option<FrameBound>,
    args: &[Expr],
) -> Result<&'r AggregateMode> {
    let aggregate =
        routine.aggregate.as_ref().ok_or_else(|| SqlError::internal("a function is bound as an aggregate"))?;
    let Some(start) = frame_start else { return Ok(&aggregate.plain) };

    let prefers_moving = start != FrameBound::First && !args.iter().any(Expr::is_volatile);
    let mut usable = aggregate.modes().filter(|mode| mode.final_modify == 'r');
    match if prefers_moving { usable.last() } else { usable.next() } {
        Some(mode) => Ok(mode),
        None => fail(
            code::FEATURE_NOT_SUPPORTED,
            format!("aggregate function {} does not support use as a window function", routine.name),
        ),
    }
}
