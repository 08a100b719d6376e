//! Splits a script into statements as psql does: at semicolons outside quotes, comments, parentheses and
//! `BEGIN ATOMIC` bodies.

use anyhow::{Context, Result, bail};

pub struct Statement<'a> {
    pub sql: &'a str,
    pub transfer: Transfer<'a>,
}

/// The COPY data that a statement exchanges with the client.
#[derive(Clone, Copy)]
pub enum Transfer<'a> {
    None,
    /// The lines between the statement and `\.`.
    CopyIn(&'a str),
    CopyOut,
}

pub fn split(mut script: &str) -> Result<Vec<Statement<'_>>> {
    let mut statements = Vec::new();
    while !script.trim().is_empty() {
        let (length, words) = first_statement(script)?;
        let sql = script[..length].trim();
        script = &script[length..];

        let copies = |target: [&str; 2]| words.windows(2).any(|pair| pair == target) && words[0] == "copy";
        let transfer = if copies(["from", "stdin"]) {
            let end = script.find("\n\\.").context("COPY data must end with a line \\.")? + 1;
            let data = script[..end].split_once('\n').unwrap_or_default().1;
            script = &script[end + 2..];
            Transfer::CopyIn(data)
        } else if copies(["to", "stdout"]) {
            Transfer::CopyOut
        } else {
            Transfer::None
        };
        statements.push(Statement { sql, transfer });
    }
    Ok(statements)
}

/// The length in bytes of the first statement, and its unquoted words in lower case.
fn first_statement(script: &str) -> Result<(usize, Vec<String>)> {
    let mut words: Vec<String> = Vec::new();
    let (mut parentheses, mut blocks) = (0, 0);
    let mut rest = script;
    while !rest.is_empty() {
        let length = token_length(rest).with_context(|| format!("unterminated quote or comment: {rest}"))?;
        let token = rest[..length].to_lowercase();
        rest = &rest[length..];

        match token.as_str() {
            ";" if parentheses == 0 && blocks == 0 => break,
            "(" => parentheses += 1,
            ")" if parentheses > 0 => parentheses -= 1,
            "atomic" if words.last().is_some_and(|word| word == "begin") => blocks += 1,
            "case" if blocks > 0 => blocks += 1,
            "end" if blocks > 0 => blocks -= 1,
            "\\" => bail!("psql commands are not SQL: put them in a `text` block"),
            _ => {}
        }
        if token.chars().all(is_word) {
            words.push(token);
        }
    }
    Ok((script.len() - rest.len(), words))
}

/// The length in bytes of the first token, or `None` if it is unterminated. A doubled quote starts a second token.
fn token_length(text: &str) -> Option<usize> {
    let quoted_by = |quote: &str| Some(text[quote.len()..].find(quote)? + 2 * quote.len());
    match text.as_bytes() {
        [b'-', b'-', ..] => Some(text.find('\n').unwrap_or(text.len())),
        [b'/', b'*', ..] => comment_length(text.as_bytes()),
        [b'e' | b'E', b'\'', ..] => escape_string_length(text.as_bytes()),
        [b'\'' | b'"', ..] => quoted_by(&text[..1]),
        [b'$', ..] => match text[1..].split_once('$') {
            Some((tag, _)) if tag.chars().all(is_word) => quoted_by(&text[..tag.len() + 2]),
            _ => Some(1),
        },
        _ if text.starts_with(is_word) => Some(text.find(|next| !is_word(next) && next != '$').unwrap_or(text.len())),
        _ => text.chars().next().map(char::len_utf8),
    }
}

fn comment_length(text: &[u8]) -> Option<usize> {
    let mut at = 2;
    loop {
        at += match &text[at..] {
            [] => return None,
            [b'*', b'/', ..] => return Some(at + 2),
            nested @ [b'/', b'*', ..] => comment_length(nested)?,
            _ => 1,
        };
    }
}

fn escape_string_length(text: &[u8]) -> Option<usize> {
    let mut at = 2;
    loop {
        at += match &text[at..] {
            [] => return None,
            [b'\\', _, ..] | [b'\'', b'\'', ..] => 2,
            [b'\'', ..] => return Some(at + 1),
            _ => 1,
        };
    }
}

fn is_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

#[test]
fn only_top_level_semicolons_end_a_statement() {
    let statements = [
        r#"SELECT 'é;'';', E'\';', '\', ";", $1, a$b$;"#,
        "-- it's;\nDO /* ; /* ; */ ; */ $f$ $$; $f$;",
        "BEGIN;",
        "CREATE RULE r AS ON INSERT TO t DO (SELECT 1; SELECT 2);",
        "CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT CASE WHEN true THEN 1 END; END;",
        "END",
    ];
    let script = statements.join(" ");
    assert_eq!(split(&script).unwrap().iter().map(|statement| statement.sql).collect::<Vec<_>>(), statements);

    for malformed in ["SELECT 'a", "/* a", "\\d t", "COPY t FROM STDIN;\n1\n"] {
        assert!(split(malformed).is_err(), "{malformed}");
    }
}
