//! `ts_headline`: an excerpt of a document, with the words of a query marked.
//!
//! ```text
//!   text ─▶ Document: tokens ─▶ covers: runs that match the query ─▶ excerpts ─▶ text with marks
//! ```
//!
//! Source: PostgreSQL 15 manual, 12.3.4. The choice among excerpts follows PostgreSQL 15's.

mod document;
mod excerpts;
mod options;

use serde_json::Value;
use sql_error::{SqlError, checkpoint};
use sql_types::PgType::{Json, Jsonb, Regconfig, Text};
use sql_types::text_search::TokenType;
use sql_types::{Datum, json, parse_text};

use self::document::Document;
use self::options::Options;
use super::{QUERY, configured, query};
use crate::json_parts::json_text;
use crate::registry::{Call, Registry, text};

pub(super) fn register(r: &mut Registry) {
    for ty in [Text, Json, Jsonb] {
        let all = [Regconfig, ty, QUERY, Text];
        for end in [3, 4] {
            r.strict("ts_headline", &all[..end], ty, headline);
            r.strict("ts_headline", &all[1..end], ty, headline).stable();
        }
    }
}

fn headline(call: &Call<'_>, arguments: &[Datum]) -> Result<Datum, SqlError> {
    let at = usize::from(call.types[0] == Regconfig);
    let (configuration, source) = configured(call, &arguments[..=at])?;
    let options = Options::parse(arguments.get(at + 2).map_or("", text))?;
    let of_text = |text: &str| -> Result<String, SqlError> {
        let document = Document::new(configuration, text, query(&arguments[at + 1])?)?;
        Ok(render(&document, &excerpts::choose(&document, &options)?, &options))
    };

    if call.result == Text {
        return of_text(source).map(Datum::Text);
    }
    let marked = map_strings(&json_text(&arguments[at]).unwrap_or_default(), of_text)?;
    parse_text(&marked, call.result, -1, call.settings())
}

/// The tokens for which `shown` is true.
fn render(document: &Document<'_>, shown: &[bool], options: &Options) -> String {
    let mut out = String::new();
    let (mut has_begun, mut has_gap) = (false, false);
    for (token, is_shown) in document.tokens.iter().zip(shown).filter(|(token, _)| !token.is_repeat) {
        if !is_shown {
            has_gap = has_begun;
            continue;
        }
        let delimiter = if has_gap { options.delimiter.as_str() } else { "" };
        (has_begun, has_gap) = (true, false);

        let parts = match token.kind {
            TokenType::Tag if !options.highlights_all => [delimiter, " ", "", ""],
            _ if token.has_parts() => [delimiter, "", "", ""],
            _ if token.is_hit() => [delimiter, &options.start_mark, token.text, &options.stop_mark],
            _ => [delimiter, token.text, "", ""],
        };
        checkpoint::allocate(parts.iter().map(|part| part.len()).sum());
        out.extend(parts);
    }
    out
}

/// Rewrites the string values in valid JSON, and drops its white space. Duplicate keys and the spelling of numbers stay.
fn map_strings(mut rest: &str, convert: impl Fn(&str) -> Result<String, SqlError>) -> Result<String, SqlError> {
    let mut out = String::new();
    while let Some(start) = rest.find('"') {
        out.extend(rest[..start].split_whitespace());
        let mut end = start + 1;
        while let Some(byte) = rest.as_bytes().get(end).filter(|byte| **byte != b'"') {
            end += if *byte == b'\\' { 2 } else { 1 };
        }
        let (head, tail) = rest.split_at_checked(end + 1).unwrap_or((rest, ""));

        let mut string = json::parse(&head[start..])?;
        if let Value::String(value) = &mut string
            && !tail.trim_start().starts_with(':')
        {
            *value = convert(value)?;
        }
        out.push_str(&string.to_string());
        rest = tail;
    }
    out.extend(rest.split_whitespace());
    Ok(out)
}
