//! Functions and operators of timetz, money, macaddr, macaddr8, pg_lsn and xml.
//!
//! Source: PostgreSQL 15 manual, 8.2, 8.20, 9.9, 9.12 and 9.15.3.

use PgType::{
    Bool, Date, Float4, Float8, Int2, Int4, Int8, Interval, Lsn, MacAddr, MacAddr8, Money, Text, TimestampTz,
};
use sql_error::{SqlError, code};
use sql_types::datetime::{date_to_timestamp, is_infinite, timestamp};
use sql_types::interval::DAY;
use sql_types::special::{money, xml};
use sql_types::{Datum, Numeric, PgType, Special, TimeTz, TimeZone};

use super::registry::{Call, Registry, text};

type Result<T = Datum> = std::result::Result<T, SqlError>;

pub(super) fn register(r: &mut Registry) {
    zoned_times(r);
    sums_of_money(r);
    mac_addresses(r);
    log_positions(r);
    crate::xpath::register(r);
    r.strict("xmltext", &[Text], PgType::Xml, |_, a| {
        let escapes = [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\r', "&#13;")];
        let escaped = escapes.into_iter().fold(text(&a[0]).to_owned(), |text, (from, to)| {
            sql_error::checkpoint::allocate(text.len());
            text.replace(from, to)
        });
        Ok(Special::Xml(escaped).into())
    });
    r.strict("xml_is_well_formed", &[Text], Bool, |call, a| is_well_formed(a, call.settings().style.xml_is_document))
        .stable();
    r.strict("xml_is_well_formed_document", &[Text], Bool, |_, a| is_well_formed(a, true));
    r.strict("xml_is_well_formed_content", &[Text], Bool, |_, a| is_well_formed(a, false));
}

fn is_well_formed(a: &[Datum], is_document: bool) -> Result {
    Ok(Datum::Bool(xml::check(text(&a[0]), is_document).is_ok()))
}

fn unexpected<T>() -> Result<T> {
    Err(SqlError::internal("an argument is of another type than was declared"))
}

fn zoned_times(r: &mut Registry) {
    fn time(datum: &Datum) -> Result<TimeTz> {
        if let Some(Special::TimeTz(time)) = datum.as_special() { Ok(*time) } else { unexpected() }
    }
    fn moved(from: &Datum, by: &Datum, sign: i64) -> Result {
        let (from, Datum::Interval(by)) = (time(from)?, by) else { return unexpected() };
        Ok(Special::TimeTz(TimeTz { micros: (from.micros + by.clock_shift(sign < 0)?).rem_euclid(DAY), ..from }).into())
    }
    fn on_day(day: &Datum, at: &Datum) -> Result {
        let Datum::Date(days) = *day else { return unexpected() };
        let midnight = date_to_timestamp(days)?;
        if is_infinite(midnight) { Ok(midnight) } else { timestamp(days.into(), time(at)?.utc_micros()) }
            .map(Datum::TimestampTz)
    }
    fn in_zone(call: &Call<'_>, a: &[Datum]) -> Result {
        let zone = match a {
            [Datum::Interval(east), _] => TimeZone::of_interval(*east)?,
            [name, _] => TimeZone::parse_in_expression(text(name))?,
            _ => call.settings().timezone,
        };
        let east_seconds = zone.offset_at_utc(call.settings().transaction_micros);
        let micros = (time(&a[a.len() - 1])?.utc_micros() + i64::from(east_seconds) * 1_000_000).rem_euclid(DAY);
        let there = Special::TimeTz(TimeTz { micros, east_seconds });
        // What could not be read again is not made.
        Special::from_bytes(&there.to_bytes(), PgType::TimeTz)
            .map(Datum::from)
            .map_err(|_| SqlError::new("22009", "time zone displacement out of range"))
    }
    let ty = PgType::TimeTz;
    r.strict("+", &[ty, Interval], ty, |_, a| moved(&a[0], &a[1], 1));
    r.strict("+", &[Interval, ty], ty, |_, a| moved(&a[1], &a[0], 1));
    r.strict("-", &[ty, Interval], ty, |_, a| moved(&a[0], &a[1], -1));
    r.strict("+", &[Date, ty], TimestampTz, |_, a| on_day(&a[0], &a[1]));
    r.strict("+", &[ty, Date], TimestampTz, |_, a| on_day(&a[1], &a[0]));
    r.strict("timezone", &[ty], ty, in_zone).stable();
    r.strict("timezone", &[Text, ty], ty, in_zone).stable();
    r.strict("timezone", &[Interval, ty], ty, in_zone);
}

fn cents(datum: &Datum) -> Result<i64> {
    if let Some(Special::Money(cents)) = datum.as_special() { Ok(*cents) } else { unexpected() }
}

fn of_cents(cents: Option<i64>) -> Result {
    cents.map(|cents| Special::Money(cents).into()).ok_or_else(money::out_of_range)
}

pub(super) fn add_money(one: &Datum, other: &Datum) -> Result {
    of_cents(cents(one)?.checked_add(cents(other)?))
}

pub(super) fn division_by_zero() -> SqlError {
    SqlError::new("22012", "division by zero")
}

fn sums_of_money(r: &mut Registry) {
    /// By an integer a part of a cent is cut off; by a float it is rounded.
    fn scaled(sum: &Datum, by: &Datum, divides: bool) -> Result {
        let (cents, float) = match (cents(sum)?, by) {
            (cents, Datum::Float4(by)) => (cents as f64, f64::from(*by)),
            (cents, Datum::Float8(by)) => (cents as f64, *by),
            (_, by) if divides && by.as_i64() == Some(0) => return Err(division_by_zero()),
            (cents, by) => {
                return of_cents(
                    by.as_i64().and_then(|by| if divides { cents.checked_div(by) } else { cents.checked_mul(by) }),
                );
            }
        };
        if divides && float == 0.0 {
            return Err(division_by_zero());
        }
        let rounded = if divides { cents / float } else { cents * float }.round_ties_even();
        of_cents((i64::MIN as f64..-(i64::MIN as f64)).contains(&rounded).then_some(rounded as i64))
    }
    r.strict("+", &[Money, Money], Money, |_, a| add_money(&a[0], &a[1]));
    r.strict("-", &[Money, Money], Money, |_, a| of_cents(cents(&a[0])?.checked_sub(cents(&a[1])?)));
    r.strict("/", &[Money, Money], Float8, |_, a| match cents(&a[1])? {
        0 => Err(division_by_zero()),
        by => Ok(Datum::Float8(cents(&a[0])? as f64 / by as f64)),
    });
    for ty in [Int2, Int4, Int8, Float4, Float8] {
        r.strict("*", &[Money, ty], Money, |_, a| scaled(&a[0], &a[1], false));
        r.strict("*", &[ty, Money], Money, |_, a| scaled(&a[1], &a[0], false));
        r.strict("/", &[Money, ty], Money, |_, a| scaled(&a[0], &a[1], true));
    }
}

fn mac_addresses(r: &mut Registry) {
    /// Each octet is made of its place and of those of the first and the last argument there.
    fn bitwise(call: &Call<'_>, a: &[Datum], make: fn(usize, u8, u8) -> u8) -> Result {
        let [one, other] =
            [&a[0], &a[a.len() - 1]].map(|address| address.as_special().map(Special::to_bytes).unwrap_or_default());
        let octets: Vec<u8> =
            one.into_iter().zip(other).enumerate().map(|(at, (one, other))| make(at, one, other)).collect();
        Special::from_bytes(&octets, call.result).map(Datum::from)
    }
    for ty in [MacAddr, MacAddr8] {
        r.strict("~", &[ty], ty, |call, a| bitwise(call, a, |_, octet, _| !octet));
        r.strict("&", &[ty, ty], ty, |call, a| bitwise(call, a, |_, one, other| one & other));
        r.strict("|", &[ty, ty], ty, |call, a| bitwise(call, a, |_, one, other| one | other));
        r.strict("trunc", &[ty], ty, |call, a| bitwise(call, a, |at, octet, _| if at < 3 { octet } else { 0 }));
    }
    r.strict("macaddr8_set7bit", &[MacAddr8], MacAddr8, |call, a| {
        bitwise(call, a, |at, octet, _| if at == 0 { octet | 2 } else { octet })
    });
}

fn log_positions(r: &mut Registry) {
    fn number(datum: &Datum) -> Result<Numeric> {
        match (datum, datum.as_special()) {
            (Datum::Numeric(bytes), _) if bytes.is_finite() => Ok(bytes.clone()),
            (Datum::Numeric(other), _) => {
                Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, format!("cannot convert {other} to pg_lsn")))
            }
            (_, Some(Special::Lsn(place))) => Ok(Numeric::new(*place, 0)),
            _ => unexpected(),
        }
    }
    fn position(number: &Numeric) -> Result {
        let place = number.round(0).unscaled_at(0).and_then(|whole| u64::try_from(whole).ok());
        place
            .map(|place| Special::Lsn(place).into())
            .ok_or_else(|| SqlError::new(code::INVALID_PARAMETER_VALUE, "pg_lsn out of range"))
    }
    let bytes = PgType::Numeric;
    for name in ["-", "pg_wal_lsn_diff"] {
        r.strict(name, &[Lsn, Lsn], bytes, |_, a| number(&a[0])?.subtract(&number(&a[1])?).map(Datum::Numeric));
    }
    for args in [[Lsn, bytes], [bytes, Lsn]] {
        r.strict("+", &args, Lsn, |_, a| position(&number(&a[0])?.add(&number(&a[1])?)?));
    }
    r.strict("-", &[Lsn, bytes], Lsn, |_, a| position(&number(&a[0])?.subtract(&number(&a[1])?)?));
    r.strict("pg_lsn", &[bytes], Lsn, |_, a| position(&number(&a[0])?));
}
