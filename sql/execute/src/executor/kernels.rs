//! Expressions that are computed a column at a time: arithmetic and comparisons of integers, and `+`, `-` and `*` of numerics that fit a
//! [`Decimal`].
//!
//! Nothing here fails or has an effect. A batch with an overflow, a division by zero or a longer numeric is simply computed again, row
//! by row, which alone says whether a row comes that far.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, Int64Array};
use arrow::compute::kernels::{cmp, numeric};
use arrow::compute::{and_kleene, is_null, max, min, not, or_kleene};
use arrow::datatypes::DataType;
use sql_bind::tree::{ColumnId, Comparison, EvalContext, Expr, Op};
use sql_storage::Decimal;
use sql_types::{BinaryOperator, PgType};

use super::buffer::packed;
use crate::columns::{data_type, decimal_array, decimals, integer_of};

/// Each level of an expression may hold a column.
const LEVELS_MAX: usize = 8;

/// A batch, as an expression sees it.
pub(super) struct Operands<'a> {
    pub columns: &'a [(ColumnId, PgType)],
    pub arrays: &'a [ArrayRef],
    pub rows: usize,
    pub context: EvalContext<'a>,
}

impl Operands<'_> {
    /// The values of an expression; `None` where they cannot be computed this way.
    pub fn compute(&self, expr: &Expr) -> Option<ArrayRef> {
        Some(match expr.ty.base {
            PgType::Numeric => decimal_array(self.numerics(expr, LEVELS_MAX)?.into_iter()),
            PgType::Bool => Arc::new(self.booleans(expr, LEVELS_MAX)?),
            _ => Arc::new(self.integers(expr, LEVELS_MAX)?),
        })
    }

    fn column(&self, id: ColumnId) -> Option<&ArrayRef> {
        Some(&self.arrays[self.columns.iter().position(|(own, _)| *own == id)?])
    }

    fn booleans(&self, expr: &Expr, levels: usize) -> Option<BooleanArray> {
        let levels = levels.checked_sub(1)?;
        match (&expr.op, &expr.args[..]) {
            (Op::Column(id), _) => self.column(*id)?.as_boolean_opt().cloned(),
            (Op::Not, [inner]) => not(&self.booleans(inner, levels)?).ok(),
            (Op::IsNull, [inner]) => is_null(&self.integers(inner, levels)?).ok(),
            (Op::And | Op::Or, [first, others @ ..]) => {
                let connect = if expr.op == Op::And { and_kleene } else { or_kleene };
                others.iter().try_fold(self.booleans(first, levels)?, |all, next| {
                    connect(&all, &self.booleans(next, levels)?).ok()
                })
            }
            (Op::Compare(by), [left, right]) if compare_as_integers(left.ty.base, right.ty.base) => {
                let compare = match by {
                    Comparison::Equal => cmp::eq,
                    Comparison::NotEqual => cmp::neq,
                    Comparison::Less => cmp::lt,
                    Comparison::LessOrEqual => cmp::lt_eq,
                    Comparison::Greater => cmp::gt,
                    Comparison::GreaterOrEqual => cmp::gt_eq,
                };
                compare(&self.integers(left, levels)?, &self.integers(right, levels)?).ok()
            }
            _ => None,
        }
    }

    fn integers(&self, expr: &Expr, levels: usize) -> Option<Int64Array> {
        let (ty, levels) = (expr.ty.base, levels.checked_sub(1)?);
        let values = match (&expr.op, &expr.args[..]) {
            _ if data_type(ty) != DataType::Int64 => return None,
            (Op::Column(id), _) => return self.column(*id)?.as_primitive_opt().cloned(),
            (Op::Const(_) | Op::Param(_), _) => {
                return Some(Int64Array::from_value(integer_of(&expr.eval(&self.context).ok()?)?, self.rows));
            }
            (_, args) if !ty.is_integer() || !args.iter().all(|arg| arg.ty.base.is_integer()) => return None,
            (Op::Cast(_), [inner]) => self.integers(inner, levels)?,
            (Op::Arithmetic(operator), [left, right]) => {
                let checked = match operator {
                    BinaryOperator::Add => numeric::add,
                    BinaryOperator::Subtract => numeric::sub,
                    BinaryOperator::Multiply => numeric::mul,
                    BinaryOperator::Divide => numeric::div,
                    BinaryOperator::Modulo => numeric::rem,
                    BinaryOperator::Power => return None,
                };
                checked(&self.integers(left, levels)?, &self.integers(right, levels)?).ok()?.as_primitive_opt()?.clone()
            }
            _ => return None,
        };
        fit(&values, ty).then_some(values)
    }

    fn numerics(&self, expr: &Expr, levels: usize) -> Option<Vec<Option<Decimal>>> {
        use BinaryOperator::{Add, Multiply, Subtract};
        let (is_numeric, levels) = (expr.ty.base == PgType::Numeric, levels.checked_sub(1)?);
        match (&expr.op, &expr.args[..]) {
            _ if !is_numeric && !expr.ty.base.is_integer() => None,
            (Op::Column(id), _) => decimals(self.column(*id)?),
            (Op::Const(_) | Op::Param(_), _) => {
                let value = expr.eval(&self.context).ok()?;
                let value = if is_numeric { Decimal::unpack(&packed([&value]))? } else { value.as_i64()?.into() };
                Some(vec![Some(value); self.rows])
            }
            (Op::Cast(_), [inner]) if is_numeric && expr.ty.typmod == -1 => self.numerics(inner, levels),
            (Op::Arithmetic(operator @ (Add | Subtract | Multiply)), [left, right]) if is_numeric => {
                let mut values = self.numerics(left, levels)?;
                for (value, other) in values.iter_mut().zip(self.numerics(right, levels)?) {
                    *value = match value.zip(other) {
                        Some((one, other)) => Some(one.checked(*operator, other)?),
                        None => None,
                    };
                }
                Some(values)
            }
            _ => None,
        }
    }
}

/// Whether values of two types compare as the integers that they are held as.
pub(super) fn compare_as_integers(one: PgType, other: PgType) -> bool {
    data_type(one) == DataType::Int64 && (one == other || (one.is_integer() && other.is_integer()))
}

/// Whether all values are in the range of an integer type.
fn fit(values: &Int64Array, ty: PgType) -> bool {
    let range = match ty {
        PgType::Int2 => i64::from(i16::MIN)..=i64::from(i16::MAX),
        PgType::Int4 => i64::from(i32::MIN)..=i64::from(i32::MAX),
        _ => return true,
    };
    [min(values), max(values)].iter().flatten().all(|value| range.contains(value))
}
