//! pgvector: the distances, arithmetic and aggregates of `vector` and `halfvec`, and the distances of bit strings.

mod distance;

use sql_error::{SqlError, code};
use sql_types::PgType::{Bit, Float8, HalfVector, Int4, PgVector};
use sql_types::special::vector::{components, dimensions, of_components, rounded, type_of};
use sql_types::{Datum, PgType};

pub use self::distance::Distance;
use self::distance::{check_dimensions, inner_product};
use crate::function::{ORDERING, Result, comparisons, double, function, integer};
use crate::{Call, Extension, ExtensionType, Function};

pub(crate) const EXTENSION: Extension = Extension {
    added_functions: "hamming_distance jaccard_distance l2_norm halfvec_eq halfvec_ne halfvec_lt halfvec_le halfvec_gt \
        halfvec_ge halfvec_cmp halfvec_add halfvec_sub halfvec_mul halfvec_concat halfvec_negative_inner_product",
    types: &[
        ExtensionType { ty: PgVector, io_functions: ["vector_in", "vector_out", "vector_recv", "vector_send"] },
        ExtensionType { ty: HalfVector, io_functions: ["halfvec_in", "halfvec_out", "halfvec_recv", "halfvec_send"] },
    ],
    function_groups: &[
        &comparisons(
            ["vector_eq", "vector_ne", "vector_lt", "vector_le", "vector_gt", "vector_ge", "vector_cmp"],
            ORDERING,
            &[PgVector; 2],
        ),
        &distances("vector_negative_inner_product", &[PgVector; 2]),
        &arithmetic(
            ["vector_norm", "vector_add", "vector_sub", "vector_mul", "vector_concat"],
            &[PgVector; 2],
            &[PgVector, Int4, Int4],
        ),
        &comparisons(
            ["halfvec_eq", "halfvec_ne", "halfvec_lt", "halfvec_le", "halfvec_gt", "halfvec_ge", "halfvec_cmp"],
            ORDERING,
            &[HalfVector; 2],
        ),
        &distances("halfvec_negative_inner_product", &[HalfVector; 2]),
        &arithmetic(
            ["l2_norm", "halfvec_add", "halfvec_sub", "halfvec_mul", "halfvec_concat"],
            &[HalfVector; 2],
            &[HalfVector, Int4, Int4],
        ),
        &[
            function("hamming_distance", &[Bit; 2], Float8, |_, a| measure(Distance::Hamming, a))
                .operators(&["<~>"])
                .cheap(),
            function("jaccard_distance", &[Bit; 2], Float8, |_, a| measure(Distance::Jaccard, a))
                .operators(&["<%>"])
                .cheap(),
        ],
    ],
    first_oid: 15_400,
    ..Extension::new(Extension::VECTOR, "0.8.0", "vector data type and ivfflat and hnsw access methods")
};

const fn distances(negative_product: &'static str, pair: &'static [PgType]) -> [Function; 5] {
    [
        function("l2_distance", pair, Float8, |_, a| measure(Distance::L2, a)).operators(&["<->"]).now_cheap(),
        function("l1_distance", pair, Float8, |_, a| measure(Distance::L1, a)).operators(&["<+>"]).now_cheap(),
        function("inner_product", pair, Float8, |_, a| inner_product(&a[0], &a[1]).map(Datum::Float8)).now_cheap(),
        function(negative_product, pair, Float8, |_, a| measure(Distance::InnerProduct, a))
            .operators(&["<#>"])
            .now_cheap(),
        function("cosine_distance", pair, Float8, |_, a| measure(Distance::Cosine, a)).operators(&["<=>"]).now_cheap(),
    ]
}

/// `slice` has the argument types of `subvector`.
const fn arithmetic(
    [norm_name, plus, minus, times, concat]: [&'static str; 5],
    pair: &'static [PgType],
    slice: &'static [PgType],
) -> [Function; 9] {
    let (one, ty) = (pair.split_at(1).0, pair[0]);
    [
        function("vector_dims", one, Int4, |_, a| Ok(Datum::Int4(dimensions(&a[0]) as i32))).cheap(),
        function(norm_name, one, Float8, |_, a| Ok(Datum::Float8(norm(&a[0])))),
        function(plus, pair, ty, |_, a| add(&a[0], &a[1])).operators(&["+"]),
        function(minus, pair, ty, |_, a| combine(&a[0], &a[1], |x, y| x - y)).operators(&["-"]),
        function(times, pair, ty, multiply).operators(&["*"]),
        function(concat, pair, ty, |call, a| of_components(call.result, a.iter().flat_map(components)))
            .operators(&["||"]),
        function("l2_normalize", one, ty, |call, a| {
            let norm = norm(&a[0]);
            let scaled = components(&a[0]).map(|x| if norm > 0.0 { (f64::from(x) / norm) as f32 } else { 0.0 });
            of_components(call.result, scaled)
        }),
        function("subvector", slice, ty, |call, a| {
            let positions = integer(&a[1])..integer(&a[1]) + integer(&a[2]);
            let kept = (1_i64..).zip(components(&a[0])).filter(|(at, _)| positions.contains(at));
            of_components(call.result, kept.map(|(_, x)| x))
        }),
        function("binary_quantize", one, Bit, |_, a| Ok(Datum::Bits(components(&a[0]).map(|x| x > 0.0).collect()))),
    ]
}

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

    check_dimensions(type_of(vector), array.values.len(), dimensions(vector))?;
    for (sum, x) in array.values.iter_mut().zip(components(vector)) {
        *sum = Datum::Float8(double(sum) + f64::from(x));
    }
    Ok(())
}

/// The result of `avg`, after `count` calls of [`accumulate`].
///
/// # Errors
/// 22000 if there were none.
pub fn average(ty: PgType, sums: &Datum, count: i64) -> Result {
    of_components(ty, sums.elements().iter().map(|sum| (double(sum) / count as f64) as f32))
}

fn measure(distance: Distance, a: &[Datum]) -> Result {
    distance.between(&a[0], &a[1]).map(Datum::Float8)
}

fn zip(left: &Datum, right: &Datum) -> Result<impl Iterator<Item = (f32, f32)>> {
    check_dimensions(type_of(left), dimensions(left), dimensions(right))?;
    Ok(components(left).zip(components(right)))
}

fn norm(vector: &Datum) -> f64 {
    components(vector).map(f64::from).map(|x| x * x).sum::<f64>().sqrt()
}

fn combine(left: &Datum, right: &Datum, operation: fn(f32, f32) -> f32) -> Result {
    of_components(type_of(left), zip(left, right)?.map(|(x, y)| operation(x, y))).map_err(|_| out_of_range("overflow"))
}

fn multiply(call: &Call<'_>, a: &[Datum]) -> Result {
    if zip(&a[0], &a[1])?.any(|(x, y)| rounded(call.result, x * y) == 0.0 && x != 0.0 && y != 0.0) {
        return Err(out_of_range("underflow"));
    }
    combine(&a[0], &a[1], |x, y| x * y)
}

fn out_of_range(direction: &str) -> SqlError {
    SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, format!("value out of range: {direction}"))
}
