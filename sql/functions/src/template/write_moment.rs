//! `to_char` of timestamps and intervals.

use sql_error::{SqlError, checkpoint};
use sql_types::datetime::{civil, day_of_week, days_from_civil, is_infinite, iso_week, split, utc_to_local};
use sql_types::{Datum, Interval, TimeZone};

use super::moment::{Field, Item, JULIAN_EPOCH, MONTHS, WEEKDAYS, parse};
use super::{cased, ordinal, roman};

/// A timestamp or an interval taken apart. Those of an interval may be zero or negative.
struct Parts {
    /// Of a timestamp, 0 is 1 BC.
    year: i64,
    month: i64,
    day: i64,
    day_of_year: i64,
    /// Since 1970.
    days: i64,
    micros: i64,
    /// Seconds east of UTC, and the abbreviation; none for an interval.
    zone: Option<(i32, String)>,
}

/// NULL for an empty template and for the infinities.
pub fn write(value: &Datum, template: &str, zone: &TimeZone) -> Result<Datum, SqlError> {
    let parts = match *value {
        _ if template.is_empty() => return Ok(Datum::Null),
        Datum::Timestamp(at) if !is_infinite(at) => Parts::of_local(at, (0, String::new())),
        Datum::TimestampTz(at) if !is_infinite(at) => {
            Parts::of_local(utc_to_local(at, zone), (zone.offset_at_utc(at), zone.abbreviation_at_utc(at)))
        }
        Datum::Interval(interval) if interval.is_finite() => Parts::of_interval(interval),
        _ => return Ok(Datum::Null),
    };
    let mut out = String::new();
    for item in parse(template) {
        checkpoint::step();
        match item {
            Item::Separator(c) | Item::Literal(c) => out.push(c),
            Item::Field(field) => match parts.number(&field) {
                Some(number) => {
                    out += &number;
                    if let Some(suffix) = field.ordinal {
                        out += &cased(ordinal(&number)?, suffix);
                    }
                }
                None => out += &parts.word(&field)?,
            },
        }
    }
    Ok(Datum::Text(out))
}

impl Parts {
    fn of_local(at: i64, zone: (i32, String)) -> Parts {
        let (days, micros) = split(at);
        let date = civil(days);
        let day_of_year = days - days_from_civil(date.year, 1, 1) + 1;
        Parts {
            year: date.year,
            month: date.month.into(),
            day: date.day.into(),
            day_of_year,
            days,
            micros,
            zone: Some(zone),
        }
    }

    fn of_interval(Interval { months, days, micros }: Interval) -> Parts {
        let (months, day) = (i64::from(months), i64::from(days));
        let days = days_from_civil((months - 1).div_euclid(12), (months - 1).rem_euclid(12) as u32 + 1, 1) + day - 1;
        Parts { year: months / 12, month: months % 12, day, day_of_year: months * 30 + day, days, micros, zone: None }
    }

    /// What a pattern of digits stands for; none for other patterns.
    fn number(&self, field: &Field<'_>) -> Option<String> {
        let is_interval = self.zone.is_none();
        // The sign of most numbers takes no digit's place.
        let wide =
            |value: i64, width: usize| format!("{value:0width$}", width = if field.is_compact { 0 } else { width });
        let digits = |value: i64, width: usize| wide(value, width + usize::from(value < 0));
        let of_era = |year: i64| if is_interval || year > 0 { year } else { 1 - year };
        let last_digits = |year: i64, count: usize| match count {
            1 => (year % 10).to_string(),
            4 => digits(year, 4),
            _ => wide(year % 10_i64.pow(count as u32), count + usize::from(year < 0)),
        };
        let (seconds, fraction) = (self.micros / 1_000_000, self.micros % 1_000_000);
        let of_second = |count: usize| format!("{:0count$}", fraction / 10_i64.pow(6 - count as u32));
        let (hours, (iso_year, week)) = (seconds / 3600, iso_week(self.days));
        let iso_weekday = i64::from((day_of_week(self.days) + 6) % 7 + 1);
        Some(match field.pattern {
            "HH" | "HH12" => wide(if hours % 12 == 0 { 12 } else { hours % 12 }, 2 + usize::from(hours < 0)),
            "HH24" => digits(hours, 2),
            "MI" => digits(seconds / 60 % 60, 2),
            "SS" => digits(seconds % 60, 2),
            "SSSS" | "SSSSS" => seconds.to_string(),
            "MS" => of_second(3),
            "US" => of_second(6),
            "FF1" | "FF2" | "FF3" | "FF4" | "FF5" | "FF6" => of_second(usize::from(field.pattern.as_bytes()[2] - b'0')),
            "MM" => digits(self.month, 2),
            "DD" => wide(self.day, 2),
            "DDD" => wide(self.day_of_year, 3),
            "IDDD" => wide(i64::from(week - 1) * 7 + iso_weekday, 3),
            "D" if !is_interval => (day_of_week(self.days) + 1).to_string(),
            "ID" if !is_interval => iso_weekday.to_string(),
            "W" => ((self.day - 1) / 7 + 1).to_string(),
            "WW" => wide((self.day_of_year - 1) / 7 + 1, 2),
            "IW" => wide(week.into(), 2),
            "Q" if self.month != 0 => ((self.month - 1) / 3 + 1).to_string(),
            "CC" if is_interval => digits(self.year / 100, 2),
            "CC" => digits(if self.year > 0 { (self.year - 1) / 100 + 1 } else { self.year / 100 - 1 }, 2),
            "Y,YYY" => format!("{},{:03}", of_era(self.year) / 1000, of_era(self.year) % 1000),
            "YYYY" | "YYY" | "YY" | "Y" => last_digits(of_era(self.year), field.pattern.len()),
            "IYYY" | "IYY" | "IY" | "I" => last_digits(of_era(iso_year), field.pattern.len()),
            "J" => (self.days + JULIAN_EPOCH).to_string(),
            _ => return None,
        })
    }

    /// What any other pattern stands for.
    fn word(&self, field: &Field<'_>) -> Result<String, SqlError> {
        let padded = |name: &str, width| format!("{name:width$}", width = if field.is_compact { 0 } else { width });
        let name = |name: &str| padded(name, if field.is_translated { 0 } else { 9 });
        let dotted = |word: &str| if field.pattern.contains('.') { word.to_owned() } else { word.replace('.', "") };
        let month = || MONTHS[self.month as usize - 1];
        let weekday = WEEKDAYS[day_of_week(self.days) as usize];
        let word = match (field.pattern, &self.zone) {
            ("FX" | "Q", _) => String::new(),
            ("AM" | "PM" | "A.M." | "P.M.", _) => {
                dotted(if self.micros / 3_600_000_000 % 24 < 12 { "A.M." } else { "P.M." })
            }
            // The months of a negative interval count back from December.
            ("RM", _) => match (self.month, self.year) {
                (0, 0) => String::new(),
                (0, year) => padded(if year > 0 { "XII" } else { "I" }, 4),
                (month, _) => padded(&roman(if month < 0 { 13 + month } else { month } as usize), 4),
            },
            (_, None) => {
                return Err(SqlError::new("22007", "invalid format specification for an interval value")
                    .hint("Intervals are not tied to specific calendar dates."));
            }
            ("AD" | "BC" | "A.D." | "B.C.", _) => dotted(if self.year > 0 { "A.D." } else { "B.C." }),
            ("MONTH", _) => name(month()),
            ("MON", _) => month()[..3].to_owned(),
            ("DAY", _) => name(weekday),
            ("DY", _) => weekday[..3].to_owned(),
            ("TZ", Some((_, abbreviation))) => abbreviation.clone(),
            (pattern, Some((east, _))) => {
                let (sign, hours, minutes) =
                    (if *east < 0 { '-' } else { '+' }, east.abs() / 3600, east.abs() / 60 % 60);
                let width = if field.is_compact && pattern == "OF" { 0 } else { 2 };
                match pattern {
                    "TZM" => format!("{minutes:02}"),
                    "OF" if east % 3600 != 0 => format!("{sign}{hours:0width$}:{minutes:02}"),
                    _ => format!("{sign}{hours:0width$}"),
                }
            }
        };
        Ok(cased(&word, field.written))
    }
}
