//! Dates, times and timestamps from text.

use sql_error::SqlError;

use super::fields::{Fields, Refusal, Special};
use super::{MAX_DATE, MIN_DATE, local_to_utc, round_micros, round_timestamp, split, timestamp, today, utc_to_local};
use crate::interval::DAY;
use crate::{TimeZone, TypeSettings};

fn refuse(refusal: Refusal, type_name: &str, text: &str) -> SqlError {
    match refusal {
        Refusal::Syntax => SqlError::new("22007", format!("invalid input syntax for type {type_name}: \"{text}\"")),
        Refusal::Range => SqlError::new("22008", format!("date/time field value out of range: \"{text}\"")),
        Refusal::Offset => SqlError::new("22009", format!("time zone displacement out of range: \"{text}\"")),
        Refusal::Zone(error) => error,
    }
}

/// What a text says of a moment.
enum Moment {
    /// Whether it is the one after all others.
    Infinite(bool),
    /// Days since 1970, microseconds since midnight, and the zone if it is not the session's.
    Local(i64, i64, Option<TimeZone>),
}

fn moment(text: &str, settings: &TypeSettings) -> Result<Moment, Refusal> {
    let fields = Fields::read(text, false, settings.style.order)?;
    let (days, time) = (fields.days()?, fields.time()?.unwrap_or(0));
    Ok(match (fields.special, days) {
        (Some(Special::Infinity), _) => Moment::Infinite(true),
        (Some(Special::NegativeInfinity), _) => Moment::Infinite(false),
        (Some(Special::Epoch), _) => Moment::Local(0, 0, Some(TimeZone::UTC)),
        (Some(Special::Now), None) if fields.zone.is_none() && fields.time()?.is_none() => {
            let (zone, now) = (&settings.timezone, settings.transaction_micros);
            let (days, time) = split(utc_to_local(now, zone));
            Moment::Local(days, time, Some(TimeZone::fixed(zone.offset_at_utc(now))))
        }
        (Some(Special::Day(offset)), None) => Moment::Local(today(settings) + offset, time, fields.zone),
        (None, Some(days)) => Moment::Local(days, time, fields.zone),
        _ => return Err(Refusal::Syntax),
    })
}

/// Reads a date.
pub fn parse_date(text: &str, settings: &TypeSettings) -> Result<i32, SqlError> {
    match moment(text, settings).map_err(|refusal| refuse(refusal, "date", text))? {
        Moment::Infinite(is_last) => Ok(if is_last { i32::MAX } else { i32::MIN }),
        Moment::Local(days, ..) if (MIN_DATE.into()..=MAX_DATE.into()).contains(&days) => Ok(days as i32),
        Moment::Local(..) => Err(SqlError::new("22008", format!("date out of range: \"{text}\""))),
    }
}

/// Reads a time of day, rounded to the typmod's digits.
pub fn parse_time(text: &str, typmod: i32, settings: &TypeSettings) -> Result<i64, SqlError> {
    let time = time_of_day(text, settings).map_err(|refusal| refuse(refusal, "time", text));
    time.map(|(micros, _)| round_micros(micros, typmod))
}

/// The same, and the seconds by which its zone, or the session's, is ahead of UTC.
pub fn parse_zoned_time(text: &str, typmod: i32, settings: &TypeSettings) -> Result<(i64, i32), SqlError> {
    let time = time_of_day(text, settings).map_err(|refusal| refuse(refusal, "time with time zone", text));
    time.map(|(micros, east_seconds)| (round_micros(micros, typmod), east_seconds))
}

fn time_of_day(text: &str, settings: &TypeSettings) -> Result<(i64, i32), Refusal> {
    const HALF_YEAR: i64 = 182 * DAY;
    let fields = Fields::read(text, true, settings.style.order)?;
    let (days, zone, now) = (fields.days()?, fields.zone.unwrap_or(settings.timezone), settings.transaction_micros);
    let micros = match (days, fields.time()?, fields.special) {
        (_, Some(micros), None) => micros,
        (None, None, Some(Special::Now)) => split(utc_to_local(now, &zone)).1,
        _ => return Err(Refusal::Syntax),
    };
    // A zone that has summer time says nothing without a date.
    if days.is_none() && fields.zone.is_some() && zone.offset_at_utc(now) != zone.offset_at_utc(now + HALF_YEAR) {
        return Err(Refusal::Syntax);
    }
    let local = timestamp(days.unwrap_or_else(|| today(settings)), micros).map_err(|_| Refusal::Range)?;
    Ok((micros, zone.offset_at_local(local)))
}

/// Reads a timestamp; a zone in the text is dropped, as PostgreSQL does.
pub fn parse_timestamp(text: &str, typmod: i32, settings: &TypeSettings) -> Result<i64, SqlError> {
    let moment = moment(text, settings).map_err(|refusal| refuse(refusal, "timestamp", text))?;
    instant(moment, text, |_| TimeZone::UTC).map(|micros| round_timestamp(micros, typmod))
}

/// Reads a timestamp with time zone; without a zone in the text it is the session's.
pub fn parse_timestamptz(text: &str, typmod: i32, settings: &TypeSettings) -> Result<i64, SqlError> {
    let moment = moment(text, settings).map_err(|refusal| refuse(refusal, "timestamp with time zone", text))?;
    instant(moment, text, |given| given.unwrap_or(settings.timezone)).map(|micros| round_timestamp(micros, typmod))
}

/// Microseconds since 1970, in the zone that is chosen in view of the one in the text.
fn instant(moment: Moment, text: &str, choose: impl Fn(Option<TimeZone>) -> TimeZone) -> Result<i64, SqlError> {
    match moment {
        Moment::Infinite(is_last) => Ok(if is_last { i64::MAX } else { i64::MIN }),
        // Only the instant must be in range, not the local time.
        Moment::Local(days, time, zone) => days
            .checked_mul(DAY)
            .and_then(|midnight| timestamp(0, local_to_utc(midnight.checked_add(time)?, &choose(zone))).ok())
            .ok_or_else(|| SqlError::new("22008", format!("timestamp out of range: \"{text}\""))),
    }
}
