//! JSON text. See [`crate::Jsonb`] for the binary form.

use std::io::{BufReader, Read};

use serde_json::Value;
use sql_error::{SqlError, checkpoint, code};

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

/// The text of a JSON string literal; 22P05 if it has a zero byte.
pub fn unescape(literal: &str) -> Result<String, SqlError> {
    checkpoint::allocate(literal.len());
    let text: String = serde_json::from_str(literal).map_err(|error| invalid(&error))?;
    if text.contains('\0') {
        return Err(SqlError::new("22P05", "unsupported Unicode escape sequence")
            .detail("\\u0000 cannot be converted to text."));
    }
    Ok(text)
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

/// Appends a JSON string literal, escaped as PostgreSQL does.
pub fn write_string(text: &str, out: &mut String) {
    checkpoint::allocate(text.len());
    out.push('"');
    let plain = text.bytes().take_while(|byte| !matches!(byte, b'"' | b'\\' | ..0x20)).count();
    out.push_str(&text[..plain]);
    for character in text[plain..].chars() {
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
