//! Calls of aggregates. One belongs to the innermost query whose columns it uses, wherever it is written.

use sql_catalog::definition::{self as def, Call, NodeId, Tree};
use sql_error::code;
use sql_types::PgType;

use super::Binder;
use crate::errors::{Result, fail};
use crate::expressions::aggregate::TypedAggregate;
use crate::expressions::columns::Clause;
use crate::tree::Expr;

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

    /// `GROUPING(…)`.
    pub(super) fn grouping_call(&mut self, tree: &Tree, args: &[NodeId]) -> Result<Expr> {
        if args.len() > GROUPING_ARGS_MAX {
            return fail(code::TOO_MANY_ARGUMENTS, "GROUPING must have fewer than 32 arguments");
        }
        let args = self.arguments(tree, args)?;
        let depth = self.owner(args.iter())?;
        Ok(self.intern(depth, |scope| &mut scope.groupings, args, PgType::Int4.into(), false))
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
