//! DECLARE, FETCH, MOVE, CLOSE.

use sql_error::{SqlError, code};
use sqlparser::tokenizer::Token;

use super::{Grammar, Result};
use crate::cursor_statement::{CursorOptions, CursorStatement, Direction};
use crate::dml::Preparable;
use crate::lexer::{END, NUMBER};
use crate::statement::StatementKind;

impl Grammar<'_, '_> {
    /// Any of the four.
    pub(super) fn cursor_statement(&mut self) -> Result<StatementKind> {
        let statement = match self.advance() {
            "declare" => self.declare()?,
            "close" => CursorStatement::Close { name: if self.take("all") { None } else { Some(self.name()?) } },
            verb => {
                let direction = self.direction()?;
                let _ = self.take("from") || self.take("in");
                CursorStatement::Fetch { name: self.name()?, direction, is_move: verb == "move" }
            }
        };
        Ok(StatementKind::Cursor(statement))
    }

    /// `name [BINARY | INSENSITIVE | ASENSITIVE | [NO] SCROLL]… CURSOR [{WITH | WITHOUT} HOLD] FOR query`.
    fn declare(&mut self) -> Result<CursorStatement> {
        const WORDS: [&str; 5] = ["binary", "scroll", "no scroll", "asensitive", "insensitive"];
        let (name, mut said) = (self.name()?, [false; WORDS.len()]);
        while let Some(place) = WORDS.iter().position(|word| self.take(word)) {
            said[place] = true;
        }
        let [is_binary, scrolls, never_scrolls, is_asensitive, is_insensitive] = said;
        self.expect("cursor")?;
        let hold = self.choose([("with", true), ("without", false)]);
        self.expect(if hold.is_some() { "hold for" } else { "for" })?;
        let Preparable::Query(query) = self.top_level_query()? else {
            let message = "DECLARE CURSOR must not contain data-modifying statements in WITH";
            return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, message));
        };
        let contradictions = [
            (scrolls && never_scrolls, "SCROLL and NO SCROLL"),
            (is_asensitive && is_insensitive, "ASENSITIVE and INSENSITIVE"),
        ];
        if let Some((_, both)) = contradictions.iter().find(|(is_there, _)| *is_there) {
            return Err(SqlError::new(code::INVALID_CURSOR_DEFINITION, format!("cannot specify both {both}")));
        }
        let scrolls = (scrolls || never_scrolls).then_some(scrolls);
        let options = CursorOptions { is_binary, is_insensitive, scrolls, is_holdable: hold == Some(true) };
        Ok(CursorStatement::Declare { name, options, query })
    }

    /// What stands between FETCH and `[FROM | IN] name`. The last word of the statement is the name, whatever else it may be.
    fn direction(&mut self) -> Result<Direction> {
        if matches!(self.peek_nth(1), ";" | END) && self.at_name() {
            return Ok(Direction::Forward(1));
        }
        let fixed = [
            ("next", Direction::Forward(1)),
            ("prior", Direction::Backward(1)),
            ("first", Direction::Absolute(1)),
            ("last", Direction::Absolute(-1)),
        ];
        if let Some(direction) = self.choose(fixed) {
            return Ok(direction);
        }
        if self.take("absolute") {
            return self.row_count().map(Direction::Absolute);
        }
        if self.take("relative") {
            return self.row_count().map(Direction::Relative);
        }
        let is_forward = self.choose([("forward", true), ("backward", false)]).unwrap_or(true);
        let (is_forward, rows) = match self.peek() {
            NUMBER | "+" | "-" => self.row_count().map(|count| (is_forward == (count > 0), count.unsigned_abs()))?,
            _ => (is_forward, if self.take("all") { u64::MAX } else { 1 }),
        };
        Ok(match rows {
            0 => Direction::Relative(0),
            _ if is_forward => Direction::Forward(rows),
            _ => Direction::Backward(rows),
        })
    }

    /// A whole number of 32 bits, with its sign.
    fn row_count(&mut self) -> Result<i64> {
        let sign = self.choose([("-", -1), ("+", 1)]).unwrap_or(1);
        let Token::Number(digits, _) = self.token() else { return self.unexpected() };
        let Ok(count) = digits.parse::<i32>() else { return self.unexpected() };
        self.advance();
        Ok(sign * i64::from(count))
    }
}
