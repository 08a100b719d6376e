//! The daylight saving part of a POSIX time zone, such as `CEST,M3.5.0,M10.5.0/3`.
//!
//! Source: PostgreSQL 15 manual, appendix B.5.

use jiff::civil::date;

const DAY_SECONDS: i64 = 86_400;
/// The Gregorian calendar repeats after 400 years.
const CYCLE_SECONDS: i64 = 146_097 * DAY_SECONDS;
/// The transitions of a zone that states none.
const DEFAULT_RULES: &str = ",M3.2.0,M11.1.0";

/// When daylight saving time starts and ends in each year.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Summer([Transition; 2]);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Transition {
    day: Day,
    /// The local time before the transition.
    seconds: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Day {
    /// `Jn`: from 1, not counting February 29.
    Julian(u16),
    /// `n`: from 0.
    OfYear(u16),
    /// `Mm.n.d`. Week 5 is the last, and day 0 is Sunday.
    OfMonth { month: i8, week: i8, weekday: i8 },
}

impl Summer {
    /// Reads `,start[/time],end[/time]`, or nothing. `seconds` reads a time.
    pub fn parse(rules: &str, seconds: fn(&str) -> Option<i32>) -> Option<Summer> {
        let rules = if rules.is_empty() { DEFAULT_RULES } else { rules };
        let (start, end) = rules.strip_prefix(',')?.split_once(',')?;
        let transition = |text: &str| {
            let (day, time) = text.split_once('/').unwrap_or((text, "2"));
            Some(Transition { day: Day::parse(day)?, seconds: seconds(time)? })
        };
        Some(Summer([transition(start)?, transition(end)?]))
    }

    /// Whether it is in force at an instant. `offsets` are the seconds east of UTC without and with it.
    pub fn contains(self, micros: i64, offsets: [i32; 2]) -> bool {
        let now = micros.div_euclid(1_000_000).rem_euclid(CYCLE_SECONDS);
        let year = 1970 + (now * 400 / CYCLE_SECONDS) as i16;

        // A transition can fall into a neighboring year of UTC. Where an end meets the next start, summer goes on.
        let instant = |year: i16, side: usize| {
            let Transition { day, seconds } = self.0[side];
            (day.in_year(year) * DAY_SECONDS + i64::from(seconds) - i64::from(offsets[side]), side == 0)
        };
        let transitions = (year - 2..=year + 1).flat_map(|year| [instant(year, 0), instant(year, 1)]);
        transitions.filter(|(at, _)| *at <= now).max().is_some_and(|(_, is_start)| is_start)
    }
}

impl Day {
    fn parse(text: &str) -> Option<Day> {
        if let Some(day) = text.strip_prefix(['J', 'j']) {
            return day.parse().ok().filter(|day| (1..=365).contains(day)).map(Day::Julian);
        }
        let Some(parts) = text.strip_prefix(['M', 'm']) else {
            return text.parse().ok().filter(|day| *day <= 365).map(Day::OfYear);
        };
        match parts.splitn(3, '.').map(|part| part.parse().ok()).collect::<Option<Vec<i8>>>()?[..] {
            [month @ 1..=12, week @ 1..=5, weekday @ 0..=6] => Some(Day::OfMonth { month, week, weekday }),
            _ => None,
        }
    }

    /// Days since 1970.
    fn in_year(self, year: i16) -> i64 {
        let first_of = |month: i8| date(year, month, 1).duration_since(date(1970, 1, 1)).as_secs() / DAY_SECONDS;
        match self {
            Day::Julian(day @ 60..) => first_of(3) + i64::from(day) - 60,
            Day::Julian(day) => first_of(1) + i64::from(day) - 1,
            Day::OfYear(day) => first_of(1) + i64::from(day),
            Day::OfMonth { month, week, weekday } => {
                let first = date(year, month, 1);
                let day = (weekday - first.weekday().to_sunday_zero_offset()).rem_euclid(7) + 7 * (week - 1);
                first_of(month) + i64::from(if day < first.days_in_month() { day } else { day - 7 })
            }
        }
    }
}
