//! Identifies statements that differ only in constants, letter case, spacing and comments.
//!
//! Nodes merge their statement statistics by fingerprint, so it must be the same in every process.

use std::ops::Range;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::lexer::{self, Lexemes, NUMBER, OTHER_VALUE, Origin, QUOTED_NAME, STRING};

/// What a token is to the fingerprint.
#[derive(Clone, Copy)]
enum Part<'t> {
    Constant,
    /// The minus sign of the constant that follows.
    Sign,
    Syntax(&'t str),
}

/// The fingerprint of the statement that consists of these tokens.
pub(crate) fn of(text: &str, lexemes: &Lexemes, tokens: Range<usize>) -> u64 {
    parts(text, lexemes, tokens).fold(0, |hash, part| match part {
        Part::Constant => xxh3_64_with_seed(STRING.as_bytes(), hash),
        Part::Sign => hash,
        Part::Syntax(spelling) => xxh3_64_with_seed(spelling.as_bytes(), hash),
    })
}

/// A statement with parameters in place of its constants, and without comments. It covers the whole tokens in the first
/// `bytes_max` bytes.
pub fn without_constants(sql: &str, bytes_max: usize) -> String {
    let text = &sql[..sql.floor_char_boundary(bytes_max)];
    let (tokens, lexemes) = lexer::lex(text, Origin::Client, &mut |_| Ok(())).unwrap_or_default();
    let written = |token| &text[lexemes.bytes(token).unwrap_or_default()];
    let parameters = (0..tokens.len()).filter_map(|token| written(token).strip_prefix('$')?.parse::<u32>().ok());
    let mut parameter = u64::from(parameters.max().unwrap_or(0));

    let mut normalized = String::new();
    let mut copied = 0;
    for (token, part) in parts(text, &lexemes, 0..tokens.len()).enumerate() {
        let bytes = lexemes.bytes(token).unwrap_or_default();
        let gap = &text[copied..bytes.start];
        normalized.push_str(if gap.trim().is_empty() { gap } else { " " });
        copied = bytes.end;

        match part {
            Part::Constant => {
                parameter += 1;
                normalized.push_str(&format!("${parameter}"));
            }
            Part::Sign => {}
            Part::Syntax(_) => normalized.push_str(written(token)),
        }
    }
    if text.len() < sql.len() { normalized + " ..." } else { normalized }
}

fn parts<'t>(text: &'t str, lexemes: &'t Lexemes, tokens: Range<usize>) -> impl Iterator<Item = Part<'t>> {
    let mut previous = "";
    // In ORDER BY and GROUP BY, a bare number names a column.
    let mut is_in_by_list = false;

    tokens.map(move |token| {
        let spelling = lexemes.spelling(token);
        let written = || &text[lexemes.bytes(token).unwrap_or_default()];
        let next = || lexemes.spelling(token + 1);
        let part = match spelling {
            NUMBER if is_in_by_list && matches!(previous, "by" | ",") && !lexer::is_operator(next()) => {
                Part::Syntax(written())
            }
            QUOTED_NAME => Part::Syntax(written()),
            OTHER_VALUE if written().starts_with('$') => Part::Syntax(written()),
            STRING | NUMBER | OTHER_VALUE => Part::Constant,
            "true" | "false" | "null" if !matches!(previous, "is" | "not" | "as" | ".") => Part::Constant,
            "-" if next() == NUMBER && precedes_operand(previous) => Part::Sign,
            _ => Part::Syntax(spelling),
        };

        is_in_by_list =
            spelling == "by" || (is_in_by_list && !matches!(spelling, "(" | ")" | "[" | "select" | "returning"));
        previous = spelling;
        part
    })
}

fn precedes_operand(spelling: &str) -> bool {
    lexer::is_operator(spelling)
        || matches!(
            spelling,
            "(" | "[" | "," | "select" | "where" | "between" | "and" | "or" | "when" | "then" | "else"
        )
}

#[cfg(test)]
mod tests {
    use super::without_constants;

    #[test]
    fn only_constants_case_and_spacing_are_ignored() {
        for (text, are_same) in [
            ("SELECT a + 1 FROM t WHERE b = 'x'; select A+-2 /* c */ from T where b=$$y$$", true),
            ("INSERT INTO t VALUES (1, true); INSERT INTO t VALUES (NULL, false)", true),
            ("SELECT \"a\" FROM t; SELECT \"b\" FROM t", false),
            ("SELECT a b FROM t; SELECT ab FROM t", false),
            ("SELECT a, b FROM t ORDER BY 1; SELECT a, b FROM t ORDER BY 2", false),
            ("SELECT a IS NULL; SELECT a IS TRUE", false),
            ("SELECT $1, $2; SELECT $2, $1", false),
        ] {
            let statements = crate::parse(text).unwrap();
            assert_eq!(statements[0].fingerprint == statements[1].fingerprint, are_same, "{text}");
        }
    }

    #[test]
    fn constants_become_parameters() {
        assert_eq!(without_constants("SELECT -1, a - 2, $1 /* c */ , x'1f'", 99), "SELECT $2, a - $3, $1 , $4");
        assert_eq!(without_constants("SELECT 1, 'a long string'", 15), "SELECT $1, ...");
    }
}
