//! Casts to and from the types of [`Special`], other than by way of text.

use sql_error::{SqlError, code};

use super::CastContext::{self, Assignment, Explicit, Implicit};
use crate::datetime::{is_infinite, round_micros, split, utc_to_local};
use crate::special::money;
use crate::{Datum, Numeric, PgType, Special, TimeTz, TypeSettings};

pub(super) fn context(from: PgType, to: PgType) -> Option<CastContext> {
    use PgType::{Box, Circle, Int4, Int8, Lseg, MacAddr, MacAddr8, Money, Path, Point, Polygon, Time, TimeTz};
    Some(match (from, to) {
        (Time, TimeTz) | (MacAddr, MacAddr8) | (MacAddr8, MacAddr) => Implicit,
        (TimeTz, Time) | (PgType::TimestampTz, TimeTz) => Assignment,
        (Int4 | Int8 | PgType::Numeric, Money) | (Money, PgType::Numeric) => Assignment,
        (Point, Box) | (Path | Box, Polygon) | (Polygon, Path) => Assignment,
        (Lseg | Box | Polygon | Circle, Point) | (Box, Lseg) | (Box | Polygon, Circle) => Explicit,
        (Polygon | Circle, Box) | (Circle, Polygon) => Explicit,
        _ => return None,
    })
}

/// REQUIRES: there is such a cast.
pub(super) fn convert(datum: &Datum, to: PgType, typmod: i32, settings: &TypeSettings) -> Result<Datum, SqlError> {
    let zone = &settings.timezone;
    let zoned = |micros, east_seconds| Special::TimeTz(TimeTz { micros: round_micros(micros, typmod), east_seconds });
    Ok(Datum::from(match (datum, datum.as_special()) {
        (Datum::Time(micros), _) => zoned(*micros, TimeTz::offset_today(*micros, zone, settings)),
        (Datum::TimestampTz(at), _) if is_infinite(*at) => return Ok(Datum::Null),
        (Datum::TimestampTz(at), _) => zoned(split(utc_to_local(*at, zone)).1, zone.offset_at_utc(*at)),
        (Datum::Numeric(amount), _) => Special::Money(money::of_amount(amount)?),
        (whole, None) => Special::Money(money::of_amount(&whole.as_i64().unwrap_or(0).into())?),
        (_, Some(Special::TimeTz(time))) if to == PgType::Time => {
            return Ok(Datum::Time(round_micros(time.micros, typmod)));
        }
        (_, Some(Special::TimeTz(time))) => zoned(time.micros, time.east_seconds),
        (_, Some(Special::Money(cents))) => return Numeric::new(*cents, 2).with_typmod(typmod).map(Datum::Numeric),
        (_, Some(&Special::MacAddr([a, b, c, d, e, f]))) => Special::MacAddr8([a, b, c, 0xff, 0xfe, d, e, f]),
        (_, Some(&Special::MacAddr8([a, b, c, 0xff, 0xfe, d, e, f]))) => Special::MacAddr([a, b, c, d, e, f]),
        (_, Some(Special::MacAddr8(_))) => {
            let message = "macaddr8 data out of range to convert to macaddr";
            return Err(SqlError::new(code::NUMERIC_VALUE_OUT_OF_RANGE, message));
        }
        (_, Some(Special::Figure(figure))) => Special::Figure(figure.cast(to)?),
        (_, Some(other)) => other.clone(),
    }))
}
