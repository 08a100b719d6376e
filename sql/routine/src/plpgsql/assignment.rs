//! Evaluating expressions and assigning variables.
//!
//! The methods that end in `_now` handle simple expressions that call no routines, and do nothing for others.

use std::borrow::Cow;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::Expr;
use sql_catalog::pg_catalog::Context;
use sql_error::SqlError;
use sql_parser::plpgsql::{Access, Action, Sql, Step, Target};
use sql_types::{Datum, PgType, Type};

use super::Interpreter;
use crate::expression::SimpleExpr;
use crate::frame::Place;
use crate::host::Host;
use crate::values::{convert, evaluate, fields_of_type, has_routine_checks};
use crate::{domains, local, user_casts};

/// Whether a conversion may call routines, and so must go through [`Interpreter::checked`].
#[inline]
fn may_call_routines(context: &Context, from: &Type, to: &Type) -> bool {
    to.domain.is_some()
        || (from.base == PgType::Record && (to.base != from.base || to.fields.is_some()))
        || user_casts::calls_function(context, from.base, to.base)
}

fn is_immediate<H: Host>(simple: &SimpleExpr) -> bool {
    !(simple.calls_routines() || (H::IS_TENTATIVE && simple.draws_random))
}

impl<H: Host> Interpreter<'_, H> {
    /// The catalog and settings in which the last value was computed.
    pub(super) fn context(&self) -> Cow<'_, Context> {
        if self.is_stale { Cow::Owned(self.host.context()) } else { Cow::Borrowed(&self.evaluator.context) }
    }

    /// Executes the leading steps that only compute integers and cannot fail. Returns how many there were.
    #[inline]
    pub(super) fn run_integer_steps(&mut self, steps: &[Step]) -> usize {
        if self.is_stale {
            0
        } else {
            steps.iter().take_while(|step| self.integer_step(&step.action) == Some(true)).count()
        }
    }

    /// Has no effect unless it returns true.
    fn integer_step(&mut self, action: &Action) -> Option<bool> {
        match action {
            Action::Assign { target, path, value } if path.is_empty() => {
                let (variable, _) = *self.body.targets[*value].get().filter(|(_, parts)| *parts == target.len())?;
                let value = self.evaluator.bound(*value, &self.frame)?.try_integer(&[], self.frame.values())?;
                Some(self.frame.set_integer(variable, value))
            }
            Action::Leave { condition: Some(condition), .. } => Some(!self.integer_condition(*condition)?),
            Action::Choose { operand: None, branches, otherwise } => {
                let mut chosen = otherwise.as_ref();
                for (condition, steps) in branches {
                    if self.integer_condition(*condition)? {
                        chosen = Some(steps);
                        break;
                    }
                }
                match chosen?.as_slice() {
                    [] => Some(true),
                    [only] if matches!(only.action, Action::Assign { .. }) => self.integer_step(&only.action),
                    _ => None,
                }
            }
            _ => None,
        }
    }

    #[inline]
    pub(super) fn integer_condition(&self, condition: Sql) -> Option<bool> {
        self.evaluator
            .bound(condition, &self.frame)
            .filter(|_| !self.is_stale)?
            .try_comparison(&[], self.frame.values())
    }

    fn value_now(&mut self, sql: Sql) -> Result<Option<(Datum, Type)>, SqlError> {
        self.refresh()?;
        match self.evaluator.simple(sql, &self.frame) {
            Some((simple, context)) if is_immediate::<H>(simple) => {
                Ok(Some((simple.eval(context, &self.frame)?, simple.ty.clone())))
            }
            _ => Ok(None),
        }
    }

    /// The value of an expression, and its type.
    pub(super) async fn value(&mut self, sql: Sql) -> Result<(Datum, Type), SqlError> {
        match self.value_now(sql)? {
            Some(value) => Ok(value),
            None => Box::pin(self.value_with_calls(sql)).await,
        }
    }

    async fn value_with_calls(&mut self, sql: Sql) -> Result<(Datum, Type), SqlError> {
        if let Some((simple, context)) = self.evaluator.simple(sql, &self.frame)
            && let Some(value) =
                local::evaluate(self.host, self.invoke, (simple, &simple.expr), context, &self.frame).await?
        {
            return Ok((value, simple.ty.clone()));
        }
        self.value_of_query(sql).await
    }

    /// The value of an expression, converted to a type.
    pub(super) async fn value_as(&mut self, sql: Sql, to: PgType) -> Result<Datum, SqlError> {
        let to = Type::from(to);
        let value = self.value(sql).await?;
        let (value, ty) = self.checked(value, &to).await?;
        convert(&self.context(), value, &ty, &to)
    }

    pub(super) fn is_true_now(&mut self, condition: Option<Sql>) -> Result<Option<bool>, SqlError> {
        let Some(condition) = condition else { return Ok(Some(true)) };
        self.refresh()?;
        match self.evaluator.simple(condition, &self.frame) {
            Some((simple, context)) if is_immediate::<H>(simple) && simple.ty.base == PgType::Bool => {
                Ok(Some(matches!(simple.eval(context, &self.frame)?, Datum::Bool(true))))
            }
            _ => Ok(None),
        }
    }

    /// Evaluates a condition. A missing condition is true.
    pub(super) async fn is_true(&mut self, condition: Option<Sql>) -> Result<bool, SqlError> {
        match (self.is_true_now(condition)?, condition) {
            (None, Some(condition)) => Ok(self.value_as(condition, PgType::Bool).await? == Datum::Bool(true)),
            (holds, _) => Ok(holds == Some(true)),
        }
    }

    pub(super) fn place(&self, target: &Target) -> Result<Place, SqlError> {
        self.frame.find(&self.context(), target)
    }

    /// The target of the assignment of `value`. Its variable is looked up once.
    #[inline]
    fn target(&self, target: &Target, value: Sql) -> Result<Place, SqlError> {
        let cached = &self.body.targets[value];
        let resolved = match cached.get() {
            Some(resolved) => *resolved,
            None => self.frame.resolve(target).inspect(|resolved| _ = cached.set(*resolved))?,
        };
        self.frame.place(&self.context(), target, resolved)
    }

    pub(super) fn assign(&mut self, place: &Place, (value, ty): (Datum, Type)) -> Result<(), SqlError> {
        let context = if self.is_stale { &self.host.context() } else { &self.evaluator.context };
        self.frame.assign(context, self.host.state().memory, place, (value, &ty))
    }

    /// Does the parts of a conversion in advance that call routines: user-defined casts, and the constraints of domains.
    pub(super) async fn checked(
        &mut self,
        (mut value, ty): (Datum, Type),
        to: &Type,
    ) -> Result<(Datum, Type), SqlError> {
        let is_same = ty.base == to.base && to.domain.is_none() && to.base != PgType::Record;
        if is_same || !may_call_routines(&self.context(), &ty, to) {
            return Ok((value, ty));
        }

        if ty.base == PgType::Record
            && let Datum::Record(row) = &mut value
        {
            let expected = fields_of_type(&self.context(), to).unwrap_or_default();
            for (at, wanted) in expected.iter().enumerate().take(row.fields.len()) {
                if wanted.ty.domain.is_some() || wanted.ty.base != row.fields[at].ty.base {
                    let given = (std::mem::take(&mut row.values[at]), row.fields[at].ty.clone());
                    let (field, field_type) = Box::pin(self.checked_whole(given, &wanted.ty)).await?;
                    row.values[at] = field;
                    Arc::make_mut(&mut row.fields)[at].ty = field_type;
                }
            }
        }
        Box::pin(self.checked_whole((value, ty), to)).await
    }

    /// As [`Interpreter::checked`], but not for the fields of a row.
    async fn checked_whole(
        &mut self,
        (mut value, mut ty): (Datum, Type),
        to: &Type,
    ) -> Result<(Datum, Type), SqlError> {
        if user_casts::calls_function(&self.context(), ty.base, to.base) {
            self.is_stale = true;
            let is_volatile = self.is_volatile();
            value = Box::pin(user_casts::cast(self.host, (value, ty), to.base, is_volatile)).await?;
            ty = to.base.into();
        }

        if to.domain.is_none() || !has_routine_checks(&self.context(), to) {
            return Ok((value, ty));
        }
        self.is_stale = true;
        Ok((Box::pin(domains::cast(self.host, value, &ty, to)).await?, to.clone()))
    }

    /// Assigns a value whose conversion may call routines.
    pub(super) async fn assign_checked(&mut self, place: &Place, value: (Datum, Type)) -> Result<(), SqlError> {
        let value = self.checked(value, &place.ty).await?;
        self.assign(place, value)
    }

    /// Returns whether it has assigned.
    pub(super) fn assign_now(&mut self, target: &Target, value: Sql) -> Result<bool, SqlError> {
        self.refresh()?;
        let place = self.target(target, value)?;
        match self.evaluator.simple(value, &self.frame) {
            Some((simple, context)) if may_call_routines(context, &simple.ty, &place.ty) => Ok(false),
            Some((simple, context)) if is_immediate::<H>(simple) && simple.appended_to(place.variable).is_none() => {
                let value = simple.eval(context, &self.frame)?;
                self.frame.assign(context, self.host.state().memory, &place, (value, &simple.ty)).map(|()| true)
            }
            _ => Ok(false),
        }
    }

    pub(super) async fn assignment(&mut self, target: &Target, path: &[Access], sql: Sql) -> Result<(), SqlError> {
        if path.is_empty() && Box::pin(self.append_in_place(target, sql)).await? {
            return Ok(());
        }

        let value = self.value(sql).await?;
        let place = self.target(target, sql)?;
        if path.is_empty() {
            return self.assign_checked(&place, value).await;
        }

        let element = place.ty.base.element().filter(|_| path.iter().all(|access| matches!(access, Access::Index(_))));
        let Some(element) = element else { return Box::pin(self.assign_part(&place, path, value)).await };

        let mut indexes = Vec::with_capacity(path.len());
        for access in path {
            if let Access::Index(index) = access {
                indexes.push(self.value_as(*index, PgType::Int4).await?);
            }
        }
        let value = self.checked(value, &Type::from(element)).await?;
        self.assign_element(&place, &indexes, value).await
    }

    /// Executes `array := array || element` without copying the array. Returns false for other assignments.
    async fn append_in_place(&mut self, target: &Target, sql: Sql) -> Result<bool, SqlError> {
        let place = self.target(target, sql)?;
        let Some((simple, context)) = self.evaluator.simple(sql, &self.frame) else { return Ok(false) };
        let Some(element) = simple.appended_to(place.variable) else { return Ok(false) };
        let next = match self.frame.value(place.variable).dimensions()[..] {
            [only] if Shortcut::AppendInPlace.is_taken() => Datum::Int4(only.lower + only.length),
            _ => return Ok(false),
        };

        let ty = element.ty.clone();
        match local::evaluate(self.host, self.invoke, (simple, element), context, &self.frame).await? {
            Some(value) => self.assign_element(&place, &[next], (value, ty)).await.map(|()| true),
            None => Ok(false),
        }
    }

    /// REQUIRES: the place holds an array.
    async fn assign_element(
        &mut self,
        place: &Place,
        subscripts: &[Datum],
        (value, ty): (Datum, Type),
    ) -> Result<(), SqlError> {
        let element = Type::new(place.ty.base.element().expect("the place holds an array"), place.ty.typmod);
        let mut value = convert(&self.context(), value, &ty, &element)?;
        if self.frame.is_plain_array(&self.context(), place) {
            match self.frame.set_element(self.host.state().memory, place.variable, subscripts, value)? {
                Some(unused) => value = unused,
                None => return Ok(()),
            }
        }

        let context = self.host.context();
        let mut args =
            vec![Expr::constant(self.frame.read(&context, place)?, place.ty.base), Expr::constant(value, element)];
        args.extend(subscripts.iter().map(|subscript| Expr::constant(subscript.clone(), PgType::Int4)));
        let array = evaluate(&context, |binder| binder.exprs.call("[]=", args))?;
        Box::pin(self.assign_checked(place, (array, place.ty.base.into()))).await
    }
}
