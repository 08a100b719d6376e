//! `to_date` and `to_timestamp`.
//!
//! The text is read into fields, which then make a date and a time. As in PostgreSQL, a field that is zero counts as not given, and blanks
//! around fields are passed over unless the template says `FX`.

pub mod standard;

use sql_error::{SqlError, checkpoint};
use sql_types::TimeZone;
use sql_types::datetime::{
    MAX_DATE, MIN_DATE, civil, days_from_civil, days_in_month, local_to_utc, round_timestamp, timestamp,
};

use super::moment::{Field, Item, JULIAN_EPOCH, MONTHS, WEEKDAYS, is_separator, parse};
use super::roman;

/// Days since 1970.
pub fn date(text: &str, template: &str) -> Result<i32, SqlError> {
    let fields = Reader::read(text, template)?;
    fields.time(text)?;
    fields.zone(text)?;
    let days = i32::try_from(fields.days(text)?).ok().filter(|days| (MIN_DATE..=MAX_DATE).contains(days));
    days.ok_or_else(|| SqlError::new("22008", format!("date out of range: \"{text}\"")))
}

/// Microseconds since 1970 UTC, of a time in this zone unless the text gives an offset.
pub fn instant(text: &str, template: &str, zone: &TimeZone) -> Result<i64, SqlError> {
    let fields = Reader::read(text, template)?;
    let time = fields.time(text)?;
    let local = timestamp(fields.days(text)?, time)?;
    let instant = local_to_utc(local, &fields.zone(text)?.unwrap_or(*zone));
    Ok(round_timestamp(instant, fields.second_digits.unwrap_or(-1)))
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new("22007", message.into())
}

fn out_of_range(text: &str) -> SqlError {
    SqlError::new("22008", format!("date/time field value out of range: \"{text}\""))
}

/// What the text said.
#[derive(Default)]
struct Fields {
    /// Whether the date is by ISO weeks, once a pattern has told.
    is_iso: Option<bool>,
    before_christ: i64,
    century: i64,
    year: i64,
    /// The digits that the year's pattern has.
    year_digits: usize,
    month: i64,
    week_of_year: i64,
    week_of_month: i64,
    day_of_year: i64,
    day: i64,
    /// 1 for Sunday.
    weekday: i64,
    julian: i64,
    is_twelve_hours: bool,
    afternoon: i64,
    hour: i64,
    minute: i64,
    second: i64,
    second_of_day: i64,
    millis: i64,
    micros: i64,
    /// `FF1` to `FF6`.
    second_digits: Option<i32>,
    zone_sign: i64,
    zone_hours: i64,
    zone_minutes: i64,
    named_zone: Option<TimeZone>,
}

#[derive(Default)]
struct Reader<'a> {
    rest: &'a str,
    /// `FX`.
    is_exact: bool,
    /// How many more characters were passed over since the last field than the template asked for.
    surplus: i64,
    /// The last that a separator of the template stood for, if no blank came after it.
    separator: Option<char>,
    fields: Fields,
}

impl<'a> Reader<'a> {
    fn read(text: &'a str, template: &str) -> Result<Fields, SqlError> {
        let (items, mut reader) = (parse(template), Reader { rest: text, ..Reader::default() });
        for (place, item) in items.iter().enumerate() {
            checkpoint::step();
            if reader.rest.is_empty() {
                break;
            }
            if if let Item::Field(field) = item { field.pattern != "FX" } else { place == 0 } {
                reader.skip_blanks();
            }
            match item {
                Item::Field(field) => {
                    reader.field(field, items.get(place + 1))?;
                    (reader.surplus, reader.separator) = (0, None);
                    reader.skip_blanks();
                }
                _ if reader.is_exact => drop(reader.take(1)),
                Item::Separator(_) if reader.rest.starts_with(is_separator) => {
                    reader.separator = reader.take(1).chars().next();
                }
                Item::Literal(_) if reader.surplus <= 0 => reader.separator = reader.take(1).chars().next(),
                _ => reader.surplus -= 1,
            }
        }
        Ok(reader.fields)
    }

    fn take(&mut self, characters: usize) -> &'a str {
        let end = self.rest.char_indices().nth(characters).map_or(self.rest.len(), |(at, _)| at);
        let (taken, rest) = self.rest.split_at(end);
        self.rest = rest;
        taken
    }

    fn skip_blanks(&mut self) {
        while !self.is_exact && self.rest.starts_with(|c: char| c.is_ascii_whitespace()) {
            (self.rest, self.surplus, self.separator) = (&self.rest[1..], self.surplus + 1, None);
        }
    }

    fn field(&mut self, field: &Field<'_>, next: Option<&Item<'_>>) -> Result<(), SqlError> {
        if let Some(is_iso) = calendar_of(field.pattern)
            && self.fields.is_iso.replace(is_iso) == Some(!is_iso)
        {
            return Err(invalid("invalid combination of date conventions")
                .hint("Do not mix Gregorian and ISO week date conventions in a formatting template."));
        }
        let value = match field.pattern {
            "FX" => {
                self.is_exact = true;
                return Ok(());
            }
            "TZ" | "OF" => return self.zone(field),
            "AM" | "PM" => self.one_of(field, ["AM", "PM"])?,
            "A.M." | "P.M." => self.one_of(field, ["A.M.", "P.M."])?,
            "AD" | "BC" => self.one_of(field, ["AD", "BC"])?,
            "A.D." | "B.C." => self.one_of(field, ["A.D.", "B.C."])?,
            "MONTH" => self.one_of(field, MONTHS)? + 1,
            "MON" => self.one_of(field, MONTHS.map(|name| &name[..3]))? + 1,
            "DAY" => self.one_of(field, WEEKDAYS)? + 1,
            "DY" => self.one_of(field, WEEKDAYS.map(|name| &name[..3]))? + 1,
            "RM" => 12 - self.one_of(field, (1..=12).rev().map(roman))?,
            _ => {
                let value = self.number(field, next)?;
                self.take(if field.ordinal.is_some() { 2 } else { 0 });
                value
            }
        };
        self.fields.set(field, value)
    }

    /// An offset with optional minutes. `TZ` also takes the longest abbreviation that the text starts with.
    fn zone(&mut self, field: &Field<'_>) -> Result<(), SqlError> {
        if field.pattern == "TZ" && self.rest.starts_with(|c: char| c.is_ascii_alphabetic()) {
            let starts_with =
                |name: &str| self.rest.get(..name.len()).is_some_and(|head| head.eq_ignore_ascii_case(name));
            let Some((name, zone)) = TimeZone::all_abbreviated().filter(|(name, _)| starts_with(name)).last() else {
                return Err(invalid(format!("invalid value \"{}\" for \"{}\"", self.rest, field.written))
                    .detail("Time zone abbreviation is not recognized."));
            };
            self.take(name.len());
            self.fields.named_zone = Some(zone);
            return Ok(());
        }

        self.fields.zone_hours = self.number(&Field { pattern: "TZH", ..*field }, None)?;
        if let Some(rest) = self.rest.strip_prefix(':') {
            self.rest = rest;
            self.fields.zone_minutes = self.integer(field, 2, false)?;
        }
        Ok(())
    }

    /// The place of the first name that the text goes on with.
    fn one_of(&mut self, field: &Field<'_>, names: impl IntoIterator<Item: AsRef<str>>) -> Result<i64, SqlError> {
        for (place, name) in names.into_iter().enumerate() {
            let name = name.as_ref();
            if self.rest.get(..name.len()).is_some_and(|head| head.eq_ignore_ascii_case(name)) {
                self.take(name.len());
                return Ok(place as i64);
            }
        }
        let word = self.rest.split(|c: char| c.is_ascii_whitespace()).next().unwrap_or_default();
        Err(invalid(format!("invalid value \"{word}\" for \"{}\"", field.written))
            .detail("The given value did not match any of the allowed values for this field."))
    }

    /// The value of a pattern of digits.
    fn number(&mut self, field: &Field<'_>, next: Option<&Item<'_>>) -> Result<i64, SqlError> {
        let width = match field.pattern {
            "Y,YYY" => return self.year_with_comma(),
            "TZH" => {
                // The separator before it may have been its sign.
                let is_signed = self.rest.starts_with(['+', '-', ' ']);
                let sign =
                    if is_signed { self.take(1).chars().next() } else { self.separator.filter(|_| self.surplus > 0) };
                self.fields.zone_sign = if sign == Some('-') { -1 } else { 1 };
                2
            }
            "HH12" | "HH24" | "TZM" => 2,
            "MS" | "IDDD" => 3,
            "US" => 6,
            "ID" => 1,
            fraction if fraction.starts_with("FF") => usize::from(fraction.as_bytes()[2] - b'0'),
            other => other.len(),
        };
        let digits_follow = match next {
            Some(Item::Field(next)) => is_digits(next.pattern),
            Some(Item::Literal(next)) => next.is_ascii_digit(),
            _ => false,
        };
        let before = self.rest.len();
        let value = self.integer(field, width, digits_follow && !field.is_compact && field.ordinal.is_none())?;
        let length = (before - self.rest.len()) as u32;
        Ok(match field.pattern {
            // `5` is five tenths.
            "MS" => value * 10_i64.pow(3_u32.saturating_sub(length)),
            "US" | "FF1" | "FF2" | "FF3" | "FF4" | "FF5" | "FF6" => value * 10_i64.pow(6_u32.saturating_sub(length)),
            // Years of fewer digits are those nearest to 2020.
            "YYY" | "YY" | "Y" | "IYY" | "IY" | "I" if length < 4 => match value {
                ..70 | 100..520 => value + 2000,
                70..100 => value + 1900,
                _ => value + 1000,
            },
            "ID" if value >= 7 => 1,
            "ID" => value + 1,
            _ => value,
        })
    }

    /// An integer of as many digits as there are or, if `is_fixed`, of exactly `width` characters.
    fn integer(&mut self, field: &Field<'_>, width: usize, is_fixed: bool) -> Result<i64, SqlError> {
        const FIXED: &str = "If your source string is not fixed-width, try using the \"FM\" modifier.";
        let (name, text) = (field.written, self.rest.trim_ascii_start());
        let shown: String = text.chars().take(width).collect();
        let wrong = || invalid(format!("invalid value \"{shown}\" for \"{name}\""));
        let length = integer_length(if is_fixed { &shown } else { text });
        if is_fixed && text.len() < width {
            return Err(invalid(format!("source string too short for \"{name}\" formatting field"))
                .detail(format!("Field requires {width} characters, but only {} remain.", text.len()))
                .hint(FIXED));
        }
        if length == 0 {
            return Err(wrong().detail("Value must be an integer."));
        }
        if is_fixed && length < width {
            let detail = format!("Field requires {width} characters, but only {length} could be parsed.");
            return Err(wrong().detail(detail).hint(FIXED));
        }
        self.rest = &text[length..];
        text[..length].parse::<i32>().map(i64::from).map_err(|_| {
            SqlError::new("22008", format!("value for \"{name}\" in source string is out of range"))
                .detail("Value must be in the range -2147483648 to 2147483647.")
        })
    }

    fn year_with_comma(&mut self) -> Result<i64, SqlError> {
        let mut read = || {
            let (thousands, rest) = self.rest.trim_ascii_start().split_once(',')?;
            let (units, rest) = rest.split_at(integer_length(rest).min(3));
            self.rest = rest;
            Some(i64::from(thousands.parse::<i32>().ok()?) * 1000 + units.parse::<i64>().ok()?)
        };
        read().ok_or_else(|| invalid("invalid input string for \"Y,YYY\""))
    }
}

/// The bytes of the integer, with its sign, that a text begins with.
fn integer_length(text: &str) -> usize {
    let sign = usize::from(text.starts_with(['+', '-']));
    let digits = text[sign..].bytes().take_while(u8::is_ascii_digit).count();
    if digits == 0 { 0 } else { sign + digits }
}

/// Whether what a pattern reads begins with a digit.
fn is_digits(pattern: &str) -> bool {
    const WORDS: [&str; 13] = ["AD", "AM", "BC", "PM", "DAY", "DY", "MONTH", "MON", "RM", "FX", "OF", "TZ", "TZH"];
    !pattern.contains('.') && !WORDS.contains(&pattern)
}

/// Whether a pattern is of ISO's calendar of weeks or of the Gregorian one; none if it goes with both.
fn calendar_of(pattern: &str) -> Option<bool> {
    match pattern {
        "DDD" | "DD" | "D" | "MM" | "MONTH" | "MON" | "RM" | "WW" | "W" => Some(false),
        _ => pattern.starts_with(['I', 'Y']).then(|| pattern.starts_with('I')),
    }
}

/// The Monday of the first week of an ISO year.
fn first_monday(year: i64) -> i64 {
    let fourth = days_from_civil(year, 1, 4);
    fourth - (fourth + 3).rem_euclid(7)
}

impl Fields {
    fn set(&mut self, field: &Field<'_>, value: i64) -> Result<(), SqlError> {
        self.is_twelve_hours |= matches!(field.pattern, "HH" | "HH12" | "AM" | "PM" | "A.M." | "P.M.");
        let place = match field.pattern {
            // A quarter names no one date.
            "Q" => return Ok(()),
            "AM" | "PM" | "A.M." | "P.M." => &mut self.afternoon,
            "AD" | "BC" | "A.D." | "B.C." => &mut self.before_christ,
            "CC" => &mut self.century,
            "MM" | "MONTH" | "MON" | "RM" => &mut self.month,
            "WW" | "IW" => &mut self.week_of_year,
            "W" => &mut self.week_of_month,
            "DDD" | "IDDD" => &mut self.day_of_year,
            "DD" => &mut self.day,
            "D" | "ID" | "DAY" | "DY" => &mut self.weekday,
            "J" => &mut self.julian,
            "HH" | "HH12" | "HH24" => &mut self.hour,
            "MI" => &mut self.minute,
            "SS" => &mut self.second,
            "SSSS" | "SSSSS" => &mut self.second_of_day,
            "MS" => &mut self.millis,
            "US" => &mut self.micros,
            "TZH" => &mut self.zone_hours,
            "TZM" => {
                self.zone_sign |= 1;
                &mut self.zone_minutes
            }
            fraction if fraction.starts_with("FF") => {
                self.second_digits = fraction[2..].parse().ok();
                &mut self.micros
            }
            year => {
                self.year_digits = year.len();
                &mut self.year
            }
        };
        if *place != 0 && *place != value {
            return Err(invalid(format!("conflicting values for \"{}\" field in formatting string", field.written))
                .detail("This value contradicts a previous setting for the same field type."));
        }
        *place = value;
        Ok(())
    }

    /// Microseconds since midnight.
    fn time(&self, text: &str) -> Result<i64, SqlError> {
        let or = |given: i64, otherwise: i64| if given == 0 { otherwise } else { given };
        let mut hour = or(self.hour, self.second_of_day / 3600);
        let (minute, second) =
            (or(self.minute, self.second_of_day / 60 % 60), or(self.second, self.second_of_day % 60));
        if self.is_twelve_hours {
            if !(1..=12).contains(&hour) {
                return Err(invalid(format!("hour \"{hour}\" is invalid for the 12-hour clock"))
                    .hint("Use the 24-hour clock, or give an hour between 1 and 12."));
            }
            hour = hour % 12 + 12 * self.afternoon;
        }
        let parts = [(hour, 24), (minute, 60), (second, 60), (self.millis * 1000 + self.micros, 1_000_000)];
        let micros =
            parts.into_iter().try_fold(0, |sum, (part, end)| (0..end).contains(&part).then(|| sum * end + part));
        micros.ok_or_else(|| out_of_range(text))
    }

    fn zone(&self, text: &str) -> Result<Option<TimeZone>, SqlError> {
        if !(0..16).contains(&self.zone_hours) || !(0..60).contains(&self.zone_minutes) {
            return Err(SqlError::new("22009", format!("time zone displacement out of range: \"{text}\"")));
        }
        let east = self.zone_sign * (self.zone_hours * 60 + self.zone_minutes) * 60;
        Ok((self.zone_sign != 0).then(|| TimeZone::fixed(east as i32)).or(self.named_zone))
    }

    /// The astronomical year, if one was given.
    fn year(&self) -> Option<i64> {
        let era = if self.before_christ == 0 { 1 } else { -1 };
        let of_era = match (self.year, self.century) {
            (0, 0) => return None,
            (year, century) if century == 0 || (year != 0 && self.year_digits > 2) => year,
            // The 21st century is 2001 to 2100.
            (year, century) => {
                let within = if year == 0 { 1 } else { (year - 1) % 100 + 1 };
                century.signum() * ((century.abs() - 1) * 100 + within)
            }
        } * era;
        // PostgreSQL begins a century before Christ with its earliest year.
        Some(if self.year == 0 && of_era < 0 { of_era - 98 } else { of_era + i64::from(of_era < 0) })
    }

    /// Days since 1970.
    fn days(&self, text: &str) -> Result<i64, SqlError> {
        let whole = |days: i64| {
            let date = civil(days);
            (Some(date.year), Some(i64::from(date.month)), Some(i64::from(date.day)))
        };
        let (is_iso, mut day_of_year) = (self.is_iso == Some(true), self.day_of_year);
        let (mut year, mut month, mut day) =
            if self.julian == 0 { (self.year(), None, None) } else { whole(self.julian - JULIAN_EPOCH) };
        if self.week_of_year != 0 && is_iso {
            let from_monday = if self.weekday == 0 { 0 } else { (self.weekday + 5) % 7 };
            (year, month, day) = whole(first_monday(year.unwrap_or(0)) + (self.week_of_year - 1) * 7 + from_monday);
        } else if self.week_of_year != 0 {
            day_of_year = (self.week_of_year - 1) * 7 + 1;
        }
        let given = |value: i64| (value != 0).then_some(value);
        day = given(self.week_of_month).map(|week| (week - 1) * 7 + 1).or(given(self.day)).or(day);
        month = given(self.month).or(month);
        let is_open = |part: Option<i64>| part.is_none_or(|part| part <= 1);
        if day_of_year != 0 && (is_open(month) || is_open(day)) {
            let known = year.filter(|year| *year != 0).or(given(self.before_christ).map(|_| 0));
            let known = known.ok_or_else(|| invalid("cannot calculate day of year without year information"))?;
            if is_iso {
                (year, month, day) = whole(first_monday(known) + day_of_year - 1);
            } else {
                let counted = whole(days_from_civil(known, 1, 1) + day_of_year - 1);
                if counted.0 != Some(known) {
                    return Err(out_of_range(text));
                }
                (month, day) =
                    (if is_open(month) { counted.1 } else { month }, if is_open(day) { counted.2 } else { day });
            }
        }
        let (month, day) = (month.unwrap_or(1), day.unwrap_or(1));
        if !(1..=12).contains(&month)
            || !(1..=year.map_or(31, |year| days_in_month(year, month as u32)).into()).contains(&day)
        {
            return Err(out_of_range(text));
        }
        Ok(days_from_civil(year.unwrap_or(0), month as u32, day as u32))
    }
}
