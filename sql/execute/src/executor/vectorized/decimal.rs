//! `+`, `-` and `*` of numerics, a column at a time, as long as every value fits a [`Decimal`].
//!
//! Nothing here fails or has an effect. So a batch with any other value is simply computed again, row by row.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, BinaryBuilder};
use datafusion::arrow::datatypes::Int64Type;
use sql_bind::tree::{ColumnId, EvalContext, Expr, Op};
use sql_storage::Decimal;
use sql_types::{BinaryOperator, PgType};

use crate::executor::buffer::packed;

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
    /// The packed values of an expression; `None` where they cannot be computed this way.
    pub fn compute(&self, expr: &Expr) -> Option<ArrayRef> {
        let values = self.values(Some(expr).filter(|expr| expr.ty.base == PgType::Numeric)?, LEVELS_MAX)?;
        let (mut array, mut bytes) = (BinaryBuilder::with_capacity(self.rows, 8 * self.rows), Vec::new());
        for value in values {
            bytes.clear();
            array.append_option(value.map(|value| value.pack(&mut bytes)).map(|()| &bytes));
        }
        Some(Arc::new(array.finish()))
    }

    fn values(&self, expr: &Expr, levels: usize) -> Option<Vec<Option<Decimal>>> {
        use BinaryOperator::{Add, Multiply, Subtract};
        let (is_numeric, levels) = (expr.ty.base == PgType::Numeric, levels.checked_sub(1)?);
        match (&expr.op, &expr.args[..]) {
            _ if !is_numeric && !expr.ty.base.is_integer() => None,
            (Op::Column(id), _) => decimals(&self.arrays[self.columns.iter().position(|(own, _)| own == id)?]),
            (Op::Const(_) | Op::Param(_), _) => {
                let value = expr.eval(&self.context).ok()?;
                let value = if is_numeric { Decimal::unpack(&packed([&value]))? } else { value.as_i64()?.into() };
                Some(vec![Some(value); self.rows])
            }
            (Op::Cast(_), [inner]) if is_numeric && expr.ty.typmod == -1 => self.values(inner, levels),
            (Op::Arithmetic(operator @ (Add | Subtract | Multiply)), [left, right]) if is_numeric => {
                let mut values = self.values(left, levels)?;
                for (value, other) in values.iter_mut().zip(self.values(right, levels)?) {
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

fn decimals(array: &ArrayRef) -> Option<Vec<Option<Decimal>>> {
    if let Some(integers) = array.as_primitive_opt::<Int64Type>() {
        return Some(integers.iter().map(|value| value.map(Decimal::from)).collect());
    }
    let mut values = Vec::with_capacity(array.len());
    for packed in array.as_binary_opt::<i32>()? {
        values.push(packed.map_or(Some(None), |packed| Decimal::unpack(packed).map(Some))?);
    }
    Some(values)
}
