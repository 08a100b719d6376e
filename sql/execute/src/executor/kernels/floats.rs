//! Kernels for `double precision`.

use arrow::array::{ArrayRef, AsArray, Float64Array};
use arrow::compute::binary;
use arrow::datatypes::{DataType, Float32Type, Int64Type};
use sql_types::BinaryOperator;

/// Casts integers and floats.
pub(super) fn widen(array: &ArrayRef) -> Option<Float64Array> {
    match array.data_type() {
        DataType::Int64 => Some(array.as_primitive::<Int64Type>().unary(|value| value as f64)),
        DataType::Float32 => Some(array.as_primitive::<Float32Type>().unary(f64::from)),
        _ => array.as_primitive_opt().cloned(),
    }
}

/// `None` if a result underflows or is not finite, which may be an error.
pub(super) fn arithmetic(operator: BinaryOperator, left: &Float64Array, right: &Float64Array) -> Option<Float64Array> {
    let checked = |result: f64, a: f64, b: f64| if result == 0.0 && a != 0.0 && b != 0.0 { f64::NAN } else { result };
    let values: Float64Array = match operator {
        BinaryOperator::Add => binary(left, right, |a, b| a + b).ok()?,
        BinaryOperator::Subtract => binary(left, right, |a, b| a - b).ok()?,
        BinaryOperator::Multiply => binary(left, right, |a, b| checked(a * b, a, b)).ok()?,
        BinaryOperator::Divide => binary(left, right, |a, b| checked(a / b, a, b)).ok()?,
        BinaryOperator::Modulo | BinaryOperator::Power => return None,
    };
    values.iter().flatten().all(f64::is_finite).then_some(values)
}
