//! Calls of aggregates. One belongs to the innermost query whose columns it uses, wherever it is written.

use sql_catalog::definition::{self as def, Call, NodeId, Tree};
use sql_error::code;
use sql_functions::{COLLATED, RECORD_IMAGE, SORT_KEY};
use sql_types::{Collation, Datum, PgType};

use super::Binder;
use crate::errors::{Result, fail};
use crate::expressions::aggregate::TypedAggregate;
use crate::expressions::columns::Clause;
use crate::tree::{AggregateCall, Expr, Op, Rel};

/// GROUPING gives a bit for each argument, in an integer.
const GROUPING_ARGS_MAX: usize = 31;

impl Binder<'_> {
    pub(super) fn aggregate_call(&mut self, tree: &Tree, node: &def::Node, call: &Call) -> Result<Expr> {
        let operands = self
            .in_clause(Clause::Grouped("aggregate function calls"), |binder| binder.call_operands(tree, node, call))?;
        let TypedAggregate { call, computed, result } = self.exprs.typed_aggregate(call, operands)?;

        let depth = self.owner(call.args.iter().chain(&call.filter))?;
        let is_volatile = call.args.iter().chain(&call.filter).any(Expr::is_volatile);
        let column = self.intern(depth, |scope| &mut scope.aggregates, call, computed, is_volatile);
        self.exprs.aggregate_value(result, column)
    }

    /// Computes each volatile argument that also has a sort key in a column of `rel`, so that both have the same value.
    pub(super) fn share_sorted_arguments(&mut self, mut rel: Rel, call: &mut AggregateCall) -> Rel {
        let arity = call.function.arity().min(call.args.len());
        let (args, keys) = call.args.split_at_mut(arity);

        for arg in args.iter_mut().map(keyed_value).filter(|arg| arg.is_volatile()) {
            // A key after `USING ~<~` has the string from before its cast to the parameter's type.
            let has_uncast_key = matches!(arg.op, Op::Cast(_))
                && arg.ty.base == PgType::Text
                && keys.iter_mut().any(|key| key.ty.collation == Collation::C && *keyed_value(key) == arg.args[0]);
            let arg = if has_uncast_key { &mut arg.args[0] } else { arg };

            let mut uses = Vec::from_iter(keys.iter_mut().map(keyed_value).filter(|key| **key == *arg));
            if uses.is_empty() {
                continue;
            }

            // It is not evaluated for the rows that the filter rejects.
            let (mut value, ty) = (arg.clone(), arg.ty.clone());
            if let Some(filter) = &mut call.filter {
                let id = self.new_column(PgType::Bool);
                rel = rel.map(vec![(id, std::mem::replace(filter, self.column(id)))]);
                value = Expr::new(Op::Case, vec![filter.clone(), value, Expr::constant(Datum::Null, ty.clone())], ty);
            }

            let id = self.new_column(arg.ty.clone());
            rel = rel.map(vec![(id, value)]);
            uses.push(arg);
            uses.into_iter().for_each(|own| *own = Expr::column(id, own.ty.clone()));
        }
        rel
    }

    /// `GROUPING(…)`.
    pub(super) fn grouping_call(&mut self, tree: &Tree, args: &[NodeId]) -> Result<Expr> {
        if args.len() > GROUPING_ARGS_MAX {
            return fail(code::TOO_MANY_ARGUMENTS, "GROUPING must have fewer than 32 arguments");
        }
        let mut bound = self.arguments(tree, args)?;
        let depth = self.owner(bound.iter())?;

        // The arguments must be folded like the keys of their query.
        if depth < self.depth() && self.scopes[depth].keeps_costly_calls {
            let folds_costly_calls = std::mem::replace(&mut self.exprs.folds_costly_calls, false);
            let unfolded = self.arguments(tree, args);
            self.exprs.folds_costly_calls = folds_costly_calls;
            bound = unfolded?;
        }
        Ok(self.intern(depth, |scope| &mut scope.groupings, bound, PgType::Int4.into(), false))
    }

    /// The depth of the query that aggregates over these.
    pub(super) fn owner<'e>(&self, args: impl Iterator<Item = &'e Expr>) -> Result<usize> {
        let used: Vec<_> = args.flat_map(Expr::columns).collect();
        let depth = used.iter().map(|id| self.exprs.columns[*id].depth).max().unwrap_or(usize::MAX).min(self.depth());
        let (scope, clause) = (&self.scopes[depth], self.exprs.clauses[depth]);
        if !matches!(clause, Clause::Output | Clause::Grouped(_)) {
            return fail(code::GROUPING_ERROR, format!("aggregate functions are not allowed in {}", clause.name()));
        }
        if used.iter().any(|id| scope.is_aggregate(*id)) {
            return fail(code::GROUPING_ERROR, "aggregate function calls cannot be nested");
        }
        Ok(depth)
    }
}

/// The value inside the calls that apply a collation or an operator family to it.
fn keyed_value(expr: &mut Expr) -> &mut Expr {
    let is_citext = |text: &Expr| matches!(text.op, Op::Cast(_)) && text.args[0].ty.base == PgType::Citext;
    let is_untyped = |row: &Expr| matches!(row.op, Op::Cast(_)) && row.ty.base == PgType::Record;
    let name = if let Op::Call(function) = &expr.op { function.name } else { "" };

    match name {
        RECORD_IMAGE if is_untyped(&expr.args[0]) => &mut expr.args[0].args[0],
        COLLATED | RECORD_IMAGE | SORT_KEY => &mut expr.args[0],
        "lower" if is_citext(&expr.args[0]) => &mut expr.args[0].args[0],
        _ => expr,
    }
}
