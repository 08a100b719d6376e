//! CASE, COALESCE and NULLIF, and values that an expression uses several times.

use sql_types::{Datum, PgType};

use super::ExprBuilder;
use super::literal::null;
use super::sort_keys::Compared;
use crate::errors::Result;
use crate::tree::{Comparison, Expr, Op};

/// The values that an [`Op::Let`] computes once.
#[derive(Default)]
pub(crate) struct Shared(Vec<Expr>);

impl Shared {
    /// Also returns what stands for the value. A row stays one, so that it compares field by field.
    pub fn of(value: Expr) -> (Shared, Expr) {
        let (mut shared, value) = (Shared::default(), value.without_declared_names());
        let value = match value.op {
            Op::Row => Expr::new(Op::Row, value.args.into_iter().map(|field| shared.add(field)).collect(), value.ty),
            _ => shared.add(value),
        };
        (shared, value)
    }

    /// Returns what stands for the value.
    pub fn add(&mut self, value: Expr) -> Expr {
        if value.is_leaf() {
            return value;
        }

        let operand = Expr { tag: value.tag, ..Expr::new(Op::Operand(self.0.len()), Vec::new(), value.ty.clone()) };
        self.0.push(value);
        operand
    }

    pub fn around(self, body: Expr) -> Expr {
        let Shared(mut args) = self;
        if args.is_empty() {
            return body;
        }

        let ty = body.ty.clone();
        args.push(body);
        Expr::new(Op::Let, args, ty)
    }
}

impl ExprBuilder<'_> {
    /// An expression that uses a value several times and computes it once.
    pub(crate) fn sharing(&mut self, value: Expr, body: impl FnOnce(&mut Self, &Expr) -> Result<Expr>) -> Result<Expr> {
        let (shared, value) = Shared::of(value);
        body(self, &value).map(|body| shared.around(body))
    }

    /// CASE, from each condition with its result.
    pub(crate) fn case(&mut self, arms: Vec<(Expr, Expr)>, otherwise: Option<Expr>) -> Result<Expr> {
        let (tests, results): (Vec<_>, Vec<_>) = arms.into_iter().unzip();

        // ELSE has the first say in the type.
        let results = std::iter::once(otherwise.unwrap_or_else(null)).chain(results).collect();
        let (mut results, ty) = self.unify(results, "CASE")?;
        let otherwise = results.remove(0);
        self.make(Op::Case, tests.into_iter().zip(results).flat_map(<[Expr; 2]>::from).chain([otherwise]).collect(), ty)
    }

    /// The condition of a WHEN clause.
    pub(crate) fn when(&mut self, operand: Option<&Expr>, value: Expr) -> Result<Expr> {
        match operand {
            Some(operand) => self.case_test(operand.clone(), value),
            None => self.construct_argument(value, PgType::Bool, "CASE/WHEN"),
        }
    }

    pub(crate) fn coalesce(&mut self, values: Vec<Expr>) -> Result<Expr> {
        let (values, ty) = self.unify(values, "COALESCE")?;
        self.make(Op::Coalesce, values, ty)
    }

    pub(crate) fn null_if(&mut self, value: Expr, other: Expr) -> Result<Expr> {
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
}
