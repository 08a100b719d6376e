//! Kernels for numerics of up to 18 digits, with PostgreSQL's display scales.

use arrow::array::{ArrayRef, Int64Array};
use arrow::compute::kernels::numeric;
use sql_storage::Decimal;
use sql_types::numeric::MAX_SCALE;
use sql_types::{BinaryOperator, Datum, Numeric};

use crate::columns::{Decimals, decimal_array, decimals, integers};

pub(super) enum Numerics {
    Uniform(Decimals),
    /// Each has its own scale.
    Mixed(Vec<Option<Decimal>>),
}

impl Numerics {
    pub fn of(array: &ArrayRef) -> Option<Self> {
        Decimals::of(array).map(Numerics::Uniform).or_else(|| decimals(array).map(Numerics::Mixed))
    }

    pub fn repeat(value: &Datum, rows: usize) -> Option<Self> {
        let Datum::Numeric(Numeric::Finite { unscaled, scale }) = value else { return None };
        let digits = Int64Array::from_value(unscaled.try_into().ok()?, rows);
        Some(Numerics::Uniform(Decimals { digits, scale: *scale }))
    }

    pub fn into_array(self) -> ArrayRef {
        match self {
            Numerics::Uniform(values) => values.to_packed(),
            Numerics::Mixed(values) => decimal_array(values.into_iter()),
        }
    }

    fn into_mixed(self) -> Vec<Option<Decimal>> {
        match self {
            Numerics::Uniform(values) => values.iter().collect(),
            Numerics::Mixed(values) => values,
        }
    }

    fn scale_max(&self) -> u32 {
        match self {
            Numerics::Uniform(values) => values.scale,
            Numerics::Mixed(values) => values.iter().flatten().map(|value| value.scale).max().unwrap_or(0),
        }
    }

    fn widen(self, scale: u32) -> Option<Decimals> {
        let factor = |from: u32| 10_i64.checked_pow(scale - from);
        let digits = match self {
            Numerics::Uniform(values) if values.scale == scale => values.digits,
            Numerics::Uniform(values) => {
                integers(&numeric::mul(&values.digits, &Int64Array::new_scalar(factor(values.scale)?)).ok()?)?
            }
            Numerics::Mixed(values) => {
                let widen = |value: Decimal| value.unscaled.checked_mul(factor(value.scale)?).map(Some);
                values.into_iter().map(|value| value.map_or(Some(None), widen)).collect::<Option<_>>()?
            }
        };
        Some(Decimals { digits, scale })
    }
}

/// Both operands at one scale.
pub(super) fn align(left: Numerics, right: Numerics) -> Option<[Decimals; 2]> {
    let scale = left.scale_max().max(right.scale_max());
    Some([left.widen(scale)?, right.widen(scale)?])
}

/// `+`, `-` or `*`.
pub(super) fn arithmetic(operator: BinaryOperator, left: Numerics, right: Numerics) -> Option<Numerics> {
    use BinaryOperator::{Add, Multiply, Subtract};
    let (digits, scale) = match (operator, left, right) {
        (Multiply, Numerics::Uniform(left), Numerics::Uniform(right)) => {
            (numeric::mul(&left.digits, &right.digits), left.scale + right.scale)
        }
        (Add | Subtract, left @ Numerics::Uniform(_), right @ Numerics::Uniform(_)) => {
            let [left, right] = align(left, right)?;
            let checked = if operator == Add { numeric::add } else { numeric::sub };
            (checked(&left.digits, &right.digits), left.scale)
        }
        (_, left, right) => {
            let pairs = left.into_mixed().into_iter().zip(right.into_mixed()).map(|(left, right)| left.zip(right));
            let compute = |(left, right): (Decimal, Decimal)| left.checked(operator, right).map(Some);
            return pairs.map(|pair| pair.map_or(Some(None), compute)).collect::<Option<_>>().map(Numerics::Mixed);
        }
    };
    (scale <= MAX_SCALE).then_some(Numerics::Uniform(Decimals { digits: integers(&digits.ok()?)?, scale }))
}
