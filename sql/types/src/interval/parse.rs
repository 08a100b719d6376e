//! Intervals from text: `1 year 2 mons 3 days 04:05:06.789 ago`, SQL's `1-2 3 4:05:06`, and ISO 8601's `P1Y2M3DT4H5M6S` and
//! `P0001-02-03T04:05:06`.
//!
//! Words are read from the right, since a unit follows its number. No unit may be given twice. Fractions of a year are rounded to
//! months; those of a month spill into days of 1/30 month, those of a day into microseconds.
//!
//! Source: PostgreSQL 15 manual, 8.5.4.

use sql_error::{SqlError, checkpoint};

use super::{DAY, HOUR, Interval, MINUTE, Qualifier, SECOND, Unit, out_of_range};
use crate::IntervalStyle;

enum Refusal {
    Syntax,
    Range,
}

/// Reads an interval of the type with this typmod (-1 for none).
///
/// # Errors
/// 22007 for what is none, 22015 or 22008 for one that is too long.
pub fn parse(text: &str, typmod: i32, style: IntervalStyle) -> Result<Interval, SqlError> {
    let word = text.trim_ascii();
    if word.strip_prefix(['+', '-']).unwrap_or(word).trim_ascii_start().eq_ignore_ascii_case("infinity") {
        return Ok(Interval::infinite(!word.starts_with('-')));
    }

    let (qualifier, mut sum) = (Qualifier::of_typmod(typmod), Sum::default());
    let read = match text.strip_prefix('P') {
        Some(iso) => sum.read_iso(iso),
        None => tokens(text).and_then(|words| sum.read_words(&with_signs(words, style), qualifier)),
    };
    read.map_err(|refusal| match refusal {
        Refusal::Syntax => SqlError::new("22007", format!("invalid input syntax for type interval: \"{text}\"")),
        Refusal::Range => SqlError::new("22015", format!("interval field value out of range: \"{text}\"")),
    })?;
    let months = i32::try_from(i64::from(sum.years) * 12 + i64::from(sum.months)).map_err(|_| out_of_range())?;
    qualifier.apply(Interval::new(months, sum.days, sum.micros))
}

/// Numbers with their signs, and words, apart even where no blank is between: `1day`. Other punctuation only separates.
fn tokens(text: &str) -> Result<Vec<String>, Refusal> {
    /// More than there are units, each with its number.
    const TOKENS_MAX: usize = 32;
    let (mut tokens, mut rest) = (Vec::new(), text.chars().peekable());
    while let Some(first) = rest.next() {
        let mut token = String::from(first);
        match first {
            _ if tokens.len() > TOKENS_MAX || !first.is_ascii() => return Err(Refusal::Syntax),
            '+' | '-' | '.' | '0'..='9' => {
                while matches!(first, '+' | '-') && rest.next_if(char::is_ascii_whitespace).is_some() {}
                while let Some(next) = rest.next_if(|c| c.is_ascii_digit() || matches!(c, ':' | '.' | '-' | '/')) {
                    token.push(next);
                }
            }
            'a'..='z' | 'A'..='Z' => token.extend(std::iter::from_fn(|| rest.next_if(char::is_ascii_alphabetic))),
            _ => continue,
        }
        tokens.push(token);
    }
    Ok(tokens)
}

/// Gives all numbers the minus of the first, where the style says so and no other has a sign.
fn with_signs(mut words: Vec<String>, style: IntervalStyle) -> Vec<String> {
    if let (IntervalStyle::SqlStandard, [first, others @ ..]) = (style, &mut words[..])
        && first.starts_with('-')
        && !others.iter().any(|word| word.starts_with(['+', '-']))
    {
        let numbers = others.iter_mut().filter(|word| !word.starts_with(|c: char| c.is_ascii_alphabetic()));
        numbers.for_each(|number| number.insert(0, '-'));
    }
    words
}

/// A decimal number as its whole part and its fraction, both with its sign.
fn number(text: &str) -> Result<(i64, f64), Refusal> {
    checkpoint::step();
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    if unsigned.is_empty() || !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return Err(Refusal::Syntax);
    }
    let sign = if text.starts_with('-') { "-" } else { "" };
    let whole = format!("{sign}0{whole}").parse().map_err(|_| Refusal::Range)?;
    Ok((whole, format!("{sign}0.{fraction}0").parse().map_err(|_| Refusal::Syntax)?))
}

fn whole_number(text: &str) -> Result<i64, Refusal> {
    if text.contains('.') { Err(Refusal::Syntax) } else { Ok(number(text)?.0) }
}

/// `[-]hh:mm[:ss[.f]]` or `[-]mm:ss.f` in microseconds.
fn clock(word: &str, qualifier: Qualifier) -> Result<i64, Refusal> {
    let parts: Vec<&str> = word.trim_start_matches(['+', '-']).splitn(4, ':').collect();
    let [hours, minutes, seconds] = match parts[..] {
        [minutes, seconds] if seconds.contains('.') || qualifier.is_minute_to_second() => ["0", minutes, seconds],
        [hours, minutes] => [hours, minutes, "0"],
        [hours, minutes, seconds] => [hours, minutes, seconds],
        _ => return Err(Refusal::Syntax),
    }
    .map(|part| if part.is_empty() { "0" } else { part });
    let (hours, minutes, (seconds, fraction)) = (whole_number(hours)?, whole_number(minutes)?, number(seconds)?);
    if !(0..60).contains(&minutes) || !(0..=60).contains(&seconds) {
        return Err(Refusal::Range);
    }
    let within_hour = minutes * MINUTE + seconds * SECOND + (fraction * 1e6).round_ties_even() as i64;
    let micros = plus(within_hour, hours, HOUR)?;
    Ok(if word.starts_with('-') { -micros } else { micros })
}

/// `sum + count * size`, if it fits.
fn plus<T: Into<i128> + TryFrom<i128>>(sum: T, count: i64, size: i64) -> Result<T, Refusal> {
    T::try_from(sum.into() + i128::from(count) * i128::from(size)).map_err(|_| Refusal::Range)
}

/// What is read so far.
#[derive(Default)]
struct Sum {
    years: i32,
    months: i32,
    days: i32,
    micros: i64,
}

impl Sum {
    fn read_words(&mut self, words: &[String], qualifier: Qualifier) -> Result<(), Refusal> {
        use Unit::{Day, Hour, Microsecond, Millisecond, Minute, Month, Second};
        let (mut unit, mut seen, mut is_ago) = (Some(qualifier.last()), Vec::new(), false);
        for word in words.iter().rev() {
            let given = if word.eq_ignore_ascii_case("ago") {
                (is_ago, unit) = (true, None);
                continue;
            } else if word.starts_with(|c: char| c.is_ascii_alphabetic()) {
                unit = Some(Unit::named(word).ok_or(Refusal::Syntax)?);
                continue;
            } else if word.contains(':') {
                (self.micros, unit) = (plus(self.micros, clock(word, qualifier)?, 1)?, Some(Day));
                vec![Hour, Minute, Second, Millisecond, Microsecond]
            } else if let Some(at) = word.rfind('-').filter(|at| *at > 0) {
                let (years, months) = (whole_number(&word[..at])?, whole_number(&word[at + 1..])?);
                if months >= 12 {
                    return Err(Refusal::Range);
                }
                self.add((plus(if word.starts_with('-') { -months } else { months }, years, 12)?, 0.0), Month)?;
                unit = Some(Month);
                vec![Month]
            } else {
                let (counted, value) = (unit.ok_or(Refusal::Syntax)?, number(word)?);
                self.add(value, counted)?;
                unit = Some(if counted == Hour { Day } else { counted });
                if counted == Second && value.1 != 0.0 { vec![Second, Millisecond, Microsecond] } else { vec![counted] }
            };
            if given.iter().any(|unit| seen.contains(unit)) {
                return Err(Refusal::Syntax);
            }
            seen.extend(given);
        }
        if is_ago {
            let turned = |value: i32| plus(0, i64::from(value), -1);
            (self.years, self.months, self.days) = (turned(self.years)?, turned(self.months)?, turned(self.days)?);
            self.micros = plus(0, self.micros, -1)?;
        }
        if seen.is_empty() { Err(Refusal::Syntax) } else { Ok(()) }
    }

    /// What follows the `P`.
    fn read_iso(&mut self, text: &str) -> Result<(), Refusal> {
        use Unit::{Day, Hour, Minute, Month, Second, Week, Year};
        let (date, time) = text.split_once('T').unwrap_or((text, ""));
        self.read_iso_part(date, &[('Y', Year), ('M', Month), ('D', Day), ('W', Week)], '-', 8)?;
        self.read_iso_part(time, &[('H', Hour), ('M', Minute), ('S', Second)], ':', 6)?;
        if text.is_empty() { Err(Refusal::Syntax) } else { Ok(()) }
    }

    /// Numbers before letters; or the first three units in their order, between separators or as one run of so many digits.
    fn read_iso_part(
        &mut self,
        text: &str,
        units: &[(char, Unit)],
        separator: char,
        run: usize,
    ) -> Result<(), Refusal> {
        if text.is_empty() || text.ends_with(|c: char| c.is_ascii_alphabetic()) {
            return text.split_inclusive(|c: char| c.is_ascii_alphabetic()).try_for_each(|field| {
                let found = units.iter().find(|(letter, _)| field.ends_with(*letter)).ok_or(Refusal::Syntax)?;
                self.add(number(&field[..field.len() - 1])?, found.1)
            });
        }
        let fields: Vec<&str> = match text.len() == run && text.bytes().all(|byte| byte.is_ascii_digit()) {
            true => vec![&text[..run - 4], &text[run - 4..run - 2], &text[run - 2..]],
            false => text.splitn(3, separator).collect(),
        };
        fields.iter().zip(units).try_for_each(|(field, (_, unit))| self.add(number(field)?, *unit))
    }

    fn add(&mut self, (whole, fraction): (i64, f64), unit: Unit) -> Result<(), Refusal> {
        let size = match unit {
            Unit::Microsecond | Unit::Day | Unit::Month | Unit::Year => 1,
            Unit::Millisecond | Unit::Millennium => 1000,
            Unit::Second => SECOND,
            Unit::Minute => MINUTE,
            Unit::Hour => HOUR,
            Unit::Week => 7,
            Unit::Decade => 10,
            Unit::Century => 100,
            Unit::Quarter => return Err(Refusal::Syntax),
        };
        let part = fraction * size as f64;
        match unit {
            _ if unit <= Unit::Hour => {
                // Half a microsecond is dropped.
                let rounded = part.trunc() + if part.fract().abs() > 0.5 { part.signum() } else { 0.0 };
                self.micros = plus(plus(self.micros, whole, size)?, rounded as i64, 1)?;
            }
            Unit::Day | Unit::Week => self.add_days(plus(0, whole, size)?, part)?,
            Unit::Month => {
                self.months = plus(self.months, whole, 1)?;
                self.add_days(0, part * 30.0)?;
            }
            _ => {
                self.years = plus(self.years, whole, size)?;
                self.months = plus(self.months, (part * 12.0).round_ties_even() as i64, 1)?;
            }
        }
        Ok(())
    }

    fn add_days(&mut self, whole: i64, more: f64) -> Result<(), Refusal> {
        self.days = plus(plus(self.days, whole, 1)?, more as i64, 1)?;
        self.add((0, more.fract() * DAY as f64), Unit::Microsecond)
    }
}
