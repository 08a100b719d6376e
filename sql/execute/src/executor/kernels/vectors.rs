//! Kernels for the distances of `vector` and `halfvec`.

use arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use arrow::buffer::NullBuffer;
use sql_extensions::vector::Distance;
use sql_storage::packed_bytes;
use sql_types::{Datum, PgType};

/// An argument of a distance. A constant is too long to be repeated for each row.
pub(super) enum Vectors {
    Constant(Datum),
    Column(ArrayRef),
}

impl Vectors {
    fn nulls(&self) -> Option<&NullBuffer> {
        match self {
            Vectors::Constant(_) => None,
            Vectors::Column(array) => array.nulls(),
        }
    }

    fn bytes(&self, ty: PgType, row: usize) -> Option<&[u8]> {
        match self {
            Vectors::Constant(value) => (!value.is_null()).then(|| value.encoded_bytes()),
            Vectors::Column(array) => packed_bytes(array.as_binary_opt::<i32>()?.value(row), ty),
        }
    }
}

/// `None` unless all vectors have the same dimensions.
pub(super) fn distances(
    distance: Distance,
    ty: PgType,
    [left, right]: [Vectors; 2],
    rows: usize,
) -> Option<Float64Array> {
    let nulls = NullBuffer::union(left.nulls(), right.nulls());
    let valid = || (0..rows).filter(|row| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(*row)));
    let pairs = valid().map(|row| Some([left.bytes(ty, row)?, right.bytes(ty, row)?])).collect::<Option<Vec<_>>>()?;

    let mut values = vec![0.0; rows];
    for (row, value) in valid().zip(distance.of_pairs(ty, &pairs)?) {
        // Arrow orders a NaN by its sign.
        values[row] = if value.is_nan() { f64::NAN } else { value };
    }
    Some(Float64Array::new(values.into(), nulls))
}
