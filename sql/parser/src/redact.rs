//! Removes passwords, passphrases and URL credentials from statement text that is logged or shown to other sessions.
//!
//! In valid SQL only the contents of strings and comments are replaced, so a statement cannot hide its verb or its
//! objects from the audit log. In invalid or truncated SQL the quotes cannot be trusted, so the text is cut where the
//! first secret may begin.

#[cfg(test)]
mod tests;

use std::borrow::Cow;

use sql_error::{SqlError, checkpoint, stack};
use sqlparser::tokenizer::Token;

use crate::lexer::{self, Origin};
use crate::parse::parse;
use crate::secret_urls::{MASK, connection_start, webhook_secret_start};
use crate::statement::Statement;

/// A name that ends with one of these introduces a secret.
const KEYWORDS: [&str; 6] = ["password", "passphrase", "secret", "secret_access_key", "session_token", "auth_header"];

/// Any text, valid SQL or not, without its secrets.
pub fn redact_secrets(text: &str) -> Cow<'_, str> {
    let lower = text.to_ascii_lowercase();
    let role_option = first_quoted_role_option(&lower);
    if role_option.is_none() && !may_have_secret(&lower) {
        return Cow::Borrowed(text);
    }
    if checkpoint::catch(check_stack, || parse(text)).is_ok() {
        return redact_tokens(text);
    }

    let is_listed_column = |rest: &str| rest.trim_start_matches('"').starts_with([',', ')']);
    let value = keyword_ends(&lower).filter(|end| *end < lower.len() && !is_listed_column(&lower[*end..])).min();
    // The `@` that ends a URL's credentials may have been truncated.
    let url = lower.find("://").map(|at| at + "://".len());
    match [role_option, value, url, connection_start(&lower), webhook_secret_start(&lower)].into_iter().flatten().min()
    {
        Some(start) => Cow::Owned(masked_from(text, start)),
        None => Cow::Borrowed(text),
    }
}

/// Redaction has no memory budget, so it treats a deeply nested text as invalid, which masks more of it.
fn check_stack(_wanted_bytes: usize) -> Result<(), SqlError> {
    const STACK_BYTES_MAX: usize = 8 << 20;
    if stack::mapped_bytes() > STACK_BYTES_MAX { Err(stack::too_deep()) } else { Ok(()) }
}

/// [`redact_secrets`] for a statement that is already parsed.
pub fn redacted_statement(statement: &Statement) -> Cow<'_, str> {
    redact_tokens(&statement.sql)
}

/// REQUIRES: the text has no lexical error.
fn redact_tokens(text: &str) -> Cow<'_, str> {
    if !may_have_secret(&text.to_ascii_lowercase()) {
        return Cow::Borrowed(text);
    }
    let (tokens, lexemes) = lexer::lex(text, Origin::Client, &mut |_| Ok(())).unwrap_or_default();

    let mut redacted = String::with_capacity(text.len());
    let mut copied = 0;
    let mut follows_keyword = false;
    let mut is_about_connection = false;
    let mut is_about_changefeed = false;
    // A secret is being assembled from several strings.
    let mut is_assembling = false;
    for (at, token) in tokens.iter().enumerate() {
        let bytes = lexemes.bytes(at).unwrap_or_default();
        redacted.push_str(redact_comments(&text[copied..bytes.start]));
        copied = bytes.end;

        if let Token::SingleQuotedString(value) = &token.token
            && let Some(start) = if follows_keyword || is_assembling { Some(0) } else { secret_start(value) }
        {
            redacted.extend(["'", &masked_from(value, start).replace('\'', "''"), "'"]);
            is_assembling |= (start > 0 && !is_complete_url(value)) || lexemes.spelling(at + 1) == "||";
        } else {
            redacted.push_str(&text[bytes]);
        }

        is_about_connection |= lexemes.spelling(at) == "external" && lexemes.spelling(at + 1) == "connection";
        is_about_changefeed |= lexemes.spelling(at) == "changefeed";
        follows_keyword = match &token.token {
            _ if is_about_connection && lexemes.spelling(at) == "as" => true,
            _ if at >= 2 && lexemes.spelling(at) == "connection" && lexemes.spelling(at - 2) == "subscription" => true,
            Token::Word(word) if ends_with_keyword(&word.value) => true,
            Token::Word(word) if is_about_changefeed && resembles_auth_header(&word.value) => true,
            _ => follows_keyword && matches!(lexemes.spelling(at), "=" | "=>" | ":=" | "(" | "to"),
        };
    }
    Cow::Owned(redacted + redact_comments(&text[copied..]))
}

fn may_have_secret(lower: &str) -> bool {
    lower.contains("://")
        || webhook_secret_start(lower).is_some()
        || (lower.contains("external") && lower.contains("connection"))
        || (lower.contains("subscription") && lower.contains(['\'', '$']))
        || keyword_ends(lower).next().is_some()
}

fn keyword_ends(lower: &str) -> impl Iterator<Item = usize> {
    KEYWORDS.iter().flat_map(|keyword| lower.match_indices(*keyword).map(|(at, found)| at + found.len()))
}

fn ends_with_keyword(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    KEYWORDS.iter().any(|keyword| lower.ends_with(keyword))
}

/// A changefeed's statement is valid SQL with any option names, so a misspelled one reaches the log.
fn resembles_auth_header(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    ["auth", "header", "token"].iter().any(|part| lower.contains(part))
}

/// The first string of CREATE or ALTER ROLE, which may follow a misspelled PASSWORD.
fn first_quoted_role_option(lower: &str) -> Option<usize> {
    let mut words = lower.split_whitespace();
    let is_about_role = matches!((words.next()?, words.next()?), ("create" | "alter", "role" | "user" | "group"));
    lower.find(['\'', '$']).filter(|_| is_about_role)
}

/// Where a secret may begin inside a string or a comment: in dynamic SQL, a connection string or a URL.
fn secret_start(text: &str) -> Option<usize> {
    const VALUE_STARTS: [&str; 13] = ["'", "\"", "\\", "$", "%", "=", ":", "e'", "e\\", "n'", "u&", "/*", "--"];
    let lower = text.to_ascii_lowercase();

    let is_about_role =
        ["create role", "alter role", "create user", "alter user"].iter().any(|verb| lower.contains(verb));
    let precedes_value = |rest: &str| match rest.trim_start() {
        "" => !rest.is_empty(),
        value => VALUE_STARTS.iter().any(|start| value.starts_with(start)),
    };
    let value = keyword_ends(&lower).filter(|end| is_about_role || precedes_value(&lower[*end..])).min();

    let credentials = lower.find("://").map(|at| at + "://".len()).and_then(|host| match &lower[host..] {
        rest if rest.contains('@') => Some(host),
        rest => rest.find('?').map(|query| host + query + 1),
    });
    value.into_iter().chain(credentials).chain(connection_start(&lower)).chain(webhook_secret_start(&lower)).min()
}

/// Whether a string is a URL, rather than a template or the first part of one.
fn is_complete_url(text: &str) -> bool {
    text.contains("://") && !text.contains(' ') && !text.contains("%s") && !text.ends_with('=')
}

fn redact_comments(between_tokens: &str) -> &str {
    let has_secret = !between_tokens.trim().is_empty() && secret_start(between_tokens).is_some();
    if has_secret { " /* <redacted> */ " } else { between_tokens }
}

fn masked_from(text: &str, start: usize) -> String {
    let kept = &text[..start];
    [kept, if kept.ends_with(char::is_alphabetic) { " " } else { "" }, MASK].concat()
}
