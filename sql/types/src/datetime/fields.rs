//! What a text says of a date, a time and a zone.
//!
//! The text falls into tokens, each told by its shape. A number means what is still missing when it comes: in the order that DateStyle
//! says, or year, month, day if the first has three digits or more. Nothing may be said twice.
//!
//! Source: PostgreSQL 15 manual, appendix B.1.

use sql_error::checkpoint;

use super::{civil, days_from_civil, days_in_month};
use crate::interval::{DAY, seconds_micros};
use crate::{DateOrder, TimeZone, parse_offset};

const HOUR: i64 = DAY / 24;
const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// Why a text is refused.
pub enum Refusal {
    Syntax,
    Range,
    Offset,
    Zone(sql_error::SqlError),
}

/// A word that stands for a whole date or moment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Special {
    Epoch,
    Infinity,
    NegativeInfinity,
    Now,
    /// So many days after today.
    Day(i64),
}

#[derive(Default)]
pub struct Fields {
    pub special: Option<Special>,
    pub zone: Option<TimeZone>,
    time_micros: Option<i64>,
    /// With the number of its digits.
    year: Option<(i64, usize)>,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    is_month_named: bool,
    is_julian: bool,
    before_christ: Option<bool>,
    afternoon: Option<bool>,
    /// Whether digits are a time even before a date.
    wants_time: bool,
    order: DateOrder,
}

/// Fills what may be given once.
fn set<T>(place: &mut Option<T>, value: T) -> Result<(), Refusal> {
    place.replace(value).map_or(Ok(()), |_| Err(Refusal::Syntax))
}

fn number(digits: &str) -> Result<i64, Refusal> {
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(Refusal::Syntax);
    }
    digits.parse::<i32>().map(i64::from).map_err(|_| Refusal::Range)
}

fn month_number(word: &str) -> Option<i64> {
    let is_it = |month: &&str| *month == word || ((word.len() == 3 || word == "sept") && month.starts_with(word));
    MONTHS.iter().position(is_it).map(|place| place as i64 + 1)
}

/// The bytes of the token that a text in lower case begins with; zero if it begins with none.
fn token_length(text: &str) -> usize {
    let run = |from: usize, belongs: &dyn Fn(u8) -> bool| {
        from + text.bytes().skip(from).take_while(|byte| belongs(*byte)).count()
    };
    let (digits, letters) = (run(0, &|byte| byte.is_ascii_digit()), run(0, &|byte| byte.is_ascii_alphabetic()));
    match text.as_bytes()[digits + letters..] {
        [b':', ..] if digits > 0 => run(0, &|byte| byte.is_ascii_digit() || b":.".contains(&byte)),
        [separator @ (b'-' | b'/' | b'.'), next, ..] if digits > 0 => run(0, &|byte| {
            byte.is_ascii_digit() || byte == separator || (byte.is_ascii_alphabetic() && !next.is_ascii_digit())
        }),
        // A date that begins with its month, or a zone.
        [next @ (b'-' | b'/' | b'.' | b'+' | b'0'..=b'9'), ..]
            if letters > 0 && (b"-/.".contains(&next) || (letters > 2 && month_number(&text[..letters]).is_none())) =>
        {
            run(0, &|byte| byte.is_ascii_alphanumeric() || b"+-/_.:".contains(&byte))
        }
        [b'+' | b'-', ..] if digits + letters == 0 => {
            let start = run(1, &|byte| byte == b' ');
            run(start, &|byte| byte.is_ascii_digit() || b":.-".contains(&byte))
                .max(run(start, &|byte| byte.is_ascii_alphabetic()))
        }
        _ => digits + letters,
    }
}

impl Fields {
    /// Reads a text, of a time of day alone if `wants_time`.
    pub fn read(text: &str, wants_time: bool, order: DateOrder) -> Result<Fields, Refusal> {
        let (mut fields, lower) = (Fields { wants_time, order, ..Fields::default() }, text.to_ascii_lowercase());
        let is_between =
            |c: char| c.is_ascii_whitespace() || (c.is_ascii_punctuation() && !matches!(c, '+' | '-' | '.'));
        let (mut rest, mut previous) = (lower.trim_start_matches(is_between), "");
        while !rest.is_empty() {
            checkpoint::step();
            let (token, after) = rest.split_at(token_length(rest));
            fields.take(token, previous)?;
            (rest, previous) = (after.trim_start_matches(is_between), token);
        }
        if matches!(previous, "t" | "j") { Err(Refusal::Syntax) } else { Ok(fields) }
    }

    /// Microseconds since midnight, if a time was given.
    pub fn time(&self) -> Result<Option<i64>, Refusal> {
        match (self.time_micros, self.afternoon) {
            (Some(micros), Some(_)) if micros >= 13 * HOUR => Err(Refusal::Range),
            (Some(micros), Some(afternoon)) => Ok(Some(micros % (12 * HOUR) + if afternoon { 12 * HOUR } else { 0 })),
            (None, Some(_)) => Err(Refusal::Syntax),
            (micros, None) => Ok(micros),
        }
    }

    /// Days since 1970, if a date was given.
    pub fn days(&self) -> Result<Option<i64>, Refusal> {
        let year = match self.year {
            Some((year, _)) if self.is_julian => Some(year),
            Some((year @ 1.., _)) if self.before_christ == Some(true) => Some(1 - year),
            // A year of one or two digits lies between 1970 and 2069.
            Some((year, ..=2)) if self.before_christ != Some(true) => Some(year + if year < 70 { 2000 } else { 1900 }),
            Some((0, _)) => return Err(Refusal::Range),
            other => other.map(|(year, _)| year),
        };
        match (year, self.month, self.day) {
            (Some(year), ..) if let Some(day) = self.day_of_year => Ok(Some(days_from_civil(year, 1, 1) + day - 1)),
            (None, None, None) => Ok(None),
            (_, Some(0 | 13..), _) | (_, _, Some(0 | 32..)) => Err(Refusal::Range),
            (Some(year), Some(month), Some(day)) if day > days_in_month(year, month as u32).into() => {
                Err(Refusal::Range)
            }
            (Some(year), Some(month), Some(day)) => Ok(Some(days_from_civil(year, month as u32, day as u32))),
            _ => Err(Refusal::Syntax),
        }
    }

    fn has_day(&self) -> bool {
        (self.month.is_some() && self.day.is_some()) || self.day_of_year.is_some() || self.special.is_some()
    }

    fn has_date(&self) -> bool {
        self.has_day() && (self.year.is_some() || self.special.is_some())
    }

    fn take(&mut self, token: &str, previous: &str) -> Result<(), Refusal> {
        let is_time_due = self.has_date()
            || previous == "t"
            || (self.wants_time && !token.contains('/') && token.matches(['-', '.']).count() < 2);
        match *token.as_bytes() {
            [] => Err(Refusal::Syntax),
            [b'+' | b'-', .., b'a'..=b'z'] => self.take_word(token),
            [b'+' | b'-', ..] if !token.contains(|c: char| c.is_ascii_digit()) => Err(Refusal::Syntax),
            [b'+' | b'-', ..] => self.take_offset(token),
            [b'a'..=b'z', ..] if token.bytes().all(|byte| byte.is_ascii_alphabetic()) => self.take_word(token),
            [b'a'..=b'z', ..] if self.has_day() || self.wants_time => {
                set(&mut self.zone, TimeZone::parse(token).map_err(Refusal::Zone)?)
            }
            [b'0'..=b'9', ..] if token.contains(':') => self.take_clock(token),
            _ if previous == "j" => self.take_julian(token),
            _ if is_time_due => {
                let (time, offset) = token.split_at(token.find('-').unwrap_or(token.len()));
                self.take_run_of_time(time)?;
                if offset.is_empty() { Ok(()) } else { self.take_offset(offset) }
            }
            _ if token.bytes().all(|byte| byte.is_ascii_digit()) => match token.len() {
                length @ 6.. if !self.has_day() || self.time_micros.is_none() => {
                    set(&mut self.year, (number(&token[..length - 4])?, length - 4))?;
                    set(&mut self.month, number(&token[length - 4..length - 2])?)?;
                    set(&mut self.day, number(&token[length - 2..])?)
                }
                _ => self.take_number(token),
            },
            _ => self.take_date(token),
        }
    }

    fn take_offset(&mut self, token: &str) -> Result<(), Refusal> {
        let east = parse_offset(&token.replace(' ', "")).ok_or(Refusal::Offset)?;
        set(&mut self.zone, TimeZone::fixed(east))
    }

    /// `hh:mm[:ss[.f]]` or `mm:ss.f`.
    fn take_clock(&mut self, token: &str) -> Result<(), Refusal> {
        match token.splitn(3, ':').collect::<Vec<_>>()[..] {
            [minutes, seconds] if seconds.contains('.') => self.set_time("0", minutes, seconds),
            [hours, minutes] => self.set_time(hours, minutes, "0"),
            [hours, minutes, seconds] => self.set_time(hours, minutes, seconds),
            _ => Err(Refusal::Syntax),
        }
    }

    /// `hhmm` or `hhmmss[.f]`.
    fn take_run_of_time(&mut self, token: &str) -> Result<(), Refusal> {
        match token.find('.').unwrap_or(token.len()) {
            4 | 6 => self.set_time(&token[..2], &token[2..4], &token[4..]),
            _ => Err(Refusal::Syntax),
        }
    }

    fn set_time(&mut self, hours: &str, minutes: &str, seconds: &str) -> Result<(), Refusal> {
        let (hours, minutes, seconds) =
            (number(hours)?, number(minutes)?, seconds_micros(seconds).ok_or(Refusal::Syntax)?);
        // A leap second is taken for the first of the next minute.
        let is_valid = hours <= 24 && minutes < 60 && seconds < 61_000_000;
        let micros = is_valid.then(|| (hours * 60 + minutes) * 60_000_000 + seconds).filter(|micros| *micros <= DAY);
        set(&mut self.time_micros, micros.ok_or(Refusal::Range)?)
    }

    /// A Julian day, perhaps with a fraction or an offset.
    fn take_julian(&mut self, token: &str) -> Result<(), Refusal> {
        let (day, rest) = token.split_at(token.find(['.', '-']).unwrap_or(token.len()));
        let date = civil(number(day)? - 2_440_588);
        set(&mut self.year, (date.year, 4))?;
        (self.month, self.day, self.is_julian) = (Some(date.month.into()), Some(date.day.into()), true);
        match rest.parse::<f64>() {
            _ if rest.is_empty() => Ok(()),
            Ok(fraction @ 0.0..1.0) if rest.starts_with('.') => {
                set(&mut self.time_micros, (fraction * DAY as f64) as i64)
            }
            _ => self.take_offset(rest),
        }
    }

    /// A whole date with separators. A month's name counts before the numbers do.
    fn take_date(&mut self, token: &str) -> Result<(), Refusal> {
        let parts = token.split(|c: char| !c.is_ascii_alphanumeric()).filter(|part| !part.is_empty());
        for month in parts.clone().filter_map(month_number) {
            self.is_month_named = true;
            set(&mut self.month, month)?;
        }
        parts.filter(|part| month_number(part).is_none()).try_for_each(|part| self.take_number(part))?;
        if self.has_date() { Ok(()) } else { Err(Refusal::Syntax) }
    }

    /// One part of a date.
    fn take_number(&mut self, digits: &str) -> Result<(), Refusal> {
        let (value, length) = (number(digits)?, digits.len());
        let is_year = length >= 3 || self.order == DateOrder::Ymd;
        match (self.year, self.month, self.day) {
            _ if self.has_date() => return Err(Refusal::Syntax),
            (Some(_), None, None) if length == 3 && (1..=366).contains(&value) => self.day_of_year = Some(value),
            (None, None, None) if is_year => self.year = Some((value, length)),
            (None, None, None) if self.order == DateOrder::Dmy => self.day = Some(value),
            (None, Some(_), None) if is_year && self.is_month_named => self.year = Some((value, length)),
            // The number that was taken for the year is the day.
            (Some((day, ..=2)), Some(_), None) if length >= 3 && self.is_month_named => {
                (self.year, self.day) = (Some((value, length)), Some(day));
            }
            (_, None, _) => self.month = Some(value),
            (_, _, None) => self.day = Some(value),
            _ => self.year = Some((value, length)),
        }
        Ok(())
    }

    fn take_word(&mut self, word: &str) -> Result<(), Refusal> {
        match word {
            "epoch" => set(&mut self.special, Special::Epoch),
            "infinity" | "+infinity" => set(&mut self.special, Special::Infinity),
            "-infinity" => set(&mut self.special, Special::NegativeInfinity),
            "now" => set(&mut self.special, Special::Now),
            "today" => set(&mut self.special, Special::Day(0)),
            "tomorrow" => set(&mut self.special, Special::Day(1)),
            "yesterday" => set(&mut self.special, Special::Day(-1)),
            "allballs" => set(&mut self.time_micros, 0).and(set(&mut self.zone, TimeZone::UTC)),
            "bc" | "ad" => set(&mut self.before_christ, word == "bc"),
            "am" | "pm" => set(&mut self.afternoon, word == "pm"),
            "t" if !self.has_date() && !self.wants_time => Err(Refusal::Syntax),
            "t" | "j" | "at" | "on" | "weds" => Ok(()),
            "dst" => {
                let standard = self.zone.ok_or(Refusal::Syntax)?.offset_at_utc(0);
                self.zone = Some(TimeZone::fixed(
                    Some(standard + 3600).filter(|east| *east < 170 * 3600).ok_or(Refusal::Offset)?,
                ));
                Ok(())
            }
            _ if let Some(month) = month_number(word) => {
                // The number that was taken for the month is the day.
                if !self.is_month_named && self.day.is_none() {
                    self.day = self.month.take_if(|day| (1..=31).contains(day));
                }
                self.is_month_named = true;
                set(&mut self.month, month)
            }
            _ if word.len() >= 3 && WEEKDAYS.iter().any(|day| day.starts_with(word)) => Ok(()),
            _ => set(&mut self.zone, TimeZone::parse_in_expression(word).map_err(|_| Refusal::Syntax)?),
        }
    }
}
