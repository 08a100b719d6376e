//! Intervals as text, in each [`IntervalStyle`].

use std::fmt;

use super::{Fraction, HOUR, Interval, MINUTE, SECOND};
use crate::IntervalStyle;

/// In the default style.
impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.in_style(IntervalStyle::Postgres))
    }
}

impl Interval {
    /// Its text.
    pub fn in_style(self, style: IntervalStyle) -> String {
        if !self.is_finite() {
            return if self.months > 0 { "infinity" } else { "-infinity" }.to_owned();
        }

        let (months, micros) = (i64::from(self.months), self.micros);
        let fields = Fields {
            years: months / 12,
            months: months % 12,
            days: self.days.into(),
            hours: micros / HOUR,
            minutes: micros / MINUTE % 60,
            micros: micros % MINUTE,
            time_sign: micros.signum(),
        };
        match style {
            IntervalStyle::Postgres => fields.postgres(),
            IntervalStyle::PostgresVerbose => fields.verbose(),
            IntervalStyle::SqlStandard => fields.standard(),
            IntervalStyle::Iso8601 => fields.iso(),
        }
    }
}

/// An interval taken apart. Years and months have one sign, and so have the fields of the time.
struct Fields {
    years: i64,
    months: i64,
    days: i64,
    hours: i64,
    minutes: i64,
    micros: i64,
    time_sign: i64,
}

fn counted(value: i64, unit: &str) -> String {
    format!("{value} {unit}{}", if value == 1 { "" } else { "s" })
}

fn minus(sign: i64) -> &'static str {
    if sign < 0 { "-" } else { "" }
}

impl Fields {
    /// The seconds without their sign, with so many digits at least before the point.
    fn seconds(&self, width: usize) -> String {
        format!("{:0width$}{}", self.micros.abs() / SECOND, Fraction((self.micros.abs() % SECOND) as u64))
    }

    /// The time without its sign, with so many digits at least for the hours.
    fn clock(&self, width: usize) -> String {
        format!("{:0width$}:{:02}:{}", self.hours.abs(), self.minutes.abs(), self.seconds(2))
    }

    fn postgres(&self) -> String {
        // What is positive says so where it follows something negative.
        let (mut words, mut plus) = (Vec::new(), "");
        for (value, unit) in [(self.years, "year"), (self.months, "mon"), (self.days, "day")] {
            if value != 0 {
                words.push(format!("{}{}", if value > 0 { plus } else { "" }, counted(value, unit)));
                plus = if value < 0 { "+" } else { "" };
            }
        }
        if words.is_empty() || self.time_sign != 0 {
            words.push(format!("{}{}", if self.time_sign < 0 { "-" } else { plus }, self.clock(2)));
        }
        words.join(" ")
    }

    fn verbose(&self) -> String {
        let whole = [
            (self.years, "year"),
            (self.months, "mon"),
            (self.days, "day"),
            (self.hours, "hour"),
            (self.minutes, "min"),
        ];
        // The first field is written positive, and "ago" turns all.
        let turn = whole.iter().map(|(value, _)| *value).find(|value| *value != 0).unwrap_or(self.micros).signum();
        let given = whole.into_iter().filter(|(value, _)| *value != 0);
        let mut words: Vec<String> = given.map(|(value, unit)| counted(turn * value, unit)).collect();
        if self.micros != 0 {
            let plural = if self.micros.abs() == SECOND { "" } else { "s" };
            words.push(format!("{}{} sec{plural}", minus(turn * self.micros), self.seconds(1)));
        }
        if turn == 0 {
            "@ 0".to_owned()
        } else {
            format!("@ {}{}", words.join(" "), if turn < 0 { " ago" } else { "" })
        }
    }

    fn standard(&self) -> String {
        let [months, days, time] = [(self.years + self.months).signum(), self.days.signum(), self.time_sign];
        let year_month = format!("{}-{}", self.years.abs(), self.months.abs());
        match (months, days, time) {
            (0, 0, 0) => "0".to_owned(),
            (_, 0, 0) => format!("{}{year_month}", minus(months)),
            (0, 0, _) => format!("{}{}", minus(time), self.clock(1)),
            (0, ..) if days * time >= 0 => format!("{} {}", self.days, self.clock(1)),
            // The standard has no such interval: each part gets its sign.
            _ => {
                let [months, days, time] = [months, days, time].map(|sign| if sign < 0 { '-' } else { '+' });
                format!("{months}{year_month} {days}{} {time}{}", self.days.abs(), self.clock(1))
            }
        }
    }

    fn iso(&self) -> String {
        let given = |fields: &[(i64, char)]| -> String {
            fields.iter().filter(|(value, _)| *value != 0).map(|(value, letter)| format!("{value}{letter}")).collect()
        };
        let date = given(&[(self.years, 'Y'), (self.months, 'M'), (self.days, 'D')]);
        let mut time = given(&[(self.hours, 'H'), (self.minutes, 'M')]);
        if self.micros != 0 || (date.is_empty() && time.is_empty()) {
            time += &format!("{}{}S", minus(self.micros), self.seconds(1));
        }
        format!("P{date}{}{time}", if time.is_empty() { "" } else { "T" })
    }
}
