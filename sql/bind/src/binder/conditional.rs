//! CASE, COALESCE, AND and OR: what is computed only where it is reached.
//!
//! ```text
//!   CASE WHEN false THEN 1/0 ELSE 2 END     the constant says that 1/0 is never reached: 2
//!   CASE WHEN a > 0 THEN 1/0 ELSE 2 END     it may be: 22012 at once, whatever rows there are
//!   false AND 1/0 = 1                       false
//!   1/0 = 1 AND false                       22012
//! ```
//!
//! Source: PostgreSQL's `eval_const_expressions`, which is asked by its results.

use sql_catalog::definition::{NodeId, Tree};
use sql_error::code;
use sql_types::Datum;

use super::Binder;
use crate::errors::{Result, fail};
use crate::expressions::conditional::Shared;
use crate::expressions::operation::uncast;
use crate::tree::{Expr, Op};

impl Binder<'_> {
    /// Binds what is reached, or what constants before it say is not.
    pub fn where_reached<T>(&mut self, is_reached: bool, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.exprs.unreached += u32::from(!is_reached);
        let bound = bind(self);
        self.exprs.unreached -= u32::from(!is_reached);
        bound
    }

    /// Binds a branch. One that is never taken needs no EXECUTE on built-in functions.
    fn branch(&mut self, is_reached: bool, bind: impl Fn(&mut Self) -> Result<Expr>) -> Result<Expr> {
        if is_reached || !self.exprs.checks_functions() {
            return self.where_reached(is_reached, bind);
        }

        let before = (self.exprs.columns.len(), self.subplans);
        self.exprs.rights.checks_functions = false;
        let bound = self.where_reached(false, &bind);
        self.exprs.rights.checks_functions = true;

        // Its aggregates, window functions and subqueries may be evaluated all the same.
        if bound.is_ok() && (self.exprs.columns.len(), self.subplans) != before {
            self.where_reached(false, bind)
        } else {
            bound
        }
    }

    /// The nodes are the tested value if any, each WHEN and its THEN, and the ELSE if any.
    pub(super) fn case(&mut self, tree: &Tree, nodes: &[NodeId], has_operand: bool) -> Result<Expr> {
        let case = if has_operand {
            let (shared, operand) = Shared::of(self.typed_expression(tree, nodes[0])?);
            shared.around(self.arms(tree, Some(&operand), &nodes[1..])?)
        } else {
            let tests = nodes.as_chunks::<2>().0.iter().map(|[test, _]| *test);
            self.with_shared_operand(tree, tests, |binder| binder.arms(tree, None, nodes))?
        };
        self.without_sets(case, "CASE")
    }

    fn arms(&mut self, tree: &Tree, operand: Option<&Expr>, nodes: &[NodeId]) -> Result<Expr> {
        let (pairs, otherwise) = nodes.as_chunks::<2>();
        let (mut arms, mut is_reached) = (Vec::new(), true);
        for &[test, result] in pairs {
            let test = self.branch(is_reached, |binder| {
                let value = binder.expression(tree, test)?;
                binder.exprs.when(operand, value)
            })?;

            let is_taken = test.as_const().map(|value| *value == Datum::Bool(true));
            arms.push((
                test,
                self.branch(is_reached && is_taken != Some(false), |binder| binder.expression(tree, result))?,
            ));
            is_reached &= is_taken != Some(true);
        }

        let otherwise = otherwise.first().map(|id| self.branch(is_reached, |binder| binder.expression(tree, *id)));
        self.exprs.case(arms, otherwise.transpose()?)
    }

    pub(super) fn coalesce(&mut self, tree: &Tree, args: &[NodeId]) -> Result<Expr> {
        let (mut values, mut is_reached) = (Vec::new(), true);
        for arg in args {
            let value = self.branch(is_reached, |binder| binder.argument(tree, *arg))?;
            is_reached &= value.as_const().is_none_or(Datum::is_null);
            values.push(value);
        }

        let value = self.exprs.coalesce(values)?;
        self.without_sets(value, "COALESCE")
    }

    /// AND or OR.
    pub(super) fn connective(&mut self, tree: &Tree, op: Op, terms: &[NodeId]) -> Result<Expr> {
        let (name, decisive) = if op == Op::Or { ("OR", Datum::Bool(true)) } else { ("AND", Datum::Bool(false)) };

        self.with_shared_operand(tree, terms.iter().copied(), |binder| {
            let (mut parts, mut decided) = (Vec::new(), None);
            for term in terms {
                let term = binder.branch(decided.is_none(), |binder| binder.condition(tree, *term, name))?;
                // Folding a costly call must not drop the volatile calls before it.
                let may_decide = || !(term.defers_errors && parts.iter().any(Expr::is_volatile));
                match &term.op {
                    Op::Const(value) if *value == decisive && may_decide() => decided = Some(term),
                    same if *same == op => parts.extend(term.args),
                    _ => parts.push(term),
                }
            }

            match decided {
                Some(constant) => Ok(constant),
                None if parts.len() == 1 => Ok(parts.remove(0)),
                None => binder.exprs.test(op, parts),
            }
        })
    }

    /// Computes the first operand of these tests once, if they share its node. They then stand for IN, BETWEEN or a CASE
    /// with an operand.
    fn with_shared_operand(
        &mut self,
        tree: &Tree,
        tests: impl Iterator<Item = NodeId>,
        lower: impl FnOnce(&mut Self) -> Result<Expr>,
    ) -> Result<Expr> {
        let mut operands = tests.map(|test| tree[test].args.first().copied());
        let Some(id) = operands.next().flatten().filter(|first| operands.next() == Some(Some(*first))) else {
            return lower(self);
        };

        let id = uncast(tree, id);
        let (shared, value) = Shared::of(self.expression(tree, id)?);
        self.tree.shared.push((id, value));
        let lowered = lower(self);

        self.tree.shared.pop();
        lowered.map(|body| shared.around(body))
    }

    /// A set-returning function runs before the expression around it, so that none may stand where it might not be reached.
    fn without_sets(&self, expr: Expr, construct: &str) -> Result<Expr> {
        let calls = &self.scopes[self.depth()].set_functions;
        if !calls.is_empty() && expr.uses(|id| calls.iter().any(|(call, _)| *call == id)) {
            return fail(
                code::FEATURE_NOT_SUPPORTED,
                format!("set-returning functions are not allowed in {construct}"),
            );
        }
        Ok(expr)
    }
}
