//! The syntax of libpq's connection strings: `keyword=value` pairs, or a URL.
//!
//! A mistake in the quoting makes a part of the password look like something else, so errors quote no value.

use std::collections::BTreeMap;

use sql_error::SqlError;

/// Values by keyword. A later one replaces an earlier one.
pub type Keywords = BTreeMap<String, String>;

/// Splits a connection string without interpreting it.
///
/// # Errors
/// 42601 for bad syntax.
pub fn parse(text: &str) -> Result<Keywords, SqlError> {
    let keywords = match text.strip_prefix("postgresql://").or_else(|| text.strip_prefix("postgres://")) {
        Some(rest) => url(rest)?,
        None => pairs(text)?,
    };

    // Errors and the server's log show these values.
    let has_password = |keyword: &&str| keywords.get(*keyword).is_some_and(|value| value.contains("password="));
    match ["host", "user", "dbname", "application_name", "sslrootcert", "sslcert", "sslkey"]
        .into_iter()
        .find(has_password)
    {
        Some(keyword) => {
            Err(invalid(format_args!("the password has become a part of connection option \"{keyword}\""))
                .hint("Write an empty value as '', and percent-encode \"@\" in a URL."))
        }
        None => Ok(keywords),
    }
}

pub(crate) fn invalid(reason: impl std::fmt::Display) -> SqlError {
    SqlError::syntax(format!("invalid connection string syntax: {reason}"))
}

fn pairs(text: &str) -> Result<Keywords, SqlError> {
    let mut keywords = Keywords::new();
    let mut rest = text.trim_ascii_start();
    while !rest.is_empty() {
        let end = rest.find(|c: char| c == '=' || c.is_ascii_whitespace()).unwrap_or(rest.len());
        let (keyword, after) = rest.split_at(end);
        let Some(after) = after.trim_ascii_start().strip_prefix('=') else {
            let is_harmless = !keywords.contains_key("password") && is_word(keyword);
            let word = if is_harmless { format!("\"{keyword}\"") } else { "a word".to_owned() };
            return Err(invalid(format_args!("missing \"=\" after {word} in connection info string")));
        };

        let (value, after) = value(after.trim_ascii_start())?;
        keywords.insert(checked(keyword)?, value);
        rest = after.trim_ascii_start();
    }
    Ok(keywords)
}

/// The value at the start of a text, and the rest.
fn value(text: &str) -> Result<(String, &str), SqlError> {
    let is_quoted = text.starts_with('\'');
    let mut characters = text[usize::from(is_quoted)..].chars();
    let mut value = String::new();
    loop {
        match characters.next() {
            None if is_quoted => return Err(invalid("unterminated quoted string in connection info string")),
            None => break,
            Some('\\') => value.extend(characters.next()),
            Some('\'') if is_quoted => break,
            Some(character) if character.is_ascii_whitespace() && !is_quoted => break,
            Some(character) => value.push(character),
        }
    }
    Ok((value, characters.as_str()))
}

/// Parses `[user[:password]@][host][:port][,…][/dbname][?keyword=value[&…]]`.
fn url(text: &str) -> Result<Keywords, SqlError> {
    let mut keywords = Keywords::new();
    let mut set = |keyword: &str, encoded: &str| {
        if !encoded.is_empty() {
            keywords.insert(checked(keyword)?, percent_decoded(encoded)?);
        }
        Ok::<_, SqlError>(())
    };

    let mut rest = text;
    if let Some(at) = text[..text.find('/').unwrap_or(text.len())].rfind('@') {
        let (user, password) = text[..at].split_once(':').unwrap_or((&text[..at], ""));
        set("user", user)?;
        set("password", password)?;
        rest = &text[at + 1..];
    }

    let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (servers, database) = location.split_once('/').unwrap_or((location, ""));
    let (hosts, ports): (Vec<_>, Vec<_>) = servers.split(',').map(host_and_port).collect::<Result<_, _>>()?;
    set("host", &hosts.join(","))?;
    set("port", &ports.join(","))?;
    set("dbname", database)?;

    for parameter in query.split_terminator('&') {
        let (keyword, value) = match parameter.split_once('=') {
            // JDBC's spelling, which libpq accepts.
            Some(("ssl", "true")) => ("sslmode", "require"),
            Some(pair) => pair,
            None => return Err(invalid("missing key/value separator \"=\" in URI query parameter")),
        };
        keywords.insert(checked(&percent_decoded(keyword)?)?, percent_decoded(value)?);
    }
    Ok(keywords)
}

fn host_and_port(server: &str) -> Result<(&str, &str), SqlError> {
    let Some(bracketed) = server.strip_prefix('[') else { return Ok(server.split_once(':').unwrap_or((server, ""))) };
    let parts = bracketed.split_once(']').and_then(|(address, rest)| match rest {
        "" => Some((address, "")),
        _ => Some((address, rest.strip_prefix(':')?)),
    });
    parts.ok_or_else(|| invalid("invalid IPv6 host address in URI"))
}

fn percent_decoded(text: &str) -> Result<String, SqlError> {
    let bad_token = || invalid("invalid percent-encoded token in URI");
    let mut bytes = text.bytes();
    let mut decoded = Vec::new();
    while let Some(byte) = bytes.next() {
        let mut digit = || char::from(bytes.next()?).to_digit(16);
        decoded.push(match byte {
            b'%' => match (digit(), digit()) {
                (Some(high), Some(low)) if high + low > 0 => (high * 16 + low) as u8,
                _ => return Err(bad_token()),
            },
            _ => byte,
        });
    }
    String::from_utf8(decoded).map_err(|_| bad_token())
}

/// A keyword that errors may quote. A mistyped URL is not one.
fn checked(keyword: &str) -> Result<String, SqlError> {
    if is_word(keyword) { Ok(keyword.to_owned()) } else { Err(invalid("invalid connection option")) }
}

fn is_word(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'_')
}
