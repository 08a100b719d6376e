//! CREATE, ALTER and DROP of types and domains: see [`TypeStatement`] for their forms.

use sql_error::SqlError;
use sqlparser::ast::{ColumnDef, ColumnOption, ColumnOptionDef, Ident};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::StatementKind;
use super::cluster::{is_word, parsed, words};
use crate::{AttributeChange, TypeChange, TypeStatement};

type Result<T, E = ParserError> = std::result::Result<T, E>;

pub(super) fn statement(tokens: &mut Vec<TokenWithSpan>, text: &str) -> Result<StatementKind, SqlError> {
    parsed(tokens, text, |parser| type_statement(parser).map(|statement| StatementKind::Type(Box::new(statement))))
}

fn type_statement(parser: &mut Parser<'_>) -> Result<TypeStatement> {
    let (verb, is_domain) = (parser.next_token(), is_word(&parser.next_token(), "domain"));
    if is_word(&verb, "drop") {
        let if_exists = takes(parser, &["if", "exists"]);
        let names = parser.parse_comma_separated(|parser| parser.parse_object_name(false))?;
        return Ok(TypeStatement::Drop { is_domain, if_exists, names, cascade: cascades(parser) });
    }
    let name = parser.parse_object_name(false)?;
    if is_word(&verb, "alter") {
        let change = if is_domain { domain_change(parser)? } else { type_change(parser)? };
        return Ok(match change {
            Some(change) => TypeStatement::Alter { is_domain, name, change },
            None => unsupported(parser, "changing the type of an attribute or the properties of a base type"),
        });
    }
    if is_domain {
        takes(parser, &["as"]);
        Ok(TypeStatement::CreateDomain { name, over: parser.parse_data_type()?, options: domain_options(parser)? })
    } else if takes(parser, &["as", "enum"]) {
        Ok(TypeStatement::CreateEnum { name, labels: list(parser, label)? })
    } else if takes(parser, &["as", "range"]) {
        Ok(unsupported(parser, "CREATE TYPE AS RANGE"))
    } else if takes(parser, &["as"]) {
        Ok(TypeStatement::CreateComposite { name, attributes: list(parser, attribute)? })
    } else if matches!(parser.peek_token().token, Token::LParen | Token::EOF) {
        Ok(unsupported(parser, "CREATE TYPE of a base type"))
    } else {
        parser.expected("AS", parser.peek_token())
    }
}

/// `None` for a change that Meridian does not make.
fn type_change(parser: &mut Parser<'_>) -> Result<Option<TypeChange>> {
    Ok(Some(if takes(parser, &["add", "value"]) {
        let (if_not_exists, new) = (takes(parser, &["if", "not", "exists"]), label(parser)?);
        let is_before = takes(parser, &["before"]);
        let neighbor = (is_before || takes(parser, &["after"])).then(|| label(parser)).transpose()?;
        TypeChange::AddValue { if_not_exists, label: new, is_before, neighbor }
    } else if takes(parser, &["rename", "value"]) {
        let (old, new) = renaming(parser, label)?;
        TypeChange::RenameValue { old, new }
    } else if takes(parser, &["rename", "attribute"]) {
        let (old, new) = renaming(parser, identifier)?;
        cascades(parser);
        TypeChange::RenameAttribute { old, new }
    } else if is_word(&parser.peek_nth_token(1), "attribute") {
        return attribute_changes(parser);
    } else if is_word(&parser.peek_token(), "set") && parser.peek_nth_token(1).token == Token::LParen {
        return Ok(None);
    } else {
        common_change(parser)?
    }))
}

fn attribute_changes(parser: &mut Parser<'_>) -> Result<Option<TypeChange>> {
    let mut changes = Vec::new();
    while changes.is_empty() || parser.consume_token(&Token::Comma) {
        if takes(parser, &["alter", "attribute"]) {
            return Ok(None);
        }
        changes.push(if takes(parser, &["add", "attribute"]) {
            AttributeChange::Add(attribute(parser)?)
        } else {
            words(parser, &["drop", "attribute"])?;
            AttributeChange::Drop { if_exists: takes(parser, &["if", "exists"]), name: identifier(parser)? }
        });
        cascades(parser);
    }
    Ok(Some(TypeChange::Attributes(changes)))
}

fn domain_change(parser: &mut Parser<'_>) -> Result<Option<TypeChange>> {
    Ok(Some(if takes(parser, &["set", "default"]) {
        TypeChange::SetDefault(Some(Box::new(parser.parse_expr()?)))
    } else if takes(parser, &["drop", "default"]) {
        TypeChange::SetDefault(None)
    } else if takes(parser, &["set", "not", "null"]) {
        TypeChange::SetNotNull(true)
    } else if takes(parser, &["drop", "not", "null"]) {
        TypeChange::SetNotNull(false)
    } else if takes(parser, &["add"]) {
        let name = constraint_name(parser)?;
        words(parser, &["check"])?;
        parser.expect_token(&Token::LParen)?;
        let condition = Box::new(parser.parse_expr()?);
        parser.expect_token(&Token::RParen)?;
        TypeChange::AddCheck { name, condition, not_valid: takes(parser, &["not", "valid"]) }
    } else if takes(parser, &["drop", "constraint"]) {
        let (if_exists, name) = (takes(parser, &["if", "exists"]), identifier(parser)?);
        cascades(parser);
        TypeChange::DropCheck { if_exists, name }
    } else if takes(parser, &["rename", "constraint"]) {
        let (old, new) = renaming(parser, identifier)?;
        TypeChange::RenameCheck { old, new }
    } else if takes(parser, &["validate", "constraint"]) {
        TypeChange::ValidateCheck(identifier(parser)?)
    } else {
        common_change(parser)?
    }))
}

fn common_change(parser: &mut Parser<'_>) -> Result<TypeChange> {
    if takes(parser, &["rename", "to"]) {
        identifier(parser).map(TypeChange::Rename)
    } else if takes(parser, &["set", "schema"]) {
        identifier(parser).map(TypeChange::SetSchema)
    } else {
        words(parser, &["owner", "to"])?;
        parser.parse_owner().map(TypeChange::SetOwner)
    }
}

fn domain_options(parser: &mut Parser<'_>) -> Result<Vec<ColumnOptionDef>> {
    let mut options = Vec::new();
    loop {
        let name = constraint_name(parser)?;
        match parser.parse_optional_column_option()? {
            Some(option) => options.push(ColumnOptionDef { name, option }),
            None if name.is_none() => return Ok(options),
            None => return parser.expected("a constraint", parser.peek_token()),
        }
    }
}

/// `name type [COLLATE collation]`.
fn attribute(parser: &mut Parser<'_>) -> Result<ColumnDef> {
    let (name, data_type) = (identifier(parser)?, parser.parse_data_type()?);
    let collation = takes(parser, &["collate"]).then(|| parser.parse_object_name(false)).transpose()?;
    let options = collation.map(|collation| ColumnOptionDef { name: None, option: ColumnOption::Collation(collation) });
    Ok(ColumnDef { name, data_type, options: options.into_iter().collect() })
}

fn constraint_name(parser: &mut Parser<'_>) -> Result<Option<Ident>> {
    takes(parser, &["constraint"]).then(|| identifier(parser)).transpose()
}

fn identifier(parser: &mut Parser<'_>) -> Result<Ident> {
    parser.parse_identifier()
}

fn label(parser: &mut Parser<'_>) -> Result<String> {
    let token = parser.next_token();
    match token.token {
        Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) | Token::UnicodeStringLiteral(text) => {
            Ok(text)
        }
        Token::DollarQuotedString(text) => Ok(text.value),
        _ => parser.expected("a string", token),
    }
}

/// `old TO new`.
fn renaming<T>(parser: &mut Parser<'_>, name: fn(&mut Parser<'_>) -> Result<T>) -> Result<(T, T)> {
    let old = name(parser)?;
    words(parser, &["to"])?;
    Ok((old, name(parser)?))
}

/// `(item, …)`, which may be empty.
fn list<T>(parser: &mut Parser<'_>, item: fn(&mut Parser<'_>) -> Result<T>) -> Result<Vec<T>> {
    parser.expect_token(&Token::LParen)?;
    let items = parser.parse_comma_separated0(item, Token::RParen)?;
    parser.expect_token(&Token::RParen).map(|_| items)
}

/// `[CASCADE | RESTRICT]`.
fn cascades(parser: &mut Parser<'_>) -> bool {
    !takes(parser, &["restrict"]) && takes(parser, &["cascade"])
}

/// Takes these words, if they come next.
fn takes(parser: &mut Parser<'_>, wanted: &[&str]) -> bool {
    let are_next = wanted.iter().enumerate().all(|(at, word)| is_word(parser.peek_nth_token_ref(at), word));
    are_next && words(parser, wanted).is_ok()
}

/// Passes over the rest of a statement that is refused.
fn unsupported(parser: &mut Parser<'_>, what: &'static str) -> TypeStatement {
    while parser.next_token().token != Token::EOF {}
    TypeStatement::Unsupported(what)
}
