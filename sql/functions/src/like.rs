//! LIKE and ILIKE, whose escape is the backslash once `like_escape` has seen to any other; and SIMILAR TO, as a regular expression.

use sql_error::{SqlError, checkpoint, code};
use sql_types::Datum;
use sql_types::PgType::{Bool, Bpchar, Bytea, Text};

use super::digest::bytes;
use super::registry::{Registry, text};

pub(super) fn register(r: &mut Registry) {
    // The padding of a bpchar counts here.
    for ty in [Text, Bpchar] {
        r.strict("~~", &[ty, Text], Bool, |_, a| matches(text(&a[0]), text(&a[1])).map(Datum::Bool));
        r.strict("~~*", &[ty, Text], Bool, |call, a| {
            matches(&call.letters.lowercase(text(&a[0])), &call.letters.lowercase(text(&a[1]))).map(Datum::Bool)
        });
    }
    r.strict("like_escape", &[Text, Text], Text, |_, a| {
        Ok(Datum::Text(with_backslash(text(&a[0]), escape_of(&a[1])?)))
    });
    r.strict("~~", &[Bytea, Bytea], Bool, |_, a| matches(&characters(&a[0]), &characters(&a[1])).map(Datum::Bool));
    r.strict("like_escape", &[Bytea, Bytea], Bytea, |_, a| {
        let pattern = with_backslash(&characters(&a[0]), escape_of(&Datum::Text(characters(&a[1])))?);
        Ok(Datum::Bytea(pattern.chars().map(|c| c as u8).collect()))
    });
    // Dumps of PostgreSQL 12 and older have this form of SIMILAR TO.
    r.strict("similar_escape", &[Text, Text], Text, |_, a| match a {
        [Datum::Null, _] => Ok(Datum::Null),
        [pattern, Datum::Null] => similar(text(pattern), Some('\\')).map(Datum::Text),
        _ => similar(text(&a[0]), escape_of(&a[1])?).map(Datum::Text),
    })
    .called_on_null();
    r.strict("similar_to_escape", &[Text], Text, |_, a| similar(text(&a[0]), Some('\\')).map(Datum::Text));
    r.strict("similar_to_escape", &[Text, Text], Text, |_, a| similar(text(&a[0]), escape_of(&a[1])?).map(Datum::Text));
}

/// A `bytea` as a text with one character for each byte.
fn characters(value: &Datum) -> String {
    checkpoint::each(bytes(value).iter()).map(|byte| char::from(*byte)).collect()
}

/// What every text begins with that matches a pattern.
pub fn like_prefix(pattern: &str) -> String {
    let mut chars = pattern.chars();
    std::iter::from_fn(|| {
        chars.next().filter(|c| !matches!(c, '%' | '_')).and_then(|c| if c == '\\' { chars.next() } else { Some(c) })
    })
    .collect()
}

pub(super) fn escape_of(escape: &Datum) -> Result<Option<char>, SqlError> {
    match text(escape).chars().nth(1) {
        None => Ok(text(escape).chars().next()),
        Some(_) => Err(SqlError::new(code::INVALID_ESCAPE_SEQUENCE, "invalid escape string")
            .hint("Escape string must be empty or one character.")),
    }
}

/// Greedy matching that goes back to the last `%` only: quadratic in time at worst.
fn matches(text: &str, pattern: &str) -> Result<bool, SqlError> {
    let literal = pattern.trim_matches('%');
    if !literal.bytes().any(|byte| matches!(byte, b'%' | b'_' | b'\\')) {
        return Ok(match (pattern.starts_with('%'), pattern.ends_with('%')) {
            (true, true) => text.contains(literal),
            (true, false) => text.ends_with(literal),
            (false, true) => text.starts_with(literal),
            (false, false) => text == literal,
        });
    }

    let (mut text, mut pattern, mut retry) = (text.chars(), pattern.chars(), None);
    loop {
        let fits = match pattern.next() {
            Some('%') if pattern.as_str().is_empty() => return Ok(true),
            Some('%') => {
                retry = Some((text.clone(), pattern.clone()));
                continue;
            }
            wanted if text.as_str().is_empty() => return Ok(wanted.is_none()),
            Some('_') => text.next().is_some(),
            Some('\\') if pattern.as_str().is_empty() => {
                return Err(SqlError::new(
                    code::INVALID_ESCAPE_SEQUENCE,
                    "LIKE pattern must not end with escape character",
                ));
            }
            Some('\\') => text.next() == pattern.next(),
            wanted => text.next() == wanted,
        };
        if !fits {
            let Some((from, rest)) = &mut retry else { return Ok(false) };
            from.next();
            if let Some(next) = rest.clone().next().filter(|next| !matches!(next, '%' | '_' | '\\')) {
                let Some(at) = from.as_str().find(next) else { return Ok(false) };
                *from = from.as_str()[at..].chars();
            }
            checkpoint::work(1 + rest.as_str().len() - pattern.as_str().len());
            (text, pattern) = (from.clone(), rest.clone());
        }
    }
}

fn with_backslash(pattern: &str, escape: Option<char>) -> String {
    let (mut out, mut chars) = (String::new(), pattern.chars());
    while let Some(next) = chars.next() {
        match next {
            _ if Some(next) == escape => out.extend(std::iter::once('\\').chain(chars.next())),
            '\\' => out.push_str(r"\\"),
            other => out.push(other),
        }
    }
    out
}

/// The regular expression for a pattern of SIMILAR TO. What stands between escaped double quotes is its one group.
pub(super) fn similar(pattern: &str, escape: Option<char>) -> Result<String, SqlError> {
    // What comes before the group takes as little as it can, the group as much.
    let mut separators = ["){1,1}?(", "){1,1}(?:"].into_iter();
    // How deep in brackets, which nest as in `[[:alpha:]]`, and where the members of the outermost begin.
    let (mut out, mut chars, mut depth, mut members) = (String::from("^(?:"), pattern.chars(), 0, 0);
    while let Some(next) = chars.next() {
        match next {
            _ if Some(next) == escape => match chars.next() {
                Some('"') if depth == 0 => out.push_str(separators.next().ok_or_else(|| {
                    let message = "SQL regular expression may not contain more than two escape-double-quote separators";
                    SqlError::new("2200C", message)
                })?),
                escaped => out.extend(escaped.into_iter().flat_map(|c| ['\\', c])),
            },
            '\\' => out.push_str(r"\\"),
            '[' => {
                out.push(next);
                (depth, members) = (depth + 1, if depth == 0 { out.len() } else { members });
            }
            _ if depth > 0 => {
                // A closing bracket that comes first is a member.
                depth -= usize::from(next == ']' && !matches!(&out[members..], "" | "^"));
                out.push(next);
            }
            '%' => out.push_str(".*"),
            '_' => out.push('.'),
            '(' => out.push_str("(?:"),
            '.' | '^' | '$' => out.extend(['\\', next]),
            other => out.push(other),
        }
    }
    Ok(out + ")$")
}
