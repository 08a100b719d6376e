//! Chooses the SQL types of a CSV file's columns, from all its rows.
//!
//! A column is text unless another type loses nothing: no leading zero, plus sign, digit or time zone offset.

use std::net::Ipv4Addr;

use anyhow::Result;
use chrono::NaiveDate;
use tokio_postgres::types::Type;

use super::load::Source;
use super::new_table::ColumnType;
use super::numbers::{self, DecimalMark};
use super::values::ValueFlags;
use crate::progress;
use crate::server::is_number;

/// Longer values are text. This keeps numbers well inside the limits of `numeric`.
const TYPED_BYTES_MAX: usize = 1000;

/// Reads a source of text columns to its end. Prints a note for each column of mixed types, as a row of totals causes.
pub(super) fn infer(source: &mut dyn Source, flags: ValueFlags) -> Result<Vec<ColumnType>> {
    let bar = progress::bar(Some(source.progress().1)).with_message("choosing column types");
    let mut guesses = vec![Guess::default(); source.columns().len()];

    let mut row_number = 0;
    while let Some(row) = source.next_row()? {
        row_number += 1;
        for (guess, value) in guesses.iter_mut().zip(row) {
            if let Some(text) = value {
                guess.add(type_of(&text, flags), row_number);
            }
        }
        bar.set_position(source.progress().0);
    }
    drop(bar);

    let mut types = Vec::new();
    for (guess, column) in guesses.into_iter().zip(source.columns()) {
        if let (Some(ty), Some(row)) = (&guess.ty, guess.first_misfit) {
            eprintln!("note: column {:?} is text rather than {ty}, because of {}", column.name, source.locate(row));
        }
        let ty = if guess.first_misfit.is_some() { None } else { guess.ty };
        types.push(ColumnType::new(ty.unwrap_or(Type::TEXT)));
    }
    Ok(types)
}

#[derive(Clone, Default)]
struct Guess {
    /// The type of the first value that is not text, widened for later numbers.
    ty: Option<Type>,
    /// The first row with text, or with another type.
    first_misfit: Option<u64>,
}

impl Guess {
    fn add(&mut self, ty: Type, row: u64) {
        match &self.ty {
            None if ty != Type::TEXT => self.ty = Some(ty),
            Some(earlier) if *earlier == ty => {}
            Some(earlier) if is_number(earlier) && is_number(&ty) => self.ty = Some(Type::NUMERIC),
            _ => self.first_misfit = self.first_misfit.or(Some(row)),
        }
    }
}

fn type_of(text: &str, flags: ValueFlags) -> Type {
    match text {
        _ if text.len() > TYPED_BYTES_MAX => Type::TEXT,
        "t" | "f" | "true" | "false" | "True" | "False" | "TRUE" | "FALSE" => Type::BOOL,
        _ if has_shape(text, "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx") => Type::UUID,
        _ => {
            let number = match flags.decimal {
                Some(mark) => local_number_type(text, mark),
                None => number_type(text),
            };
            let date = || match flags.dates.has_order() {
                true => date_type(&flags.dates.normalize(text).ok()?),
                false => date_type(text),
            };
            number.or_else(date).unwrap_or(Type::TEXT)
        }
    }
}

/// Telephone numbers and IP addresses can look like numbers with groups of digits.
fn local_number_type(text: &str, mark: DecimalMark) -> Option<Type> {
    if text.starts_with(['+', '(']) || text.ends_with(['.', ',', '-']) || text.parse::<Ipv4Addr>().is_ok() {
        return None;
    }
    number_type(&numbers::read(text, mark, &Type::NUMERIC)?)
}

fn number_type(text: &str) -> Option<Type> {
    // Programs write an exponent with its sign. Without one, as in 12e3, the value may be a code.
    let (mantissa, exponent) = text.split_once("e-").or_else(|| text.split_once("e+")).unwrap_or((text, "0"));
    let unsigned = mantissa.strip_prefix('-').unwrap_or(mantissa);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, "0"));

    let is_negative_zero = text.starts_with('-') && unsigned.trim_matches(['0', '.']).is_empty();
    let is_exact = [whole, fraction, exponent].into_iter().all(is_digits)
        && (whole == "0" || !whole.starts_with('0'))
        && exponent.len() <= 3
        && !is_negative_zero;
    is_exact.then(|| if text.parse::<i64>().is_ok() { Type::INT8 } else { Type::NUMERIC })
}

fn date_type(text: &str) -> Option<Type> {
    let (date, rest) = text.split_at_checked(10)?;
    if !has_shape(date, "9999-99-99") || date.starts_with("0000") || date.parse::<NaiveDate>().is_err() {
        return None;
    }
    if rest.is_empty() {
        return Some(Type::DATE);
    }

    let time = rest.strip_prefix([' ', 'T'])?;
    match ["Z", "+00", "+0000", "+00:00"].into_iter().find_map(|utc| time.strip_suffix(utc)) {
        Some(time) => is_time(time).then_some(Type::TIMESTAMPTZ),
        None => is_time(time).then_some(Type::TIMESTAMP),
    }
}

fn is_time(text: &str) -> bool {
    let (clock, fraction) = text.split_once('.').unwrap_or((text, "0"));
    (has_shape(text, "99:59") || has_shape(clock, "99:59:59"))
        && clock < "24"
        && is_digits(fraction)
        && fraction.len() <= 6
}

/// In a shape, a digit stands for any digit up to it, and `x` for a lowercase hexadecimal digit.
fn has_shape(text: &str, shape: &str) -> bool {
    text.len() == shape.len()
        && text.bytes().zip(shape.bytes()).all(|(byte, expected)| match expected {
            b'0'..=b'9' => (b'0'..=expected).contains(&byte),
            b'x' => matches!(byte, b'0'..=b'9' | b'a'..=b'f'),
            _ => byte == expected,
        })
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
