//! The protocol's named portals, as cursors.
//!
//! ```text
//!   Bind ─▶ registered: a cursor's name, lifetime and row in pg_cursors; the connection streams its rows
//!              └ FETCH, MOVE, or a statement that writes ─▶ adopted: a forward-only cursor, which Execute fetches from
//! ```
//!
//! Adoption is lazy because the connection can send column batches without converting them to rows.

use std::collections::VecDeque;
use std::sync::Arc;

use sql_context::activity::OpenCursor;
use sql_context::{Column, Row};
use sql_error::SqlError;
use sql_error::stack::contained_async;
use sql_execute::{CursorPosition, CursorTargets, RowStream};
use sql_parser::{CursorOptions, Direction};
use sql_types::Datum;

use super::rows::CursorRows;
use super::{CURSOR_BYTES, Cursor, Listing};
use crate::session::{ExecuteOptions, Outcome, Prepared, Session};

impl Session {
    /// Lists a named portal among the transaction's cursors.
    ///
    /// # Errors
    /// 42P03 if the name is taken; 53200.
    pub fn register_portal(&mut self, name: &str, prepared: &Prepared) -> Result<(), SqlError> {
        self.check_cursor_name(name)?;
        // The name is stored four times.
        let hold = self.memory.hold(CURSOR_BYTES + 4 * name.len())?;

        let listed = OpenCursor {
            text: prepared.statement.text.clone(),
            is_holdable: false,
            is_binary: false,
            is_scrollable: false,
            created_micros: self.now_micros(),
        };
        self.activity.state.lock().cursors.insert(name.to_owned(), listed);

        let targets = CursorTargets { is_portal: true, ..CursorTargets::default() };
        let cursor = Cursor {
            options: CursorOptions::default(),
            columns: self.columns_of(prepared).unwrap_or_default(),
            rows: CursorRows::new(Ok(RowStream::empty()), Some(false), &self.memory),
            is_portal: true,
            is_failed: true,
            tables: Vec::new(),
            opened_at: self.cursor_counters.clock,
            used_at: self.cursor_counters.clock,
            position: CursorPosition::new(name, Some(targets), &self.memory),
            listing: Listing { activity: self.activity.clone(), name: name.to_owned(), _hold: hold },
        };
        self.open.cursors.insert(name.to_owned(), cursor);
        Ok(())
    }

    /// Takes over a registered portal that has returned `returned` rows. `remaining` has the rows that are computed but not returned, and
    /// the stream that follows them; it is `None` if the portal has run to its end.
    ///
    /// # Errors
    /// 34000; 53200.
    pub fn adopt_portal(
        &mut self,
        name: &str,
        columns: Arc<[Column]>,
        returned: u64,
        remaining: Option<(Vec<Row>, RowStream)>,
    ) -> Result<(), SqlError> {
        let cursor = self.open.cursors.get_mut(name).ok_or_else(|| SqlError::no_cursor(name))?;
        cursor.rows = match remaining {
            Some((computed, mut rest)) => {
                // Each FETCH has its own.
                rest.deadline = None;
                // A forward-only cursor never returns its current row again, so the values do not matter.
                let current = (returned > 0).then(|| vec![Datum::Null; columns.len()]);
                CursorRows::resume(returned, current.into_iter().chain(computed).collect(), rest, &self.memory)?
            }
            None => CursorRows::resume(returned + 1, VecDeque::new(), RowStream::empty(), &self.memory)?,
        };
        cursor.columns = columns;
        cursor.is_failed = false;
        Ok(())
    }

    /// Restarts `statement_timeout` for the rows of a suspended portal: the time between Execute messages does not count.
    pub fn renew_deadline(&self, rows: &mut RowStream, options: &ExecuteOptions) {
        rows.deadline = Some(self.deadline(options));
    }

    /// Fetches up to `rows` rows from a cursor, for an Execute message.
    ///
    /// # Errors
    /// As FETCH. The caller must then call [`Session::fail`].
    pub async fn fetch_forward(
        &mut self,
        name: &str,
        rows: u64,
        options: &ExecuteOptions,
    ) -> Result<Outcome, SqlError> {
        let mut deadline = self.deadline(options);
        let fetch = Box::pin(self.fetch(name, Direction::Forward(rows), false));
        deadline.hold(&options.cancel, contained_async(0, fetch)).await
    }
}
