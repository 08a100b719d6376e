//! Approximates values such as `now() - interval '1 day'`, which are computed only when a plan runs.
//!
//! The time of ANALYZE stands for the present. The last day of a growing table then keeps its estimate as the statistics age.

use sql_bind::tree::{Expr, Op};
use sql_error::stack::level;
use sql_types::{CastContext, Datum, TypeSettings, arithmetic_in_zone, cast};

/// The value of a constant, or roughly that of an expression of the current time.
pub(crate) fn approximate(expr: &Expr, analyzed_ns: u64) -> Option<Datum> {
    let value = |arg: &Expr| level(|| approximate(arg, analyzed_ns)).filter(|value| !value.is_null());
    let converted = |value: Datum| {
        let from = value.natural_type()?;
        cast(value, from, expr.ty.base, -1, CastContext::Explicit, &TypeSettings::default()).ok()
    };

    match (&expr.op, &expr.args[..]) {
        (Op::Const(constant), _) => Some(constant.clone()),
        _ if !"DT".contains(expr.ty.base.category()) => None,
        // All functions that return a point in time and take no argument read a clock.
        (Op::Call(_), []) => converted(Datum::TimestampTz((analyzed_ns / 1_000) as i64)),
        (Op::Call(function), [_, moment]) if function.name == "timezone" => converted(value(moment)?),
        (Op::Call(function), [unit, moment]) if function.name == "date_trunc" => {
            truncated(value(moment)?, unit.as_const()?.as_str()?)
        }
        (Op::Cast(_), [inner]) => converted(value(inner)?),
        (Op::Arithmetic(operator), [left, right]) => {
            arithmetic_in_zone(*operator, &value(left)?, &value(right)?, &TypeSettings::default().timezone).ok()
        }
        _ => None,
    }
}

/// The start of a week, month or year lies half of that unit back, on average.
fn truncated(moment: Datum, unit: &str) -> Option<Datum> {
    const DAY_US: i64 = 86_400_000_000;

    let back_us = match unit {
        "minute" | "hour" | "day" => return Some(moment),
        "week" => 3 * DAY_US,
        "month" => 15 * DAY_US,
        "year" => 182 * DAY_US,
        _ => return None,
    };
    match moment {
        Datum::Timestamp(at) => at.checked_sub(back_us).map(Datum::Timestamp),
        Datum::TimestampTz(at) => at.checked_sub(back_us).map(Datum::TimestampTz),
        _ => None,
    }
}
