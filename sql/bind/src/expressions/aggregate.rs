//! Calls of aggregates.

use sql_catalog::definition::{self as def, Call, CallSyntax, Callee};
use sql_error::{SqlError, code};
use sql_functions::AggregateFunction;
use sql_types::{PgType, Type};

use super::ExprBuilder;
use super::coerce::check_comparable;
use super::collation::is_same_key;
use super::overloads::named_arguments;
use super::overloads::{positional_arguments, types_of};
use super::user_aggregate::ChosenAggregate;
use crate::errors::{Result, fail};
use crate::tree::{AggregateCall, ColumnId, Expr, FrameBound, SortKey};

/// The values of the expressions in a call.
#[derive(Default)]
pub(crate) struct CallOperands {
    pub args: Vec<Expr>,
    /// The keys of ORDER BY.
    pub order: Vec<Expr>,
    pub within_group: Vec<Expr>,
    pub filter: Option<Expr>,
}

/// What kind of function a call names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallKind {
    Plain,
    Aggregate,
    /// An aggregate such as `rank(5) WITHIN GROUP (ORDER BY x)`.
    Hypothetical,
    /// `GROUPING(…)`.
    Grouping,
}

/// A typed call of an aggregate, whose value an operator computes.
pub(crate) struct TypedAggregate {
    pub call: AggregateCall,
    /// The type of that value, which may have a sort key attached.
    pub computed: Type,
    pub result: AggregateResult,
}

/// How the value of a call follows from that of its aggregate.
pub(crate) struct AggregateResult {
    ty: Type,
    /// The name of an ordered-set aggregate, and its arguments before WITHIN GROUP.
    direct: Option<(String, Vec<Expr>)>,
}

impl<'a> ExprBuilder<'a> {
    /// The kind of a call, apart from its OVER clause.
    pub(crate) fn call_kind(&self, call: &Call) -> CallKind {
        match &call.callee {
            Callee::BuiltIn(name) => match name.as_str() {
                "rank" | "dense_rank" | "percent_rank" | "cume_dist" if !call.within_group.is_empty() => {
                    CallKind::Hypothetical
                }
                "grouping" => CallKind::Grouping,
                name if sql_functions::is_aggregate(name) || !call.within_group.is_empty() => CallKind::Aggregate,
                _ => CallKind::Plain,
            },
            Callee::Routine(id) if self.routine(*id).is_ok_and(|routine| routine.aggregate.is_some()) => {
                CallKind::Aggregate
            }
            _ => CallKind::Plain,
        }
    }

    /// The name of the function of a call.
    pub(crate) fn callee_name<'c>(&self, call: &'c Call) -> Result<&'c str>
    where
        'a: 'c,
    {
        match &call.callee {
            Callee::BuiltIn(name) | Callee::Extension(_, name) => Ok(name),
            Callee::Routine(id) => Ok(&self.routine(*id)?.name),
            Callee::Constructor(_) => Err(SqlError::internal("a range constructor is called as an aggregate")),
        }
    }

    pub(crate) fn typed_aggregate(&mut self, written: &Call, operands: CallOperands) -> Result<TypedAggregate> {
        let (mut call, direct) = self.aggregate_parts(written, operands, None)?;
        let args = call.args.iter().take(call.function.argument_types().len());
        let ty = call.function.result.clone().collated_like(args.map(|arg| &arg.ty));

        self.collate_aggregate(&mut call)?;
        let computed = if call.function.result.base == PgType::Collated { PgType::Collated.into() } else { ty.clone() };
        let direct = (!written.within_group.is_empty()).then_some((self.callee_name(written)?.to_owned(), direct));
        Ok(TypedAggregate { call, computed, result: AggregateResult { ty, direct } })
    }

    /// The value of a call, given the column of its aggregate.
    pub(crate) fn aggregate_value(&mut self, result: AggregateResult, column: Expr) -> Result<Expr> {
        let value = self.uncollated(column, &result.ty)?;
        let Some((name, direct)) = result.direct else { return Ok(value) };

        // The aggregate has gathered the values in their order, and a function picks from them.
        self.call(&name, direct.into_iter().chain([value]).collect())
    }

    /// The call, and the arguments before WITHIN GROUP. `frame_start` is that of a window function.
    pub(crate) fn aggregate_parts(
        &mut self,
        call: &Call,
        CallOperands { args, order: keys, within_group, filter }: CallOperands,
        frame_start: Option<FrameBound>,
    ) -> Result<(AggregateCall, Vec<Expr>)> {
        let name = self.callee_name(call)?;
        let filter = filter.map(|filter| self.construct_argument(filter, PgType::Bool, "FILTER")).transpose()?;

        let mut direct = Vec::new();
        let ChosenAggregate { function, user, args, written } = if let Callee::Routine(id) = call.callee {
            // As in PostgreSQL, a volatile filter rules out the moving mode.
            let is_volatile = filter.as_ref().is_some_and(Expr::is_volatile);
            let frame_start = frame_start.map(|start| if is_volatile { FrameBound::First } else { start });
            self.user_aggregate(self.routine(id)?, named_arguments(call, args), frame_start)?
        } else {
            let mut args = positional_arguments(name, call, args)?;
            if !within_group.is_empty() {
                direct = std::mem::replace(&mut args, within_group);
            }
            self.apply_implicit_casts(&mut args, |types| AggregateFunction::resolve(name, types).is_ok())?;
            let function = AggregateFunction::resolve(name, &types_of(&args))?;
            let written = if keys.is_empty() { Vec::new() } else { args.clone() };
            ChosenAggregate { function, user: None, args, written }
        };

        check_aggregate_syntax(call, name, &function, args.is_empty())?;
        if user.is_none() {
            self.require_execute(name, direct.iter().chain(&args))?;
        }

        let mut args = self.coerce_all(args, &function.argument_types())?;
        let mut order = Vec::new();
        if let Some(key) = call.within_group.first() {
            if key.family.is_some() {
                args.push(self.in_family(args[0].clone(), key.family)?);
            }
            order.push(sort_key(args.len() - 1, key));
        }
        for (key, expr) in call.order_by.iter().zip(keys) {
            let expr = self.resolve_unknown(expr)?;
            check_comparable(&expr.ty, "ordering")?;

            let place = written.iter().position(|arg| *arg == expr);
            if place.is_none() && call.is_distinct {
                let message = "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list";
                return fail(code::INVALID_COLUMN_REFERENCE, message);
            }
            let place = place.filter(|place| is_same_key(&written[*place], &expr));
            order.push(sort_key(place.unwrap_or(args.len()), key));
            args.extend(place.is_none().then_some(self.sortable(expr)?));
        }

        if call.is_distinct {
            args.iter().try_for_each(|arg| check_comparable(&arg.ty, "equality"))?;
        }
        Ok((AggregateCall { function, user, args, order, is_distinct: call.is_distinct, filter }, direct))
    }
}

fn check_aggregate_syntax(call: &Call, name: &str, function: &AggregateFunction, has_no_args: bool) -> Result<()> {
    let message = match (function.is_ordered_set(), call.within_group.is_empty()) {
        (true, true) => format!("WITHIN GROUP is required for ordered-set aggregate {name}"),
        (false, false) => format!("{name} is not an ordered-set aggregate, so it cannot have WITHIN GROUP"),
        (true, _) if call.is_distinct => return fail(code::SYNTAX_ERROR, "cannot use DISTINCT with WITHIN GROUP"),
        _ if has_no_args && call.syntax != CallSyntax::Star => {
            format!("{name}(*) must be used to call a parameterless aggregate function")
        }
        _ => return Ok(()),
    };
    fail(code::WRONG_OBJECT_TYPE, message)
}

/// Sorts by a column in the direction of a key.
pub(crate) fn sort_key<T>(column: ColumnId, key: &def::SortKey<T>) -> SortKey {
    SortKey { column, descending: key.is_descending, nulls_first: key.nulls_first }
}
