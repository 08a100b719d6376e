//! The hypothetical-set aggregates, such as `rank(5) WITHIN GROUP (ORDER BY x)`. They are bound as counts of the rows
//! that sort before the given one.

use sql_error::code;
use sql_functions::{AggregateFunction, no_function};
use sql_types::{Datum, PgType};

use super::call::{CallSyntax, types_of};
use super::expression::row;
use super::order::sort_key;
use super::{Binder, Clause, Result, fail, refuse_any};
use crate::tree::{AggregateCall, Comparison, Expr, Op, Traits};

impl Binder<'_> {
    pub(super) fn hypothetical_call(&mut self, syntax: &CallSyntax<'_>) -> Result<Expr> {
        if syntax.is_distinct || !syntax.order.is_empty() {
            return fail(code::SYNTAX_ERROR, "cannot use DISTINCT or a second ORDER BY with WITHIN GROUP");
        }
        let (direct, keys, filter) = self.in_clause(Clause::Grouped("aggregate function calls"), |binder| {
            let direct = binder.arguments(&syntax.name, syntax.args)?;
            let keys = binder.bind_all(syntax.within_group.iter().map(|key| &key.expr))?;
            Ok((direct, keys, binder.aggregate_filter(syntax)?))
        })?;
        if direct.len() != keys.len() {
            return Err(no_function(&syntax.name, &Vec::from_iter(direct.iter().chain(&keys).map(|arg| arg.ty.base))));
        }

        self.require_execute(&syntax.name, &direct)?;

        let inputs = || direct.iter().chain(&keys).chain(&filter);
        let depth = self.owner(inputs())?;
        let is_unrepeatable = inputs().any(|input| input.traits.has(Traits::VOLATILE));
        refuse_any(&[(is_unrepeatable, "a volatile argument of a hypothetical-set aggregate")])?;

        self.scopes[depth].hypothetical_columns.extend(direct.iter().flat_map(Expr::columns));
        let precedes = self.sorts_before(syntax, &keys, &direct)?;
        let counted = Expr::connect(Op::And, filter.iter().cloned().chain([precedes]).collect());
        let keys = keys.into_iter().map(|key| self.sortable(key)).collect::<Result<Vec<_>>>()?;
        let before = self.count_where(depth, (syntax.name == "dense_rank").then(|| row(keys)), Some(counted))?;
        let value = self.relative_rank(&syntax.name, before, depth, filter)?;

        // GROUP BY restricts the direct arguments like any other output.
        Ok(self.with_unused_arguments(value, &direct))
    }

    /// Whether a row sorts before the hypothetical one. `cume_dist` counts its peers too.
    fn sorts_before(&mut self, syntax: &CallSyntax<'_>, keys: &[Expr], direct: &[Expr]) -> Result<Expr> {
        let mut arms = Vec::new();
        for ((key, value), order) in keys.iter().zip(direct).zip(syntax.within_group) {
            let order = sort_key(0, order);
            let (pair, _) = self.unify(vec![key.clone(), value.clone()], "WITHIN GROUP")?;
            let by = if order.descending { Comparison::Greater } else { Comparison::Less };

            let [differ, compared] = self.with_built_in_operators(|binder| {
                let operands = binder.comparable("=", pair[0].clone(), pair[1].clone())?;
                Ok([
                    binder.test(Op::Distinct, operands.into())?,
                    binder.compare_values(by, pair[0].clone(), pair[1].clone())?,
                ])
            })?;
            let by_null = Expr::test(Op::IsNull, vec![pair[usize::from(!order.nulls_first)].clone()]);
            arms.extend([differ, Expr::test(Op::Coalesce, vec![compared, by_null])]);
        }
        arms.push(Expr::boolean(syntax.name == "cume_dist"));
        Ok(Expr::test(Op::Case, arms))
    }

    fn count_where(&mut self, depth: usize, distinct: Option<Expr>, filter: Option<Expr>) -> Result<Expr> {
        let args = Vec::from_iter(distinct);
        let function = AggregateFunction::resolve("count", &types_of(&args))?;
        let call =
            AggregateCall { function, user: None, is_distinct: !args.is_empty(), args, order: Vec::new(), filter };
        Ok(self.intern(depth, |scope| &mut scope.aggregates, call, PgType::Int8.into(), false))
    }

    fn relative_rank(&mut self, name: &str, before: Expr, depth: usize, filter: Option<Expr>) -> Result<Expr> {
        let one = || Expr::constant(Datum::Int8(1), PgType::Int8);
        let rank = self.operator("+", before.clone(), one())?;
        if matches!(name, "rank" | "dense_rank") {
            return Ok(rank);
        }

        let total = self.count_where(depth, None, filter)?;
        let (part, whole) = match name {
            "cume_dist" => (rank, self.operator("+", total, one())?),
            _ => (before, self.call("greatest", vec![total, one()])?),
        };
        let part = self.coerce(part, PgType::Float8)?;
        let whole = self.coerce(whole, PgType::Float8)?;
        self.operator("/", part, whole)
    }
}
