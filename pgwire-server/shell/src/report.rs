//! The server's errors and notices as text that is safe to print.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::Result;
use postgres_protocol::message::backend::ErrorFields;
use tokio_postgres::fallible_iterator::FallibleIterator;

/// An error or notice, laid out as psql does.
#[derive(Debug)]
pub(crate) struct Report(String);

impl Report {
    pub fn new(fields: ErrorFields<'_>, sql: &str) -> Result<Report> {
        let fields = fields.map(|field| Ok((field.type_(), String::from_utf8_lossy(field.value_bytes()).into_owned())));
        let fields: BTreeMap<u8, String> = fields.collect()?;
        let field = |code: u8| fields.get(&code).map_or("", String::as_str);

        let mut lines = vec![format!("{}:  {}", field(b'S'), field(b'M'))];
        lines.extend(field(b'P').parse().ok().and_then(|position| point_at(sql, position)));
        let mut labels = vec![(b'D', "DETAIL"), (b'H', "HINT")];
        if field(b'S') == "ERROR" {
            labels.extend([(b'W', "CONTEXT"), (b'C', "SQLSTATE")]);
        }
        lines.extend(labels.iter().filter_map(|(code, label)| Some(format!("{label}:  {}", fields.get(code)?))));
        Ok(Report(printable(&lines.join("\n"))))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for Report {}

/// The line around a position, which counts characters from 1, and a caret below it.
fn point_at(sql: &str, position: usize) -> Option<String> {
    const CONTEXT_CHARACTERS: usize = 50;
    let mut column = position.checked_sub(1)?;
    for (index, line) in sql.split('\n').enumerate() {
        let length = line.chars().count();
        if column <= length {
            let (label, skipped) = (format!("LINE {}: ", index + 1), column.saturating_sub(CONTEXT_CHARACTERS));
            let shown = String::from_iter(line.chars().skip(skipped).take(2 * CONTEXT_CHARACTERS));
            let indent = " ".repeat(label.len() + column - skipped);
            return Some(format!("{label}{}\n{indent}^", shown.replace(['\t', '\r'], " ")));
        }
        column -= length + 1;
    }
    None
}

/// Escapes characters that would control a terminal. Line feeds stay.
pub(crate) fn printable(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        let is_override = matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if is_override || (character.is_control() && character != '\n') {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}
