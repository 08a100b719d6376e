//! pgvector: distances, arithmetic and aggregates. There is no approximate index, so every search is exact.
//!
//! Distances are summed in single precision, as in pgvector.

use sql_error::{SqlError, code};
use sql_types::Datum;
use sql_types::PgType::{Bit, Float8, Int4, PgVector};
use sql_types::special::vector::{components, of_components};

use crate::function::{ORDERING, Result, comparisons, double, function, integer};
use crate::{Call, Extension, ExtensionType, Function};

pub(crate) const EXTENSION: Extension = Extension {
    other_functions: "hamming_distance jaccard_distance",
    types: &[ExtensionType { ty: PgVector, io_functions: ["vector_in", "vector_out", "vector_recv", "vector_send"] }],
    function_groups: &[
        &comparisons(
            ["vector_eq", "vector_ne", "vector_lt", "vector_le", "vector_gt", "vector_ge", "vector_cmp"],
            ORDERING,
            &[PgVector; 2],
        ),
        DISTANCES,
        ARITHMETIC,
    ],
    first_oid: 15_400,
    ..Extension::new("vector", "0.8.0", "vector data type and distance operators, with exact search")
};

const DISTANCES: &[Function] = &[
    function("l2_distance", &[PgVector; 2], Float8, |_, a| Ok(Datum::Float8(sum(a, |x, y| (x - y) * (x - y))?.sqrt())))
        .operators(&["<->"]),
    function("l1_distance", &[PgVector; 2], Float8, |_, a| sum(a, |x, y| (x - y).abs()).map(Datum::Float8))
        .operators(&["<+>"]),
    function("inner_product", &[PgVector; 2], Float8, |_, a| sum(a, |x, y| x * y).map(Datum::Float8)),
    function("vector_negative_inner_product", &[PgVector; 2], Float8, |_, a| Ok(Datum::Float8(-sum(a, |x, y| x * y)?)))
        .operators(&["<#>"]),
    function("cosine_distance", &[PgVector; 2], Float8, cosine_distance).operators(&["<=>"]),
];

const ARITHMETIC: &[Function] = &[
    function("vector_dims", &[PgVector], Int4, |_, a| Ok(Datum::Int4(components(&a[0]).len() as i32))).cheap(),
    function("vector_norm", &[PgVector], Float8, |_, a| Ok(Datum::Float8(norm(&a[0])))),
    function("vector_add", &[PgVector; 2], PgVector, |_, a| add(&a[0], &a[1])).operators(&["+"]),
    function("vector_sub", &[PgVector; 2], PgVector, |_, a| combine(&a[0], &a[1], |x, y| x - y)).operators(&["-"]),
    function("vector_mul", &[PgVector; 2], PgVector, multiply).operators(&["*"]),
    function("vector_concat", &[PgVector; 2], PgVector, |_, a| of_components(a.iter().flat_map(components)))
        .operators(&["||"]),
    function("l2_normalize", &[PgVector], PgVector, |_, a| {
        let norm = norm(&a[0]);
        of_components(components(&a[0]).map(|x| if norm > 0.0 { (f64::from(x) / norm) as f32 } else { 0.0 }))
    }),
    function("subvector", &[PgVector, Int4, Int4], PgVector, |_, a| {
        let positions = integer(&a[1])..integer(&a[1]) + integer(&a[2]);
        of_components((1_i64..).zip(components(&a[0])).filter(|(at, _)| positions.contains(at)).map(|(_, x)| x))
    }),
    function("binary_quantize", &[PgVector], Bit, |_, a| Ok(Datum::Bits(components(&a[0]).map(|x| x > 0.0).collect()))),
];

/// The sum of two vectors.
///
/// # Errors
/// 22000 if their dimensions differ, 22003 on overflow.
pub fn add(left: &Datum, right: &Datum) -> Result {
    combine(left, right, |x, y| x + y)
}

/// Adds a vector to the state of `avg`: NULL at first, then an array of double precision sums.
///
/// # Errors
/// 22000 if its dimensions differ from those of the earlier vectors.
pub fn accumulate(sums: &mut Datum, vector: &Datum) -> Result<()> {
    let Datum::Array(array) = sums else {
        *sums = Datum::array(Float8, components(vector).map(|x| Datum::Float8(x.into())).collect());
        return Ok(());
    };

    check_dimensions(array.values.len(), components(vector).len())?;
    for (sum, x) in array.values.iter_mut().zip(components(vector)) {
        *sum = Datum::Float8(double(sum) + f64::from(x));
    }
    Ok(())
}

/// The result of `avg`, after `count` calls of [`accumulate`].
///
/// # Errors
/// 22000 if there were none.
pub fn average(sums: &Datum, count: i64) -> Result {
    of_components(sums.elements().iter().map(|sum| (double(sum) / count as f64) as f32))
}

fn check_dimensions(left: usize, right: usize) -> Result<()> {
    if left == right {
        Ok(())
    } else {
        Err(SqlError::new("22000", format!("different vector dimensions {left} and {right}")))
    }
}

fn zip(left: &Datum, right: &Datum) -> Result<impl Iterator<Item = (f32, f32)>> {
    let (left, right) = (components(left), components(right));
    check_dimensions(left.len(), right.len())?;
    Ok(left.zip(right))
}

fn sum(a: &[Datum], term: impl Fn(f32, f32) -> f32) -> Result<f64> {
    Ok(zip(&a[0], &a[1])?.fold(0.0_f32, |sum, (x, y)| sum + term(x, y)).into())
}

fn norm(vector: &Datum) -> f64 {
    components(vector).map(f64::from).map(|x| x * x).sum::<f64>().sqrt()
}

/// NaN if either vector is zero.
fn cosine_distance(_: &Call<'_>, a: &[Datum]) -> Result {
    let sums = zip(&a[0], &a[1])?.fold([0.0_f32; 3], |[xy, xx, yy], (x, y)| [xy + x * y, xx + x * x, yy + y * y]);
    let [xy, xx, yy] = sums.map(f64::from);
    Ok(Datum::Float8(1.0 - (xy / (xx * yy).sqrt()).clamp(-1.0, 1.0)))
}

fn combine(left: &Datum, right: &Datum, operation: fn(f32, f32) -> f32) -> Result {
    of_components(zip(left, right)?.map(|(x, y)| operation(x, y))).map_err(|_| out_of_range("overflow"))
}

fn multiply(_: &Call<'_>, a: &[Datum]) -> Result {
    if zip(&a[0], &a[1])?.any(|(x, y)| x * y == 0.0 && x != 0.0 && y != 0.0) {
        return Err(out_of_range("underflow"));
    }
    combine(&a[0], &a[1], |x, y| x * y)
}

fn out_of_range(direction: &str) -> SqlError {
    SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, format!("value out of range: {direction}"))
}
