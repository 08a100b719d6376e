//! Our `Dialect`: what leads a routine of sqlparser back to our expressions, and holds what all rules of one text share.

use std::any::TypeId;
use std::cell::{Cell, RefCell};
use std::sync::Arc;

use sql_error::SqlError;
use sql_error::stack::too_deep;
use sqlparser::ast::Expr;
use sqlparser::dialect::{Dialect, PostgreSqlDialect};
use sqlparser::parser::{Parser, ParserError};

use super::{Grammar, Result};
use crate::annotations::Annotations;
use crate::lexer::Lexemes;

/// The dialect, for one text. sqlparser lends it to its hooks unchangeably, hence the cells.
#[derive(Debug, Default)]
pub(super) struct Postgres {
    pub text: Arc<str>,
    pub lexemes: Lexemes,
    /// How many levels lie above the rule at hand, and how many above the deepest leaf that it has read.
    pub depth: Cell<usize>,
    pub deepest: Cell<usize>,
    /// Of the statement at hand.
    pub annotations: RefCell<Annotations>,
    pub as_of: RefCell<Option<Expr>>,
    /// The error of a hook, on its way through sqlparser, whose own errors are only words.
    pub failure: RefCell<Option<SqlError>>,
}

impl Dialect for Postgres {
    fn dialect(&self) -> TypeId {
        PostgreSqlDialect {}.dialect()
    }

    /// Reads a whole expression. The hook for operators only lends their left operand, which would be copied once for each of them.
    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        let mut grammar = Grammar { parser, dialect: self };
        let expr = grammar.expression().and_then(|expr| match grammar.peek() {
            // sqlparser would read on.
            "." | "[" => grammar.unexpected(),
            _ => Ok(expr),
        });
        Some(expr.map_err(|error| {
            self.failure.replace(Some(error));
            // The one error after which sqlparser tries no other way.
            ParserError::RecursionLimitExceeded
        }))
    }

    /// No operator is left behind a whole expression.
    fn get_next_precedence(&self, _: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        Some(Ok(self.prec_unknown()))
    }

    fn is_identifier_start(&self, character: char) -> bool {
        PostgreSqlDialect {}.is_identifier_start(character)
    }

    fn is_identifier_part(&self, character: char) -> bool {
        PostgreSqlDialect {}.is_identifier_part(character)
    }
}

impl<'p> Grammar<'_, 'p> {
    /// Lets a routine of sqlparser read on. REQUIRES: it reads just what PostgreSQL reads, and stops before a token that it does not want.
    pub(super) fn by_sqlparser<T>(
        &mut self,
        routine: impl FnOnce(&mut Parser<'p>) -> Result<T, ParserError>,
    ) -> Result<T> {
        routine(self.parser).or_else(|error| match (self.dialect.failure.take(), error) {
            (Some(failure), _) => Err(failure),
            (None, ParserError::RecursionLimitExceeded) => Err(too_deep()),
            (None, _) => self.unexpected(),
        })
    }
}
