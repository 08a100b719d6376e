//! Cursors: DECLARE, FETCH, MOVE, CLOSE.
//!
//! ```text
//!   DECLARE ─▶ streams, as a suspended portal does ─▶ complete: its rows are kept ─ COMMIT, WITH HOLD ─▶ the session's
//!                 └ a statement is about to change one of its tables; COMMIT ┘
//!   of its transaction until then: gone with that, and with a savepoint before it that is rolled back to
//! ```
//!
//! Invariants:
//! - A cursor gives the rows as they were when it was declared. A query that reads on would see what later statements of its transaction
//!   write, so it is read to its end before one of them may change a table that it reads.
//! - Nothing is begun anew beneath a cursor. DECLARE counts as a statement, after which the transaction is not; while its query
//!   reads on no statement is ([`txn::Transaction::read_on`]); and FETCH itself never is. At READ COMMITTED the query reads in a
//!   [fork](txn::Transaction::fork) instead.
//!
//! As in PostgreSQL, going back to a savepoint undoes neither FETCH nor CLOSE, and a cursor in which FETCH has failed can only be
//! closed. For queries that lock rows or call volatile routines, see [`super::row_limit`].
//!
//! Source: the PostgreSQL 15 manual on these statements.

mod fetcher;
mod mark;
mod portal;
mod routine;
mod rows;

use std::collections::BTreeMap;
use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::normalize;
use sql_context::Column;
use sql_context::activity::{Activity, OpenCursor};
use sql_context::memory::Hold;
use sql_error::stack::contained_async;
use sql_error::{RetryScope, SqlError, code};
use sql_execute::dml::foreign_key::changed_along;
use sql_execute::{CursorPosition, CursorTargets, KeptRows, RowStream, Running, executor};
use sql_parser::{CursorOptions, CursorStatement, Direction, Statement, StatementKind};
use sql_types::Datum;
use txn::CommitOutcome;

use super::plan::{CursorPlan, Planned};
use super::row_limit::RowLimit;
use super::{ExecuteOptions, Outcome, Prepared, RowsTag, Session, done};
pub(super) use mark::CursorMark;
use rows::CursorRows;

/// What a cursor takes, beside its text and its rows.
const CURSOR_BYTES: usize = 1 << 10;

/// So many cursors of a session may stream. Each has one of the node's threads for queries; further ones keep their rows instead.
const STREAMING_MAX: usize = 16;

/// The limit for cursors with side effects. They have a thread too, but must not compute their rows ahead.
const SUSPENDED_MAX: usize = 128;

/// Cursors by name.
pub(super) type Cursors = BTreeMap<String, Cursor>;

/// A session's counters for its cursors.
#[derive(Default)]
pub(super) struct CursorCounters {
    /// Rises with each [`CursorMark`].
    clock: u64,
    /// The number of generated names.
    unnamed: u64,
}

/// An open cursor.
pub(crate) struct Cursor {
    pub options: CursorOptions,
    /// Those that the client sees.
    columns: Arc<[Column]>,
    rows: CursorRows,
    /// It was created by a Bind message: see [`portal`].
    is_portal: bool,
    /// It cannot be run: a FETCH or a MOVE has failed or was cut short, or it is a portal whose rows the session does not have.
    is_failed: bool,
    /// The tables that its query reads, by ID.
    tables: Vec<u32>,
    /// The [`CursorCounters::clock`] when it was opened, and when it was last moved.
    opened_at: u64,
    used_at: u64,
    position: Arc<CursorPosition>,
    listing: Listing,
}

/// A cursor's row in `pg_cursors`, for as long as this lasts.
struct Listing {
    activity: Arc<Activity>,
    name: String,
    _hold: Hold,
}

impl Drop for Listing {
    fn drop(&mut self) {
        self.activity.state.lock().cursors.remove(&self.name);
    }
}

impl Session {
    /// What the rows of the cursor of this name consist of, if there is one.
    pub fn cursor_columns(&self, name: &str) -> Option<Arc<[Column]>> {
        self.cursor(name).map(|cursor| cursor.columns.clone())
    }

    /// Closes the cursor of this name. Whether there was one.
    pub fn close_cursor(&mut self, name: &str) -> bool {
        self.open.cursors.remove(name).or_else(|| self.held_cursors.remove(name)).is_some()
    }

    /// What the rows of a statement would consist of if it were executed now: those of FETCH and EXECUTE depend on what they name.
    pub fn columns_of(&self, prepared: &Prepared) -> Option<Arc<[Column]>> {
        match prepared.statement.executed_name() {
            Some(name) => self.prepared(&normalize(name)).ok()?.columns.clone(),
            None => self
                .fetched_by(prepared)
                .map(|cursor| cursor.columns.clone())
                .or_else(|| prepared.planned.load().columns.clone()),
        }
    }

    /// Whether a statement fetches from a BINARY cursor, which counts where the client has no way to ask for a format.
    pub fn fetches_binary(&self, prepared: &Prepared) -> bool {
        self.fetched_by(prepared).is_some_and(|cursor| cursor.options.is_binary)
    }

    fn fetched_by(&self, prepared: &Prepared) -> Option<&Cursor> {
        match &**prepared.statement.kind {
            StatementKind::Cursor(CursorStatement::Fetch { name, is_move: false, .. }) => self.cursor(&normalize(name)),
            _ => None,
        }
    }

    fn cursor(&self, name: &str) -> Option<&Cursor> {
        self.open.cursors.get(name).or_else(|| self.held_cursors.get(name))
    }

    /// Where all cursors stand.
    pub(super) fn cursor_positions(&self) -> Vec<Arc<CursorPosition>> {
        self.open.cursors.values().chain(self.held_cursors.values()).map(|cursor| cursor.position.clone()).collect()
    }

    /// Refuses a cursor that would be gone before anybody could fetch from it.
    pub(super) fn check_cursor_lasts(&self, cursor: CursorOptions, options: &ExecuteOptions) -> Result<(), SqlError> {
        if cursor.is_holdable || !options.end_of_implicit || options.is_in_implicit_block {
            Ok(())
        } else {
            self.require_block("DECLARE CURSOR")
        }
    }

    /// DECLARE or OPEN. With `may_suspend`, a query that calls volatile routines computes only the fetched rows.
    pub(super) async fn declare(
        &mut self,
        name: &str,
        may_suspend: bool,
        plan: &CursorPlan,
        planned: &Planned,
        statement: &Statement,
        params: &Arc<[Datum]>,
    ) -> Result<Outcome, SqlError> {
        let CursorPlan { options, query, columns, targets, .. } = plan;
        self.check_cursor_name(name)?;
        let mut running = Running { cursors: Vec::new(), ..self.running_plan(planned, params) };
        let paced = (may_suspend && self.has_room_to_suspend()).then(|| fetcher::paced(query, &running)).flatten();
        let query = paced.as_ref().unwrap_or(query);
        let streaming = self.open.cursors.values().filter(|cursor| cursor.rows.is_streaming()).count();
        let may_wait = may_suspend && streaming < STREAMING_MAX;
        // A query must not read on while its routine executes other statements.
        let streams = may_wait && !planned.is_eager && !self.calls.is_within() && Shortcut::StreamingCursors.is_taken();
        let limit = RowLimit::Resumable(0);
        let is_locking = planned.locks_rows() && !options.is_holdable;
        let only_skips = is_locking && !executor::reads_after_locking(query);
        let stream = if (may_suspend || is_locking) && planned.suspends_after(limit, query, streams).is_some() {
            if !only_skips && !self.has_room_to_suspend() {
                let message = format!("cannot have more than {SUSPENDED_MAX} unfinished cursors with side effects");
                return Err(SqlError::new(code::PROGRAM_LIMIT_EXCEEDED, message).hint("Close some cursors first."));
            }
            Ok(self.start_suspended(query, running, &planned.tables, planned.query_writes.is_some(), 0).await?)
        } else {
            planned.fork_for(limit, &mut running).await?;

            // From before its first read: the query goes on by itself, and cannot be retried after a conflict.
            let read_on = streams.then(|| running.transaction.read_on());
            let begun = Box::pin(async {
                let mut rows = executor::execute_for(query, &running, planned.demand(limit, query)).await?;
                if planned.calls_session {
                    rows.materialize(&running.memory).await?;
                }
                Ok(rows.holding((read_on, statement.hold.clone())))
            });
            match sql_routine::serve(self, running.routines.clone(), &planned.tables, begun).await {
                // What they have written is undone only if the statement fails.
                Err(error) if planned.calls_session => return Err(error),
                stream => stream,
            }
        };
        let streams = streams && stream.as_ref().is_ok_and(|rows| !rows.is_ready());
        let scrolls = options.scrolls.or(targets.are_locked.then_some(false));
        let mut rows = CursorRows::new(stream, scrolls, &self.memory);
        if options.is_holdable && !self.open.explicit {
            rows.complete().await?;
        } else if !streams {
            rows.read_ahead().await?;
        }
        let cursor = self.new_cursor(name, *options, columns.clone(), rows, targets.clone(), statement, params)?;
        self.open.cursors.insert(name.to_owned(), Cursor { tables: planned.tables.clone(), ..cursor });
        done("DECLARE CURSOR")
    }

    /// Whether another cursor may keep a thread until it is fetched from.
    pub(super) fn has_room_to_suspend(&self) -> bool {
        self.open.cursors.values().filter(|cursor| cursor.rows.needs_session()).count() < SUSPENDED_MAX
    }

    fn check_cursor_name(&self, name: &str) -> Result<(), SqlError> {
        match self.cursor(name) {
            Some(_) => Err(SqlError::new(code::DUPLICATE_CURSOR, format!("cursor \"{name}\" already exists"))),
            None => Ok(()),
        }
    }

    /// A cursor before its first row, listed in `pg_cursors`.
    fn new_cursor(
        &self,
        name: &str,
        options: CursorOptions,
        columns: Arc<[Column]>,
        rows: CursorRows,
        targets: CursorTargets,
        statement: &Statement,
        params: &[Datum],
    ) -> Result<Cursor, SqlError> {
        // A routine that its query has called may have taken the name.
        self.check_cursor_name(name)?;
        let hold =
            self.memory.hold(CURSOR_BYTES + 4 * name.len() + statement.text.len() + sql_types::row_bytes(params))?;
        let listed = OpenCursor {
            text: statement.text.clone(),
            is_holdable: options.is_holdable,
            is_binary: options.is_binary,
            is_scrollable: rows.scrolls(),
            created_micros: self.now_micros(),
        };
        self.activity.state.lock().cursors.insert(name.to_owned(), listed);

        let now = self.cursor_counters.clock;
        let position = CursorPosition::new(name, Some(targets), &self.memory);
        position.go_back_to(now);
        Ok(Cursor {
            options,
            columns,
            rows,
            is_failed: false,
            tables: Vec::new(),
            is_portal: false,
            opened_at: now,
            used_at: now,
            position,
            listing: Listing { activity: self.activity.clone(), name: name.to_owned(), _hold: hold },
        })
    }

    /// FETCH, MOVE, CLOSE.
    pub(super) async fn use_cursor(&mut self, statement: &CursorStatement) -> Result<Outcome, SqlError> {
        match statement {
            CursorStatement::Fetch { name, direction, is_move } => {
                let fetched = self.fetch(&normalize(name), *direction, *is_move).await;
                // A routine's caller can be retried if that opens the cursor again.
                fetched.map_err(|error| if self.calls.is_within() { error } else { error.retrying(RetryScope::None) })
            }
            CursorStatement::Close { name: Some(name) } if self.close_cursor(&normalize(name)) => done("CLOSE CURSOR"),
            CursorStatement::Close { name: Some(name) } => Err(SqlError::no_cursor(&normalize(name))),
            CursorStatement::Close { name: None } => {
                self.close_all_cursors();
                done("CLOSE CURSOR ALL")
            }
            CursorStatement::Declare { .. } => Err(SqlError::internal("DECLARE has no plan")),
        }
    }

    pub(super) fn close_all_cursors(&mut self) {
        self.open.cursors.clear();
        self.held_cursors.clear();
    }

    /// Whether fetching from a cursor may execute routines.
    pub fn is_cursor_suspended(&self, name: &str) -> bool {
        self.cursor(name).is_some_and(|cursor| cursor.rows.needs_session())
    }

    /// Computes the rows that a suspended cursor needs for a move.
    async fn resume_cursor(&mut self, name: &str, direction: Direction) -> Result<(), SqlError> {
        let Some(cursor) = self.open.cursors.get_mut(name).filter(|cursor| !cursor.is_failed) else { return Ok(()) };
        let Some((query, count)) = cursor.rows.take_suspended(direction) else { return Ok(()) };
        cursor.is_failed = true;

        let rows = Box::pin(self.resume_query(*query, count)).await?;
        let cursor = self.open.cursors.get_mut(name).ok_or_else(|| SqlError::no_cursor(name))?;
        cursor.rows.refill(rows);
        cursor.is_failed = false;
        Ok(())
    }

    async fn fetch(&mut self, name: &str, direction: Direction, is_move: bool) -> Result<Outcome, SqlError> {
        if let Some(cursor) = self.open.cursors.get_mut(name).or_else(|| self.held_cursors.get_mut(name)) {
            cursor.used_at = self.cursor_counters.clock;
        }
        self.resume_cursor(name, direction).await?;
        let cursor = self.open.cursors.get_mut(name).or_else(|| self.held_cursors.get_mut(name));
        let cursor = cursor.ok_or_else(|| SqlError::no_cursor(name))?;
        if std::mem::replace(&mut cursor.is_failed, true) {
            let message = format!("portal \"{name}\" cannot be run");
            return Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        let (columns, mut fetched) = (cursor.columns.clone(), KeptRows::new(&self.memory));
        let mut take = |row: &[Datum]| fetched.push(row[..columns.len()].to_vec());
        cursor.position.move_to(None);
        let count = cursor.rows.go(direction, if is_move { None } else { Some(&mut take) }).await?;
        cursor.position.move_to(cursor.rows.current().map(|row| &row[columns.len()..]));
        cursor.is_failed = false;
        if let Some(listed) = cursor.listing.activity.state.lock().cursors.get_mut(name) {
            listed.is_scrollable = cursor.rows.scrolls();
        }
        if is_move {
            return done(format!("MOVE {count}"));
        }
        Ok(Outcome::Rows { columns, rows: RowStream::kept(fetched), tag: RowsTag::Counted("FETCH") })
    }

    /// Before a statement runs, or runs again: keeps what it is going to write from the cursors of its transaction.
    pub(super) async fn shield_cursors(&mut self, planned: &Planned, statement: &Statement) -> Result<(), SqlError> {
        // EXECUTE comes here again, with the plan of what it executes.
        if !planned.may_change_rows(statement) || statement.executed_name().is_some() {
            return Ok(());
        }
        let Some(handle) = &self.open.handle else { return Ok(()) };
        // A definition does not say beforehand which tables it changes.
        let changed = changed_along(handle.catalog(), &planned.changed);
        let is_touched = |tables: &[u32]| changed.is_empty() || tables.iter().any(|table| changed.contains(table));
        self.read_cursors_ahead(is_touched).await
    }

    /// Has the cursors over such tables compute the rest of their rows.
    pub(super) async fn read_cursors_ahead(&mut self, is_meant: impl Fn(&[u32]) -> bool) -> Result<(), SqlError> {
        for cursor in self.open.cursors.values_mut() {
            if cursor.rows.is_streaming() && (cursor.is_portal || is_meant(&cursor.tables)) {
                let context =
                    format!("while cursor \"{}\" keeps the rows that it has yet to give", cursor.listing.name);
                cursor.rows.read_ahead().await.map_err(|error| error.retrying(RetryScope::None).context(context))?;
            }
        }
        Ok(())
    }

    /// Before COMMIT: the cursors that outlive the transaction compute their rows. If one fails, the transaction is rolled back.
    pub(super) async fn complete_holdable_cursors(&mut self, options: &ExecuteOptions) -> Result<(), SqlError> {
        let mut deadline = self.deadline(options);
        self.open.cursors.retain(|_, cursor| cursor.options.is_holdable && !cursor.is_failed);
        let names: Vec<String> = self.open.cursors.keys().cloned().collect();
        let complete = async {
            for name in names {
                self.resume_cursor(&name, Direction::Forward(u64::MAX)).await?;
            }
            for cursor in self.open.cursors.values_mut() {
                cursor.rows.complete().await?;
            }
            Ok(())
        };
        let completed = deadline.hold(&options.cancel, contained_async(0, Box::pin(complete))).await;
        if completed.is_err() {
            self.roll_back().await;
        }
        completed
    }

    /// Commits what is open, as [`Session::commit_open`] does. Its cursors WITH HOLD, which are complete, become the session's.
    /// After an error the advisory locks stay, for another attempt or for [`Session::fail`].
    pub(super) async fn commit(&mut self) -> Result<Option<CommitOutcome>, SqlError> {
        let mut cursors = std::mem::take(&mut self.open.cursors);
        cursors.retain(|_, cursor| cursor.options.is_holdable);
        let span = if self.open.handle.is_some() { traces::span!("commit") } else { traces::Span::none() };
        let committed = traces::Instrument::instrument(std::pin::pin!(self.commit_open()), span).await;
        self.audit.log_commit(committed.as_ref().err());
        let committed = committed?;
        super::tracking::transaction_ended(self, sql_stats::Counter::Commits);
        self.release_advisory_locks().await;
        for (name, cursor) in cursors {
            let position = CursorPosition::new(&name, None, &self.memory);
            self.held_cursors.insert(name, Cursor { position, ..cursor });
        }
        Ok(committed)
    }
}
