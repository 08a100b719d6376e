//! Rewrites a value for its column's type, or refuses it if it has two readings.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use tokio_postgres::types::Type;

use super::dates::{DateFlags, is_day_first};
use super::numbers::{self, DecimalMark};
use crate::server::{Column, is_number, is_text};

const DECIMAL_HINT: &str = "pass --decimal point or --decimal comma";

#[derive(Clone, Copy, Debug, Args)]
pub(super) struct ValueFlags {
    /// Decimal separator. Needed for numbers such as 1,234.
    #[arg(long, value_enum, value_name = "MARK")]
    pub decimal: Option<DecimalMark>,
    #[command(flatten)]
    pub dates: DateFlags,
}

/// A position in a CSV or Parquet file, counted from 1.
#[derive(Clone, Copy)]
pub(super) enum Place {
    Line(u64),
    Row(u64),
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Line(line) => write!(formatter, "line {line}"),
            Place::Row(row) => write!(formatter, "row {row}"),
        }
    }
}

/// Normalizes the values of one file.
pub(super) struct Values {
    flags: ValueFlags,
    /// Whether 1.234 has a decimal point, unless another number of the file contradicts that.
    presumes_point: bool,
    /// The first number that relied on that, and the first that contradicts it.
    presumed: Option<(Place, String)>,
    contradicting: Option<(Place, String)>,
    /// Whether a number such as 1.5 supports the presumption.
    has_point: bool,
    /// By column, the first date that starts with its month, and the first that starts with its day.
    date_orders: BTreeMap<String, [Option<String>; 2]>,
}

impl Values {
    pub fn new(flags: ValueFlags, presumes_point: bool) -> Self {
        Values {
            flags,
            presumes_point,
            presumed: None,
            contradicting: None,
            has_point: false,
            date_orders: BTreeMap::new(),
        }
    }

    /// The text for the server; `None` for NULL.
    pub fn normalize(&mut self, text: String, column: &Column, place: Place) -> Result<Option<String>> {
        let trimmed = text.trim();
        let normalized = match column.ty {
            _ if is_text(&column.ty) => return Ok(Some(text)),
            _ if trimmed.is_empty() => return Ok(None),
            _ if is_number(&column.ty) => self.number(trimmed, &column.ty, place),
            Type::MONEY => self.number(trimmed.replacen('$', "", 1).trim(), &column.ty, place),
            Type::DATE | Type::TIMESTAMP | Type::TIMESTAMPTZ => self.date(trimmed, column, place),
            Type::JSON => Ok(text),
            _ => Ok(trimmed.to_owned()),
        };
        normalized.map(Some).with_context(|| format!("{place}, column {:?}", column.name))
    }

    /// Describes each column whose dates come in both orders.
    pub fn warnings(&self) -> Vec<String> {
        let mixed = self.date_orders.iter().filter_map(|(column, [month_first, day_first])| {
            let (month_first, day_first) = (month_first.as_ref()?, day_first.as_ref()?);
            Some(format!(
                "column {column:?} mixes date orders: {day_first} has the day first, and {month_first} the month"
            ))
        });
        mixed.collect()
    }

    /// Describes a decimal point that was presumed with no support from other numbers.
    pub fn presumption(&self) -> Option<String> {
        let (place, text) = self.presumed.as_ref().filter(|_| !self.has_point)?;
        Some(format!(
            "read {text:?} in {place} as a decimal fraction; if the point marks thousands, pass --decimal comma"
        ))
    }

    fn date(&mut self, text: &str, column: &Column, place: Place) -> Result<String> {
        if let Some(is_day_first) = is_day_first(text) {
            let examples = self.date_orders.entry(column.name.clone()).or_default();
            examples[usize::from(is_day_first)].get_or_insert_with(|| format!("{text:?} in {place}"));
        }
        self.flags.dates.normalize(text)
    }

    fn number(&mut self, text: &str, ty: &Type, place: Place) -> Result<String> {
        if text.bytes().all(|byte| byte.is_ascii_digit()) || numbers::is_special(text) {
            return Ok(text.to_owned());
        }

        let read = |mark| numbers::read(text, mark, ty);
        if let Some(mark) = self.flags.decimal {
            return read(mark)
                .with_context(|| format!("{text:?} is not a number with the separator given by --decimal"));
        }
        let number = match (read(DecimalMark::Point), read(DecimalMark::Comma)) {
            (None, None) => bail!("{text:?} is not a number; if it means NULL, pass it to --null"),
            (Some(point), Some(comma)) if point != comma => {
                let is_presumed = self.presumes_point && text.contains('.') && !numbers::is_integer(ty);
                ensure!(
                    is_presumed,
                    "{text:?} is ambiguous: the separator can mark decimals or thousands; {DECIMAL_HINT}"
                );
                self.presumed.get_or_insert_with(|| (place, text.to_owned()));
                point
            }
            (Some(point), comma) => {
                self.has_point |= comma.is_none();
                point
            }
            (None, Some(comma)) => {
                self.contradicting.get_or_insert_with(|| (place, text.to_owned()));
                comma
            }
        };

        if let (Some((place, text)), Some((other_place, other))) = (&self.presumed, &self.contradicting) {
            bail!("{text:?} in {place} is ambiguous, because {other_place} has {other:?}; {DECIMAL_HINT}");
        }
        Ok(number)
    }
}
