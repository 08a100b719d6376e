//! Functions that make rows of nothing, `generate_series` above all: each value is made when it is asked for.

use std::cmp::Ordering;

use sql_error::{SqlError, code};
use sql_types::{BinaryOperator, Datum, Interval, Numeric, PgType, arithmetic_in_zone, compare};

use super::registry::{Arg, Call, Registry, Ret, Rows};

pub(super) fn register(r: &mut Registry) {
    for ty in [PgType::Int4, PgType::Int8, PgType::Numeric] {
        r.set("generate_series", &[Arg::Is(ty); 2], Ret::Is(ty), series);
        r.set("generate_series", &[Arg::Is(ty); 3], Ret::Is(ty), series);
    }
    for ty in [PgType::Timestamp, PgType::TimestampTz] {
        r.set("generate_series", &[ty, ty, PgType::Interval].map(Arg::Is), Ret::Is(ty), series).stable();
    }
    let ty = PgType::TimestampTz;
    r.set("generate_series", &[ty, ty, PgType::Interval, PgType::Text].map(Arg::Is), Ret::Is(ty), series);
}

fn series(call: &Call<'_>, a: &[Datum]) -> Result<Rows, SqlError> {
    for (name, value) in ["start value", "stop value", "step size"].into_iter().zip(a) {
        if let Datum::Numeric(value) = value
            && !value.is_finite()
        {
            let what = if matches!(value, Numeric::NaN) { "NaN" } else { "infinity" };
            return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, format!("{name} cannot be {what}")));
        }
    }
    let (stop, step, zone) = (a[1].clone(), a.get(2).cloned().unwrap_or(Datum::Int4(1)), call.zone(a.get(3))?);
    if matches!(step, Datum::Interval(step) if !step.is_finite()) {
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "step size cannot be infinite"));
    }
    let beyond =
        compare(&step, &if call.result.is_number() { Datum::Int4(0) } else { Datum::Interval(Interval::default()) });
    if beyond == Ordering::Equal {
        return Err(SqlError::new(code::INVALID_PARAMETER_VALUE, "step size cannot equal zero"));
    }
    match (&a[0], &stop, step.as_i64()) {
        (Datum::Int4(first), Datum::Int4(last), Some(1)) => {
            return Ok(Box::new((*first..=*last).map(Datum::Int4).map(Ok)));
        }
        (Datum::Int8(first), Datum::Int8(last), Some(1)) => {
            return Ok(Box::new((*first..=*last).map(Datum::Int8).map(Ok)));
        }
        _ => {}
    }

    // What overflows is beyond the last value.
    let values = std::iter::successors(Some(a[0].clone()), move |value| {
        arithmetic_in_zone(BinaryOperator::Add, value, &step, &zone).ok()
    });
    Ok(Box::new(values.take_while(move |value| compare(value, &stop) != beyond).map(Ok)))
}
