//! `to_char`, `to_date`, `to_timestamp` and `to_number`: text by a template, and back.
//!
//! ```text
//!   'FMDDth "of" Month' ─ moment::parse ─▶ items ─▶ write_moment | read_moment
//!   'S9,999.00'         ─ number::parse ─▶ shape ─▶ write_number | read_number
//! ```
//!
//! Every pattern of PostgreSQL's is known. Names, separators and the currency symbol are those of the locale `C`.
//!
//! Source: PostgreSQL 15 manual, 9.8.

mod moment;
mod number;
mod read_moment;
mod read_number;
mod write_moment;
mod write_number;

use PgType::{Date, Float4, Float8, Int4, Int8, Interval, Numeric, Text, Timestamp, TimestampTz};
use sql_context::interrupt;
use sql_error::SqlError;
use sql_types::{Datum, PgType};

use super::registry::{Call, Registry};

/// The memory that a template needs.
const BYTES_PER_CHARACTER: usize = 64;

/// Reads a date or time for a JSON path. Also gives the offset of its zone, in seconds east of UTC.
pub(super) fn read_standard(text: &str, template: &str) -> Result<(Datum, i32), SqlError> {
    interrupt::room_for(template.len() * BYTES_PER_CHARACTER)?;
    read_moment::standard::read(text, template)
}

pub(super) fn register(r: &mut Registry) {
    for ty in [Timestamp, TimestampTz, Interval] {
        r.strict("to_char", &[ty, Text], Text, |call, a| {
            write_moment::write(&a[0], template(a)?, &call.settings().timezone)
        })
        .stable();
    }
    for ty in [Int4, Int8, Numeric, Float4, Float8] {
        r.strict("to_char", &[ty, Text], Text, |_, a| write_number::write(&a[0], template(a)?).map(Datum::Text));
    }
    r.strict("to_date", &[Text, Text], Date, |_, a| read_moment::date(text(a), template(a)?).map(Datum::Date));
    r.strict("to_timestamp", &[Text, Text], TimestampTz, to_timestamp).stable();
    r.strict("to_number", &[Text, Text], Numeric, |_, a| read_number::read(text(a), template(a)?));
}

fn to_timestamp(call: &Call<'_>, a: &[Datum]) -> Result<Datum, SqlError> {
    read_moment::instant(text(a), template(a)?, &call.settings().timezone).map(Datum::TimestampTz)
}

fn text(a: &[Datum]) -> &str {
    a[0].as_str().unwrap_or_default()
}

/// The second argument, if there is room for what it is parsed into and for the result.
fn template(a: &[Datum]) -> Result<&str, SqlError> {
    let template = a[1].as_str().unwrap_or_default();
    interrupt::room_for(template.len() * BYTES_PER_CHARACTER).map(|()| template)
}

/// Takes what stands for itself off a template: text in double quotes, or one character. Tells whether it was in quotes.
fn take_literal(template: &mut &str) -> (String, bool) {
    let mut chars = template.chars();
    let mut literal = String::new();
    let first = chars.next();
    match first {
        Some('"') => {
            while let Some(next) = chars.next().filter(|next| *next != '"') {
                literal.push(if next == '\\' { chars.next().unwrap_or(next) } else { next });
            }
        }
        Some('\\') if chars.as_str().starts_with('"') => literal.extend(chars.next()),
        other => literal.extend(other),
    }
    *template = chars.as_str();
    (literal, first == Some('"'))
}

/// Takes a word off a template if it begins with it, all in upper or all in lower case.
fn take_word<'a>(template: &mut &'a str, upper: &str) -> Option<&'a str> {
    let (head, rest) = template.split_at_checked(upper.len())?;
    let is_lower = || head.bytes().eq(upper.bytes().map(|byte| byte.to_ascii_lowercase()));
    (head == upper || is_lower()).then(|| {
        *template = rest;
        head
    })
}

/// A word in the case in which its pattern is written: all upper, all lower, or else as it is.
fn cased(word: &str, pattern: &str) -> String {
    match (pattern.contains(|c: char| c.is_ascii_uppercase()), pattern.contains(|c: char| c.is_ascii_lowercase())) {
        (true, false) => word.to_ascii_uppercase(),
        (false, true) => word.to_ascii_lowercase(),
        _ => word.to_owned(),
    }
}

/// The ending of a number as an ordinal.
fn ordinal(number: &str) -> Result<&'static str, SqlError> {
    Ok(match number.as_bytes() {
        [.., b'1', b'0'..=b'9'] => "th",
        [.., b'1'] => "st",
        [.., b'2'] => "nd",
        [.., b'3'] => "rd",
        [.., b'0'..=b'9'] => "th",
        _ => return Err(SqlError::new("22P02", format!("\"{number}\" is not a number"))),
    })
}

/// In Roman digits. REQUIRES: it is less than 4000.
fn roman(value: usize) -> String {
    const SHAPES: [&[usize]; 10] =
        [&[], &[0], &[0, 0], &[0, 0, 0], &[0, 1], &[1], &[1, 0], &[1, 0, 0], &[1, 0, 0, 0], &[0, 2]];
    let digit = |place: usize| {
        let shape = SHAPES[value / 10_usize.pow(place as u32) % 10];
        shape.iter().map(move |letter| char::from(b"IVXLCDM"[2 * place + letter]))
    };
    (0..4).rev().flat_map(digit).collect()
}
