//! Calls of aggregates. One belongs to the innermost query whose columns it uses, wherever it is written.

use sql_error::code;
use sql_functions::AggregateFunction;
use sql_types::PgType;
use sqlparser::ast;

use super::call::{CallSyntax, types_of};
use super::coerce::check_comparable;
use super::collation::is_same_key;
use super::order::sort_key;
use super::user_aggregate::ChosenAggregate;
use super::{Binder, Clause, Result, fail};
use crate::tree::{AggregateCall, Expr, FrameBound};

/// GROUPING gives a bit for each argument, in an integer.
const GROUPING_ARGS_MAX: usize = 31;

impl Binder<'_> {
    pub(super) fn aggregate_call(&mut self, syntax: &CallSyntax<'_>) -> Result<Expr> {
        let (mut call, direct) =
            self.in_clause(Clause::Grouped("aggregate function calls"), |binder| binder.aggregate_parts(syntax, None))?;
        let depth = self.owner(call.args.iter().chain(&call.filter))?;
        let (ty, is_volatile) =
            (call.function.result.clone(), call.args.iter().chain(&call.filter).any(Expr::is_volatile));
        let ty = ty.collated_like(call.args.iter().take(call.function.argument_types().len()).map(|arg| &arg.ty));
        self.collate_aggregate(&mut call)?;
        let computed = if call.function.result.base == PgType::Collated { PgType::Collated.into() } else { ty.clone() };
        let value = self.intern(depth, |scope| &mut scope.aggregates, call, computed, is_volatile);
        let value = self.uncollated(value, &ty)?;
        if syntax.within_group.is_empty() {
            return Ok(value);
        }
        // The aggregate has gathered the values in their order; a function picks from them.
        self.call(&syntax.name, direct.into_iter().chain([value]).collect())
    }

    /// The built-in aggregate of a call, and the arguments before WITHIN GROUP.
    fn built_in_aggregate(&mut self, syntax: &CallSyntax<'_>) -> Result<(ChosenAggregate, Vec<Expr>)> {
        let (mut args, mut direct) = (self.arguments(&syntax.name, syntax.args)?, Vec::new());
        if !syntax.within_group.is_empty() {
            direct = std::mem::replace(&mut args, self.bind_all(syntax.within_group.iter().map(|key| &key.expr))?);
        }
        let function = AggregateFunction::resolve(&syntax.name, &types_of(&args))?;
        let written = if syntax.order.is_empty() { Vec::new() } else { args.clone() };
        Ok((ChosenAggregate { function, user: None, args, written }, direct))
    }

    /// The call, and the arguments before WITHIN GROUP. `frame_start` is that of a window function.
    pub(super) fn aggregate_parts(
        &mut self,
        syntax: &CallSyntax<'_>,
        frame_start: Option<FrameBound>,
    ) -> Result<(AggregateCall, Vec<Expr>)> {
        let name = &syntax.name;
        let is_built_in = syntax.user_aggregates.is_empty() || !syntax.within_group.is_empty();
        let mut filter = None;
        let (ChosenAggregate { function, user, args, written }, direct) = if is_built_in {
            self.built_in_aggregate(syntax)?
        } else {
            // As in PostgreSQL, a volatile filter rules out the moving mode.
            filter = self.aggregate_filter(syntax)?;
            let is_volatile = filter.as_ref().is_some_and(Expr::is_volatile);
            let frame_start = frame_start.map(|start| if is_volatile { FrameBound::First } else { start });
            (self.choose_aggregate(syntax, frame_start)?, Vec::new())
        };
        let mut order = Vec::from_iter(syntax.within_group.first().map(|key| sort_key(0, key)));
        let mistake = match (function.is_ordered_set(), syntax.within_group.is_empty()) {
            (true, true) => Some(format!("WITHIN GROUP is required for ordered-set aggregate {name}")),
            (false, false) => Some(format!("{name} is not an ordered-set aggregate, so it cannot have WITHIN GROUP")),
            (true, _) if syntax.is_distinct => {
                return fail(code::SYNTAX_ERROR, "cannot use DISTINCT with WITHIN GROUP");
            }
            _ if args.is_empty() && !syntax.is_star => {
                Some(format!("{name}(*) must be used to call a parameterless aggregate function"))
            }
            _ => None,
        };
        mistake.map_or(Ok(()), |message| fail(code::WRONG_OBJECT_TYPE, message))?;
        if user.is_none() {
            self.require_execute(name, direct.iter().chain(&args))?;
        }
        let mut args = self.coerce_all(args, &function.argument_types())?;
        for key in syntax.order {
            let expr = self.bind_resolved(&key.expr)?;
            check_comparable(&expr.ty, "ordering")?;
            let place = written.iter().position(|arg| *arg == expr);
            if place.is_none() && syntax.is_distinct {
                let message = "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list";
                return fail(code::INVALID_COLUMN_REFERENCE, message);
            }
            let place = place.filter(|place| is_same_key(&written[*place], &expr));
            order.push(sort_key(place.unwrap_or(args.len()), key));
            args.extend(place.is_none().then_some(self.sortable(expr)?));
        }
        if syntax.is_distinct {
            args.iter().try_for_each(|arg| check_comparable(&arg.ty, "equality"))?;
        }
        if is_built_in {
            filter = self.aggregate_filter(syntax)?;
        }
        Ok((AggregateCall { function, user, args, order, is_distinct: syntax.is_distinct, filter }, direct))
    }

    pub(super) fn aggregate_filter(&mut self, syntax: &CallSyntax<'_>) -> Result<Option<Expr>> {
        syntax.filter.map(|filter| self.condition(filter, "FILTER")).transpose()
    }

    /// `GROUPING(…)`.
    pub(super) fn grouping_call(&mut self, args: &[ast::FunctionArg]) -> Result<Expr> {
        if args.len() > GROUPING_ARGS_MAX {
            return fail(code::TOO_MANY_ARGUMENTS, "GROUPING must have fewer than 32 arguments");
        }
        let args = self.arguments("grouping", args)?;
        let depth = self.owner(args.iter())?;
        Ok(self.intern(depth, |scope| &mut scope.groupings, args, PgType::Int4.into(), false))
    }

    /// The depth of the query that aggregates over these.
    pub(super) fn owner<'e>(&self, args: impl Iterator<Item = &'e Expr>) -> Result<usize> {
        let used: Vec<_> = args.flat_map(Expr::columns).collect();
        let depth = used.iter().map(|id| self.columns[*id].depth).max().unwrap_or(usize::MAX).min(self.depth());
        let scope = &self.scopes[depth];
        if !matches!(scope.clause, Clause::Output | Clause::Grouped(_)) {
            return fail(
                code::GROUPING_ERROR,
                format!("aggregate functions are not allowed in {}", scope.clause.name()),
            );
        }
        if used.iter().any(|id| scope.is_aggregate(*id)) {
            return fail(code::GROUPING_ERROR, "aggregate function calls cannot be nested");
        }
        Ok(depth)
    }
}
