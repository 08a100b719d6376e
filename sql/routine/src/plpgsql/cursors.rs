//! Cursor variables. Each holds the name of one of the session's cursors, which outlives the routine that opens it.

use std::sync::Arc;

use sql_error::{SqlError, code};
use sql_parser::plpgsql::{BoundCursor, CursorAction, CursorQuery, Movement, Sql, Target};
use sql_parser::{CursorStatement, Direction};
use sql_types::{Datum, PgType};
use sqlparser::ast::Ident;

use super::Interpreter;
use crate::frame::Place;
use crate::host::Host;
use crate::result::Fetch;
use crate::values::{fields_of, text_of};

/// A bound cursor. The variables of its parameters directly precede its own.
#[derive(Clone, Copy)]
pub(super) struct DeclaredCursor<'a> {
    syntax: &'a BoundCursor,
    name: &'a str,
    /// The number of names that were in scope at its declaration. Its query sees only those.
    visible_names: usize,
}

/// A cursor that was just opened.
pub(super) struct OpenCursor {
    name: Arc<str>,
    /// Its variable, if the name was generated.
    unnamed: Option<Place>,
}

impl<'a, H: Host> Interpreter<'a, H> {
    pub(super) fn declare_cursor(
        &mut self,
        label: Option<&'a str>,
        name: &'a str,
        syntax: &'a BoundCursor,
    ) -> Result<(), SqlError> {
        let (_, visible_names) = self.frame.extent();
        for (_, ty) in &syntax.parameters {
            let ty = self.declared_type(ty)?;
            self.frame.add(ty, Datum::Null);
        }

        let variable = self.frame.declare(label, name, PgType::Refcursor, Datum::Null);
        self.cursors.insert(variable, DeclaredCursor { syntax, name, visible_names });
        self.assign(&self.frame.whole(variable), (name.into(), PgType::Text.into()))
    }

    pub(super) async fn cursor_action(&mut self, cursor: &Target, action: &CursorAction) -> Result<(), SqlError> {
        let (place, name) = self.cursor_variable(cursor)?;
        match (action, name) {
            (CursorAction::Open(query), name) => self.open(place, name, query).await.map(drop),
            (CursorAction::OpenBound(arguments), _) => self.open_bound(cursor, arguments).await.map(drop),
            (_, None) => {
                let message = format!("cursor variable \"{}\" is null", cursor.join("."));
                Err(SqlError::new(code::NULL_VALUE_NOT_ALLOWED, message))
            }
            (CursorAction::Fetch(movement, into), Some(name)) => {
                let direction = self.direction(*movement).await?;
                self.fetch(&name, direction, into).await.map(|count| self.set_row_count(count))
            }
            (CursorAction::Close, Some(name)) => self.close(&name).await,
        }
    }

    pub(super) async fn start_cursor_loop(
        &mut self,
        cursor: &Target,
        arguments: &[Sql],
    ) -> Result<OpenCursor, SqlError> {
        let cursor = self.open_bound(cursor, arguments).await?;
        let pinned = &mut self.host.call_stack().loop_cursors;
        pinned.retain(|name| name.strong_count() > 0);
        pinned.push(Arc::downgrade(&cursor.name));
        Ok(cursor)
    }

    /// Fetches the next row of a loop. Returns whether there was one.
    pub(super) async fn next_of_cursor(&mut self, cursor: &OpenCursor, record: &Target) -> Result<bool, SqlError> {
        Ok(self.fetch(&cursor.name, Direction::Forward(1), std::slice::from_ref(record)).await? > 0)
    }

    pub(super) async fn end_cursor_loop(&mut self, cursor: OpenCursor) -> Result<(), SqlError> {
        self.close(&cursor.name).await?;
        cursor.unnamed.map_or(Ok(()), |place| self.assign(&place, (Datum::Null, PgType::Refcursor.into())))
    }

    /// A cursor variable, and the name that it holds.
    fn cursor_variable(&self, target: &Target) -> Result<(Place, Option<String>), SqlError> {
        let place = self.place(target)?;
        if place.ty.base != PgType::Refcursor {
            let message = format!("variable \"{}\" must be of type cursor or refcursor", target.join("."));
            return Err(SqlError::new(code::DATATYPE_MISMATCH, message));
        }

        let context = self.context();
        let value = self.frame.read(&context, &place)?;
        let name = (!value.is_null()).then(|| text_of(&context, &value, &place.ty)).transpose()?;
        Ok((place, name))
    }

    async fn open_bound(&mut self, cursor: &Target, arguments: &[Sql]) -> Result<OpenCursor, SqlError> {
        let (place, name) = self.cursor_variable(cursor)?;
        let declared = *self.cursors.get(&place.variable).ok_or_else(|| SqlError::internal("a cursor is not bound"))?;
        let parameters = place.variable - arguments.len()..place.variable;
        for (variable, argument) in parameters.clone().zip(arguments) {
            let value = self.value(*argument).await?;
            let place = self.frame.whole(variable);
            self.assign_checked(&place, value).await?;
        }

        let later_names = self.frame.replace_names(declared.visible_names, Vec::new());
        for (variable, (parameter, _)) in parameters.zip(&declared.syntax.parameters) {
            self.frame.name(variable, Some(declared.name), parameter);
        }
        let opened = self.open(place, name, &declared.syntax.query).await;
        self.frame.replace_names(declared.visible_names, later_names);
        opened
    }

    async fn open(&mut self, place: Place, name: Option<String>, query: &CursorQuery) -> Result<OpenCursor, SqlError> {
        let unnamed = name.is_none().then_some(place);
        let name: Arc<str> = name.map_or_else(|| self.host.new_cursor_name(), Ok)?.into();
        Box::pin(self.run_source(&query.source, Fetch::Cursor(name.clone(), query.scrolls))).await?;

        if let Some(place) = &unnamed {
            self.assign(place, (Datum::from(&*name), PgType::Text.into()))?;
        }
        Ok(OpenCursor { name, unnamed })
    }

    async fn direction(&mut self, movement: Movement) -> Result<Direction, SqlError> {
        let null = || SqlError::new(code::NULL_VALUE_NOT_ALLOWED, "relative or absolute cursor position is null");
        match movement {
            Movement::Fixed(direction) => Ok(direction),
            Movement::Counted(count, by) => self.value_as(count, PgType::Int4).await?.as_i64().map(by).ok_or_else(null),
        }
    }

    /// FETCH, or MOVE if there are no targets. Returns the row count.
    async fn fetch(&mut self, name: &str, direction: Direction, into: &[Target]) -> Result<u64, SqlError> {
        let fetch = CursorStatement::Fetch { name: Ident::with_quote('"', name), direction, is_move: into.is_empty() };
        self.is_stale = true;
        let mut result = self.host.run_cursor_statement(fetch).await?;

        if let Some(columns) = &result.columns {
            let fields = fields_of(&self.host.context(), columns)?;
            self.assign_row(into, result.rows.pop().unwrap_or_default(), &fields).await?;
        }
        Ok(result.count.unwrap_or_default())
    }

    async fn close(&mut self, name: &str) -> Result<(), SqlError> {
        let close = CursorStatement::Close { name: Some(Ident::with_quote('"', name)) };
        self.host.run_cursor_statement(close).await.map(drop)
    }
}
