//! Time zones, and the ways in which they are written.
//!
//! | written | in `SET TimeZone` | in `AT TIME ZONE` | in a timestamp's text |
//! |---|---|---|---|
//! | `Europe/Berlin` | that zone | that zone | that zone |
//! | `CET` | the zone, with its summer time | one hour east | one hour east |
//! | `UTC+2` | two hours west, as POSIX counts | west | west |
//! | `+02:00` | west | west | east, as ISO 8601 counts |
//! | `+2` | east | west | east |
//!
//! Sources: PostgreSQL 15 manual, 8.5.3 and appendices B.4 and B.5.

mod rules;
mod summer;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use sql_error::{SqlError, code};

pub use rules::TimeZoneRules;

use super::Interval;
use rules::NamedZone;
use summer::Summer;

const DAY_MICROS: i64 = 86_400_000_000;
/// An offset is less than a week.
const OFFSET_SECONDS_MAX: i32 = 168 * 3600 - 1;
/// The longest abbreviation that a fixed zone keeps.
const ABBREVIATION_BYTES_MAX: usize = 15;

/// A time zone: by name from the tz database, or a fixed offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeZone(Rule);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    Utc,
    Named(&'static NamedZone),
    Fixed(Offset),
    /// A POSIX zone with its standard time and its daylight saving time.
    Seasonal([Offset; 2], Summer),
    /// Moscow's standard time, the one abbreviation in use whose offset has changed.
    Moscow,
}

/// Seconds east of UTC, and what that time is called, padded with zeros.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Offset(i32, [u8; ABBREVIATION_BYTES_MAX]);

impl Offset {
    fn called(abbreviation: &str, east_seconds: i32) -> Option<Offset> {
        let mut bytes = [0; ABBREVIATION_BYTES_MAX];
        bytes.get_mut(..abbreviation.len())?.copy_from_slice(abbreviation.to_ascii_uppercase().as_bytes());
        Some(Offset(east_seconds, bytes))
    }

    fn abbreviation(self) -> String {
        String::from_utf8_lossy(&self.1).trim_end_matches('\0').to_owned()
    }
}

static ABBREVIATIONS: LazyLock<BTreeMap<&str, TimeZone>> = LazyLock::new(|| {
    let entry = |line: &'static str| {
        let (name, meaning) = line.split_once('\t')?;
        let zone = match meaning.parse() {
            Ok(east) => TimeZone::fixed(east),
            Err(_) if name == "msk" => TimeZone(Rule::Moscow),
            Err(_) => TimeZone::named(TimeZoneRules::current().zone(meaning)?),
        };
        Some((name, zone))
    };
    include_str!("time_zone/abbreviations.tsv").lines().filter_map(entry).collect()
});

impl TimeZone {
    /// UTC.
    pub const UTC: TimeZone = TimeZone(Rule::Utc);

    /// So many seconds east of UTC, all year.
    pub const fn fixed(east_seconds: i32) -> TimeZone {
        TimeZone(Rule::Fixed(Offset(east_seconds, [0; ABBREVIATION_BYTES_MAX])))
    }

    /// As far east of UTC as an interval says.
    ///
    /// # Errors
    /// 22023 if it has months or days.
    pub fn of_interval(east: Interval) -> Result<TimeZone, SqlError> {
        let invalid =
            |why| SqlError::new(code::INVALID_PARAMETER_VALUE, format!("interval time zone \"{east}\" {why}"));
        if !east.is_finite() {
            return Err(invalid("must be finite"));
        }
        if east.months != 0 || east.days != 0 {
            return Err(invalid("must not include months or days"));
        }
        i32::try_from(east.micros / 1_000_000).map(TimeZone::fixed).map_err(|_| invalid("is out of range"))
    }

    /// By its name in the tz database, in any case, or by a POSIX specification such as `UTC+3`.
    ///
    /// # Errors
    /// 22023 for anything else.
    pub fn parse(name: &str) -> Result<TimeZone, SqlError> {
        if let Some(zone) = TimeZoneRules::current().zone(name) {
            return Ok(TimeZone::named(zone));
        }
        let unknown = || SqlError::new(code::INVALID_PARAMETER_VALUE, format!("time zone \"{name}\" not recognized"));
        posix(name).map(TimeZone).ok_or_else(unknown)
    }

    /// As an expression names it: an abbreviation, which stands for one offset all year, goes before a zone of that name.
    ///
    /// # Errors
    /// As [`TimeZone::parse`].
    pub fn parse_in_expression(name: &str) -> Result<TimeZone, SqlError> {
        ABBREVIATIONS.get(name.to_ascii_lowercase().as_str()).map_or_else(|| TimeZone::parse(name), |zone| Ok(*zone))
    }

    /// The zone that a value of the setting `TimeZone` means, and the value as `SHOW` prints it. Besides what [`TimeZone::parse`]
    /// takes, it may be a number of hours or `INTERVAL '…'`, which both count eastward.
    ///
    /// # Errors
    /// As [`TimeZone::parse`].
    pub fn parse_setting(value: &str) -> Result<(TimeZone, String), SqlError> {
        let invalid = || {
            let message = format!("invalid value for parameter \"TimeZone\": \"{value}\"");
            SqlError::new(code::INVALID_PARAMETER_VALUE, message)
        };
        let east = if let Some(quoted) = value.to_ascii_lowercase().strip_prefix("interval") {
            let text = quoted.split('\'').nth(1).ok_or_else(invalid)?;
            let interval = super::interval::parse(text, -1, super::IntervalStyle::Postgres)?;
            TimeZone::of_interval(interval).map_err(|_| invalid())?.offset_at_utc(0)
        } else if let Some(hours) = value.trim_start().parse::<f64>().ok().filter(|hours| hours.is_finite()) {
            (hours * 3600.0) as i32
        } else {
            return match TimeZone::parse(value) {
                Ok(zone @ TimeZone(Rule::Named(named))) => Ok((zone, named.name.clone())),
                Ok(zone) if zone.offset_at_utc(0) % 60 == 0 => Ok((zone, value.to_ascii_uppercase())),
                _ => Err(invalid()),
            };
        };
        if !(-OFFSET_SECONDS_MAX..=OFFSET_SECONDS_MAX).contains(&east) {
            return Err(invalid().detail("UTC timezone offset is out of range."));
        }
        let (offset, westward) = (format_offset(east), if east < 0 { '+' } else { '-' });
        let zone = TimeZone(Rule::Fixed(Offset::called(&offset, east).ok_or_else(invalid)?));
        Ok((zone, format!("<{offset}>{westward}{}", &offset[1..])))
    }

    fn named(zone: &'static NamedZone) -> TimeZone {
        if zone.name == "UTC" { TimeZone::UTC } else { TimeZone(Rule::Named(zone)) }
    }

    /// Those of the tz database.
    pub fn all_named() -> impl Iterator<Item = (&'static str, TimeZone)> {
        TimeZoneRules::current().zones().map(|zone| (zone.name.as_str(), TimeZone::named(zone)))
    }

    /// Those that abbreviations stand for, which are in lower case.
    pub fn all_abbreviated() -> impl Iterator<Item = (&'static str, TimeZone)> {
        ABBREVIATIONS.iter().map(|(name, zone)| (*name, *zone))
    }

    /// Whether daylight saving time is in force at an instant.
    pub fn is_dst_at_utc(&self, micros: i64) -> bool {
        match self.0 {
            Rule::Named(zone) => zone.info_at(micros).dst().is_dst(),
            Rule::Seasonal(offsets, summer) => summer.contains(micros, offsets.map(|offset| offset.0)),
            _ => false,
        }
    }

    /// Seconds east of UTC in force at an instant.
    pub fn offset_at_utc(&self, micros: i64) -> i32 {
        /// From 2011-03-26 23:00 to 2014-10-25 22:00 UTC, in seconds.
        const MOSCOW_AHEAD: std::ops::Range<i64> = 1_301_180_400..1_414_274_400;
        match self.0 {
            Rule::Fixed(offset) => offset.0,
            Rule::Seasonal(offsets, _) => offsets[usize::from(self.is_dst_at_utc(micros))].0,
            Rule::Utc => 0,
            Rule::Named(zone) => zone.offset_at(micros),
            Rule::Moscow => 3600 * (3 + i32::from(MOSCOW_AHEAD.contains(&(micros / 1_000_000)))),
        }
    }

    /// What the time in force at an instant is called: `EST`, `EDT`, `+03`.
    pub fn abbreviation_at_utc(&self, micros: i64) -> String {
        match self.0 {
            Rule::Utc => "UTC".to_owned(),
            Rule::Named(zone) => zone.info_at(micros).abbreviation().to_owned(),
            Rule::Fixed(offset) => offset.abbreviation(),
            Rule::Seasonal(offsets, _) => offsets[usize::from(self.is_dst_at_utc(micros))].abbreviation(),
            Rule::Moscow => "MSK".to_owned(),
        }
    }

    /// Seconds east of UTC in force at a local time. In a gap the offset before it, in a fold the one after it, as PostgreSQL does.
    pub fn offset_at_local(&self, micros: i64) -> i32 {
        let before = self.offset_at_utc(micros.saturating_sub(DAY_MICROS));
        let after = self.offset_at_utc(micros.saturating_add(DAY_MICROS));
        let gives_after =
            |offset: i32| self.offset_at_utc(micros.saturating_sub(i64::from(offset) * 1_000_000)) == after;
        // An abbreviation has its new meaning throughout a gap.
        let is_redefined = self.0 == Rule::Moscow && gives_after(before);
        if before == after || gives_after(after) || is_redefined { after } else { before }
    }
}

/// `STD offset [DST [offset] [, rules]]`, where offsets count westward.
fn posix(text: &str) -> Option<Rule> {
    let (name, west, rest) = posix_part(text)?;
    let standard = Offset::called(name, -signed_seconds(west)?)?;
    if rest.is_empty() {
        return Some(Rule::Fixed(standard));
    }

    let (name, west, rules) = posix_part(rest).filter(|(name, ..)| !name.is_empty())?;
    let east = if west.is_empty() { standard.0 + 3600 } else { -signed_seconds(west)? };
    Some(Rule::Seasonal([standard, Offset::called(name, east)?], Summer::parse(rules, signed_seconds)?))
}

/// Splits off an abbreviation and the offset after it.
fn posix_part(text: &str) -> Option<(&str, &str, &str)> {
    let is_of_offset = |c: char| c.is_ascii_digit() || matches!(c, '+' | '-');
    let (abbreviation, rest) = match text.strip_prefix('<') {
        Some(quoted) => quoted.split_once('>')?,
        None => text.split_at(text.find(|c: char| is_of_offset(c) || c == ',').unwrap_or(text.len())),
    };
    let (offset, rest) = rest.split_at(rest.find(|c: char| !is_of_offset(c) && c != ':').unwrap_or(rest.len()));
    Some((abbreviation, offset, rest))
}

/// `[+|-]h[:m[:s]]` in seconds.
fn signed_seconds(text: &str) -> Option<i32> {
    let unsigned = Some(text.strip_prefix(['+', '-']).unwrap_or(text)).filter(|digits| !digits.contains('+'))?;
    let seconds = clock_seconds(unsigned).filter(|seconds| *seconds <= OFFSET_SECONDS_MAX)?;
    Some(if text.starts_with('-') { -seconds } else { seconds })
}

/// `h[:m[:s]]` in seconds.
fn clock_seconds(text: &str) -> Option<i32> {
    let mut parts = [0u8; 3];
    for (place, part) in text.split(':').enumerate() {
        *parts.get_mut(place)? = part.parse().ok().filter(|value| place == 0 || *value < 60)?;
    }
    Some(parts.iter().fold(0, |sum, part| sum * 60 + i32::from(*part)))
}

/// `+02`, `-0330`, `+05:45:30` → seconds east; none unless it has a sign and is less than 16 hours.
pub fn parse_offset(text: &str) -> Option<i32> {
    let digits = text.strip_prefix(['+', '-']).filter(|digits| digits.is_ascii())?;
    let seconds = match digits.len() {
        length @ 3.. if !digits.contains(':') => {
            clock_seconds(&format!("{}:{}", &digits[..length - 2], &digits[length - 2..]))
        }
        _ => clock_seconds(digits.strip_suffix(':').unwrap_or(digits)),
    };
    seconds.filter(|seconds| *seconds < 16 * 3600).map(|seconds| if text.starts_with('-') { -seconds } else { seconds })
}

/// Seconds east → `+02`, `-03:30`.
pub(super) fn format_offset(seconds: i32) -> String {
    let (sign, all) = if seconds < 0 { ('-', -seconds) } else { ('+', seconds) };
    let (hours, minutes, rest) = (all / 3600, all / 60 % 60, all % 60);
    match (minutes, rest) {
        (0, 0) => format!("{sign}{hours:02}"),
        (_, 0) => format!("{sign}{hours:02}:{minutes:02}"),
        _ => format!("{sign}{hours:02}:{minutes:02}:{rest:02}"),
    }
}
