//! IS DISTINCT FROM and NULLIF with a user-defined `=`. They become a CASE that calls it.
//!
//! That repeats their operands, so volatile ones, subqueries and very large ones are left to be refused.

use sql_catalog::definition::NodeKind;
use sql_types::{Datum, PgType};

use super::{Resolver, Value};
use crate::errors::Result;
use crate::expressions::literal::null;
use crate::tree::{Expr, Op};

/// Limit on the nodes of a repeated operand. Nested uses would grow exponentially without it.
const OPERAND_NODES_MAX: usize = 1000;

impl Resolver<'_> {
    /// `left IS DISTINCT FROM right`.
    pub(super) fn distinct(&mut self, left: Value, right: Value) -> Result<Value> {
        if !self.has_user_equality(&left, &right)? {
            return self.operation(NodeKind::Distinct, vec![left, right]);
        }

        // Unlike IS NULL, this test does not look into a row.
        let mut is_present = |value: &Value| {
            let operands = vec![self.repeat(value), self.constant(null())?];
            self.operation(NodeKind::Distinct, operands)
        };
        let both = vec![is_present(&left)?, is_present(&right)?];
        let either = vec![is_present(&left)?, is_present(&right)?];
        let both = self.connective(NodeKind::And, both)?;
        let either = self.connective(NodeKind::Or, either)?;

        let equal = self.operator(&[], "=", vec![left, right])?;
        let differ = self.not_if(true, equal)?;
        self.choice(both, differ, either)
    }

    /// `NULLIF(value, other)`, if a user-defined operator compares them.
    pub(super) fn user_null_if(&mut self, value: &Value, other: &Value) -> Result<Option<Value>> {
        if self.is_untyped_literal(value) || !self.has_user_equality(value, other)? {
            return Ok(None);
        }

        let equal = self.operator(&[], "=", vec![value.clone(), other.clone()])?;
        let nothing = self.constant(null())?;
        self.choice(equal, nothing, value.clone()).map(Some)
    }

    fn has_user_equality(&self, left: &Value, right: &Value) -> Result<bool> {
        let is_suitable = |value: &Value| {
            let is_null = value.expr.ty.base == PgType::Unknown && value.expr.as_const() == Some(&Datum::Null);
            !is_null && is_repeatable(&value.expr)
        };
        Ok(self.implies_user_operator(left, [("=", right)])? && is_suitable(left) && is_suitable(right))
    }

    fn choice(&mut self, test: Value, result: Value, otherwise: Value) -> Result<Value> {
        let kind = NodeKind::Case { has_operand: false, has_else: true };
        self.add(kind, vec![test, result, otherwise], PgType::Unknown, |exprs, _, _, mut args| {
            let arm = (exprs.when(None, args.remove(0))?, args.remove(0));
            exprs.case(vec![arm], args.pop())
        })
    }
}

fn is_repeatable(value: &Expr) -> bool {
    let (mut has_subquery, mut nodes) = (false, 0);
    value.walk(&mut |part| {
        has_subquery |= matches!(part.op, Op::Operand(_));
        nodes += 1;
    });
    nodes <= OPERAND_NODES_MAX && !has_subquery && !value.is_volatile()
}
