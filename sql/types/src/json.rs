//! json and jsonb text.
//!
//! jsonb is held as canonical text: keys unique (the last wins) and ordered by length, then bytes; numbers as numeric prints them; one space after `:`
//! and `,`. Two jsonb values are equal if their texts are, numbers of unlike scale aside.

use std::collections::BTreeMap;
use std::io::{BufReader, Read};

use serde_json::Value;
use sql_error::{SqlError, checkpoint, code};

use super::Numeric;

/// How deep serde_json reads.
const NESTING_MAX: usize = 127;
/// A longer document is parsed with checkpoints. Its tree can be a hundred times as large as its text.
const SMALL_BYTES: usize = 64 << 10;

/// Gives the JSON parser a checkpoint each time it refills its buffer.
struct CheckedReader<'a>(&'a [u8]);

impl Read for CheckedReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        checkpoint::work(8 * buffer.len());
        self.0.read(buffer)
    }
}

/// 54001 if a value cannot nest so deep.
pub fn check_depth(levels: usize) -> Result<(), SqlError> {
    if levels <= NESTING_MAX {
        return Ok(());
    }
    Err(SqlError::new(code::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
        .detail(format!("JSON nests {NESTING_MAX} levels deep at most.")))
}

/// How deep the arrays and objects of a valid text nest.
fn depth(text: &str) -> usize {
    checkpoint::work(text.len());
    let (mut depth, mut deepest, mut is_quoted, mut bytes) = (0, 0, false, text.bytes());
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_quoted = !is_quoted,
            b'[' | b'{' if !is_quoted => (depth, deepest) = (depth + 1, deepest.max(depth + 1)),
            b']' | b'}' if !is_quoted => depth -= 1,
            _ => {}
        }
    }
    deepest
}

fn invalid(error: &serde_json::Error) -> SqlError {
    SqlError::new("22P02", "invalid input syntax for type json")
        .detail(format!("The input is not valid JSON: {error}."))
}

/// Parses, or says why not.
pub fn parse(text: &str) -> Result<Value, SqlError> {
    // serde_json tells a text that is too deep from one that is wrong only in words; it validates one of any depth.
    checkpoint::work(size_of::<Value>() + 8 * text.len());
    let parsed = match text.len() {
        ..=SMALL_BYTES => serde_json::from_str(text),
        _ => serde_json::from_reader(BufReader::new(CheckedReader(text.as_bytes()))),
    };
    parsed.map_err(|error| {
        validate(text).and_then(|()| check_depth(depth(text))).err().unwrap_or_else(|| invalid(&error))
    })
}

/// Whether this is JSON.
pub fn validate(text: &str) -> Result<(), SqlError> {
    serde_json::from_str::<serde::de::IgnoredAny>(text).map(drop).map_err(|error| invalid(&error))
}

/// The canonical text of jsonb.
pub fn canonical(text: &str) -> Result<String, SqlError> {
    if text.len() <= SMALL_BYTES {
        return to_canonical(&parse(text)?);
    }

    validate(text)?;
    check_depth(depth(text))?;
    let mut out = String::new();
    write_in_parts(text.trim_ascii(), &mut out)?;
    Ok(out)
}

/// Writes valid JSON in canonical form. Only small parts become trees, so the memory is proportional to the text.
fn write_in_parts(text: &str, out: &mut String) -> Result<(), SqlError> {
    if text.len() <= SMALL_BYTES || !text.starts_with(['[', '{']) {
        return write_value(&parse(text)?, out);
    }
    if text.starts_with('[') {
        out.push('[');
        for (index, element) in parts(text).enumerate() {
            out.push_str(if index > 0 { ", " } else { "" });
            write_in_parts(element, out)?;
        }
        out.push(']');
        return Ok(());
    }

    // Sorted as by `key_order`. The last of equal keys wins.
    let mut members = BTreeMap::new();
    let mut rest = parts(text);
    while let Some((key, value)) = rest.next().zip(rest.next()) {
        let key: String = serde_json::from_str(key).map_err(|error| invalid(&error))?;
        members.insert((key.len(), key), value);
    }
    out.push('{');
    for (index, ((_, key), value)) in members.into_iter().enumerate() {
        out.push_str(if index > 0 { ", " } else { "" });
        write_string(&key, out);
        out.push_str(": ");
        write_in_parts(value, out)?;
    }
    out.push('}');
    Ok(())
}

/// The elements of an array, or the keys and values of an object in turn.
pub fn parts(value: &str) -> impl Iterator<Item = &str> {
    let mut rest = value.get(1..value.len().saturating_sub(1)).unwrap_or_default().trim_ascii();
    std::iter::from_fn(move || {
        let (mut depth, mut is_quoted, mut is_escaped) = (0_isize, false, false);
        let is_end = |byte| {
            match byte {
                _ if is_escaped => is_escaped = false,
                b'\\' => is_escaped = true,
                b'"' => is_quoted = !is_quoted,
                b'[' | b'{' if !is_quoted => depth += 1,
                b']' | b'}' if !is_quoted => depth -= 1,
                b',' | b':' => return depth == 0 && !is_quoted,
                _ => {}
            }
            false
        };
        let (part, after) = rest.split_at(rest.bytes().position(is_end).unwrap_or(rest.len()));
        checkpoint::work(size_of::<Value>() + part.len());
        rest = after.get(1..).unwrap_or_default();
        (!part.is_empty()).then(|| part.trim_ascii())
    })
}

/// The canonical text of a parsed value.
pub fn to_canonical(value: &Value) -> Result<String, SqlError> {
    let mut out = String::new();
    write_value(value, &mut out)?;
    Ok(out)
}

fn write_value(value: &Value, out: &mut String) -> Result<(), SqlError> {
    checkpoint::step();
    match value {
        Value::Null => out.push_str("null"),
        Value::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        Value::Number(number) => out.push_str(&number.to_string().parse::<Numeric>()?.to_string()),
        Value::String(text) => {
            if text.contains('\0') {
                return Err(SqlError::new("22P05", "unsupported Unicode escape sequence")
                    .detail("\\u0000 cannot be converted to text."));
            }
            write_string(text, out);
        }
        Value::Array(values) => {
            out.push('[');
            for (index, value) in values.iter().enumerate() {
                if index > 0 {
                    out.push_str(", ");
                }
                write_value(value, out)?;
            }
            out.push(']');
        }
        Value::Object(members) => {
            let mut members: Vec<(&String, &Value)> = members.iter().collect();
            members.sort_by(|(a, _), (b, _)| key_order(a, b));
            out.push('{');
            for (index, (key, value)) in members.into_iter().enumerate() {
                if index > 0 {
                    out.push_str(", ");
                }
                write_string(key, out);
                out.push_str(": ");
                write_value(value, out)?;
            }
            out.push('}');
        }
    }
    Ok(())
}

/// jsonb's order of keys: the shorter first, then by bytes.
pub fn key_order(left: &str, right: &str) -> std::cmp::Ordering {
    left.len().cmp(&right.len()).then_with(|| left.cmp(right))
}

/// Appends a JSON string literal, escaped as PostgreSQL does.
pub fn write_string(text: &str, out: &mut String) {
    checkpoint::allocate(text.len());
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            control if (control as u32) < 0x20 => {
                checkpoint::step();
                out.push_str(&format!("\\u{:04x}", control as u32));
            }
            other => out.push(other),
        }
    }
    out.push('"');
}
