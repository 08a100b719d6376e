//! A text cut into the tokens that PostgreSQL's default parser finds. Indexes keep what comes of them, so this is part of the format on disk.
//!
//! | kind | such as | gives |
//! |---|---|---|
//! | word | `cats`, `utf8` | itself |
//! | compound | `well-known` | itself, then each part |
//! | number | `-1.5e3`, `8.3.0` | itself |
//! | host, e-mail address, file | `a@example.com`, `/etc/hosts` | itself |
//! | URL | `example.com/a` | itself, its host, its path |
//! | tag, entity, protocol | `<b>`, `&amp;`, `http://` | nothing |
//!
//! Source: PostgreSQL 15 manual, 12.5.

use std::sync::LazyLock;

use regex_automata::meta::Regex;
use regex_automata::{Anchored, Input};
use sql_context::interrupt;
use sql_error::SqlError;

#[derive(Clone, Copy)]
enum Kind {
    Plain,
    Compound,
    Url,
    Ignored,
}

/// The first that fits counts. Its first group is the token; what follows that is only looked at.
static RULES: LazyLock<(Vec<Kind>, Regex)> = LazyLock::new(|| {
    let (ascii, name) = ("[A-Za-z0-9]", "[A-Za-z0-9_][A-Za-z0-9_-]*");
    let labels = format!("{ascii}+(?:[._-]{ascii}+)*");
    let domain = format!(r"{labels}\.[A-Za-z]{{2,}}");
    let step = format!(r"(?:\.|/(?:(?:\.\.?|~)/)*[.~]?){name}");
    let part = r"[0-9]*\p{Alphabetic}[\p{Alphabetic}\p{M}0-9]*";
    let attributes = r#"(?:[A-Za-z0-9\s=_#/:.&?%~-]|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')*"#;
    let rules = [
        (Kind::Ignored, r"(?is)(<(?:script|style)[\s>].*?(?:</(?:script|style)\s*>|\z)|<!--.*?-->)".to_owned()),
        (Kind::Ignored, format!(r"(</?[A-Za-z_:][\w:.-]*(?:/|\s{attributes})?>|<(?:\?x|![Dd]){attributes}>)")),
        (Kind::Ignored, r"(&(?:[A-Za-z_:][\w:.-]*|#[0-9]+|#[xX][0-9A-Fa-f]+);|[A-Za-z]+://)".to_owned()),
        (Kind::Plain, "([0-9]+[eE][+-]?[0-9]+)".to_owned()),
        (Kind::Plain, format!("({labels}@{domain}:[0-9]+)")),
        (Kind::Plain, format!(r"({labels}@{domain})(?:[^A-Za-z0-9]|\z)")),
        (Kind::Url, format!(r#"({domain}(?::[0-9]+)?/[!-~&&[^"<>\\^`{{|}}]]+)"#)),
        (Kind::Plain, format!("({domain}:[0-9]+)")),
        (Kind::Plain, format!(r"({domain})(?:[^A-Za-z0-9]|\z)")),
        (Kind::Ignored, r"([+-])[0-9]+\.[0-9]+\.[0-9]".to_owned()),
        (Kind::Plain, r"([0-9]+(?:\.[0-9]+){2,}|(?:[+-]?[0-9]+\.[0-9]+|[+-][0-9]+)(?:[eE][+-]?[0-9]+)?)".to_owned()),
        (Kind::Plain, r"([0-9]+)\.".to_owned()),
        (Kind::Ignored, r"(\.)[^./]".to_owned()),
        (Kind::Plain, format!(r"(~{name}(?:{step})*|{ascii}*(?:{step})+|(?:\.\.?|~)/(?:\.\.?/)*\.?{name}(?:{step})*)")),
        (Kind::Plain, r"(\.\.)(?:[\s/]|\z)".to_owned()),
        (Kind::Compound, format!("({part}(?:-{part})+)")),
        (Kind::Plain, format!("({part}|[0-9]+)")),
    ];
    let (kinds, patterns): (_, Vec<_>) = rules.into_iter().unzip();
    (kinds, Regex::new_many(&patterns).expect("the rules are regular expressions"))
});

/// Gives each token of a text, in order.
pub(super) fn for_each_token(mut rest: &str, mut give: impl FnMut(&str)) -> Result<(), SqlError> {
    let (kinds, rules) = &*RULES;
    let mut groups = rules.create_captures();
    while !rest.is_empty() {
        interrupt::check()?;
        // Most tokens are letters with a blank behind them.
        let letters = rest.bytes().take_while(u8::is_ascii_alphabetic).count();
        let found = if rest[letters..].starts_with([' ', ',', '\n']) {
            (letters > 0).then_some((Kind::Plain, letters))
        } else {
            rules.search_captures(&Input::new(rest).anchored(Anchored::Yes), &mut groups);
            groups.pattern().zip(groups.get_group(1)).map(|(rule, token)| (kinds[rule], token.end))
        };
        let Some((kind, length)) = found else {
            rest = rest[rest.ceil_char_boundary(1)..]
                .trim_start_matches(|c: char| !c.is_alphanumeric() && !"<-+&/".contains(c));
            continue;
        };
        let token;
        (token, rest) = rest.split_at(length);
        match kind {
            Kind::Plain => give(token),
            Kind::Compound => {
                std::iter::once(token).chain(token.split('-')).for_each(&mut give);
                // That is no sign of a number.
                rest = rest.strip_prefix('-').unwrap_or(rest);
            }
            Kind::Url => {
                let (host, path) = token.split_at(token.find('/').unwrap_or(0));
                [token, host, path].into_iter().for_each(&mut give);
            }
            Kind::Ignored => {}
        }
    }
    Ok(())
}
