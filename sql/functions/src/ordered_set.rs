//! The ends of the aggregates with WITHIN GROUP: each is given its own arguments, then the group's values as a sorted array.

use sql_error::{SqlError, code};
use sql_types::{BinaryOperator, Datum, PgType, arithmetic, compare};

use super::registry::{Arg, Body, Call, Registry, Ret};

pub(super) fn register(r: &mut Registry) {
    r.polymorphic("mode", &[Arg::AnyArray], Ret::ElementOf(0), |_, a| {
        let runs = a[0].elements().chunk_by(|one, other| compare(one, other).is_eq());
        Ok(runs.rev().max_by_key(|run| run.len()).map_or(Datum::Null, |run| run[0].clone()))
    });
    let bodies: [(&str, Body); 2] = [
        ("percentile_disc", |call, a| percentiles(call, &a[0], a[1].elements(), discrete)),
        ("percentile_cont", |call, a| percentiles(call, &a[0], a[1].elements(), continuous)),
    ];
    for (name, body) in bodies {
        r.polymorphic(name, &[Arg::Is(PgType::Float8), Arg::AnyArray], Ret::ElementOf(1), body);
        r.polymorphic(name, &[Arg::Is(PgType::Float8Array), Arg::AnyArray], Ret::Same(1), body);
    }
}

fn percentiles(
    call: &Call<'_>,
    asked: &Datum,
    sorted: &[Datum],
    pick: fn(f64, &[Datum]) -> Result<Datum, SqlError>,
) -> Result<Datum, SqlError> {
    match asked {
        _ if sorted.is_empty() => Ok(Datum::Null),
        Datum::Float8(part) if (0.0..=1.0).contains(part) => pick(*part, sorted),
        Datum::Float8(part) => Err(SqlError::new(
            code::NUMERIC_VALUE_OUT_OF_RANGE,
            format!("percentile value {part} is not between 0 and 1"),
        )),
        Datum::Array(parts) => {
            parts.map(call.result.element().unwrap_or(PgType::Text), |part| percentiles(call, part, sorted, pick))
        }
        _ => Ok(Datum::Null),
    }
}

fn discrete(part: f64, sorted: &[Datum]) -> Result<Datum, SqlError> {
    Ok(sorted[((part * sorted.len() as f64).ceil() as usize).saturating_sub(1)].clone())
}

fn continuous(part: f64, sorted: &[Datum]) -> Result<Datum, SqlError> {
    let place = part * (sorted.len() - 1) as f64;
    let below = &sorted[place as usize];
    if place.fract() == 0.0 {
        return Ok(below.clone());
    }
    let gap = arithmetic(BinaryOperator::Subtract, &sorted[place as usize + 1], below)?;
    arithmetic(BinaryOperator::Add, below, &arithmetic(BinaryOperator::Multiply, &gap, &Datum::Float8(place.fract()))?)
}
