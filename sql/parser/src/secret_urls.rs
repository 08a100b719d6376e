//! Keeps the URLs of external connections, subscriptions and webhooks out of errors, without lexing. A mistyped URL cannot
//! be recognized by its form, so the whole rest of a text that defines a connection counts as secret.

use std::borrow::Cow;
use std::ops::Range;

pub(crate) const MASK: &str = "<redacted>";

/// A statement's text, cut before the URL of an external connection or a subscription.
pub fn without_connection_url(text: &str) -> Cow<'_, str> {
    match connection_start(&text.to_ascii_lowercase()) {
        Some(start) => Cow::Owned(format!("{} {MASK}", &text[..start])),
        None => Cow::Borrowed(text),
    }
}

/// In a lowercase text, the end of the first `{CREATE | ALTER} {EXTERNAL | SUBSCRIPTION name} CONNECTION`.
pub(crate) fn connection_start(lower: &str) -> Option<usize> {
    let after_verb = |(at, word): (usize, &str)| {
        let before = lower[..at].trim_end();
        (before.ends_with("create") || before.ends_with("alter")).then(|| &lower[at + word.len()..])
    };
    let mut external = lower.match_indices("external").filter_map(after_verb);
    let external = external.find_map(|rest| rest.trim_start().strip_prefix("connection"));
    let subscription = lower.match_indices("subscription").find_map(after_verb);
    // The keyword before the string may be missing.
    let subscription = subscription.and_then(|rest| {
        let keyword_end = rest.find("connection").map(|at| at + "connection".len());
        Some(&rest[keyword_end.into_iter().chain(rest.find('\'')).min()?..])
    });
    external.into_iter().chain(subscription).map(|rest| lower.len() - rest.len()).min()
}

/// In a lowercase text, the start of a webhook's path, which is often its only credential, or else of its mistyped URL.
pub(crate) fn webhook_secret_start(lower: &str) -> Option<usize> {
    let scheme = lower.find("webhook-http")? + "webhook-".len();
    match ["https://", "http://"].into_iter().find_map(|prefix| lower[scheme..].strip_prefix(prefix)) {
        Some(address) => Some(lower.len() - address.len() + address.find('/')? + 1),
        None => Some(scheme),
    }
}

/// A token as a syntax error may quote it.
pub(crate) fn quotable(text: &str, token: Range<usize>) -> &str {
    let lower = text[..token.end].to_ascii_lowercase();
    let is_in_url = connection_start(&lower).is_some_and(|start| lower[start..].contains(['\'', '"', '$']));
    let is_webhook = webhook_secret_start(&lower[token.start..]).is_some();

    let token = &text[token];
    let has_credentials = token.split_once("://").is_some_and(|(_, rest)| rest.contains(['@', '?']));
    if is_in_url || is_webhook || has_credentials { MASK } else { token }
}
