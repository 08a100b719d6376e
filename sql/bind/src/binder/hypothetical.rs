//! The hypothetical-set aggregates, such as `rank(5) WITHIN GROUP (ORDER BY x)`. They are bound as counts of the rows
//! that sort before the given one.

use sql_catalog::definition::{self as def, Call, Tree};
use sql_error::code;
use sql_functions::{AggregateFunction, no_function};
use sql_types::{Datum, PgType};

use super::Binder;
use crate::errors::{Result, fail, refuse_any};
use crate::expressions::aggregate::{CallOperands, sort_key};
use crate::expressions::columns::Clause;
use crate::expressions::composite::row;
use crate::expressions::overloads::{positional_arguments, types_of};
use crate::tree::{AggregateCall, Comparison, Expr, Op, Traits};

impl Binder<'_> {
    pub(super) fn hypothetical_call(&mut self, tree: &Tree, node: &def::Node, call: &Call) -> Result<Expr> {
        let name = self.exprs.callee_name(call)?;
        if call.is_distinct || !call.order_by.is_empty() {
            return fail(code::SYNTAX_ERROR, "cannot use DISTINCT or a second ORDER BY with WITHIN GROUP");
        }
        let CallOperands { args, within_group: keys, filter, .. } = self
            .in_clause(Clause::Grouped("aggregate function calls"), |binder| binder.call_operands(tree, node, call))?;
        let direct = positional_arguments(name, call, args)?;
        let filter = filter.map(|filter| self.exprs.construct_argument(filter, PgType::Bool, "FILTER")).transpose()?;
        if direct.len() != keys.len() {
            return Err(no_function(name, &Vec::from_iter(direct.iter().chain(&keys).map(|arg| arg.ty.base))));
        }

        self.exprs.require_execute(name, &direct)?;

        let inputs = || direct.iter().chain(&keys).chain(&filter);
        let depth = self.owner(inputs())?;
        let is_unrepeatable = inputs().any(|input| input.traits.has(Traits::VOLATILE));
        refuse_any(&[(is_unrepeatable, "a volatile argument of a hypothetical-set aggregate")])?;

        self.scopes[depth].hypothetical_columns.extend(direct.iter().flat_map(Expr::columns));
        let precedes = self.sorts_before(name, call, &keys, &direct)?;
        let counted = Expr::connect(Op::And, filter.iter().cloned().chain([precedes]).collect());
        let sortable = |(key, order): (Expr, &def::SortKey<def::NodeId>)| {
            let key = self.exprs.in_family(key, order.family)?;
            self.exprs.sortable(key)
        };
        let keys = keys.into_iter().zip(&call.within_group).map(sortable).collect::<Result<Vec<_>>>()?;
        let before = self.count_where(depth, (name == "dense_rank").then(|| row(keys)), Some(counted))?;
        let value = self.relative_rank(name, before, depth, filter)?;

        // GROUP BY restricts the direct arguments like any other output.
        Ok(self.exprs.with_unused_arguments(value, &direct))
    }

    /// Whether a row sorts before the hypothetical one. `cume_dist` counts its peers too.
    fn sorts_before(&mut self, name: &str, call: &Call, keys: &[Expr], direct: &[Expr]) -> Result<Expr> {
        let mut arms = Vec::new();
        for ((key, value), order) in keys.iter().zip(direct).zip(&call.within_group) {
            let (pair, _) = self.exprs.unify(vec![key.clone(), value.clone()], "WITHIN GROUP")?;
            let pair =
                pair.into_iter().map(|side| self.exprs.in_family(side, order.family)).collect::<Result<Vec<_>>>()?;
            let order = sort_key(0, order);
            let by = if order.descending { Comparison::Greater } else { Comparison::Less };

            let operands = self.exprs.comparable("=", pair[0].clone(), pair[1].clone())?;
            let differ = self.exprs.test(Op::Distinct, operands.into())?;
            let compared = self.exprs.compare_values(by, pair[0].clone(), pair[1].clone())?;
            let by_null = Expr::test(Op::IsNull, vec![pair[usize::from(!order.nulls_first)].clone()]);
            arms.extend([differ, Expr::test(Op::Coalesce, vec![compared, by_null])]);
        }
        arms.push(Expr::boolean(name == "cume_dist"));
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
        let rank = self.exprs.operator("+", before.clone(), one())?;
        if matches!(name, "rank" | "dense_rank") {
            return Ok(rank);
        }

        let total = self.count_where(depth, None, filter)?;
        let (part, whole) = match name {
            "cume_dist" => (rank, self.exprs.operator("+", total, one())?),
            _ => (before, self.exprs.call("greatest", vec![total, one()])?),
        };
        let part = self.exprs.coerce(part, PgType::Float8)?;
        let whole = self.exprs.coerce(whole, PgType::Float8)?;
        self.exprs.operator("/", part, whole)
    }
}
