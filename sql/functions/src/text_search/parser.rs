//! A text cut into the tokens that PostgreSQL's default parser finds. Indexes keep what comes of them, so this is part of the format on disk.
//!
//! | kind | such as | gives |
//! |---|---|---|
//! | word | `cats`, `utf8` | itself |
//! | compound | `well-known` | itself, then each part |
//! | number | `-1.5e3`, `8.3.0` | itself |
//! | host, e-mail address, file | `a@example.com`, `/etc/hosts` | itself |
//! | URL | `example.com/a` | itself, its host, its path |
//! | tag, entity, protocol | `<b>`, `&amp;`, `http://` | itself, which built-in configurations ignore |
//!
//! Source: PostgreSQL 15 manual, 12.5.

use std::sync::LazyLock;

use regex_automata::meta::Regex;
use regex_automata::{Anchored, Input};
use sql_context::interrupt;
use sql_error::SqlError;
use sql_types::text_search::TokenType as Kind;
use sql_types::unicode;

use crate::letters::Letters;

/// The first that fits counts. Its first group is the token; what follows that is only looked at.
static RULES: LazyLock<(Vec<Kind>, Regex)> = LazyLock::new(|| {
    let (ascii, name) = ("[A-Za-z0-9]", "[A-Za-z0-9_][A-Za-z0-9_-]*");
    let labels = format!("{ascii}+(?:[._-]{ascii}+)*");
    let domain = format!(r"{labels}\.[A-Za-z]{{2,}}");
    let step = format!(r"(?:\.|/(?:(?:\.\.?|~)/)*[.~]?){name}");
    let part = r"[0-9]*\p{Alphabetic}[\p{Alphabetic}\p{M}0-9]*";
    let attributes = r#"(?:[A-Za-z0-9\s=_#/:.&?%~-]|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')*"#;
    let rules = [
        (Kind::Tag, r"(?is)(<(?:script|style)[\s>].*?(?:</(?:script|style)\s*>|\z)|<!--.*?-->)".to_owned()),
        (Kind::Tag, format!(r"(</?[A-Za-z_:][\w:.-]*(?:/|\s{attributes})?>|<(?:\?x|![Dd]){attributes}>)")),
        (Kind::Entity, r"(&(?:[A-Za-z_:][\w:.-]*|#[0-9]+|#[xX][0-9A-Fa-f]+);|[A-Za-z]+://)".to_owned()),
        (Kind::Scientific, "([0-9]+[eE][+-]?[0-9]+)".to_owned()),
        (Kind::Email, format!("({labels}@{domain}:[0-9]+)")),
        (Kind::Email, format!(r"({labels}@{domain})(?:[^A-Za-z0-9]|\z)")),
        (Kind::Url, format!(r#"({domain}(?::[0-9]+)?/[!-~&&[^"<>\\^`{{|}}]]+)"#)),
        (Kind::Host, format!("({domain}:[0-9]+)")),
        (Kind::Host, format!(r"({domain})(?:[^A-Za-z0-9]|\z)")),
        (Kind::Blank, r"([+-])[0-9]+\.[0-9]+\.[0-9]".to_owned()),
        (Kind::Decimal, r"([0-9]+(?:\.[0-9]+){2,}|(?:[+-]?[0-9]+\.[0-9]+|[+-][0-9]+)(?:[eE][+-]?[0-9]+)?)".to_owned()),
        (Kind::Unsigned, r"([0-9]+)\.".to_owned()),
        (Kind::Blank, r"(\.)[^./]".to_owned()),
        (Kind::File, format!(r"(~{name}(?:{step})*|{ascii}*(?:{step})+|(?:\.\.?|~)/(?:\.\.?/)*\.?{name}(?:{step})*)")),
        (Kind::File, r"(\.\.)(?:[\s/]|\z)".to_owned()),
        (Kind::Compound, format!("({part}(?:-{part})+)")),
        (Kind::Word, format!("({part}|[0-9]+)")),
    ];
    let (kinds, patterns): (_, Vec<_>) = rules.into_iter().unzip();
    (kinds, Regex::new_many(&patterns).expect("the rules are regular expressions"))
});

/// The characters, besides letters and digits, that end a blank.
const TOKEN_STARTS: &str = "<-+&/";

/// Gives each token of a text, in order, and the blanks between them.
pub(super) fn for_each_token<'t>(
    text: &'t str,
    letters: Letters,
    mut give: impl FnMut(Kind, &'t str),
) -> Result<(), SqlError> {
    // In the C locale, every character outside ASCII is a letter. The rules see a letter of the same length instead.
    let as_letter = |c: char| [c, 'é', '一', '𐀀'][c.len_utf8() - 1];
    let replaced =
        (letters == Letters::Ascii && !text.is_ascii()).then(|| String::from_iter(text.chars().map(as_letter)));
    let scanned = replaced.as_deref().unwrap_or(text);

    let (kinds, rules) = &*RULES;
    let mut groups = rules.create_captures();
    let (mut at, mut blank_start) = (0, 0);
    while at < text.len() {
        interrupt::check()?;
        let rest = &scanned[at..];
        // Most tokens are letters with a blank behind them.
        let letters = rest.bytes().take_while(u8::is_ascii_alphabetic).count();
        let found = if rest[letters..].starts_with([' ', ',', '\n']) {
            (letters > 0).then_some((Kind::AsciiWord, letters))
        } else {
            rules.search_captures(&Input::new(rest).anchored(Anchored::Yes), &mut groups);
            groups.pattern().zip(groups.get_group(1)).map(|(rule, token)| (kinds[rule], token.end))
        };
        let (kind, length) = found.unwrap_or_else(|| {
            let behind = rest[rest.ceil_char_boundary(1)..]
                .trim_start_matches(|c: char| !unicode::is_letter_or_number(c) && !TOKEN_STARTS.contains(c));
            (Kind::Blank, rest.len() - behind.len())
        });

        if blank_start < at && (kind != Kind::Blank || rest.starts_with(|c| TOKEN_STARTS.contains(c))) {
            give(Kind::Blank, &text[blank_start..at]);
            blank_start = at;
        }
        at += length;
        if kind != Kind::Blank {
            give_with_parts(kind, &text[at - length..at], &mut give);
            blank_start = at;
            // That is no sign of a number.
            at += usize::from(kind == Kind::Compound && text[at..].starts_with('-'));
        }
    }

    if blank_start < at {
        give(Kind::Blank, &text[blank_start..]);
    }
    Ok(())
}

/// Tells apart the token types that share a rule.
fn give_with_parts<'t>(kind: Kind, token: &'t str, give: &mut impl FnMut(Kind, &'t str)) {
    match kind {
        Kind::Word if token.bytes().all(|byte| byte.is_ascii_digit()) => give(Kind::Unsigned, token),
        Kind::Word => give(by_letters(token, [Kind::NumWord, Kind::AsciiWord, Kind::Word]), token),
        Kind::Compound => {
            give(by_letters(token, [Kind::NumCompound, Kind::AsciiCompound, Kind::Compound]), token);
            for (at, part) in token.split('-').enumerate() {
                if at > 0 {
                    give(Kind::Blank, "-");
                }
                give(by_letters(part, [Kind::NumPart, Kind::AsciiPart, Kind::Part]), part);
            }
        }
        Kind::Url => {
            let (host, path) = token.split_at(token.find('/').unwrap_or(0));
            give(Kind::Url, token);
            give(Kind::Host, host);
            give(Kind::UrlPath, path);
        }
        Kind::Decimal if token.contains(['e', 'E']) => give(Kind::Scientific, token),
        Kind::Decimal if !token.contains('.') => give(Kind::Signed, token),
        Kind::Decimal if token.find('.') != token.rfind('.') => give(Kind::Version, token),
        Kind::Entity if token.ends_with('/') => give(Kind::Protocol, token),
        // The contents of a script or a style sheet count as a blank.
        Kind::Tag => {
            let is_element =
                token.get(1..6).is_some_and(|name| ["scrip", "style"].contains(&&*name.to_ascii_lowercase()));
            let (opening, rest) =
                token.split_at(token.find('>').filter(|_| is_element).map_or(token.len(), |at| at + 1));
            let (contents, closing) = rest.split_at(rest.rfind("</").unwrap_or(rest.len()));
            let parts = [(Kind::Tag, opening), (Kind::Blank, contents), (Kind::Tag, closing)];
            parts.into_iter().filter(|(_, part)| !part.is_empty()).for_each(|(kind, part)| give(kind, part));
        }
        _ => give(kind, token),
    }
}

fn by_letters(word: &str, [with_digits, ascii, other]: [Kind; 3]) -> Kind {
    match word {
        _ if word.bytes().any(|byte| byte.is_ascii_digit()) => with_digits,
        _ if word.is_ascii() => ascii,
        _ => other,
    }
}
