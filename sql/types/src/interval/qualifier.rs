//! The fields and the precision of an interval type, as in `interval day to second(3)`, and the typmod that holds them.
//!
//! ```text
//!   typmod = one bit for each field << 16 | digits of a second      all ones where none are named
//! ```
//!
//! Source: PostgreSQL 15 manual, 8.5; the bits are those that its `pg_attribute.atttypmod` shows.

use super::{HOUR, Interval, MINUTE, Unit, out_of_range};
use sql_error::SqlError;

const ALL_FIELDS: i32 = 0x7fff;
const ALL_DIGITS: i32 = 0xffff;

/// The fields from the largest to the smallest, each with its name and its bit.
const FIELDS: [(Unit, &str, i32); 6] = [
    (Unit::Year, "year", 1 << 2),
    (Unit::Month, "month", 1 << 1),
    (Unit::Day, "day", 1 << 3),
    (Unit::Hour, "hour", 1 << 10),
    (Unit::Minute, "minute", 1 << 11),
    (Unit::Second, "second", 1 << 12),
];

/// What an interval type says beyond `interval`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Qualifier {
    fields: i32,
    digits: i32,
}

impl Qualifier {
    /// Of fields as SQL writes them (`day to second`, in any case; empty for all) and digits of a second. None if SQL has no such type.
    pub fn new(fields: &str, digits: Option<u64>) -> Option<Qualifier> {
        let lower = fields.to_ascii_lowercase();
        let place = |name: &str| FIELDS.iter().position(|field| field.1 == name);
        let fields = match lower.split_once(" to ") {
            None if lower.is_empty() => ALL_FIELDS,
            None => FIELDS[place(&lower)?].2,
            Some((first, last)) => match (place(first)?, place(last)?) {
                (first @ 0, last @ 1) | (first @ 2.., last) if first < last => {
                    FIELDS[first..=last].iter().map(|field| field.2).sum()
                }
                _ => return None,
            },
        };
        let qualifier = Qualifier { fields, digits: digits.map_or(ALL_DIGITS, |digits| digits.min(6) as i32) };
        (digits.is_none() || qualifier.last() == Unit::Second).then_some(qualifier)
    }

    /// What a typmod holds; -1 is plain `interval`.
    pub fn of_typmod(typmod: i32) -> Qualifier {
        Qualifier { fields: typmod >> 16 & ALL_FIELDS, digits: typmod & ALL_DIGITS }
    }

    /// The typmod that holds it.
    pub fn typmod(self) -> i32 {
        if self == Qualifier::of_typmod(-1) { -1 } else { self.fields << 16 | self.digits }
    }

    /// The digits of a second, if it limits them.
    pub fn digits(self) -> Option<i32> {
        (self.digits <= 6).then_some(self.digits)
    }

    fn named(self) -> impl Iterator<Item = (Unit, &'static str, i32)> {
        FIELDS.into_iter().filter(move |field| self.fields != ALL_FIELDS && self.fields & field.2 != 0)
    }

    /// The smallest field, which a number without a unit counts.
    pub(super) fn last(self) -> Unit {
        self.named().last().map_or(Unit::Second, |field| field.0)
    }

    /// Whether `1:30` is minutes and seconds.
    pub(super) fn is_minute_to_second(self) -> bool {
        self.named().map(|field| field.0).eq([Unit::Minute, Unit::Second])
    }

    /// An interval without what is smaller than the last field, its seconds rounded.
    ///
    /// # Errors
    /// 22008 if rounding takes it out of range.
    pub fn apply(self, value: Interval) -> Result<Interval, SqlError> {
        let Interval { months, days, micros } = value;
        Ok(match (self.last(), self.digits()) {
            _ if !value.is_finite() => value,
            (Unit::Year, _) => Interval::new(months - months % 12, 0, 0),
            (Unit::Month, _) => Interval::new(months, 0, 0),
            (Unit::Day, _) => Interval::new(months, days, 0),
            (Unit::Hour, _) => Interval::new(months, days, micros - micros % HOUR),
            (Unit::Minute, _) => Interval::new(months, days, micros - micros % MINUTE),
            (_, None) => value,
            (_, Some(digits)) => {
                let unit = 10_i64.pow(6 - digits as u32);
                let away = micros.checked_add(micros.signum() * (unit / 2)).ok_or_else(out_of_range)?;
                Interval::new(months, days, away - away % unit)
            }
        })
    }
}

/// What follows `interval` in the name of the type: nothing, `(3)`, ` day to second(3)`.
impl std::fmt::Display for Qualifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut names = self.named().map(|field| field.1);
        names.next().map_or(Ok(()), |first| write!(f, " {first}"))?;
        names.last().map_or(Ok(()), |last| write!(f, " to {last}"))?;
        self.digits().map_or(Ok(()), |digits| write!(f, "({digits})"))
    }
}
