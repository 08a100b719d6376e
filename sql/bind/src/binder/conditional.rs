//! CASE, COALESCE, NULLIF, AND and OR: what is computed only where it is reached.
//!
//! ```text
//!   CASE WHEN false THEN 1/0 ELSE 2 END     the constant says that 1/0 is never reached: 2
//!   CASE WHEN a > 0 THEN 1/0 ELSE 2 END     it may be: 22012 at once, whatever rows there are
//!   false AND 1/0 = 1                       false
//!   1/0 = 1 AND false                       22012
//! ```
//!
//! Source: PostgreSQL's `eval_const_expressions`, which is asked by its results.

use sql_error::code;
use sql_types::{Datum, PgType};
use sqlparser::ast::{self, Expr as Ast};

use super::literal::null;
use super::sort_keys::Compared;
use super::{Binder, Result, fail};
use crate::tree::{Comparison, Expr, Op};

impl Binder<'_> {
    /// Binds what is reached, or what constants before it say is not.
    pub fn where_reached<T>(&mut self, is_reached: bool, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.unreached += u32::from(!is_reached);
        let bound = bind(self);
        self.unreached -= u32::from(!is_reached);
        bound
    }

    /// Binds a branch. One that is never taken needs no EXECUTE on built-in functions.
    fn branch(&mut self, is_reached: bool, bind: impl Fn(&mut Self) -> Result<Expr>) -> Result<Expr> {
        if is_reached || !self.checks_functions() {
            return self.where_reached(is_reached, bind);
        }

        let before = (self.columns.len(), self.subplans);
        self.rights.checks_functions = false;
        let bound = self.where_reached(false, &bind);
        self.rights.checks_functions = true;

        // Its aggregates, window functions and subqueries may be evaluated all the same.
        if bound.is_ok() && (self.columns.len(), self.subplans) != before {
            self.where_reached(false, bind)
        } else {
            bound
        }
    }

    /// An expression that uses a value several times and computes it once. A row stays one, so that it compares field by field.
    pub(super) fn sharing(&mut self, value: Expr, body: impl FnOnce(&mut Self, &Expr) -> Result<Expr>) -> Result<Expr> {
        let mut args = Vec::new();
        let mut share = |value: Expr| {
            if value.is_leaf() {
                return value;
            }
            let operand = Expr { tag: value.tag, ..Expr::new(Op::Operand(args.len()), Vec::new(), value.ty.clone()) };
            args.push(value);
            operand
        };
        let value = value.without_declared_names();
        let shared = match value.op {
            Op::Row => Expr::new(Op::Row, value.args.into_iter().map(&mut share).collect(), value.ty),
            _ => share(value),
        };
        let body = body(self, &shared)?;
        if args.is_empty() {
            return Ok(body);
        }
        let ty = body.ty.clone();
        args.push(body);
        Ok(Expr::new(Op::Let, args, ty))
    }

    pub(super) fn case(
        &mut self,
        operand: Option<&Ast>,
        arms: &[ast::CaseWhen],
        otherwise: Option<&Ast>,
    ) -> Result<Expr> {
        let case = match operand {
            None => self.arms(None, arms, otherwise)?,
            Some(operand) => {
                let operand = self.bind_resolved(operand)?;
                self.sharing(operand, |binder, operand| binder.arms(Some(operand), arms, otherwise))?
            }
        };
        self.without_sets(case, "CASE")
    }

    fn arms(&mut self, operand: Option<&Expr>, arms: &[ast::CaseWhen], otherwise: Option<&Ast>) -> Result<Expr> {
        // ELSE has the first say in the type.
        let (mut tests, mut results, mut is_reached) = (Vec::new(), vec![null()], true);
        for arm in arms {
            let test = self.branch(is_reached, |binder| match operand {
                None => binder.condition(&arm.condition, "CASE/WHEN"),
                Some(operand) => {
                    let value = binder.bind(&arm.condition)?;
                    binder.case_test(operand.clone(), value)
                }
            })?;
            let is_taken = test.as_const().map(|value| *value == Datum::Bool(true));
            results.push(self.branch(is_reached && is_taken != Some(false), |binder| binder.bind(&arm.result))?);
            is_reached &= is_taken != Some(true);
            tests.push(test);
        }
        if let Some(otherwise) = otherwise {
            results[0] = self.branch(is_reached, |binder| binder.bind(otherwise))?;
        }
        let (mut results, ty) = self.unify(results, "CASE")?;
        let otherwise = results.remove(0);
        self.make(Op::Case, tests.into_iter().zip(results).flat_map(<[Expr; 2]>::from).chain([otherwise]).collect(), ty)
    }

    pub(super) fn coalesce(&mut self, args: &[&Ast]) -> Result<Expr> {
        let (mut values, mut is_reached) = (Vec::new(), true);
        for arg in args {
            let value = self.branch(is_reached, |binder| binder.bind(arg))?;
            is_reached &= value.as_const().is_none_or(Datum::is_null);
            values.push(value);
        }
        let (values, ty) = self.unify(values, "COALESCE")?;
        self.without_sets(self.make(Op::Coalesce, values, ty)?, "COALESCE")
    }

    pub(super) fn null_if(&mut self, value: Expr, other: Expr) -> Result<Expr> {
        let [value, other] = self.coerced_operands("=", value, other)?;
        // The result has the type that the operator takes, which drops the padding here.
        let is_text = [value.ty.base, other.ty.base] == [PgType::Bpchar, PgType::Text];
        let value = if is_text { self.coerce(value, other.ty.base)? } else { value };
        self.sharing(value, |binder, value| {
            let keys = binder.keyed_pair([value.clone(), other], Compared::Equality)?;
            let is_equal = binder.test(Op::Compare(Comparison::Equal), keys.into())?;
            let nothing = Expr::constant(Datum::Null, value.ty.clone());
            binder.make(Op::Case, vec![is_equal, nothing, value.clone()], value.ty.clone())
        })
    }

    /// AND or OR.
    pub(super) fn connective(&mut self, op: Op, left: &Ast, right: &Ast) -> Result<Expr> {
        let (name, decisive) = if op == Op::Or { ("OR", Datum::Bool(true)) } else { ("AND", Datum::Bool(false)) };
        let left = self.condition(left, name)?;
        let right = self.branch(left.as_const() != Some(&decisive), |binder| binder.condition(right, name))?;
        let mut parts = Vec::new();
        for side in [left, right] {
            match &side.op {
                Op::Const(value) if *value == decisive => return Ok(side),
                same if *same == op => parts.extend(side.args),
                _ => parts.push(side),
            }
        }
        self.test(op, parts)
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
