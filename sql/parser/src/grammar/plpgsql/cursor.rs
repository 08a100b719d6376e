//! Cursor declarations, OPEN, FETCH, MOVE, CLOSE and FOR loops over cursors.

use sql_error::{SqlError, code};
use sqlparser::tokenizer::Token;

use super::Body;
use crate::cursor_statement::{CursorOptions, Direction};
use crate::grammar::{Grammar, Result};
use crate::plpgsql::{
    Action, BoundCursor, CursorAction, CursorQuery, Declaration, Iteration, Movement, Source, Sql, Target,
};

/// A declared name. The syntax of OPEN and FOR depends on whether it is a bound cursor.
pub(super) struct Declared {
    label: Option<String>,
    name: String,
    /// The parameter names, if it is one.
    parameters: Option<Vec<String>>,
}

impl Body {
    pub(super) fn declare(&mut self, label: Option<&String>, name: &str, declaration: &Declaration) {
        let parameters = match declaration {
            Declaration::Cursor(cursor) => Some(cursor.parameters.iter().map(|(name, _)| name.clone()).collect()),
            Declaration::Alias(other) => self.cursor_parameters(std::slice::from_ref(other)),
            Declaration::Variable { .. } => None,
        };
        self.declared.push(Declared { label: label.cloned(), name: name.to_owned(), parameters });
    }

    /// The parameter names of a bound cursor; `None` for any other name.
    fn cursor_parameters(&self, parts: &[String]) -> Option<Vec<String>> {
        let found = self.declared.iter().rfind(|known| match parts {
            [name] => known.name == *name,
            [label, name] => known.name == *name && known.label.as_ref() == Some(label),
            _ => false,
        });
        found?.parameters.clone()
    }
}

impl Grammar<'_, '_> {
    /// See [`BoundCursor`].
    pub(super) fn bound_cursor(&mut self, body: &mut Body) -> Result<BoundCursor> {
        let scrolls = self.scroll_option();
        self.expect("cursor")?;
        let parameters = self.optional_tuple(|grammar| Ok((grammar.folded()?, grammar.type_syntax()?)))?;
        self.one_of([("for", ()), ("is", ())])?;
        if self.at("execute") {
            return self.unexpected();
        }
        Ok(BoundCursor { parameters, query: self.cursor_query(scrolls, body)? })
    }

    fn scroll_option(&mut self) -> Option<bool> {
        self.choose([("scroll", true), ("no scroll", false)])
    }

    fn cursor_query(&mut self, scrolls: Option<bool>, body: &mut Body) -> Result<CursorQuery> {
        let source = self.source_of_rows(body)?;
        if let Source::Written(sql) = source {
            body.texts[sql].1 = Some(CursorOptions { scrolls, ..CursorOptions::default() });
        }
        Ok(CursorQuery { scrolls, source })
    }

    /// See [`CursorAction`].
    pub(super) fn cursor_action(&mut self, body: &mut Body) -> Result<Action> {
        let verb = self.advance();
        let movement = matches!(verb, "fetch" | "move").then(|| self.movement(verb == "move", body)).transpose()?;
        let cursor = self.target()?;

        let action = match movement {
            Some(movement) if verb == "move" => CursorAction::Fetch(movement, Vec::new()),
            Some(movement) => {
                self.expect("into")?;
                CursorAction::Fetch(movement, self.list(Self::target)?)
            }
            None if verb == "close" => CursorAction::Close,
            None if body.cursor_parameters(&cursor).is_some() => {
                CursorAction::OpenBound(self.cursor_arguments(&cursor, body)?)
            }
            None => {
                let scrolls = self.scroll_option();
                self.expect("for")?;
                CursorAction::Open(self.cursor_query(scrolls, body)?)
            }
        };
        Ok(Action::Cursor(cursor, action))
    }

    /// `[[direction] {FROM | IN}]`.
    fn movement(&mut self, is_move: bool, body: &mut Body) -> Result<Movement> {
        const ENDS: [&str; 2] = ["from", "in"];
        if matches!(self.peek_nth(self.name_length()), "into" | ";") {
            return Ok(Movement::Fixed(Direction::Forward(1)));
        }

        let fixed = [
            ("next", Direction::Forward(1)),
            ("prior", Direction::Backward(1)),
            ("first", Direction::Absolute(1)),
            ("last", Direction::Absolute(-1)),
        ];
        let movement = if let Some(direction) = self.choose(fixed) {
            Movement::Fixed(direction)
        } else if self.take("absolute") {
            Movement::Counted(self.value(&ENDS, body)?, Direction::Absolute)
        } else if self.take("relative") {
            Movement::Counted(self.value(&ENDS, body)?, Direction::Relative)
        } else {
            let is_forward = self.take("forward") || !self.take("backward");
            let by: fn(i64) -> Direction = if is_forward { Direction::by } else { |count| Direction::by(-count) };
            if ENDS.contains(&self.peek()) {
                Movement::Fixed(by(1))
            } else if !is_move {
                return Err(SqlError::new(code::FEATURE_NOT_SUPPORTED, "FETCH statement cannot return multiple rows"));
            } else if self.take("all") {
                Movement::Fixed(if is_forward { Direction::Forward(u64::MAX) } else { Direction::Backward(u64::MAX) })
            } else {
                Movement::Counted(self.value(&ENDS, body)?, by)
            }
        };
        self.one_of(ENDS.map(|word| (word, movement)))
    }

    /// The number of tokens of the next name, which may have a label.
    fn name_length(&self) -> usize {
        if self.peek_nth(1) == "." { 3 } else { 1 }
    }

    /// Whether the rest of a FOR loop's header is a bound cursor with its arguments.
    pub(super) fn at_bound_cursor(&self, body: &Body) -> bool {
        let part = |ahead| match &self.parser.peek_nth_token_ref(ahead).token {
            Token::Word(word) if word.quote_style.is_some() => word.value.clone(),
            _ => self.peek_nth(ahead).to_owned(),
        };
        let parts = Vec::from_iter((0..self.name_length()).step_by(2).map(part));
        matches!(self.peek_nth(self.name_length()), "(" | "loop") && body.cursor_parameters(&parts).is_some()
    }

    pub(super) fn cursor_loop(&mut self, targets: &[Target], body: &mut Body) -> Result<Iteration> {
        let record = targets.concat();
        if record.len() != 1 {
            return Err(SqlError::syntax("cursor FOR loop must have only one target variable"));
        }
        let cursor = self.target()?;
        Ok(Iteration::Cursor { record, arguments: self.cursor_arguments(&cursor, body)?, cursor })
    }

    /// `[([name {:= | =>}] value, …)]`. Returns the values in the order of the parameters.
    fn cursor_arguments(&mut self, cursor: &Target, body: &mut Body) -> Result<Vec<Sql>> {
        let parameters = body.cursor_parameters(cursor).unwrap_or_default();
        let invalid = |problem: &str| SqlError::syntax(format!("{problem} for cursor \"{}\"", cursor.join(".")));
        let written = self.optional_tuple(|grammar| {
            let name = matches!(grammar.peek_nth(1), ":=" | "=>").then(|| grammar.folded()).transpose()?;
            if name.is_some() {
                grammar.advance();
            }
            Ok((name, grammar.value(&[",", ")"], body)?))
        })?;

        let mut values = vec![None; parameters.len()];
        for (mut position, (name, value)) in written.into_iter().enumerate() {
            if let Some(name) = name {
                let found = parameters.iter().position(|parameter| *parameter == name);
                position = found.ok_or_else(|| invalid(&format!("there is no argument named \"{name}\"")))?;
            }
            if values.get_mut(position).ok_or_else(|| invalid("too many arguments"))?.replace(value).is_some() {
                return Err(invalid(&format!("parameter \"{}\" specified more than once", parameters[position])));
            }
        }
        values.into_iter().map(|value| value.ok_or_else(|| invalid("not enough arguments"))).collect()
    }
}
