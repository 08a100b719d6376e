//! Statements about the bounds and zones of ranges, which sqlparser does not know.
//!
//! ```text
//!   ALTER {TABLE | INDEX} t {SPLIT | UNSPLIT} AT VALUES (…), …           ALTER {TABLE | INDEX} t UNSPLIT ALL
//!   ALTER {TABLE | INDEX} t PARTITION BY LIST (c, …) (PARTITION p VALUES IN (…), …)
//!                         | RANGE (c, …) (PARTITION p VALUES FROM (… | MINVALUE) TO (… | MAXVALUE), …) | NOTHING
//!   SHOW PARTITIONS FROM {TABLE | INDEX} t
//!   ALTER target CONFIGURE ZONE {USING a = {value | DEFAULT}, … | USING DEFAULT | DISCARD}
//!   SHOW ZONE CONFIGURATION {FROM | FOR} target                          SHOW [ALL] ZONE CONFIGURATIONS
//!   SHOW ZONE VIOLATIONS                                                 SHOW CRITICAL LOCALITIES
//!
//!   target: RANGE {default | system} | DATABASE d | TABLE t | INDEX i | PARTITION p OF {TABLE t | INDEX i}
//! ```

use sql_error::SqlError;
use sqlparser::ast::{Expr, ObjectName};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cluster::{is_word, parsed, setting_name, setting_value, words};
use super::{StatementKind, is_blank};
use crate::statement::{Partitioning, ZoneChange, ZoneTarget};

/// Whether an ALTER is one of these, by the word behind the name.
pub(super) fn is_alter(tokens: &[TokenWithSpan]) -> bool {
    let mut behind_parts = tokens.iter().filter(|token| !is_blank(&token.token)).skip(3).step_by(2);
    let is_only =
        tokens.iter().filter(|token| !is_blank(&token.token)).nth(2).is_some_and(|token| is_word(token, "only"));
    let behind = behind_parts.find(|token| token.token != Token::Period).filter(|_| !is_only);
    behind.is_some_and(|token| ["split", "unsplit", "configure", "partition"].iter().any(|word| is_word(token, word)))
}

/// `ALTER …`.
pub(super) fn alter(tokens: &mut Vec<TokenWithSpan>, text: &str) -> Result<StatementKind, SqlError> {
    parsed(tokens, text, |parser| {
        words(parser, &["alter"])?;
        let relation = match target(parser)? {
            ZoneTarget::Relation(relation) if !is_word(&parser.peek_token(), "configure") => relation,
            target => return zone_change(parser).map(|change| StatementKind::ConfigureZone { target, change }),
        };
        if takes(parser, "partition") {
            return partitioning(parser).map(|by| StatementKind::PartitionBy { relation, by });
        }
        let is_undone = is_word(&parser.next_token(), "unsplit");
        if is_undone && takes(parser, "all") {
            return Ok(StatementKind::SplitAt { relation, rows: Vec::new(), is_undone });
        }
        words(parser, &["at", "values"])?;
        let rows = parser.parse_comma_separated(|parser| list(parser, Parser::parse_expr))?;
        Ok(StatementKind::SplitAt { relation, rows, is_undone })
    })
}

/// `SHOW …`.
pub(super) fn show(tokens: &mut Vec<TokenWithSpan>, text: &str) -> Result<StatementKind, SqlError> {
    parsed(tokens, text, |parser| {
        words(parser, &["show"])?;
        if takes(parser, "critical") {
            return words(parser, &["localities"]).map(|()| StatementKind::ShowCriticalLocalities);
        }
        if takes(parser, "partitions") {
            words(parser, &["from"])?;
            return relation(parser).map(|relation| StatementKind::ShowPartitions { relation });
        }
        takes(parser, "all");
        words(parser, &["zone"])?;
        if takes(parser, "violations") {
            return Ok(StatementKind::ShowZoneViolations);
        }
        if takes(parser, "configurations") {
            return Ok(StatementKind::ShowZones { target: None });
        }
        words(parser, &["configuration"])?;
        parser.expect_one_of_keywords(&[Keyword::FROM, Keyword::FOR])?;
        target(parser).map(|target| StatementKind::ShowZones { target: Some(target) })
    })
}

/// `[IN LOCALITY '…']`.
pub(super) fn in_locality(parser: &mut Parser<'_>) -> Result<Option<String>, ParserError> {
    if !takes(parser, "in") {
        return Ok(None);
    }
    words(parser, &["locality"])?;
    parser.parse_literal_string().map(Some)
}

/// `(item, …)`.
fn list<'p, T>(
    parser: &mut Parser<'p>,
    item: impl FnMut(&mut Parser<'p>) -> Result<T, ParserError>,
) -> Result<Vec<T>, ParserError> {
    parser.expect_token(&Token::LParen)?;
    let items = parser.parse_comma_separated(item)?;
    parser.expect_token(&Token::RParen).map(|_| items)
}

fn partitioning(parser: &mut Parser<'_>) -> Result<Partitioning, ParserError> {
    words(parser, &["by"])?;
    let is_range = match parser.expect_one_of_keywords(&[Keyword::LIST, Keyword::RANGE, Keyword::NOTHING])? {
        Keyword::NOTHING => return Ok(Partitioning::default()),
        kind => kind == Keyword::RANGE,
    };
    let columns = list(parser, Parser::parse_identifier)?;
    let partitions = list(parser, |parser| {
        words(parser, &["partition"])?;
        let name = parser.parse_identifier()?;
        words(parser, &["values"])?;
        if is_range {
            return Ok((name, vec![bound(parser, "from", "minvalue")?, bound(parser, "to", "maxvalue")?]));
        }
        words(parser, &["in"])?;
        let row = |member| if let Expr::Tuple(row) = member { row } else { vec![member] };
        Ok((name, list(parser, Parser::parse_expr)?.into_iter().map(row).collect()))
    })?;
    let (names, values) = partitions.into_iter().unzip();
    Ok(Partitioning { is_range, columns, names, values })
}

/// `FROM (…)` or `TO (…)`; empty where it is open.
fn bound(parser: &mut Parser<'_>, word: &str, open: &str) -> Result<Vec<Expr>, ParserError> {
    words(parser, &[word])?;
    if is_word(&parser.peek_nth_token(1), open) {
        return list(parser, |parser| words(parser, &[open])).map(|_| Vec::new());
    }
    list(parser, Parser::parse_expr)
}

fn relation(parser: &mut Parser<'_>) -> Result<ObjectName, ParserError> {
    parser.expect_one_of_keywords(&[Keyword::TABLE, Keyword::INDEX])?;
    parser.parse_object_name(false)
}

fn target(parser: &mut Parser<'_>) -> Result<ZoneTarget, ParserError> {
    if takes(parser, "partition") {
        let name = parser.parse_identifier()?;
        words(parser, &["of"])?;
        return relation(parser).map(|relation| ZoneTarget::Partition(name, relation));
    }
    match parser.expect_one_of_keywords(&[Keyword::RANGE, Keyword::DATABASE, Keyword::TABLE, Keyword::INDEX])? {
        Keyword::RANGE if takes(parser, "default") => Ok(ZoneTarget::DefaultRange),
        Keyword::RANGE if takes(parser, "system") => Ok(ZoneTarget::SystemRange),
        Keyword::RANGE => parser.expected("default or system", parser.peek_token()),
        Keyword::DATABASE => parser.parse_identifier().map(ZoneTarget::Database),
        _ => parser.parse_object_name(false).map(ZoneTarget::Relation),
    }
}

fn zone_change(parser: &mut Parser<'_>) -> Result<ZoneChange, ParserError> {
    words(parser, &["configure", "zone"])?;
    if takes(parser, "discard") || parser.parse_keywords(&[Keyword::USING, Keyword::DEFAULT]) {
        return Ok(ZoneChange::Discard);
    }
    words(parser, &["using"])?;
    let variables = parser.parse_comma_separated(|parser| {
        let name = setting_name(parser)?;
        parser.expect_token(&Token::Eq)?;
        Ok((name, setting_value(parser)?))
    });
    variables.map(ZoneChange::Using)
}

/// Whether this word comes next; if so, it is passed.
fn takes(parser: &mut Parser<'_>, word: &str) -> bool {
    words(parser, &[word]).is_ok()
}
