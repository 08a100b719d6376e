//! What operators stand between: literals, columns, calls, CASE, arrays, rows, and subqueries.

use sql_context::names::Category;
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    AccessExpr, Array, BinaryOperator, DataType, Expr, FunctionArguments, Ident, Subscript, TypedString, Value,
    ValueWithSpan,
};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::call::{call_of, function};
use super::{Grammar, Result};
use crate::lexer::{NUMBER, OTHER_VALUE, STRING};

impl Grammar<'_, '_> {
    /// An expression without operators outside parentheses.
    pub(super) fn operand(&mut self) -> Result<Expr> {
        match (self.peek(), self.peek_nth(1)) {
            (NUMBER | STRING | "true" | "false" | "null", _) => self.literal().map(Expr::Value),
            (OTHER_VALUE, _) => self.literal().and_then(|value| self.indirection(Expr::Value(value))),
            ("(", _) | ("row", "(") => self.row_or_parenthesized(),
            ("case", _) => {
                self.advance();
                self.by_sqlparser(Parser::parse_case_expr)
            }
            ("array", "(") => {
                let name = self.label()?;
                let query = self.parenthesized(Self::query)?;
                Ok(Expr::Function(function(vec![name].into(), FunctionArguments::Subquery(query))))
            }
            ("array", _) => {
                self.advance();
                self.array(true)
            }
            ("exists", "(") => {
                self.advance();
                Ok(Expr::Exists { subquery: self.parenthesized(Self::query)?, negated: false })
            }
            ("default", _) => self.label().map(Expr::Identifier),
            _ if self.at_special_call() => self.special_call(),
            _ if self.at_json_call() => self.json_call(),
            _ if self.at_typed_literal() => self.typed_literal(),
            _ => self.named_operand(),
        }
    }

    /// A number, a string, a truth value, NULL, or a parameter.
    pub(super) fn literal(&mut self) -> Result<ValueWithSpan> {
        let value = match (self.token(), self.peek()) {
            (Token::Number(digits, _), _) => Value::Number(digits.clone(), false),
            // sqlparser prints these quotes as if they were escaped already, unless it prints `E'…'`.
            (Token::SingleQuotedString(text), _) if text.contains("''") || text.contains("\\'") => {
                Value::EscapedStringLiteral(text.clone())
            }
            (Token::SingleQuotedString(text), _) => Value::SingleQuotedString(text.clone()),
            (Token::Placeholder(name), _) => Value::Placeholder(name.clone()),
            (Token::HexStringLiteral(digits), _) => Value::HexStringLiteral(digits.clone()),
            (Token::SingleQuotedByteStringLiteral(bits), _) => Value::SingleQuotedByteStringLiteral(bits.clone()),
            (_, word @ ("true" | "false")) => Value::Boolean(word == "true"),
            (_, "null") => Value::Null,
            _ => return self.unexpected(),
        };
        let span = self.parser.peek_token_ref().span;
        self.advance();
        Ok(value.with_span(span))
    }

    /// The string behind a type's name.
    pub(super) fn string_of_type(&mut self, data_type: DataType) -> Result<Expr> {
        if !self.at(STRING) {
            return self.unexpected();
        }
        Ok(Expr::TypedString(TypedString { data_type, value: self.literal()?, uses_odbc_syntax: false }))
    }

    /// A column, a call, or a string behind the name of its type.
    fn named_operand(&mut self) -> Result<Expr> {
        let category = self.category();
        let mut parts = vec![self.unreserved_word()?];
        let is_column = category != Some(Category::TypeOrFunctionName);
        while is_column && self.at(".") && self.peek_nth(1) != "*" {
            self.advance();
            parts.push(self.label()?);
        }
        let is_function = parts.len() > 1 || category != Some(Category::ColumnName);
        match self.peek() {
            "(" if is_function => self.call(parts.into()),
            STRING if is_function => self.string_of_type(super::types::named_type(parts.into(), Vec::new())),
            _ if !is_column => self.unexpected(),
            _ if self.take(". *") => {
                Ok(Expr::QualifiedWildcard(parts.into(), AttachedToken(self.parser.get_current_token().clone())))
            }
            "[" => {
                let (root, chain) = (parts.remove(0), parts.into_iter().map(field).collect());
                self.accesses(Expr::Identifier(root), chain)
            }
            _ if parts.len() == 1 => Ok(Expr::Identifier(parts.remove(0))),
            _ => Ok(Expr::CompoundIdentifier(parts)),
        }
    }

    /// The subscripts and fields behind a value, if there are any. `.*` is a field that is a wildcard.
    pub(super) fn indirection(&mut self, root: Expr) -> Result<Expr> {
        if matches!(self.peek(), "." | "[") { self.accesses(root, Vec::new()) } else { Ok(root) }
    }

    pub(super) fn accesses(&mut self, root: Expr, mut access_chain: Vec<AccessExpr>) -> Result<Expr> {
        self.deepen(1)?;
        loop {
            if self.take(". *") {
                access_chain.push(AccessExpr::Dot(Expr::Wildcard(AttachedToken::empty())));
            } else if self.take(".") {
                access_chain.push(field(self.label()?));
            } else if self.at("[") {
                access_chain.push(AccessExpr::Subscript(self.subscript()?));
            } else {
                return Ok(Expr::CompoundFieldAccess { root: Box::new(root), access_chain });
            }
        }
    }

    /// `[index]`, or `[lower:upper]`, of which either may be left out.
    pub(super) fn subscript(&mut self) -> Result<Subscript> {
        self.expect("[")?;
        let subscript = match (if self.at(":") { None } else { Some(self.expression()?) }, self.take(":")) {
            (Some(index), false) => Subscript::Index { index },
            (lower_bound, _) => {
                let upper_bound = if self.at("]") { None } else { Some(self.expression()?) };
                Subscript::Slice { lower_bound, upper_bound, stride: None }
            }
        };
        self.expect("]").map(|()| subscript)
    }

    /// `[element, …]` or `[[…], …]`; `named` where ARRAY stood before it.
    fn array(&mut self, named: bool) -> Result<Expr> {
        self.expect("[")?;
        let elem = match self.peek() {
            "]" => Vec::new(),
            "[" => self.list(|grammar| grammar.nested(|grammar| grammar.array(false)))?,
            _ => self.list(Self::expression)?,
        };
        self.expect("]").map(|()| Expr::Array(Array { elem, named }))
    }

    /// `(expression)`, `(query)`, a row, or `row OVERLAPS row`.
    fn row_or_parenthesized(&mut self) -> Result<Expr> {
        let left = match self.row()? {
            row @ (Expr::Tuple(_) | Expr::Function(_)) => row,
            value => return self.indirection(value),
        };
        if !self.take("overlaps") {
            return Ok(left);
        }
        self.deepen(1)?;
        Ok(Expr::BinaryOp { left: Box::new(left), op: BinaryOperator::Overlaps, right: Box::new(self.row()?) })
    }

    /// `ROW(…)`, `(a, b, …)`, or one value in parentheses.
    fn row(&mut self) -> Result<Expr> {
        if self.at("row") {
            let name = self.label()?;
            let fields = if self.take("( )") { Vec::new() } else { self.tuple(Self::expression)? };
            return Ok(call_of(name, fields));
        }
        self.parenthesized(|grammar| {
            let is_query = grammar.at_query();
            Ok(match grammar.query_or_expression()? {
                first if !is_query && grammar.take(",") => {
                    Expr::Tuple(std::iter::once(first).chain(grammar.list(Self::expression)?).collect())
                }
                query @ Expr::Subquery(_) => query,
                value => Expr::Nested(Box::new(value)),
            })
        })
    }

    /// What stands behind an opening parenthesis. Whether `((SELECT 1) …` is a query shows only behind the inner one, which is then
    /// taken as its beginning.
    pub(super) fn query_or_expression(&mut self) -> Result<Expr> {
        if self.at_query() {
            let query = self.query()?;
            return if self.at(")") { Ok(Expr::Subquery(query)) } else { self.unexpected() };
        }
        match self.expression()? {
            Expr::Subquery(first) if self.at_rest_of_query() => self.query_from(first).map(Expr::Subquery),
            other => Ok(other),
        }
    }
}

fn field(name: Ident) -> AccessExpr {
    AccessExpr::Dot(Expr::Identifier(name))
}
