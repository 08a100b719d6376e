//! The ways in: a client's text, and an expression that the catalog keeps.

use std::sync::Arc;

use sql_error::stack::{Deep, KEPT_LEVELS_MAX, contained};
use sql_error::{SqlError, code};
use sqlparser::ast;
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use crate::grammar::{self, Parsed};
use crate::levels::{self, check_kept};
use crate::lexer::{self, Origin, TokenCount};
use crate::plpgsql::Program;
use crate::statement::Statement;

/// Cuts a text into statements.
///
/// # Errors
/// 42601 with a position in `text`, 0A000, 54001.
pub fn parse(text: &str) -> Result<Vec<Statement>, SqlError> {
    parse_counted(text, |_| Ok(()))
}

/// The same, where memory is counted: `admit` is told of the tokens as they are made, and of all of them before any tree is.
///
/// # Errors
/// As [`parse`], and as `admit`.
pub fn parse_counted(
    text: &str,
    mut admit: impl FnMut(TokenCount) -> Result<(), SqlError>,
) -> Result<Vec<Statement>, SqlError> {
    let whole: Arc<str> = Arc::from(text);
    grammar::read(whole.clone(), Origin::Client, &mut admit, |grammar| {
        let mut statements = Vec::new();
        while let Some(Parsed { kind, bytes, fingerprint, as_of, annotations }) = grammar.next_statement()? {
            as_of.iter().try_for_each(check_kept)?;
            statements.push(Statement {
                text: whole.clone(),
                sql: if bytes.len() == text.len() { whole.clone() } else { Arc::from(&text[bytes]) },
                kind: Arc::new(Deep::new(levels::of_statement(&kind)?, kind)),
                annotations: Arc::new(annotations),
                as_of: as_of.map(Arc::new),
                fingerprint,
                hold: None,
            });
        }
        Ok(statements)
    })
}

/// A text in whose plain strings a backslash begins an escape, with those strings as `E'…'`. So whatever the catalog keeps of it means
/// the same to every session.
///
/// # Errors
/// 42601 for what is no token; 0A000 for `U&'…'`, whose end a client would look for elsewhere; as `admit`, for which see [`parse_counted`].
pub fn with_standard_strings(
    text: &str,
    mut admit: impl FnMut(TokenCount) -> Result<(), SqlError>,
) -> Result<String, SqlError> {
    let (_, lexemes) = lexer::lex(text, Origin::EscapingClient, &mut admit)?;
    let (mut standard, mut copied) = (String::new(), 0);
    for bytes in (0..).map_while(|token| lexemes.bytes(token)) {
        let string = text[bytes.clone()].trim_start_matches(['n', 'N']);
        if string.starts_with("U&'") || string.starts_with("u&'") {
            return Err(SqlError::unsupported(
                "a string with Unicode escapes while standard_conforming_strings is off",
            ));
        }
        if string.starts_with('\'') && string.contains('\\') {
            standard.extend([&text[copied..bytes.start], " E", string]);
            copied = bytes.end;
        }
    }
    lexemes.error.map_or(Ok(standard + &text[copied..]), Err)
}

/// Parses one expression: a default or a check as the catalog keeps it.
///
/// # Errors
/// As [`parse`].
pub fn parse_expression(text: &str) -> Result<ast::Expr, SqlError> {
    let kept = |expr| check_kept(&expr).map(|()| expr);
    match grammar::read(Arc::from(text), Origin::Catalog, &mut |_| Ok(()), |grammar| {
        grammar.only_expression().and_then(kept)
    }) {
        // Earlier builds kept whatever sqlparser's own dialect reads, such as reserved words as names. Their tables must stay writable.
        Err(error) if error.code == code::SYNTAX_ERROR => contained(KEPT_LEVELS_MAX, || {
            let parser = Parser::new(&PostgreSqlDialect {}).with_recursion_limit(2 * KEPT_LEVELS_MAX);
            let mut parser = parser.try_with_sql(text).map_err(|_| error.clone())?;
            let expr = parser.parse_expr().ok().filter(|_| parser.peek_token().token == Token::EOF);
            expr.ok_or(error).and_then(kept)
        }),
        parsed => parsed,
    }
}

/// Parses the name of a type, with its modifiers.
///
/// # Errors
/// As [`parse`].
pub fn parse_type(text: &str) -> Result<ast::DataType, SqlError> {
    grammar::read(Arc::from(text), Origin::Client, &mut |_| Ok(()), |grammar| grammar.only_type())
}

/// Parses a text that is known to be one statement, such as the query of a view.
///
/// # Errors
/// As [`parse`].
pub fn parse_view(text: &str) -> Result<Statement, SqlError> {
    parse(text)?.pop().ok_or_else(|| SqlError::internal("a text has no statement"))
}

/// Parses the body of a routine or of DO, with all the SQL in it.
///
/// # Errors
/// As [`parse`], without a position.
pub fn parse_plpgsql(text: &str) -> Result<(Program, Vec<Statement>), SqlError> {
    let read = grammar::read(Arc::from(text), Origin::Client, &mut |_| Ok(()), |grammar| grammar.program());
    let (program, texts) = read.map_err(SqlError::without_position)?;
    let statements = texts.iter().map(|(text, cursor)| {
        let statement = parse_view(text).map_err(SqlError::without_position);
        match cursor {
            Some(options) => statement.map(|statement| statement.into_cursor(options.scrolls)),
            None => statement,
        }
    });
    Ok((program, statements.collect::<Result<_, _>>()?))
}

/// What the strings in a text say.
pub fn string_literals(text: &str) -> Vec<String> {
    let tokens = lexer::lex(text, Origin::Client, &mut |_| Ok(())).map(|(tokens, _)| tokens).unwrap_or_default();
    let said = |token: TokenWithSpan| if let Token::SingleQuotedString(text) = token.token { Some(text) } else { None };
    tokens.into_iter().filter_map(said).collect()
}

/// The position, in characters from 1, of a location in a text.
pub fn position_of(text: &str, location: Location) -> Option<u32> {
    if location.line == 0 {
        return None;
    }
    let before: usize =
        text.split_inclusive('\n').take(location.line as usize - 1).map(|line| line.chars().count()).sum();
    u32::try_from(before as u64 + location.column).ok()
}
