//! Converts JSON text to jsonb without an intermediate tree. serde_json checks the syntax first.

use std::str::FromStr;

use sql_error::SqlError;

use super::builder::check_levels;
use super::{Jsonb, JsonbBuilder, JsonbRef};
use crate::{Numeric, json};

/// Numbers up to this length cannot overflow a numeric.
const SHORT_NUMBER_BYTES: usize = 1000;

/// Where a text comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Input,
    /// Values of earlier releases may be deeper than input, and have keys with a zero byte.
    Store,
}

impl FromStr for Jsonb {
    type Err = SqlError;

    fn from_str(text: &str) -> Result<Jsonb, SqlError> {
        parse(text, Source::Input)
    }
}

pub(super) fn parse(text: &str, source: Source) -> Result<Jsonb, SqlError> {
    json::validate(text)?;

    let mut out = JsonbBuilder::with_capacity(text.len() + 4);
    let (mut at, mut depth) = (0, 0);
    while let Some(byte) = text.as_bytes().get(at) {
        let mut length = 1;
        match byte {
            b'[' | b'{' => {
                depth += 1;
                if source == Source::Input {
                    check_levels(depth)?;
                }
                if *byte == b'[' { out.begin_array() } else { out.begin_object() }
            }
            b']' | b'}' => {
                depth -= 1;
                out.end();
            }
            b'"' => length = string(&text[at..], source, &mut out)?,
            b'-' | b'0'..=b'9' => length = number(&text[at..], &mut out)?,
            b't' | b'f' => out.value(JsonbRef::boolean(*byte == b't')),
            b'n' => out.value(JsonbRef::NULL),
            // Separators, whitespace, and the other letters of true, false and null.
            _ => {}
        }
        at += length;
    }
    out.finish_at_any_depth()
}

/// Adds the string that `text` starts with, and returns its length in the text.
fn string(text: &str, source: Source, out: &mut JsonbBuilder) -> Result<usize, SqlError> {
    let (mut end, mut has_escapes) = (1, false);
    while let Some(byte) = text.as_bytes().get(end).filter(|byte| **byte != b'"') {
        if *byte == b'\\' {
            has_escapes = true;
            end += 1;
        }
        end += 1;
    }

    match source {
        _ if !has_escapes => out.string(&text[1..end]),
        Source::Input => out.string(&json::unescape(&text[..=end])?),
        Source::Store => out.string(json::parse(&text[..=end])?.as_str().unwrap_or_default()),
    }
    Ok(end + 1)
}

/// The same for a number.
fn number(text: &str, out: &mut JsonbBuilder) -> Result<usize, SqlError> {
    let length = text.bytes().take_while(|byte| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E')).count();
    let digits = &text[..length];

    if length > SHORT_NUMBER_BYTES || digits.starts_with("-0") || digits.contains(['e', 'E']) {
        out.digits(&digits.parse::<Numeric>()?.to_string());
    } else {
        out.digits(digits);
    }
    Ok(length)
}
