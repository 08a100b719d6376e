//! Evaluates expressions a column at a time, with PostgreSQL's semantics.
//!
//! Nothing here fails or has an effect. A batch with an overflow, a division by zero or a long numeric is declined and evaluated row by
//! row, which alone says whether a row gets that far. So AND, OR and CASE may evaluate all their arguments for all rows.

mod floats;
mod numerics;
mod strings;
mod vectors;

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, Int64Array};
use arrow::compute::kernels::zip::zip;
use arrow::compute::kernels::{cmp, numeric};
use arrow::compute::{and_kleene, is_not_null, is_null, max, min, not, or_kleene};
use arrow::datatypes::{DataType, Float64Type};
use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Comparison, EvalContext, Expr, Op, Traits};
use sql_extensions::vector::Distance;
use sql_plan::arrow_type::{data_type, to_scalar};
use sql_types::{BinaryOperator, Datum, PgType};

use crate::columns::{Decimals, conform, integers};
use numerics::Numerics;
use vectors::Vectors;

/// Each level of an expression may hold a column.
const LEVELS_MAX: usize = 12;

/// A longer IN list is quicker to search for each row.
const LIST_ITEMS_MAX: usize = 16;

/// The size of the largest constant that is repeated for each row.
const REPEATED_BYTES_MAX: usize = 128;

/// A batch, as an expression sees it.
pub(super) struct Operands<'a> {
    pub columns: &'a [(ColumnId, PgType)],
    pub arrays: &'a [ArrayRef],
    pub rows: usize,
    pub context: EvalContext<'a>,
}

/// The value of an expression that is the same for all rows, if it is cheap and does not fail.
pub(super) fn constant(expr: &Expr, context: &EvalContext<'_>) -> Option<Datum> {
    let varies = expr.traits.has(Traits::VOLATILE | Traits::WAITS | Traits::COSTLY) || expr.uses(|_| true);
    if varies { None } else { expr.eval(context).ok() }
}

impl Operands<'_> {
    /// The values of an expression, in the Arrow type of its base type; `None` where they cannot be computed this way.
    pub fn compute(&self, expr: &Expr) -> Option<ArrayRef> {
        self.array(expr, LEVELS_MAX).filter(|_| Shortcut::Kernels.is_taken())
    }

    fn column(&self, id: ColumnId) -> Option<&ArrayRef> {
        Some(&self.arrays[self.columns.iter().position(|(own, _)| *own == id)?])
    }

    fn array(&self, expr: &Expr, levels: usize) -> Option<ArrayRef> {
        let (ty, levels) = (expr.ty.base, levels.checked_sub(1)?);
        if let Some(value) = constant(expr, &self.context) {
            let scalar = to_scalar(&value, &ty.into()).filter(|_| value.heap_bytes() <= REPEATED_BYTES_MAX)?;
            return scalar.to_array_of_size(self.rows).ok();
        }

        let array = |arg| self.array(arg, levels);
        let values: ArrayRef = match (&expr.op, &expr.args[..]) {
            (Op::Column(id), _) if ty == PgType::Numeric => {
                conform(self.column(*id)?.clone(), &DataType::Binary).ok()?
            }
            (Op::Column(id), _) => self.column(*id)?.clone(),
            (Op::Case, [arms @ .., otherwise]) => arms.chunks(2).try_rfold(array(otherwise)?, |rest, arm| {
                zip(&self.booleans(&arm[0], levels)?, &array(&arm[1])?, &rest).ok()
            })?,
            (Op::Coalesce, [first, others @ ..]) => others
                .iter()
                .try_fold(array(first)?, |found, next| zip(&is_not_null(&found).ok()?, &found, &array(next)?).ok())?,
            _ if ty == PgType::Bool => Arc::new(self.test(expr, levels)?),
            _ if ty.is_integer() => Arc::new(self.integer_operation(expr, levels)?),
            (Op::Arithmetic(_) | Op::Cast(_), _) if ty == PgType::Numeric => self.numerics(expr, levels)?.into_array(),
            (Op::Arithmetic(operator), [left, right]) if ty == PgType::Float8 => Arc::new(floats::arithmetic(
                *operator,
                &floats::widen(&array(left)?)?,
                &floats::widen(&array(right)?)?,
            )?),
            (Op::Cast(_), [inner]) if ty == PgType::Float8 => Arc::new(floats::widen(&array(inner)?)?),
            (Op::Cast(_), [inner]) if ty == PgType::Text && inner.ty.base == PgType::Varchar => array(inner)?,
            (Op::Cast(_), [inner]) if ty == PgType::Text && inner.ty.base == PgType::Bpchar => {
                Arc::new(strings::unpad(array(inner)?.as_string_opt()?))
            }
            (Op::Call(function), [left, right])
                if matches!(left.ty.base, PgType::PgVector | PgType::HalfVector) && ty == PgType::Float8 =>
            {
                let operand = |arg| match constant(arg, &self.context) {
                    Some(value) => Some(Vectors::Constant(value)),
                    None => array(arg).map(Vectors::Column),
                };
                let distance = Distance::of_function(function.name)?;
                Arc::new(vectors::distances(distance, left.ty.base, [operand(left)?, operand(right)?], self.rows)?)
            }
            _ => return None,
        };
        (*values.data_type() == data_type(&ty.into())).then_some(values)
    }

    fn booleans(&self, expr: &Expr, levels: usize) -> Option<BooleanArray> {
        self.array(expr, levels)?.as_boolean_opt().cloned()
    }

    fn integers(&self, expr: &Expr, levels: usize) -> Option<Int64Array> {
        integers(&self.array(expr, levels)?)
    }

    fn test(&self, expr: &Expr, levels: usize) -> Option<BooleanArray> {
        match (&expr.op, &expr.args[..]) {
            (Op::Not, [inner]) => not(&self.booleans(inner, levels)?).ok(),
            (Op::IsNull, [inner]) => is_null(&self.array(inner, levels)?).ok(),
            (Op::Is(wanted), [inner]) => {
                cmp::not_distinct(&self.booleans(inner, levels)?, &BooleanArray::new_scalar(*wanted)).ok()
            }
            (Op::Distinct, [left, right]) => {
                let differs = self.compare(Comparison::NotEqual, left, right, levels)?;
                let [left, right] = [left, right].map(|side| is_null(&self.array(side, levels)?).ok());
                let one_is_null = cmp::neq(&left?, &right?).ok()?;
                cmp::not_distinct(&or_kleene(&differs, &one_is_null).ok()?, &BooleanArray::new_scalar(true)).ok()
            }
            (Op::And | Op::Or, [first, others @ ..]) => {
                let connect = if expr.op == Op::And { and_kleene } else { or_kleene };
                others.iter().try_fold(self.booleans(first, levels)?, |all, next| {
                    sql_context::interrupt::check().ok()?;
                    connect(&all, &self.booleans(next, levels)?).ok()
                })
            }
            (Op::Compare(by), [left, right]) => self.compare(*by, left, right, levels),
            (Op::In { .. }, [value, list]) => {
                let Datum::Array(list) = constant(list, &self.context)? else { return None };
                let (first, others) = list.values.split_first().filter(|_| list.values.len() <= LIST_ITEMS_MAX)?;
                let equals = |item: &Datum| {
                    self.compare(Comparison::Equal, value, &Expr::constant(item.clone(), list.element), levels)
                };
                others.iter().try_fold(equals(first)?, |any, item| or_kleene(&any, &equals(item)?).ok())
            }
            (Op::Call(function), [text, pattern]) if function.name == "~~" => {
                strings::like(self.array(text, levels)?.as_string_opt()?, constant(pattern, &self.context)?.as_str()?)
            }
            _ => None,
        }
    }

    fn compare(&self, by: Comparison, left: &Expr, right: &Expr, levels: usize) -> Option<BooleanArray> {
        let kernel = match by {
            Comparison::Equal => cmp::eq,
            Comparison::NotEqual => cmp::neq,
            Comparison::Less => cmp::lt,
            Comparison::LessOrEqual => cmp::lt_eq,
            Comparison::Greater => cmp::gt,
            Comparison::GreaterOrEqual => cmp::gt_eq,
        };
        let types = [left.ty.base, right.ty.base];
        if types.contains(&PgType::Numeric) {
            let [left, right] = numerics::align(self.numerics(left, levels)?, self.numerics(right, levels)?)?;
            return kernel(&left.digits, &right.digits).ok();
        }

        let values = self.array(left, levels)?;
        if let (Some(values), Some(other)) = (values.as_string_opt(), constant(right, &self.context)) {
            return strings::compare(by, values, left.ty.base, &other);
        }
        let others = self.array(right, levels)?;
        match values.data_type() {
            DataType::Float32 | DataType::Float64 => {
                let [left, right] = [floats::widen(&values)?, floats::widen(&others)?];
                // Adding zero turns -0 into 0.
                let [left, right] = [left, right].map(|side| side.unary::<_, Float64Type>(|value| value + 0.0));
                kernel(&left, &right).ok()
            }
            DataType::Binary => None,
            own if own == others.data_type() && !types.contains(&PgType::Bpchar) => kernel(&values, &others).ok(),
            _ => None,
        }
    }

    fn integer_operation(&self, expr: &Expr, levels: usize) -> Option<Int64Array> {
        let values = match (&expr.op, &expr.args[..]) {
            (_, args) if !args.iter().all(|arg| arg.ty.base.is_integer()) => return None,
            (Op::Cast(_), [inner]) => self.integers(inner, levels)?,
            (Op::Negate, [inner]) => integers(&numeric::neg(&self.integers(inner, levels)?).ok()?)?,
            (Op::Arithmetic(operator), [left, right]) => {
                let checked = match operator {
                    BinaryOperator::Add => numeric::add,
                    BinaryOperator::Subtract => numeric::sub,
                    BinaryOperator::Multiply => numeric::mul,
                    BinaryOperator::Divide => numeric::div,
                    BinaryOperator::Modulo => numeric::rem,
                    BinaryOperator::Power => return None,
                };
                integers(&checked(&self.integers(left, levels)?, &self.integers(right, levels)?).ok()?)?
            }
            _ => return None,
        };
        fit(&values, expr.ty.base).then_some(values)
    }

    /// Avoids packing the intermediate results of numeric arithmetic.
    fn numerics(&self, expr: &Expr, levels: usize) -> Option<Numerics> {
        let levels = levels.checked_sub(1)?;
        match (&expr.op, &expr.args[..]) {
            _ if expr.ty.base.is_integer() => {
                Some(Numerics::Uniform(Decimals { digits: self.integers(expr, levels)?, scale: 0 }))
            }
            _ if expr.ty.base != PgType::Numeric => None,
            _ if let Some(value) = constant(expr, &self.context) => Numerics::repeat(&value, self.rows),
            (Op::Column(id), _) => Numerics::of(self.column(*id)?),
            (Op::Cast(_), [inner]) if expr.ty.typmod < 0 => self.numerics(inner, levels),
            (Op::Arithmetic(operator), [left, right]) => {
                numerics::arithmetic(*operator, self.numerics(left, levels)?, self.numerics(right, levels)?)
            }
            (Op::Case | Op::Coalesce, _) => Numerics::of(&self.array(expr, levels)?),
            _ => None,
        }
    }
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
