//! Functions of dates, times and intervals.

use PgType::{Bool, Date, Text, Time, Timestamp, TimestampTz};
use sql_error::SqlError;
use sql_types::datetime::{civil, days_in_month, is_infinite, local_to_utc, split, utc_to_local};
use sql_types::interval::DAY;
use sql_types::{CastContext, Datum, Interval, PgType, TimeZone, add_interval_in_zone, cast};

use super::registry::{Body, Call, Registry, text};

fn micros(datum: &Datum) -> i64 {
    match datum {
        Datum::Timestamp(micros) | Datum::TimestampTz(micros) | Datum::Time(micros) => *micros,
        _ => 0,
    }
}

fn interval(datum: &Datum) -> Interval {
    match datum {
        Datum::Interval(value) => *value,
        _ => Interval::default(),
    }
}

fn local(call: &Call<'_>, instant: i64) -> i64 {
    utc_to_local(instant, &call.settings().timezone)
}

pub(super) fn register(r: &mut Registry) {
    clocks(r);
    finiteness(r);
    ages(r);
    zones(r);
    for args in [&[TimestampTz, PgType::Interval][..], &[TimestampTz, PgType::Interval, Text]] {
        let add: Body = |call, a| shifted(call, a, interval(&a[1]));
        let subtract: Body = |call, a| shifted(call, a, interval(&a[1]).negate()?);
        for (name, body) in [("date_add", add), ("date_subtract", subtract)] {
            let overload = r.strict(name, args, TimestampTz, body);
            if args.len() == 2 {
                overload.stable();
            }
        }
    }
}

/// `date_add` and `date_subtract`, in the given zone or in the session's.
fn shifted(call: &Call<'_>, a: &[Datum], by: Interval) -> Result<Datum, SqlError> {
    add_interval_in_zone(micros(&a[0]), by, &call.zone(a.get(2))?).map(Datum::TimestampTz)
}

fn clocks(r: &mut Registry) {
    for name in ["now", "transaction_timestamp", "current_timestamp"] {
        r.strict(name, &[], TimestampTz, |call, _| Ok(Datum::TimestampTz(call.settings().transaction_micros))).stable();
    }
    r.strict("statement_timestamp", &[], TimestampTz, |call, _| {
        // The first statement begins its transaction, and has that time.
        let begun = call.context.session.activity.state.lock().statement_micros;
        Ok(Datum::TimestampTz(begun.unwrap_or(i64::MIN).max(call.settings().transaction_micros)))
    })
    .stable();
    r.strict("follower_read_timestamp", &[], TimestampTz, |call, _| {
        let delay_micros = i64::try_from(call.context.session.follower_read_delay.as_micros()).unwrap_or(i64::MAX);
        Ok(Datum::TimestampTz(call.settings().transaction_micros.saturating_sub(delay_micros)))
    })
    .stable();
    r.strict("localtimestamp", &[], Timestamp, |call, _| {
        Ok(Datum::Timestamp(local(call, call.settings().transaction_micros)))
    })
    .stable();
    r.strict("current_date", &[], Date, |call, _| {
        Ok(Datum::Date(split(local(call, call.settings().transaction_micros)).0 as i32))
    })
    .stable();
    for (name, ty) in [("localtime", Time), ("current_time", PgType::TimeTz)] {
        r.strict(name, &[], ty, |call, _| {
            let now = Datum::TimestampTz(call.settings().transaction_micros);
            cast(now, TimestampTz, call.result, -1, CastContext::Explicit, call.settings())
        })
        .stable();
    }
    for ty in [Timestamp, TimestampTz] {
        r.strict("date_bin", &[PgType::Interval, ty, ty], ty, bin);
    }
}

fn finiteness(r: &mut Registry) {
    r.strict("isfinite", &[Timestamp], Bool, |_, a| Ok(Datum::Bool(!is_infinite(micros(&a[0])))));
    r.strict("isfinite", &[TimestampTz], Bool, |_, a| Ok(Datum::Bool(!is_infinite(micros(&a[0])))));
    r.strict("isfinite", &[PgType::Interval], Bool, |_, a| Ok(Datum::Bool(interval(&a[0]).is_finite())));
    r.strict("isfinite", &[Date], Bool, |_, a| {
        Ok(Datum::Bool(!matches!(a[0], Datum::Date(i32::MAX) | Datum::Date(i32::MIN))))
    });
}

fn ages(r: &mut Registry) {
    r.strict("age", &[Timestamp, Timestamp], PgType::Interval, |_, a| age(micros(&a[0]), micros(&a[1])));
    r.strict("age", &[TimestampTz, TimestampTz], PgType::Interval, |call, a| {
        age(local(call, micros(&a[0])), local(call, micros(&a[1])))
    })
    .stable();
    r.strict("age", &[Timestamp], PgType::Interval, |call, a| age(midnight(call), micros(&a[0]))).stable();
    r.strict("age", &[TimestampTz], PgType::Interval, |call, a| age(midnight(call), local(call, micros(&a[0]))))
        .stable();
    r.strict("justify_hours", &[PgType::Interval], PgType::Interval, |_, a| {
        interval(&a[0]).justify_hours().map(Datum::Interval)
    });
    r.strict("justify_days", &[PgType::Interval], PgType::Interval, |_, a| {
        interval(&a[0]).justify_days().map(Datum::Interval)
    });
    r.strict("justify_interval", &[PgType::Interval], PgType::Interval, |_, a| {
        interval(&a[0]).justify().map(Datum::Interval)
    });
}

fn midnight(call: &Call<'_>) -> i64 {
    let at = local(call, call.settings().transaction_micros);
    at - split(at).1
}

/// Years, months, days and time between two moments, counted from the later month's end.
fn age(later: i64, earlier: i64) -> Result<Datum, SqlError> {
    if is_infinite(later) || is_infinite(earlier) {
        return Interval::between_infinite(later, earlier).map(Datum::Interval);
    }
    if later < earlier {
        let Datum::Interval(turned) = age(earlier, later)? else { return Ok(Datum::Null) };
        return turned.negate().map(Datum::Interval);
    }
    let ((days1, time1), (days2, time2)) = (split(later), split(earlier));
    let (a, b) = (civil(days1), civil(days2));
    let mut months = (a.year - b.year) * 12 + i64::from(a.month) - i64::from(b.month);
    let mut days = i64::from(a.day) - i64::from(b.day);
    let mut time = time1 - time2;
    if time < 0 {
        time += DAY;
        days -= 1;
    }
    if days < 0 {
        days += i64::from(days_in_month(b.year, b.month));
        months -= 1;
    }
    Ok(Datum::Interval(Interval::new(months as i32, days as i32, time)))
}

fn zones(r: &mut Registry) {
    // `x AT LOCAL` is timezone(x).
    for (from, to) in [(TimestampTz, Timestamp), (Timestamp, TimestampTz)] {
        r.strict("timezone", &[from], to, |call, a| {
            cast(a[0].clone(), call.types[0], call.result, -1, CastContext::Explicit, call.settings())
        })
        .stable();
    }

    // `x AT TIME ZONE zone` is timezone(zone, x).
    r.strict("timezone", &[Text, TimestampTz], Timestamp, |_, a| {
        Ok(Datum::Timestamp(utc_to_local(micros(&a[1]), &TimeZone::parse_in_expression(text(&a[0]))?)))
    });
    r.strict("timezone", &[Text, Timestamp], TimestampTz, |_, a| {
        Ok(Datum::TimestampTz(local_to_utc(micros(&a[1]), &TimeZone::parse_in_expression(text(&a[0]))?)))
    });
    r.strict("timezone", &[PgType::Interval, TimestampTz], Timestamp, |_, a| {
        Ok(Datum::Timestamp(utc_to_local(micros(&a[1]), &TimeZone::of_interval(interval(&a[0]))?)))
    });
    r.strict("timezone", &[PgType::Interval, Timestamp], TimestampTz, |_, a| {
        Ok(Datum::TimestampTz(local_to_utc(micros(&a[1]), &TimeZone::of_interval(interval(&a[0]))?)))
    });
}

/// `date_bin`: the last moment up to one that is a whole number of strides from an origin.
fn bin(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    let [
        Datum::Interval(stride),
        Datum::Timestamp(at) | Datum::TimestampTz(at),
        Datum::Timestamp(origin) | Datum::TimestampTz(origin),
    ] = a
    else {
        return Ok(Datum::Null);
    };
    let (since, length) = (i128::from(*at) - i128::from(*origin), stride.comparable_micros());
    let out_of_range = |what: &str| SqlError::new("22008", what);
    match stride.months {
        _ if is_infinite(*at) => Ok(a[1].clone()),
        _ if is_infinite(*origin) => Err(out_of_range("origin out of range")),
        _ if !stride.is_finite() => Err(out_of_range("timestamps cannot be binned into infinite intervals")),
        0 if length <= 0 => Err(out_of_range("stride must be greater than zero")),
        0 => {
            let back = i64::try_from(length).map(|_| since.rem_euclid(length) as i64);
            let binned = sql_types::add_interval(
                *at,
                Interval::new(0, 0, -back.map_err(|_| out_of_range("interval out of range"))?),
            )?;
            Ok(if call.result == Timestamp { Datum::Timestamp(binned) } else { Datum::TimestampTz(binned) })
        }
        _ => Err(SqlError::unsupported("a stride of months or years")),
    }
}
