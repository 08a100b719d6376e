//! Intervals in text, and their calendar arithmetic.

use std::fmt;

use sql_error::SqlError;

use super::Interval;

mod format;
mod parse;
mod qualifier;
mod unit;

pub use parse::parse;
pub use qualifier::Qualifier;
pub use unit::Unit;

const SECOND: i64 = 1_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
/// Microseconds in a day of 24 hours.
pub const DAY: i64 = 24 * HOUR;

/// 22008: an interval's field overflows.
pub fn out_of_range() -> SqlError {
    SqlError::new("22008", "interval out of range")
}

/// `6.789` → microseconds, rounded.
pub fn seconds_micros(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    if !fraction.bytes().all(|byte| byte.is_ascii_digit()) || whole.starts_with(['-', '+']) {
        return None;
    }
    let seconds: i64 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let micros = match fraction.is_empty() {
        true => 0,
        false => (format!("0.{fraction}").parse::<f64>().ok()? * 1e6).round_ties_even() as i64,
    };
    seconds.checked_mul(SECOND)?.checked_add(micros)
}

/// A fraction of a second with its point and without trailing zeros; nothing for zero.
pub struct Fraction(pub u64);

impl fmt::Display for Fraction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 {
            return Ok(());
        }
        write!(f, ".{}", format!("{:06}", self.0).trim_end_matches('0'))
    }
}

impl Interval {
    /// `infinity`. As in PostgreSQL, it is the largest value of every field, so it needs no encoding or order of its own.
    pub const INFINITY: Interval = Interval::new(i32::MAX, i32::MAX, i64::MAX);
    /// `-infinity`.
    pub const NEGATIVE_INFINITY: Interval = Interval::new(i32::MIN, i32::MIN, i64::MIN);

    /// Whether it is neither of those.
    pub fn is_finite(self) -> bool {
        self != Interval::INFINITY && self != Interval::NEGATIVE_INFINITY
    }

    /// One of those.
    pub fn infinite(is_positive: bool) -> Interval {
        if is_positive { Interval::INFINITY } else { Interval::NEGATIVE_INFINITY }
    }

    /// The difference of two timestamps, of which at least one is infinite; 22008 if both are the same.
    pub fn between_infinite(later: i64, earlier: i64) -> Result<Interval, SqlError> {
        if later == earlier { Err(out_of_range()) } else { Ok(Interval::infinite(later > earlier)) }
    }

    /// The microseconds within a day by which adding or subtracting it moves a time; 22008 if it is infinite.
    pub fn clock_shift(self, is_subtracted: bool) -> Result<i64, SqlError> {
        match (self.is_finite(), is_subtracted) {
            (true, false) => Ok(self.micros % DAY),
            (true, true) => Ok(-(self.micros % DAY)),
            (false, false) => Err(SqlError::new("22008", "cannot add infinite interval to time")),
            (false, true) => Err(SqlError::new("22008", "cannot subtract infinite interval from time")),
        }
    }

    /// Of months, days and microseconds.
    pub const fn new(months: i32, days: i32, micros: i64) -> Interval {
        Interval { months, days, micros }
    }

    /// Field by field; 22008 on overflow.
    pub fn checked_add(self, other: Interval) -> Result<Interval, SqlError> {
        match (self.is_finite(), other.is_finite()) {
            (true, true) => {}
            (false, false) if self != other => return Err(out_of_range()),
            (is_finite, _) => return Ok(if is_finite { other } else { self }),
        }

        let sum = || {
            Some(Interval {
                months: self.months.checked_add(other.months)?,
                days: self.days.checked_add(other.days)?,
                micros: self.micros.checked_add(other.micros)?,
            })
        };
        sum().filter(|sum| sum.is_finite()).ok_or_else(out_of_range)
    }

    /// Each field's sign turned.
    pub fn negate(self) -> Result<Interval, SqlError> {
        if !self.is_finite() {
            return Ok(Interval::infinite(self.months < 0));
        }

        let turned = || {
            Some(Interval {
                months: self.months.checked_neg()?,
                days: self.days.checked_neg()?,
                micros: self.micros.checked_neg()?,
            })
        };
        turned().filter(|turned| turned.is_finite()).ok_or_else(out_of_range)
    }

    /// Divided; fractions spill as [`Interval::scale`] has them.
    pub fn divide(self, divisor: f64) -> Result<Interval, SqlError> {
        self.map_fields(|field| field / divisor)
    }

    /// Times a factor; fractions of months spill into days, of days into microseconds.
    pub fn scale(self, factor: f64) -> Result<Interval, SqlError> {
        if factor.is_infinite() && self.comparable_micros() != 0 {
            return Ok(Interval::infinite((self.comparable_micros() > 0) == (factor > 0.0)));
        }
        self.map_fields(|field| field * factor)
    }

    fn map_fields(self, change: impl Fn(f64) -> f64) -> Result<Interval, SqlError> {
        if !self.is_finite() {
            let changed = change(f64::INFINITY.copysign(self.months.into()));
            return if changed.is_nan() { Err(out_of_range()) } else { Ok(Interval::infinite(changed > 0.0)) };
        }

        let (months, days) = (change(f64::from(self.months)), change(f64::from(self.days)));
        let fits = |value: f64| (f64::from(i32::MIN)..=f64::from(i32::MAX)).contains(&value);
        if !fits(months) || !fits(days) {
            return Err(out_of_range());
        }
        let spilled_days = (months.fract() * 30.0 * 1e6).round_ties_even() / 1e6;
        let mut whole_days = days.trunc() + spilled_days.trunc();
        let mut seconds = ((days.fract() + spilled_days.fract()) * 86400e6).round_ties_even() / 1e6;
        if seconds.abs() >= 86400.0 {
            whole_days += (seconds / 86400.0).trunc();
            seconds %= 86400.0;
        }
        let micros = (change(self.micros as f64) + seconds * 1e6).round_ties_even();
        if !(i64::MIN as f64..i64::MAX as f64).contains(&micros) || !fits(whole_days) {
            return Err(out_of_range());
        }
        Ok(Interval { months: months as i32, days: whole_days as i32, micros: micros as i64 })
    }

    /// Whole 24-hour stretches become days (`justify_hours`); 22008 on overflow.
    pub fn justify_hours(self) -> Result<Interval, SqlError> {
        if !self.is_finite() {
            return Ok(self);
        }
        let all = i128::from(self.days) * i128::from(DAY) + i128::from(self.micros);
        let days = i32::try_from(all / i128::from(DAY)).map_err(|_| out_of_range())?;
        Ok(Interval { months: self.months, days, micros: (all % i128::from(DAY)) as i64 })
    }

    /// Whole 30-day stretches become months (`justify_days`); 22008 on overflow.
    pub fn justify_days(self) -> Result<Interval, SqlError> {
        if !self.is_finite() {
            return Ok(self);
        }
        let all = i64::from(self.months) * 30 + i64::from(self.days);
        let months = i32::try_from(all / 30).map_err(|_| out_of_range())?;
        Ok(Interval { months, days: (all % 30) as i32, micros: self.micros })
    }

    /// Both, with all fields of one sign (`justify_interval`); 22008 on overflow.
    pub fn justify(self) -> Result<Interval, SqlError> {
        if !self.is_finite() {
            return Ok(self);
        }
        let all = self.comparable_micros();
        let days = all / i128::from(DAY);
        let months = i32::try_from(days / 30).map_err(|_| out_of_range())?;
        Ok(Interval { months, days: (days % 30) as i32, micros: (all % i128::from(DAY)) as i64 })
    }
}
