//! `extract`, `date_part` and `date_trunc`: the fields of dates, times and intervals.
//!
//! Source: PostgreSQL 15 manual, 9.9.1 and 9.9.2.

use PgType::{Date, Float8, Text, Time, Timestamp, TimestampTz};
use sql_error::{SqlError, code};
use sql_types::datetime::{
    Civil, civil, date_to_timestamp, day_of_week, days_from_civil, is_infinite, iso_week, local_to_utc, split,
    truncate, utc_to_local,
};
use sql_types::interval::{DAY, Unit};
use sql_types::{Datum, Interval, Numeric, PgType, Special, TimeZone};

use super::registry::{Body, Call, Registry, text};

const MINUTE: i64 = 60_000_000;

/// What can be extracted.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Field {
    Unit(Unit),
    Epoch,
    Julian,
    IsoYear,
    DayOfYear,
    DayOfWeek,
    IsoDayOfWeek,
    Zone,
    ZoneHour,
    ZoneMinute,
}

impl Field {
    fn named(name: &str) -> Option<Field> {
        Some(match name.get(..10).unwrap_or(name).to_ascii_lowercase().as_str() {
            "mm" => Field::Unit(Unit::Minute),
            "epoch" => Field::Epoch,
            "julian" | "j" | "jd" => Field::Julian,
            "isoyear" => Field::IsoYear,
            "doy" => Field::DayOfYear,
            "dow" => Field::DayOfWeek,
            "isodow" => Field::IsoDayOfWeek,
            "timezone" => Field::Zone,
            "timezone_h" => Field::ZoneHour,
            "timezone_m" => Field::ZoneMinute,
            _ => Field::Unit(Unit::named(name)?),
        })
    }

    fn is_of_zone(self) -> bool {
        matches!(self, Field::Zone | Field::ZoneHour | Field::ZoneMinute)
    }
}

pub(super) fn register(r: &mut Registry) {
    for ty in [Date, Timestamp, TimestampTz, Time, PgType::TimeTz, PgType::Interval] {
        let extract: Body<Datum> = |call, a| extract(call, text(&a[0]), &a[1]);
        for (name, result, body) in [("extract", PgType::Numeric, extract), ("date_part", Float8, date_part)] {
            let overload = r.strict(name, &[Text, ty], result, body);
            if ty == TimestampTz {
                overload.stable();
            }
        }
    }
    for ty in [Timestamp, PgType::Interval] {
        r.strict("date_trunc", &[Text, ty], ty, |_, a| date_trunc(text(&a[0]), &a[1], &TimeZone::UTC));
    }
    r.strict("date_trunc", &[Text, TimestampTz], TimestampTz, |call, a| {
        date_trunc(text(&a[0]), &a[1], &call.settings().timezone)
    })
    .stable();
    r.strict("date_trunc", &[Text, TimestampTz, Text], TimestampTz, |_, a| {
        date_trunc(text(&a[0]), &a[1], &TimeZone::parse_in_expression(text(&a[2]))?)
    });
}

/// The error for a unit that a value has not, or that is none.
fn unit_error(name: &str, value: &Datum, is_known: bool) -> SqlError {
    let (code, what) = if is_known {
        (code::FEATURE_NOT_SUPPORTED, "supported")
    } else {
        (code::INVALID_PARAMETER_VALUE, "recognized")
    };
    let ty = sql_types::format_type(value.natural_type().unwrap_or(PgType::Unknown), -1);
    SqlError::new(code, format!("unit \"{}\" not {what} for type {ty}", name.to_ascii_lowercase()))
}

fn date_trunc(name: &str, value: &Datum, zone: &TimeZone) -> Result<Datum, SqlError> {
    match (value, Unit::named(name)) {
        (Datum::Timestamp(at) | Datum::TimestampTz(at), _) if is_infinite(*at) => Ok(value.clone()),
        (Datum::Timestamp(at), Some(unit)) => truncate(unit, *at).map(Datum::Timestamp),
        (Datum::TimestampTz(instant), Some(unit)) => {
            let local = utc_to_local(*instant, zone);
            let cut = truncate(unit, local)?;
            // Where clocks are set back, an hour comes twice: what is cut within a day stays in the same one.
            Ok(Datum::TimestampTz(if unit < Unit::Day { instant - (local - cut) } else { local_to_utc(cut, zone) }))
        }
        (Datum::Interval(span), Some(unit)) if unit != Unit::Week && !span.is_finite() => Ok(value.clone()),
        (Datum::Interval(value), Some(unit)) if unit != Unit::Week => {
            let months = |size: i32| Interval::new(value.months / size * size, 0, 0);
            Ok(Datum::Interval(match unit {
                Unit::Month => months(1),
                Unit::Quarter => months(3),
                Unit::Year => months(12),
                Unit::Decade => months(120),
                Unit::Century => months(1200),
                Unit::Millennium => months(12_000),
                _ => Interval { micros: unit.micros().map_or(0, |size| value.micros / size * size), ..*value },
            }))
        }
        (_, unit) => Err(unit_error(name, value, unit.is_some() || Field::named(name).is_some_and(Field::is_of_zone))),
    }
}

fn date_part(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    // Of a date, what its midnight has.
    let value = if let Datum::Date(days) = a[1] { Datum::Timestamp(date_to_timestamp(days)?) } else { a[1].clone() };
    Ok(match extract(call, text(&a[0]), &value)? {
        Datum::Numeric(number) => Datum::Float8(number.to_f64()),
        null => null,
    })
}

fn extract(call: &Call<'_>, name: &str, value: &Datum) -> Result<Datum, SqlError> {
    let field = Field::named(name).ok_or_else(|| unit_error(name, value, false))?;
    let number = match (value, field) {
        (Datum::Interval(span), Field::Unit(_) | Field::Epoch) if !span.is_finite() => {
            let infinity = if span.months > 0 { Numeric::Infinity } else { Numeric::NegativeInfinity };
            let is_unbounded = matches!(field, Field::Unit(Unit::Hour | Unit::Day));
            return Ok(if is_unbounded { Datum::Numeric(infinity) } else { of_infinity(field, infinity) });
        }
        (Datum::Interval(value), _) => of_interval(field, *value),
        (Datum::Time(micros), _) => of_time(field, *micros),
        (Datum::Date(_), _) if field.is_of_zone() || matches!(field, Field::Unit(unit) if unit < Unit::Day) => None,
        (Datum::Date(i32::MAX) | Datum::Timestamp(i64::MAX) | Datum::TimestampTz(i64::MAX), _) => {
            return Ok(of_infinity(field, Numeric::Infinity));
        }
        (Datum::Date(i32::MIN) | Datum::Timestamp(i64::MIN) | Datum::TimestampTz(i64::MIN), _) => {
            return Ok(of_infinity(field, Numeric::NegativeInfinity));
        }
        (Datum::Date(days), _) => of_date(field, i64::from(*days)).map(Numeric::from),
        (Datum::Timestamp(at) | Datum::TimestampTz(at), Field::Epoch) => Some(Numeric::new(*at, 6)),
        (Datum::Timestamp(at), _) => of_timestamp(field, *at),
        (Datum::TimestampTz(instant), _) => {
            let zone = &call.settings().timezone;
            of_zone(field, zone.offset_at_utc(*instant)).or_else(|| of_timestamp(field, utc_to_local(*instant, zone)))
        }
        _ if let Some(Special::TimeTz(time)) = value.as_special() => of_zone(field, time.east_seconds)
            .or_else(|| of_time(field, if field == Field::Epoch { time.utc_micros() } else { time.micros })),
        _ => None,
    };
    number.map(Datum::Numeric).ok_or_else(|| unit_error(name, value, true))
}

/// The fields that grow with time are infinite; those that come round again have no value.
fn of_infinity(field: Field, infinity: Numeric) -> Datum {
    match field {
        Field::Unit(unit) if unit >= Unit::Year => Datum::Numeric(infinity),
        Field::Epoch | Field::Julian | Field::IsoYear => Datum::Numeric(infinity),
        _ => Datum::Null,
    }
}

fn of_zone(field: Field, east_seconds: i32) -> Option<Numeric> {
    Some(Numeric::from(i64::from(match field {
        Field::Zone => east_seconds,
        Field::ZoneHour => east_seconds / 3600,
        Field::ZoneMinute => east_seconds / 60 % 60,
        _ => return None,
    })))
}

fn of_time(field: Field, micros: i64) -> Option<Numeric> {
    Some(match field {
        Field::Unit(Unit::Hour) => (micros / (60 * MINUTE)).into(),
        Field::Unit(Unit::Minute) => (micros / MINUTE % 60).into(),
        Field::Unit(Unit::Second) => Numeric::new(micros % MINUTE, 6),
        Field::Unit(Unit::Millisecond) => Numeric::new(micros % MINUTE, 3),
        Field::Unit(Unit::Microsecond) => (micros % MINUTE).into(),
        Field::Epoch => Numeric::new(micros, 6),
        _ => return None,
    })
}

fn of_date(field: Field, days: i64) -> Option<i64> {
    let Civil { year, month, day } = civil(days);
    // Years before Christ count down, without a year zero; so do their centuries.
    let counted = |year: i64, size: i64| if year > 0 { (year + size - 1) / size } else { -((size - year) / size) };
    Some(match field {
        Field::Unit(Unit::Day) => day.into(),
        Field::Unit(Unit::Week) => iso_week(days).1.into(),
        Field::Unit(Unit::Month) => month.into(),
        Field::Unit(Unit::Quarter) => month.div_ceil(3).into(),
        Field::Unit(Unit::Year) => counted(year, 1),
        Field::Unit(Unit::Decade) => year.div_euclid(10),
        Field::Unit(Unit::Century) => counted(year, 100),
        Field::Unit(Unit::Millennium) => counted(year, 1000),
        Field::IsoYear => counted(iso_week(days).0, 1),
        Field::DayOfWeek => day_of_week(days).into(),
        Field::IsoDayOfWeek => ((day_of_week(days) + 6) % 7 + 1).into(),
        Field::DayOfYear => days - days_from_civil(year, 1, 1) + 1,
        Field::Julian => days + 2_440_588,
        Field::Epoch => days * 86_400,
        _ => return None,
    })
}

fn of_timestamp(field: Field, at: i64) -> Option<Numeric> {
    let (days, time) = split(at);
    match of_date(field, days).map(Numeric::from) {
        Some(day) if field == Field::Julian => day.add(&Numeric::from(time).divide(&Numeric::from(DAY)).ok()?).ok(),
        number => number.or_else(|| of_time(field, time)),
    }
}

fn of_interval(field: Field, value: Interval) -> Option<Numeric> {
    let (years, months) = (i64::from(value.months / 12), i64::from(value.months % 12));
    Some(Numeric::from(match field {
        Field::Unit(Unit::Day) => value.days.into(),
        Field::Unit(Unit::Week) => (value.days / 7).into(),
        Field::Unit(Unit::Month) => months,
        Field::Unit(Unit::Quarter) => months / 3 + 1,
        Field::Unit(Unit::Year) => years,
        Field::Unit(Unit::Decade) => years / 10,
        Field::Unit(Unit::Century) => years / 100,
        Field::Unit(Unit::Millennium) => years / 1000,
        // A year counts 365.25 days, a month 30.
        Field::Epoch => {
            let quarter_days = i128::from(years * 1461 + (i64::from(value.days) + months * 30) * 4);
            return Some(Numeric::new(quarter_days * i128::from(DAY / 4) + i128::from(value.micros), 6));
        }
        _ => return of_time(field, value.micros),
    }))
}
