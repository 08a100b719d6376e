//! PostgreSQL's grammar and Meridian's own statements: one method for each rule, and here the means that all of them use.
//!
//! A rule looks at the spellings of the next tokens (`peek`, `at`), passes those that it wants (`take`, `expect`), and calls other
//! rules. Unless it says otherwise, it begins at its first token.
//!
//! Invariants:
//! - No rule goes back, and none passes a token that it does not want: `unexpected` names the token that PostgreSQL names.
//! - Every recursion goes through `nested`, and every node that is put above a finished tree through `deepen`: no tree gets more levels
//!   than there is room for to drop it.

mod access;
mod aggregate;
mod any_object;
mod backup;
mod batch;
mod call;
mod cast;
mod changefeed;
mod cluster;

mod connection;
mod constraint;
mod copy;
mod cursor;
mod definition;
mod dialect;
mod dml;
mod event_trigger;
mod expression;
mod from;
mod jobs;
mod large_object;
mod maintenance;
mod merge;
mod names;
mod operand;
mod operator_group;
mod partition;
mod peers;
mod plpgsql;
mod publication;
mod query;
mod ranges;
mod regions;
mod routine;
mod schedule;
mod schema_objects;
mod sequence;
mod session;
mod sql_json;
mod sql_xml;
mod statement;
mod statistics;
mod subscription;
mod table;
mod trigger;
mod types;
mod user_types;
mod view;

pub use query::{select_from, select_value};

/// The grammar's conventions for what sqlparser's nodes cannot express, and a constructor for casts.
pub mod syntax {
    pub use super::expression::{cast, is_absent_operand};
    pub use super::from::{call_and_definitions, is_only};
    pub use super::sql_json::json_construct;
}

use std::fmt::Display;
use std::ops::Range;
use std::sync::Arc;

use sql_context::names::{Category, category};
use sql_error::SqlError;
use sql_error::stack::{LEVELS_MAX, contained, level, too_deep};
use sqlparser::ast::Expr;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use self::dialect::Postgres;
use crate::annotations::Annotations;
use crate::lexer::{self, END, Lexemes, NUMBER, OTHER_VALUE, Origin, QUOTED_NAME, STRING};
use crate::secret_urls::quotable;
use crate::statement::StatementKind;

type Result<T, E = SqlError> = std::result::Result<T, E>;

/// A place in the tokens of a text.
pub(crate) struct Grammar<'g, 'p> {
    parser: &'g mut Parser<'p>,
    dialect: &'g Postgres,
}

/// One statement of a text.
pub(crate) struct Parsed {
    pub kind: StatementKind,
    /// Where it stands, without its semicolon.
    pub bytes: Range<usize>,
    pub fingerprint: u64,
    pub as_of: Option<Expr>,
    pub annotations: Annotations,
}

/// Reads a text by a rule, where there is room on the stack for its trees.
pub(crate) fn read<T>(
    text: Arc<str>,
    origin: Origin,
    admit: lexer::Admit<'_>,
    rule: impl FnOnce(&mut Grammar<'_, '_>) -> Result<T>,
) -> Result<T> {
    let (tokens, lexemes) = lexer::lex(&text, origin, admit)?;
    let levels = levels_at_most(&lexemes, tokens.len());
    let dialect = Postgres { text, lexemes, ..Postgres::default() };
    let mut parser = Parser::new(&dialect).with_recursion_limit(LEVELS_MAX).with_tokens_with_locations(tokens);
    contained(levels, || rule(&mut Grammar { parser: &mut parser, dialect: &dialect }))
}

/// No tree has more levels than its statement has tokens that can make one.
fn levels_at_most(lexemes: &Lexemes, tokens: usize) -> usize {
    let counts = (0..tokens).scan(0, |count, token| {
        match lexemes.spelling(token) {
            ";" => *count = 0,
            "," | "." | ")" | "]" | STRING | NUMBER | QUOTED_NAME | OTHER_VALUE => {}
            word if lexer::is_word(word) && category(word) == Category::Unreserved => {}
            _ => *count += 1,
        }
        Some(*count)
    });
    counts.max().unwrap_or(0).min(LEVELS_MAX)
}

impl<'g> Grammar<'g, '_> {
    /// The next statement; none behind the last.
    pub fn next_statement(&mut self) -> Result<Option<Parsed>> {
        while self.take(";") {}
        let (lexemes, first) = (&self.dialect.lexemes, self.parser.index());
        let Some(Range { start, .. }) = lexemes.bytes(first) else {
            return lexemes.error.clone().map_or(Ok(None), Err);
        };
        self.dialect.deepest.set(0);
        let kind = self.statement()?;
        self.as_of()?;
        if !self.at_end() {
            return self.unexpected();
        }
        let (behind, mut annotations) = (self.parser.index(), self.dialect.annotations.take());
        let [from, to] = [first, behind].map(|token| lexemes.truncated.partition_point(|(at, _)| *at < token));
        annotations.truncated_names = lexemes.truncated[from..to].iter().map(|(_, name)| name.clone()).collect();
        let bytes = start..lexemes.bytes(behind - 1).map_or(start, |last| last.end);
        let fingerprint = crate::fingerprint::of(&self.dialect.text, lexemes, first..behind);
        Ok(Some(Parsed { kind, bytes, fingerprint, as_of: self.dialect.as_of.take(), annotations }))
    }

    /// An expression that is the whole text.
    pub fn only_expression(&mut self) -> Result<Expr> {
        let expr = self.expression()?;
        if self.peek() == END && self.dialect.lexemes.error.is_none() { Ok(expr) } else { self.unexpected() }
    }

    /// A text that is one type name.
    pub fn only_type(&mut self) -> Result<sqlparser::ast::DataType> {
        let ty = self.data_type()?;
        if self.peek() == END && self.dialect.lexemes.error.is_none() { Ok(ty) } else { self.unexpected() }
    }

    /// The spelling of the next token.
    fn peek(&self) -> &'g str {
        self.peek_nth(0)
    }

    /// The spelling of the token that lies so many behind the next.
    fn peek_nth(&self, ahead: usize) -> &'g str {
        self.dialect.lexemes.spelling(self.parser.index() + ahead)
    }

    /// The next token itself.
    fn token(&self) -> &Token {
        &self.parser.peek_token_ref().token
    }

    /// Passes the next token, and answers its spelling.
    fn advance(&mut self) -> &'g str {
        let spelling = self.peek();
        self.parser.advance_token();
        spelling
    }

    /// Whether these tokens come next: spellings, parted by spaces.
    fn at(&self, phrase: &str) -> bool {
        // Most phrases that are asked for differ from the text in their first letter.
        self.peek().as_bytes().first() == phrase.as_bytes().first()
            && phrase.split(' ').enumerate().all(|(ahead, wanted)| self.peek_nth(ahead) == wanted)
    }

    /// Whether the statement ends here.
    fn at_end(&self) -> bool {
        matches!(self.peek(), ";" | END)
    }

    /// Passes these tokens if all of them come next.
    fn take(&mut self, phrase: &str) -> bool {
        let is_there = self.at(phrase);
        if is_there {
            phrase.split(' ').for_each(|_| self.parser.advance_token());
        }
        is_there
    }

    /// Passes the first of these phrases that comes next, and answers what it stands for.
    fn choose<T, const N: usize>(&mut self, choices: [(&str, T); N]) -> Option<T> {
        choices.into_iter().find(|(phrase, _)| self.take(phrase)).map(|(_, meaning)| meaning)
    }

    /// Passes these tokens, which have to come next.
    fn expect(&mut self, phrase: &str) -> Result<()> {
        if phrase.split(' ').all(|wanted| self.take(wanted)) { Ok(()) } else { self.unexpected() }
    }

    /// What a rule reads behind a phrase, if that comes next.
    fn behind<T>(&mut self, phrase: &str, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        if self.take(phrase) { rule(self).map(Some) } else { Ok(None) }
    }

    /// `item, …`.
    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// `(inner)`.
    fn parenthesized<T>(&mut self, inner: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.expect("(")?;
        let inner = inner(self)?;
        self.expect(")").map(|()| inner)
    }

    /// `(item, …)`.
    fn tuple<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.parenthesized(|grammar| grammar.list(item))
    }

    /// `[(item, …)]`.
    fn optional_tuple<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        if self.at("(") { self.tuple(item) } else { Ok(Vec::new()) }
    }

    /// The same as [`Self::choose`], where one of them has to come next.
    fn one_of<T, const N: usize>(&mut self, choices: [(&str, T); N]) -> Result<T> {
        self.choose(choices).map_or_else(|| self.unexpected(), Ok)
    }

    /// The text from the token of this number up to the next one.
    fn text_since(&self, first: usize) -> &'g str {
        let Postgres { text, lexemes, .. } = self.dialect;
        let bytes = lexemes.bytes(first).zip(lexemes.bytes(self.parser.index().saturating_sub(1)));
        bytes.and_then(|(first, last)| text.get(first.start..last.end)).unwrap_or_default()
    }

    /// `(condition)`, as it is written there.
    fn kept_condition(&mut self) -> Result<String> {
        self.parenthesized(|grammar| {
            let first = grammar.parser.index();
            grammar.expression().map(|_| grammar.text_since(first).to_owned())
        })
    }

    /// 42601 for the next token.
    fn unexpected<T>(&self) -> Result<T> {
        let Postgres { text, lexemes, .. } = self.dialect;
        Err(match (lexemes.bytes(self.parser.index()), &lexemes.error) {
            (Some(bytes), _) => {
                self.here(SqlError::syntax(format!("syntax error at or near \"{}\"", quotable(text, bytes))))
            }
            (None, Some(error)) => error.clone(),
            (None, None) => self.here(SqlError::syntax("syntax error at end of input")),
        })
    }

    /// An error at the next token.
    fn here(&self, error: SqlError) -> SqlError {
        self.at_token(error, self.parser.index())
    }

    fn at_token(&self, error: SqlError, token: usize) -> SqlError {
        let Postgres { text, lexemes, .. } = self.dialect;
        lexer::placed(error, text, lexemes.bytes(token).map_or(text.len(), |bytes| bytes.start))
    }

    /// 0A000, with this name, if this phrase comes next.
    fn refuse(&self, phrase: &str, name: impl Display) -> Result<()> {
        if self.at(phrase) { Err(SqlError::unsupported(name)) } else { Ok(()) }
    }

    /// 0A000 if one of these phrases comes next, with its own words behind `prefix` as the name.
    fn refuse_any(&self, prefix: &str, phrases: &[&str]) -> Result<()> {
        match phrases.iter().find(|phrase| self.at(phrase)) {
            Some(phrase) => Err(SqlError::unsupported(format!("{prefix}{}", phrase.to_uppercase()))),
            None => Ok(()),
        }
    }

    /// Reads by a rule one level further down.
    fn nested<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let Postgres { depth, deepest, .. } = self.dialect;
        let (above, beside) = (depth.get(), deepest.replace(depth.get()));
        self.deepen(1)?;
        depth.set(above + 1);
        let tree = level(|| rule(self));
        depth.set(above);
        deepest.set(deepest.get().max(beside));
        tree
    }

    /// Counts levels that are put above what the rule at hand has read so far.
    fn deepen(&self, levels: usize) -> Result<()> {
        let deepest = &self.dialect.deepest;
        deepest.set(deepest.get() + levels);
        if deepest.get() > LEVELS_MAX { Err(too_deep()) } else { Ok(()) }
    }
}
