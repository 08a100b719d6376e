//! hstore: a map from strings to nullable strings.
//!
//! ```text
//!   stored and binary:  count · for each pair: key length · key · value length, or -1 · value
//!   index key:          all keys and values · 0 · count · for each pair: key length · value length · 1 if NULL
//! ```
//!
//! Numbers have 32 bits. Pairs are ordered by the length of their keys, then by the keys' bytes.

use std::collections::BTreeMap;

use sql_error::{SqlError, checkpoint, code};

use super::base_type::{BaseType, Result};
use crate::input::{fixed, insufficient, take_word, utf8};
use crate::json::write_string;
use crate::{CastContext, Datum, Encoding, PgType, Special, TextStyle, TypeSettings};

/// A key and its value.
pub type Pair<'a> = (&'a str, Option<&'a str>);

/// The pairs of an hstore, in order.
pub fn pairs(datum: &Datum) -> impl Iterator<Item = Pair<'_>> {
    decode(datum.encoded_bytes())
}

/// The hstore with these pairs. Of pairs with equal keys, the first is kept.
pub fn of_pairs<'a>(pairs: impl IntoIterator<Item = Pair<'a>>) -> Datum {
    encode(pairs).into()
}

/// The hstore with these text keys and values.
///
/// # Errors
/// 22004 for a NULL key.
pub fn of_datums<'a>(pairs: impl Iterator<Item = (&'a Datum, &'a Datum)>) -> Result<Datum> {
    let pairs = checkpoint::each(pairs).map(|(key, value)| Some((key.as_str()?, value.as_str())));
    pairs.collect::<Option<Vec<_>>>().map(of_pairs).ok_or_else(null_key)
}

/// The hstore for an array of alternating keys and values, or for an array with two columns.
///
/// # Errors
/// 2202E for another shape, 22004 for a NULL key.
pub fn of_array(array: &Datum) -> Result<Datum> {
    let problem = match &array.dimensions()[..] {
        [only] if only.length % 2 != 0 => "array must have even number of elements",
        [_, columns] if columns.length != 2 => "array must have two columns",
        [_, _, _, ..] => "wrong number of array subscripts",
        _ => return of_datums(array.elements().chunks_exact(2).map(|pair| (&pair[0], &pair[1]))),
    };
    Err(SqlError::new(code::ARRAY_SUBSCRIPT_ERROR, problem))
}

/// Converts to json or jsonb. `write_value` appends the JSON for a value that is not NULL.
///
/// # Errors
/// Those of parsing jsonb.
pub fn to_json(datum: &Datum, ty: PgType, write_value: fn(&str, &mut String)) -> Result<Datum> {
    let mut out = String::from("{");
    for (position, (key, value)) in pairs(datum).enumerate() {
        out.extend((position > 0).then_some(", "));
        write_string(key, &mut out);
        out.push_str(": ");
        match value {
            Some(value) => write_value(value, &mut out),
            None => out.push_str("null"),
        }
    }

    out.push('}');
    if ty == PgType::Jsonb { out.parse().map(Datum::Jsonb) } else { Ok(Datum::Json(out)) }
}

/// The two lengths and the NULL flag of a pair in an index key.
const KEY_ENTRY_BYTES: usize = 9;

pub(super) struct Methods;

impl BaseType for Methods {
    fn parse(&self, text: &str, _: PgType, _: &TypeSettings) -> Result<Special> {
        let mut rest = text.trim_ascii_start();
        let mut pairs = Vec::new();
        while !rest.is_empty() {
            pairs.push(take_pair(&mut rest).ok_or_else(|| syntax_error(text, rest))?);
        }
        Ok(encode(pairs.iter().map(|(key, value)| (key.as_str(), value.as_deref()))))
    }

    fn format(&self, value: &Special, _: TextStyle) -> String {
        let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""));
        let pair = |(key, value): Pair<'_>| format!("{}=>{}", quoted(key), value.map_or("NULL".to_owned(), quoted));
        Vec::from_iter(decode(value.encoded_bytes()).map(pair)).join(", ")
    }

    fn receive(&self, bytes: &[u8], _: PgType, settings: &TypeSettings) -> Result<Special> {
        let mut input = bytes;
        let encoding = settings.style.encoding;

        let mut pairs = Vec::new();
        for _ in 0..take_word(&mut input)? as u32 {
            let key = encoding.decode(take_string(&mut input)?.ok_or_else(null_key)?)?;
            pairs.push((key, take_string(&mut input)?.map(|value| encoding.decode(value)).transpose()?));
        }

        fixed::<0>(input)?;
        Ok(encode(pairs.iter().map(|(key, value)| (&**key, value.as_deref()))))
    }

    fn send(&self, value: &Special, encoding: Encoding) -> Result<Vec<u8>> {
        let pairs = Vec::from_iter(decode(value.encoded_bytes()));
        let mut out = Vec::from((pairs.len() as u32).to_be_bytes());
        for string in pairs.into_iter().flat_map(|(key, value)| [Some(key), value]) {
            put_string(&mut out, string.map(|text| encoding.encode(text)).transpose()?.as_deref());
        }
        Ok(out)
    }

    fn key(&self, value: &Special) -> Vec<u8> {
        let mut strings = Vec::new();
        let mut entries = Vec::new();
        for (key, value) in decode(value.encoded_bytes()) {
            for text in [key, value.unwrap_or_default()] {
                strings.extend_from_slice(text.as_bytes());
                entries.extend((text.len() as u32).to_be_bytes());
            }
            entries.push(u8::from(value.is_none()));
        }

        let count = (entries.len() / KEY_ENTRY_BYTES) as u32;
        [strings, vec![0], count.to_be_bytes().into(), entries].concat()
    }

    fn load_key(&self, key: &[u8], _: PgType) -> Option<Special> {
        let (mut strings, rest) = key.split_at(key.iter().position(|byte| *byte == 0)?);
        let mut pairs = Vec::new();
        for mut entry in rest.get(5..)?.chunks_exact(KEY_ENTRY_BYTES) {
            let key = strings.split_off(..take_word(&mut entry).ok()? as usize)?;
            let value = strings.split_off(..take_word(&mut entry).ok()? as usize)?;
            pairs.push((utf8(key).ok()?, utf8(value).ok().filter(|_| entry[0] == 0)));
        }
        Some(encode(pairs))
    }

    fn cast_context(&self, from: PgType, to: PgType) -> Option<CastContext> {
        (from == PgType::TextArray || matches!(to, PgType::Json | PgType::Jsonb)).then_some(CastContext::Explicit)
    }

    fn cast(&self, value: &Datum, to: PgType, _: &TypeSettings) -> Result<Datum> {
        if to == PgType::Hstore { of_array(value) } else { to_json(value, to, write_string) }
    }
}

fn encode<'a>(pairs: impl IntoIterator<Item = Pair<'a>>) -> Special {
    let mut sorted = BTreeMap::new();
    for (key, value) in pairs {
        checkpoint::allocate(key.len());
        sorted.entry((key.len(), key)).or_insert(value);
    }

    let mut out = Vec::from((sorted.len() as u32).to_be_bytes());
    for ((_, key), value) in sorted {
        put_string(&mut out, Some(key.as_bytes()));
        put_string(&mut out, value.map(str::as_bytes));
    }
    Special::Encoded(PgType::Hstore, out)
}

fn decode(bytes: &[u8]) -> impl Iterator<Item = Pair<'_>> {
    let mut input = bytes.get(4..).unwrap_or_default();
    std::iter::from_fn(move || {
        input.first()?;
        let key = std::str::from_utf8(take_string(&mut input).ok()??).ok()?;
        Some((key, take_string(&mut input).ok()?.map(std::str::from_utf8).transpose().ok()?))
    })
}

fn put_string(out: &mut Vec<u8>, string: Option<&[u8]>) {
    checkpoint::allocate(string.map_or(0, <[u8]>::len));
    out.extend(string.map_or(-1, |bytes| bytes.len() as i32).to_be_bytes());
    out.extend_from_slice(string.unwrap_or_default());
}

fn take_string<'a>(input: &mut &'a [u8]) -> Result<Option<&'a [u8]>> {
    checkpoint::step();
    let Ok(length) = usize::try_from(take_word(input)?) else { return Ok(None) };
    checkpoint::work(length);
    input.split_off(..length).map(Some).ok_or_else(insufficient)
}

/// Reads `key => value` and the comma after it. After a failure, `rest` starts at the offending character.
fn take_pair(rest: &mut &str) -> Option<(String, Option<String>)> {
    if rest.starts_with('=') {
        return None;
    }
    let key = take_token(rest, '=')?;
    *rest = rest.strip_prefix("=>")?.trim_ascii_start();

    let is_quoted = rest.starts_with('"');
    let value = Some(take_token(rest, ',')?).filter(|value| is_quoted || !value.eq_ignore_ascii_case("null"));
    if !rest.is_empty() {
        *rest = rest.strip_prefix(',')?.trim_ascii_start();
    }
    Some((key, value))
}

/// Reads a quoted string, or a bare one that ends at whitespace or `delimiter`, and skips the whitespace after it.
fn take_token(rest: &mut &str, delimiter: char) -> Option<String> {
    let text = std::mem::take(rest);
    let is_quoted = text.chars().next()? == '"';

    let mut token = String::new();
    let mut chars = checkpoint::each(text.char_indices()).skip(usize::from(is_quoted));
    let end = loop {
        match chars.next() {
            None if is_quoted => return None,
            None => break text.len(),
            Some((_, '\\')) => token.push(chars.next()?.1),
            Some((at, '"')) if is_quoted => break at + 1,
            Some((at @ 1.., c)) if !is_quoted && (c == delimiter || c.is_ascii_whitespace()) => break at,
            Some((_, c)) => token.push(c),
        }
    };

    *rest = text[end..].trim_ascii_start();
    Some(token)
}

/// PostgreSQL 15 reports these as internal errors, which here would indicate a bug.
fn syntax_error(text: &str, rest: &str) -> SqlError {
    SqlError::syntax(match rest.chars().next() {
        Some(c) => format!("syntax error in hstore, near \"{c}\" at position {}", text.len() - rest.len()),
        None => "syntax error in hstore: unexpected end of string".to_owned(),
    })
}

fn null_key() -> SqlError {
    SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "null value not allowed for hstore key")
}
