//! Keeps the URLs of external connections out of errors, without lexing. A mistyped URL cannot be recognized by its
//! form, so the whole rest of a text that defines a connection counts as secret.

use std::borrow::Cow;
use std::ops::Range;

pub(crate) const MASK: &str = "<redacted>";

/// A statement's text, cut after `CREATE` or `ALTER EXTERNAL CONNECTION`.
pub fn without_connection_url(text: &str) -> Cow<'_, str> {
    match connection_start(&text.to_ascii_lowercase()) {
        Some(start) => Cow::Owned(format!("{} {MASK}", &text[..start])),
        None => Cow::Borrowed(text),
    }
}

/// The end of the first `CREATE` or `ALTER EXTERNAL CONNECTION` in a lowercase text.
pub(crate) fn connection_start(lower: &str) -> Option<usize> {
    lower.match_indices("external").find_map(|(at, word)| {
        let rest = lower[at + word.len()..].trim_start().strip_prefix("connection")?;
        let before = lower[..at].trim_end();
        (before.ends_with("create") || before.ends_with("alter")).then_some(lower.len() - rest.len())
    })
}

/// A token as a syntax error may quote it.
pub(crate) fn quotable(text: &str, token: Range<usize>) -> &str {
    let lower = text[..token.end].to_ascii_lowercase();
    let is_in_url = connection_start(&lower).is_some_and(|start| lower[start..].contains(['\'', '"', '$']));

    let token = &text[token];
    let has_credentials = token.split_once("://").is_some_and(|(_, rest)| rest.contains(['@', '?']));
    if is_in_url || has_credentials { MASK } else { token }
}
