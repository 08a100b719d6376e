//! Evaluates integer arithmetic and comparisons in registers.
//!
//! The result is `None` for NULL, for an error and for any other operation. The general evaluator then decides.

use shortcuts::Shortcut;
use sql_types::{BinaryOperator, Datum, PgType};

use super::{Expr, Op};

/// Bounds the recursion, and the work of an attempt that fails.
const DEPTH_MAX: u32 = 6;

impl Expr {
    /// The value of an `integer` or `bigint` expression, if it is plain arithmetic that succeeds.
    #[inline]
    pub fn try_integer(&self, row: &[Datum], params: &[Datum]) -> Option<i64> {
        self.integer(row, params, DEPTH_MAX).filter(|_| Shortcut::IntegerRegisters.is_taken())
    }

    /// The result of a comparison of two such expressions.
    #[inline]
    pub fn try_comparison(&self, row: &[Datum], params: &[Datum]) -> Option<bool> {
        let (Op::Compare(by), [left, right]) = (&self.op, &self.args[..]) else { return None };
        Some(by.holds(left.try_integer(row, params)?.cmp(&right.try_integer(row, params)?)))
    }

    #[inline(always)]
    fn integer(&self, row: &[Datum], params: &[Datum], depth: u32) -> Option<i64> {
        let leaf = match &self.op {
            Op::Const(value) => value,
            Op::Column(id) => row.get(*id)?,
            Op::Param(number) => params.get(*number)?,
            _ if depth > 0 && matches!(self.ty.base, PgType::Int4 | PgType::Int8) => {
                return self.computed_integer(row, params, depth - 1);
            }
            _ => return None,
        };
        match leaf {
            Datum::Int4(value) => Some(i64::from(*value)),
            Datum::Int8(value) => Some(*value),
            _ => None,
        }
    }

    fn computed_integer(&self, row: &[Datum], params: &[Datum], depth: u32) -> Option<i64> {
        let value = match (&self.op, &self.args[..]) {
            (Op::Cast(_), [value]) => value.integer(row, params, depth)?,
            (Op::Arithmetic(operator), [left, right]) => {
                let (left, right) = (left.integer(row, params, depth)?, right.integer(row, params, depth)?);
                match operator {
                    BinaryOperator::Add => left.checked_add(right)?,
                    BinaryOperator::Subtract => left.checked_sub(right)?,
                    BinaryOperator::Multiply => left.checked_mul(right)?,
                    BinaryOperator::Divide => left.checked_div(right)?,
                    BinaryOperator::Modulo => left.checked_rem(right)?,
                    BinaryOperator::Power => return None,
                }
            }
            _ => return None,
        };
        (matches!(self.ty.base, PgType::Int8) || i32::try_from(value).is_ok()).then_some(value)
    }
}
