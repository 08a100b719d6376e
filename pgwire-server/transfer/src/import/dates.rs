//! Rewrites dates such as `31.01.2024`, `1/31/24` and `31-Jan-24` in ISO order.

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, ValueEnum};

const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

#[derive(Clone, Copy, Debug, Args)]
pub(super) struct DateFlags {
    /// Order of day, month and year. Needed for dates such as 01/02/2024.
    #[arg(long, value_enum, value_name = "ORDER")]
    date_order: Option<DateOrder>,
    /// First of the hundred years that a two-digit year can mean, such as 1950.
    #[arg(long, value_name = "YEAR")]
    century_start: Option<u16>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum DateOrder {
    Dmy,
    Mdy,
    Ymd,
}

impl DateFlags {
    pub fn has_order(self) -> bool {
        self.date_order.is_some()
    }

    /// The `DateStyle` for dates that are not rewritten, as in arrays. Under YMD the server rejects 01/02/2024.
    pub fn date_style(self) -> &'static str {
        match self.date_order {
            Some(DateOrder::Dmy) => "ISO, DMY",
            Some(DateOrder::Mdy) => "ISO, MDY",
            Some(DateOrder::Ymd) | None => "ISO, YMD",
        }
    }

    /// Rewrites the date at the start of a value.
    pub fn normalize(self, text: &str) -> Result<String> {
        let Some(([first, second, third], rest)) = split_date(text) else {
            check_other_spelling(text)?;
            return Ok(text.to_owned());
        };
        if first.len() > 2 {
            return Ok(text.to_owned());
        }

        let named_month = month_number(second);
        let has_century = third.len() > 2;
        let (first, third): (u32, u32) = (first.parse()?, third.parse()?);
        let second = named_month.map_or_else(|| second.parse(), Ok)?;
        let (year, month, day) = match self.date_order {
            Some(DateOrder::Ymd) if !has_century => (first, second, third),
            None if !has_century => {
                bail!("{text:?} is ambiguous: its year has two digits; pass --date-order and --century-start")
            }
            _ if named_month.is_some() => (third, second, first),
            Some(DateOrder::Ymd) => (first, second, third),
            Some(DateOrder::Dmy) => (third, second, first),
            Some(DateOrder::Mdy) => (third, first, second),
            None if first > 12 || first == second => (third, second, first),
            None if second > 12 => (third, first, second),
            None => {
                bail!("{text:?} is ambiguous: day or month can come first; pass --date-order dmy or --date-order mdy")
            }
        };
        ensure!(month <= 12 && day <= 31, "{text:?} is not a date, or does not fit --date-order");

        let year = if has_century { Some(year) } else { self.with_century(year) };
        let year =
            year.with_context(|| format!("{text:?} is ambiguous: its year has two digits; pass --century-start"))?;
        Ok(format!("{year:04}-{month:02}-{day:02}{rest}"))
    }

    fn with_century(self, year: u32) -> Option<u32> {
        let start = u32::from(self.century_start?);
        Some(start + (year + 100 - start % 100) % 100)
    }
}

/// Whether the day precedes the month, if the date itself shows that, as 31/01/2024 and 01/31/2024 do.
pub(super) fn is_day_first(text: &str) -> Option<bool> {
    let ([first, second, _], _) =
        split_date(text).filter(|([first, _, year], _)| first.len() <= 2 && year.len() > 2)?;
    let (first, second): (u32, u32) = (first.parse().ok()?, second.parse().ok()?);
    (first.max(second) > 12).then_some(first > 12)
}

/// Splits off three numbers, of which the second may be a month's abbreviation.
fn split_date(text: &str) -> Option<([&str; 3], &str)> {
    const SEPARATORS: [char; 4] = ['/', '.', '-', ' '];
    fn digits(text: &str) -> Option<(&str, &str)> {
        let length = text.bytes().take_while(u8::is_ascii_digit).count();
        (1..=7).contains(&length).then(|| text.split_at(length))
    }

    let (first, rest) = digits(text)?;
    let rest = rest.trim_start_matches(SEPARATORS);
    let (second, rest) =
        digits(rest).or_else(|| rest.split_at_checked(3).filter(|(name, _)| month_number(name).is_some()))?;
    let (third, rest) = digits(rest.trim_start_matches(SEPARATORS))?;
    (!rest.starts_with(':')).then_some(([first, second, third], rest))
}

fn month_number(name: &str) -> Option<u32> {
    (1..).zip(MONTHS).find_map(|(number, month)| name.eq_ignore_ascii_case(month).then_some(number))
}

/// Refuses a date whose year the server would guess.
fn check_other_spelling(text: &str) -> Result<()> {
    // An offset such as +0100 is not a year.
    let offset = text.find(':').and_then(|time| Some(time + text[time..].find(['+', '-'])?));
    let local = &text[..offset.unwrap_or(text.len())];
    let lengths = Vec::from_iter(local.split(|c: char| !c.is_ascii_digit()).map(str::len).filter(|length| *length > 0));
    let is_serial = text.replace(',', ".").parse::<f64>().is_ok_and(f64::is_finite) && lengths != [8];
    ensure!(!is_serial, "{text:?} is a number, not a date; format the column as YYYY-MM-DD before you save the file");

    let has_year = lengths.is_empty() || lengths.contains(&4) || lengths[0] == 8;
    ensure!(has_year, "{text:?} has no four-digit year; write it as YYYY-MM-DD");
    Ok(())
}
