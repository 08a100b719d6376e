//! Where PostgreSQL reads a text otherwise than the parser library: mended before it is parsed.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan, Whitespace, Word};

use super::is_blank;

/// Makes one literal of those with nothing but blanks and the end of a line between them.
pub(super) fn join_strings(tokens: &mut Vec<TokenWithSpan>) {
    let mut joined: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for token in tokens.drain(..) {
        if let Token::SingleQuotedString(next) = &token.token
            && let Some(last) = joined.iter().rposition(|token| !is_blank(&token.token))
            && joined[last + 1..].iter().any(|token| token.token == Token::Whitespace(Whitespace::Newline))
            && let Token::SingleQuotedString(so_far) | Token::EscapedStringLiteral(so_far) = &mut joined[last].token
        {
            so_far.push_str(next);
            joined.truncate(last + 1);
            continue;
        }
        joined.push(token);
    }
    *tokens = joined;
}

/// Takes signs off the ends of operators: `a>-1` is `a > -1`. As in PostgreSQL, an operator ends in a sign only if it also has a character
/// that none of the SQL standard's has.
pub(super) fn split_signs(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut split = Vec::with_capacity(tokens.len());
    for token in tokens {
        let Token::CustomBinaryOperator(symbol) = &token.token else {
            split.push(token);
            continue;
        };
        let length = symbol.trim_end_matches(['+', '-']).len().max(1);
        if length == symbol.len() || symbol.contains(['~', '!', '@', '#', '%', '^', '&', '|', '`', '?']) {
            split.push(token);
            continue;
        }
        let mut start = token.span.start;
        let (operator, signs) = symbol.split_at(length);
        for part in std::iter::once(operator).chain(signs.split_inclusive(['+', '-'])) {
            let end = Location { column: start.column + part.len() as u64, ..start };
            split.push(TokenWithSpan::new(operator_token(part), Span::new(start, end)));
            start = end;
        }
    }
    split
}

fn operator_token(symbol: &str) -> Token {
    match symbol {
        "+" => Token::Plus,
        "-" => Token::Minus,
        "*" => Token::Mul,
        "/" => Token::Div,
        "=" => Token::Eq,
        "<" => Token::Lt,
        ">" => Token::Gt,
        "<=" => Token::LtEq,
        ">=" => Token::GtEq,
        "<>" => Token::Neq,
        other => Token::CustomBinaryOperator(other.to_owned()),
    }
}

/// Whether a word is the postfix test ISNULL, which the parser library takes for a name.
pub(super) fn is_null_test(word: &Word, before: &[TokenWithSpan]) -> bool {
    let is_name = |token: &Token| match token {
        Token::Word(word) => word.keyword == Keyword::AS,
        token => *token == Token::Period,
    };
    word.quote_style.is_none()
        && word.value.eq_ignore_ascii_case("isnull")
        && before.iter().rev().find(|token| !is_blank(&token.token)).is_some_and(|token| !is_name(&token.token))
}

/// `x ISNULL` is `x IS NULL`.
pub(super) fn spell_null_test(tokens: &mut Vec<TokenWithSpan>) {
    let spelled = [Token::make_keyword("IS"), Token::Whitespace(Whitespace::Space), Token::make_keyword("NULL")];
    tokens.extend(spelled.map(TokenWithSpan::wrap));
}

/// Whether a table is named next: there, ONLY says nothing, as no table has children.
pub(super) fn is_before_table(before: &[TokenWithSpan]) -> bool {
    match before.iter().rev().find(|token| !is_blank(&token.token)).map(|token| &token.token) {
        Some(Token::Word(word)) => {
            word.quote_style.is_none()
                && matches!(word.keyword, Keyword::FROM | Keyword::UPDATE | Keyword::JOIN | Keyword::USING)
        }
        _ => false,
    }
}

/// `TABLE t` is `SELECT * FROM t`.
pub(super) fn spell_table(tokens: &mut Vec<TokenWithSpan>) {
    let Some(at) = tokens.iter().position(|token| !is_blank(&token.token)) else { return };
    let space = || Token::Whitespace(Whitespace::Space);
    let spelled = [Token::make_keyword("SELECT"), space(), Token::Mul, space(), Token::make_keyword("FROM")]
        .map(TokenWithSpan::wrap);
    tokens.splice(at..=at, spelled);
}

/// The first token that sqlparser reads and PostgreSQL does not, and what is wrong with it.
pub(super) fn first_invalid(tokens: &[TokenWithSpan]) -> Option<(Location, String)> {
    tokens.iter().enumerate().find_map(|(at, token)| {
        let message = match (&token.token, tokens.get(at + 1).map(|next| &next.token)) {
            (Token::Word(word), _) if word.value.is_empty() => {
                "zero-length delimited identifier at or near \"\"\"\"".to_owned()
            }
            (Token::Number(digits, _), Some(Token::Word(Word { value, quote_style: None, .. }))) => {
                format!("trailing junk after numeric literal at or near \"{digits}{value}\"")
            }
            _ => return None,
        };
        Some((token.span.start, message))
    })
}
