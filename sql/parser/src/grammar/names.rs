//! Names and plain values. Which words may name what is said by [`sql_context::names`].

use sql_context::names::{Category, category};
use sql_types::unicode;
use sqlparser::ast::{Expr, Ident, ObjectName, Value};
use sqlparser::tokenizer::Token;

use super::{Grammar, Result};
use crate::lexer::{NUMBER, QUOTED_NAME, is_word};

impl Grammar<'_, '_> {
    /// What the next token may name; none unless it is a word.
    pub(super) fn category(&self) -> Option<Category> {
        match self.peek() {
            QUOTED_NAME => Some(Category::Unreserved),
            spelling => is_word(spelling).then(|| category(spelling)),
        }
    }

    /// Whether [`Self::name`] would read the next token.
    pub(super) fn at_name(&self) -> bool {
        matches!(self.category(), Some(Category::Unreserved | Category::ColumnName))
    }

    /// Any word, be it reserved.
    pub(super) fn label(&mut self) -> Result<Ident> {
        let next = self.parser.peek_token_ref();
        let Token::Word(word) = &next.token else { return self.unexpected() };
        let label = word.to_ident(next.span);
        self.advance();
        Ok(label)
    }

    /// The same as text, in lower case unless it is quoted.
    pub(super) fn folded(&mut self) -> Result<String> {
        self.label().map(|word| if word.quote_style.is_some() { word.value } else { unicode::lowercase(&word.value) })
    }

    /// The name of a table, a column, or whatever else is neither a function nor a type.
    pub(super) fn name(&mut self) -> Result<Ident> {
        if self.at_name() { self.label() } else { self.unexpected() }
    }

    /// Any word that is not wholly reserved, such as a role's name.
    pub(super) fn unreserved_word(&mut self) -> Result<Ident> {
        if self.category() == Some(Category::Reserved) { self.unexpected() } else { self.label() }
    }

    /// `name[.label…]`.
    pub(super) fn qualified_name(&mut self) -> Result<ObjectName> {
        let first = self.name()?;
        self.qualified_from(first)
    }

    /// The rest of a name whose first part is read.
    pub(super) fn qualified_from(&mut self, first: Ident) -> Result<ObjectName> {
        let mut parts = vec![first];
        while self.take(".") {
            parts.push(self.label()?);
        }
        Ok(parts.into())
    }

    /// `[ONLY] name [*]`. As no table has children, all three mean the table alone.
    pub(super) fn table_name(&mut self) -> Result<ObjectName> {
        if self.take("only") {
            return if self.at("(") { self.parenthesized(Self::qualified_name) } else { self.qualified_name() };
        }
        let name = self.qualified_name()?;
        self.take("*");
        Ok(name)
    }

    /// `[IF EXISTS]`.
    pub(super) fn if_exists(&mut self) -> bool {
        self.take("if exists")
    }

    /// `[IF NOT EXISTS]`.
    pub(super) fn if_not_exists(&mut self) -> Result<bool> {
        Ok(self.behind("if not", |grammar| grammar.expect("exists"))?.is_some())
    }

    /// What a string says.
    pub(super) fn string(&mut self) -> Result<String> {
        let Token::SingleQuotedString(text) = self.token() else { return self.unexpected() };
        let text = text.clone();
        self.advance();
        Ok(text)
    }

    /// A whole number without a sign.
    pub(super) fn integer(&mut self) -> Result<u64> {
        let Token::Number(digits, _) = self.token() else { return self.unexpected() };
        let Ok(number) = digits.parse() else { return self.unexpected() };
        self.advance();
        Ok(number)
    }

    /// A number with its sign, as it is written.
    pub(super) fn signed_number(&mut self) -> Result<String> {
        let sign = self.choose([("-", "-"), ("+", "")]).unwrap_or_default();
        let Token::Number(digits, _) = self.token() else { return self.unexpected() };
        let number = format!("{sign}{digits}");
        self.advance();
        Ok(number)
    }

    /// The value of a setting or an option: a number, a string, or a word.
    pub(super) fn option_value(&mut self) -> Result<Expr> {
        match self.peek() {
            NUMBER | "+" | "-" => Ok(Expr::value(Value::Number(self.signed_number()?, false))),
            "true" | "false" => Ok(Expr::value(Value::Boolean(self.advance() == "true"))),
            "on" => self.label().map(Expr::Identifier),
            _ if self.category().is_some() => self.unreserved_word().map(Expr::Identifier),
            _ => Ok(Expr::value(Value::SingleQuotedString(self.string()?))),
        }
    }

    /// The same as text.
    pub(super) fn option_text(&mut self) -> Result<String> {
        Ok(match self.option_value()? {
            Expr::Identifier(word) => word.value,
            Expr::Value(value) => value.value.clone().into_string().unwrap_or_else(|| value.to_string()),
            other => other.to_string(),
        })
    }
}
