//! Parses names that are written in strings: `reg*` input, `nextval('…')`, `search_path` and the like.
//!
//! Unquoted names fold to lower case, in ASCII only. Names are not truncated here, because old stores have longer ones.
//! `sql_context::names::quote_identifier` is the inverse.

use sql_error::{SqlError, checkpoint};

const INVALID_NAME: &str = "42602";

/// The parts of a possibly qualified name. Unlike in PostgreSQL, an unquoted part may contain spaces: earlier releases
/// accepted and stored such names.
///
/// # Errors
/// 42602 for invalid syntax.
pub fn qualified_name(text: &str) -> Result<Vec<String>, SqlError> {
    let parts = split_unquoted(text, '.').map(|part| {
        let (name, rest) = leading_name(part, |_| true)?;
        (rest.is_empty() && !part.is_empty()).then_some(name)
    });
    parts.collect::<Option<_>>().ok_or_else(invalid_name)
}

/// A name that cannot be qualified, such as a schema's or a role's.
///
/// # Errors
/// 42602 for invalid syntax.
pub fn simple_name(text: &str) -> Result<String, SqlError> {
    let [name] = <[String; 1]>::try_from(qualified_name(text)?).map_err(|_| invalid_name())?;
    Ok(name)
}

/// The names in a comma-separated list; `None` for invalid syntax.
///
/// Unlike in PostgreSQL, an element may be empty, contain spaces or be in single quotes: earlier releases accepted and
/// stored such lists.
pub fn name_list(text: &str) -> Option<Vec<String>> {
    let element = |element: &str| match element.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')) {
        Some(name) => Some(name.to_owned()),
        None => leading_name(element, |_| true).and_then(|(name, rest)| rest.is_empty().then_some(name)),
    };
    split_unquoted(text, ',').map(element).collect()
}

/// Splits `name(type, …)` into the name and the types, each as it is written.
pub fn signature(text: &str) -> Option<(&str, Vec<&str>)> {
    let name = split_unquoted(text, '(').next()?;
    let list = text.trim_ascii()[name.len()..].trim_ascii_start().strip_prefix('(')?.strip_suffix(')')?;

    let (mut is_quoted, mut depth) = (false, 0);
    let types = list.trim_ascii().split_terminator(|next| {
        match next {
            '"' => is_quoted = !is_quoted,
            '(' if !is_quoted => depth += 1,
            ')' if !is_quoted => depth -= 1,
            _ => {}
        }
        next == ',' && !is_quoted && depth == 0
    });
    Some((name, checkpoint::each(types).map(str::trim_ascii).collect()))
}

/// The name at the start of a text, and the rest. An unquoted name ends where `is_part` fails, and may be empty.
/// `None` for an unterminated quote.
pub fn leading_name(text: &str, is_part: impl Fn(char) -> bool) -> Option<(String, &str)> {
    if !text.starts_with('"') {
        let (name, rest) = text.split_at(text.find(|next| !is_part(next)).unwrap_or(text.len()));
        return Some((name.to_ascii_lowercase(), rest));
    }

    // A doubled quote ends one piece and starts the next.
    let (mut pieces, mut rest) = (Vec::new(), text);
    while let Some(quoted) = rest.strip_prefix('"') {
        let (piece, after) = quoted.split_once('"')?;
        checkpoint::step();
        pieces.push(piece);
        rest = after;
    }
    Some((pieces.join("\""), rest))
}

/// The trimmed pieces between the separators that are not in double quotes.
pub(crate) fn split_unquoted(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let pieces = text.split(move |next| {
        is_quoted ^= next == '"';
        next == separator && !is_quoted
    });
    checkpoint::each(pieces).map(str::trim_ascii)
}

fn invalid_name() -> SqlError {
    SqlError::new(INVALID_NAME, "invalid name syntax")
}
