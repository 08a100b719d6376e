//! Calls of user-defined aggregates.
//!
//! Source: PostgreSQL 15 manual, 38.12 (user-defined aggregates).

use std::sync::Arc;

use sql_catalog::{AggregateMode, BuiltIn, ParameterMode, Privileges, RoutineDescriptor, RoutineType};
use sql_error::{SqlError, code};
use sql_functions::{AggregateFunction, Polymorphism, no_function};
use sql_types::{CastContext, Datum, PgType, Type};

use super::ExprBuilder;
use super::literal::string;
use super::operator::operand;
use super::overloads::types_of;
use super::overloads::{Argument, choose, given};
use crate::errors::{Result, fail};
use crate::tree::{Expr, FrameBound, Op, RoutineCall, UserAggregate};

/// The aggregate that a call resolves to.
pub(crate) struct ChosenAggregate {
    pub function: AggregateFunction,
    pub user: Option<Arc<UserAggregate>>,
    pub args: Vec<Expr>,
    /// The arguments before their casts, which ORDER BY may repeat. Those of a VARIADIC parameter are left out.
    pub written: Vec<Expr>,
}

impl ExprBuilder<'_> {
    /// A call of a user-defined aggregate. `frame_start` is that of a window function.
    pub(crate) fn user_aggregate(
        &mut self,
        routine: &Arc<RoutineDescriptor>,
        args: Vec<Argument>,
        frame_start: Option<FrameBound>,
    ) -> Result<ChosenAggregate> {
        let mut written = Vec::from_iter(args.iter().map(|(_, value)| value.clone()));
        let chosen = choose(&routine.name, vec![routine.clone()], &args, false, self.context)?;
        let chosen = chosen.ok_or_else(|| no_function(&routine.name, &given(&args)))?;

        let (call, polymorphism, args) = self.routine_inputs(chosen, args)?;
        if self.rights.is_checked {
            self.context
                .catalog
                .enabled_in(self.context.session)
                .require(call.routine.securable(), Privileges::EXECUTE)?;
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
