//! time with time zone.

use super::base_type::{BaseType, Result, integer_key, key_integer, mismatch};
use crate::datetime::{format_time, is_infinite, parse_zoned_time, round_micros, split, today, utc_to_local};
use crate::input::{fixed, insufficient, invalid};
use crate::interval::DAY;
use crate::time_zone::format_offset;
use crate::{CastContext, Datum, PgType, Special, TextStyle, TimeTz, TimeZone, TypeSettings};

/// No zone is so far from UTC.
const OFFSET_LIMIT_SECONDS: u32 = 16 * 3600;

impl TimeTz {
    /// The same instant since the midnight of UTC; it may lie a day before or after.
    pub fn utc_micros(self) -> i64 {
        self.micros - i64::from(self.east_seconds) * 1_000_000
    }

    /// The offset that a zone has at this time of the session's present day.
    pub fn offset_today(micros: i64, zone: &TimeZone, settings: &TypeSettings) -> i32 {
        zone.offset_at_local(today(settings) * DAY + micros)
    }
}

fn zoned(micros: i64, east_seconds: i32) -> Special {
    Special::TimeTz(TimeTz { micros, east_seconds })
}

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, _: PgType, settings: &TypeSettings) -> Result<Special> {
        parse_zoned_time(text, -1, settings).map(|(micros, east_seconds)| zoned(micros, east_seconds))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        let Special::TimeTz(time) = value else { mismatch() };
        format_time(time.micros) + &format_offset(time.east_seconds)
    }

    fn receive(&self, bytes: &[u8], ty: PgType, _: &TypeSettings) -> Result<Special> {
        self.load(bytes, ty)
    }

    fn store(&self, value: &Special) -> Vec<u8> {
        let Special::TimeTz(time) = value else { mismatch() };
        [&time.micros.to_be_bytes()[..], &(-time.east_seconds).to_be_bytes()].concat()
    }

    fn load(&self, bytes: &[u8], _: PgType) -> Result<Special> {
        let (micros, west) = bytes.split_first_chunk().ok_or_else(insufficient)?;
        let (micros, west) = (i64::from_be_bytes(*micros), i32::from_be_bytes(fixed(west)?));
        if !(0..=DAY).contains(&micros) || west.unsigned_abs() >= OFFSET_LIMIT_SECONDS {
            return Err(invalid("time with time zone out of range"));
        }
        Ok(zoned(micros, -west))
    }

    /// Orders by instant, then from east to west.
    fn key(&self, value: &Special) -> Vec<u8> {
        let Special::TimeTz(time) = value else { mismatch() };
        [integer_key(time.utc_micros()), integer_key((-time.east_seconds).into())].concat()
    }

    fn load_key(&self, key: &[u8], _: PgType) -> Option<Special> {
        let (instant, west) = key.split_at_checked(8)?;
        let east_seconds = i32::try_from(key_integer(west)?.checked_neg()?).ok()?;
        Some(zoned(key_integer(instant)?.checked_add(i64::from(east_seconds) * 1_000_000)?, east_seconds))
    }

    fn fit(&self, value: Special, typmod: i32) -> Result<Special> {
        let Special::TimeTz(time) = value else { mismatch() };
        Ok(zoned(round_micros(time.micros, typmod), time.east_seconds))
    }

    fn cast_context(&self, from: PgType, to: PgType) -> Option<CastContext> {
        match (from, to) {
            (PgType::Time, _) => Some(CastContext::Implicit),
            (PgType::TimestampTz, _) | (_, PgType::Time) => Some(CastContext::Assignment),
            _ => None,
        }
    }

    fn cast(&self, value: &Datum, _: PgType, settings: &TypeSettings) -> Result<Datum> {
        let zone = &settings.timezone;
        Ok(match (value, value.as_special()) {
            (Datum::Time(micros), _) => zoned(*micros, TimeTz::offset_today(*micros, zone, settings)).into(),
            (Datum::TimestampTz(at), _) if is_infinite(*at) => Datum::Null,
            (Datum::TimestampTz(at), _) => zoned(split(utc_to_local(*at, zone)).1, zone.offset_at_utc(*at)).into(),
            (_, Some(Special::TimeTz(time))) => Datum::Time(time.micros),
            _ => mismatch(),
        })
    }
}
