//! Random numbers and random elements of arrays.
//!
//! After `setseed`, the numbers are the same as PostgreSQL's, except those of type `numeric`. As there, arrays ignore the seed.

use PgType::{Float8, Int4, Int8};
use sql_error::{SqlError, checkpoint, code};
use sql_types::numeric::BigInt;
use sql_types::{Datum, Dimension, Numeric, PgType};

use super::arrays::order::{from_slices, outer_length};
use super::math::float;
use super::registry::{Arg, Call, Registry, Ret};

type Result<T = Datum> = std::result::Result<T, SqlError>;

pub(super) fn register(r: &mut Registry) {
    r.strict("random", &[], Float8, |call, _| Ok(Datum::Float8(fraction(call)))).volatile();
    for ty in [Int4, Int8] {
        r.strict("random", &[ty, ty], ty, integer).volatile();
    }
    r.strict("random", &[PgType::Numeric; 2], PgType::Numeric, numeric).volatile();
    for count in 0..=2 {
        r.strict("random_normal", &[Float8; 2][..count], Float8, normal).volatile();
    }

    r.polymorphic("array_shuffle", &[Arg::AnyArray], Ret::Same(0), |call, a| {
        from_slices(call, &a[0], &sample(call, outer_length(&a[0]), outer_length(&a[0])), None)
    })
    .volatile();
    r.polymorphic("array_sample", &[Arg::AnyArray, Arg::Is(Int4)], Ret::Same(0), |call, a| {
        let length = outer_length(&a[0]);
        let count = a[1].as_i64().and_then(|count| usize::try_from(count).ok()).filter(|count| *count <= length);
        let count = count.ok_or_else(|| invalid(format!("sample size must be between 0 and {length}")))?;
        from_slices(call, &a[0], &sample(call, length, count), Some(Dimension { lower: 1, length: count as i32 }))
    })
    .volatile();
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(code::INVALID_PARAMETER_VALUE, message)
}

fn empty_range() -> SqlError {
    invalid("lower bound must be less than or equal to upper bound")
}

fn bits(call: &Call<'_>) -> u64 {
    let session = call.context.session;
    session.activity.seeded_random.draw_bits().unwrap_or_else(|| session.random.next_u64())
}

/// A number in `[0, 1)`.
fn fraction(call: &Call<'_>) -> f64 {
    let session = call.context.session;
    let unseeded = || (session.random.next_u64() >> 11) as f64 / (1u64 << 53) as f64;
    session.activity.seeded_random.draw().unwrap_or_else(unseeded)
}

/// A number in `[0, largest]`. Rejecting larger draws avoids the bias of a remainder.
fn up_to(largest: u64, bits: impl Fn() -> u64) -> u64 {
    if largest == 0 {
        return 0;
    }
    loop {
        let drawn = bits() >> largest.leading_zeros();
        if drawn <= largest {
            return drawn;
        }
    }
}

fn integer(call: &Call<'_>, a: &[Datum]) -> Result {
    let [low, high] = [&a[0], &a[1]].map(|bound| bound.as_i64().unwrap_or_default());
    if low > high {
        return Err(empty_range());
    }
    sql_storage::integer_datum(low.wrapping_add_unsigned(up_to(high.abs_diff(low), || bits(call))), call.result)
}

/// The result has the larger scale of its bounds.
fn numeric(call: &Call<'_>, a: &[Datum]) -> Result {
    let [Datum::Numeric(low), Datum::Numeric(high)] = a else { return Ok(Datum::Null) };
    let scale = low.scale().max(high.scale());
    let unscaled = |bound: &Numeric, side: &str| {
        let value = if *bound == Numeric::NaN { "NaN" } else { "infinity" };
        bound.unscaled_at(scale).ok_or_else(|| invalid(format!("{side} bound cannot be {value}")))
    };
    let low = unscaled(low, "lower")?;
    let largest = unscaled(high, "upper")? - &low;
    if largest < BigInt::ZERO {
        return Err(empty_range());
    }

    let words = largest.bits().div_ceil(64);
    loop {
        let drawn = (0..words).fold(BigInt::ZERO, |drawn, _| {
            checkpoint::work(8 * words as usize);
            (drawn << 64_u32) + bits(call)
        }) >> (64 * words - largest.bits());
        if drawn <= largest {
            return Ok(Datum::Numeric(Numeric::new(low + drawn, scale)));
        }
    }
}

/// The Box-Muller transform.
fn normal(call: &Call<'_>, a: &[Datum]) -> Result {
    let radius = (-2.0 * (1.0 - fraction(call)).ln()).sqrt();
    let standard = radius * (std::f64::consts::TAU * (1.0 - fraction(call))).sin();
    Ok(Datum::Float8(a.get(1).map_or(1.0, float) * standard + a.first().map_or(0.0, float)))
}

/// `count` distinct positions below `length`, by the first steps of a Fisher-Yates shuffle.
fn sample(call: &Call<'_>, length: usize, count: usize) -> Vec<usize> {
    let mut positions = Vec::from_iter(0..length);
    for at in checkpoint::each(0..count) {
        positions.swap(at, at + up_to((length - 1 - at) as u64, || call.context.session.random.next_u64()) as usize);
    }
    positions.truncate(count);
    positions
}
