//! The rows of a cursor, and its place among them.
//!
//! ```text
//!   0 │ 1 … forgotten │ … kept, counted … │ … still to be computed … │ behind the last
//!                            ▲ position
//! ```
//!
//! A cursor that scrolls forgets nothing; one that does not keeps the row at hand and those ahead of it. One that says neither
//! scrolls while that is cheap, as in PostgreSQL. There cheap is a matter of the plan, here of how much it would have to keep.

use std::collections::VecDeque;

use parking_lot::Mutex;
use sql_context::Row;
use sql_context::memory::{ClientMemory, Hold};
use sql_error::{SqlError, code};
use sql_execute::executor::is_row_error;
use sql_execute::{RowStream, SuspendedQuery};
use sql_parser::Direction;
use sql_types::{Datum, row_bytes};

/// A cursor that says neither SCROLL nor NO SCROLL keeps no more than this of the rows that it has passed.
const CHEAP_SCROLL_BYTES: usize = 1 << 20;

/// Is given each row that is fetched.
pub(super) type Take<'a> = &'a mut (dyn FnMut(&[Datum]) -> Result<(), SqlError> + Send);

/// What follows the rows that are kept.
enum Rest {
    /// Nobody locks it: it lets a session be shared between threads.
    Coming(Mutex<RowStream>),
    Nothing,
    /// What whoever gets there is told.
    Error(SqlError),
}

/// The rows of a cursor.
pub(super) struct CursorRows {
    forgotten: u64,
    kept: VecDeque<Row>,
    hold: Hold,
    rest: Rest,
    /// The number of the row at hand, from 1; 0 before the first, one more than there are behind the last.
    position: u64,
    /// None while it scrolls because that is cheap.
    scrolls: Option<bool>,
}

impl CursorRows {
    /// Before the first row of a query, which may have failed to start.
    pub fn new(rows: Result<RowStream, SqlError>, scrolls: Option<bool>, memory: &ClientMemory) -> Self {
        let rest = rows.map_or_else(Rest::Error, |rows| Rest::Coming(Mutex::new(rows)));
        CursorRows { forgotten: 0, kept: VecDeque::new(), hold: memory.nothing(), rest, position: 0, scrolls }
    }

    /// A forward-only cursor at `position`. `kept` starts with the row at that position, if there is one, and `rest` follows it.
    pub fn resume(
        position: u64,
        kept: VecDeque<Row>,
        rest: RowStream,
        memory: &ClientMemory,
    ) -> Result<Self, SqlError> {
        let hold = memory.hold(kept.iter().map(|row| row_bytes(row)).sum())?;
        let rest = Rest::Coming(Mutex::new(rest));
        Ok(CursorRows { forgotten: position.saturating_sub(1), kept, hold, rest, position, scrolls: Some(false) })
    }

    /// Whether it can go back.
    pub fn scrolls(&self) -> bool {
        self.scrolls != Some(false)
    }

    /// Whether its query may still read.
    pub fn is_streaming(&self) -> bool {
        matches!(self.rest, Rest::Coming(_)) && (self.needs_session() || !self.is_suspended())
    }

    /// Whether its session has to compute its further rows.
    pub fn needs_session(&self) -> bool {
        matches!(&self.rest, Rest::Coming(rows) if rows.lock().suspended.as_ref().is_some_and(|query| query.view.is_some()))
    }

    fn is_suspended(&self) -> bool {
        matches!(&self.rest, Rest::Coming(rows) if rows.lock().suspended.is_some())
    }

    /// Takes its suspended query if a move needs more rows, with their number. [`CursorRows::refill`] has to follow.
    pub fn take_suspended(&mut self, direction: Direction) -> Option<(Box<SuspendedQuery>, usize)> {
        let last = match direction {
            Direction::Forward(rows) => self.position.saturating_add(rows),
            Direction::Backward(_) => 0,
            Direction::Absolute(number) => u64::try_from(number).unwrap_or(u64::MAX),
            Direction::Relative(rows) => self.position.saturating_add_signed(rows),
        };
        let missing = usize::try_from(last.saturating_sub(self.known())).unwrap_or(usize::MAX);
        let Rest::Coming(rows) = &mut self.rest else { return None };
        Some((rows.get_mut().suspended.take_if(|_| missing > 0)?, missing))
    }

    /// Continues with the rows that its resumed query has given.
    pub fn refill(&mut self, rows: RowStream) {
        self.rest = Rest::Coming(Mutex::new(rows));
    }

    /// The row at hand.
    pub fn current(&self) -> Option<&Row> {
        self.kept.get(usize::try_from(self.position.checked_sub(self.forgotten + 1)?).ok()?)
    }

    /// Computes all rows that are left. It may be dropped half-way, and called again.
    ///
    /// # Errors
    /// What that meets, now or earlier; 53200.
    pub async fn complete(&mut self) -> Result<(), SqlError> {
        while self.compute_more().await? {}
        Ok(())
    }

    /// The same, but an error in the values of a row waits for whoever fetches that far.
    pub async fn read_ahead(&mut self) -> Result<(), SqlError> {
        match self.complete().await {
            Err(error) if is_row_error(&error) => Ok(()),
            done => done,
        }
    }

    /// Moves, and hands over the rows that FETCH returns, if anybody takes them. Returns how many these are.
    ///
    /// # Errors
    /// 55000 when it cannot go back; as [`CursorRows::complete`].
    pub async fn go(&mut self, direction: Direction, take: Option<Take<'_>>) -> Result<u64, SqlError> {
        let count = match direction {
            Direction::Forward(rows) => self.forward(rows, take).await?,
            // PostgreSQL starts anew then, which at the start is no step back.
            Direction::Backward(u64::MAX) if take.is_none() && self.position == 0 => 0,
            Direction::Backward(rows) => self.backward(rows, take)?,
            Direction::Absolute(0) if self.position == 0 => 0,
            Direction::Relative(0) if take.is_none() || self.current().is_none() => u64::from(self.current().is_some()),
            Direction::Absolute(from_end @ ..0) => {
                self.check_scrolls()?;
                self.complete().await?;
                self.go_to((self.known() + 1).saturating_add_signed(from_end), take).await?
            }
            Direction::Absolute(number) => self.go_to(number.unsigned_abs(), take).await?,
            Direction::Relative(rows) => self.go_to(self.position.saturating_add_signed(rows), take).await?,
        };
        self.forget_passed()?;
        Ok(count)
    }

    /// How many rows were computed.
    fn known(&self) -> u64 {
        self.forgotten + self.kept.len() as u64
    }

    async fn go_to(&mut self, number: u64, take: Option<Take<'_>>) -> Result<u64, SqlError> {
        if number > self.position {
            self.forward(number - self.position, None).await?;
        } else {
            self.check_scrolls()?;
            self.position = number;
        }
        let Some(row) = self.current() else { return Ok(0) };
        take.map_or(Ok(()), |take| take(row)).map(|()| 1)
    }

    async fn forward(&mut self, rows: u64, mut take: Option<Take<'_>>) -> Result<u64, SqlError> {
        for count in 0..rows {
            if self.position >= self.known() {
                if self.is_streaming() && self.hold.bytes() > CHEAP_SCROLL_BYTES {
                    self.scrolls.get_or_insert(false);
                }
                self.forget_passed()?;
                if !self.compute_more().await? {
                    self.position = self.known() + 1;
                    return Ok(count);
                }
            }
            self.position += 1;
            if let (Some(take), Some(row)) = (&mut take, self.current()) {
                take(row)?;
            }
            tokio::task::coop::consume_budget().await;
        }
        Ok(rows)
    }

    fn backward(&mut self, rows: u64, mut take: Option<Take<'_>>) -> Result<u64, SqlError> {
        self.check_scrolls()?;
        for count in 0..rows {
            self.position = self.position.saturating_sub(1);
            let Some(row) = self.current() else { return Ok(count) };
            take.as_mut().map_or(Ok(()), |take| take(row))?;
        }
        Ok(rows)
    }

    fn check_scrolls(&self) -> Result<(), SqlError> {
        if self.scrolls() {
            return Ok(());
        }
        Err(SqlError::new(code::OBJECT_NOT_IN_PREREQUISITE_STATE, "cursor can only scan forward")
            .hint("Declare it with SCROLL option to enable backward scan."))
    }

    /// Keeps the next batch; whether there was one.
    async fn compute_more(&mut self) -> Result<bool, SqlError> {
        let batch = match &mut self.rest {
            Rest::Coming(rows) => rows.get_mut().next().await,
            Rest::Nothing => return Ok(false),
            Rest::Error(error) => return Err(error.clone()),
        };
        let kept = batch.and_then(|batch| {
            let Some(rows) = batch else { return Ok(false) };
            self.hold.grow(rows.iter().map(|row| row_bytes(row)).sum())?;
            self.kept.extend(rows);
            Ok(true)
        });
        match &kept {
            Ok(true) => {}
            Ok(false) if self.is_suspended() => {}
            Ok(false) => self.rest = Rest::Nothing,
            Err(error) => self.rest = Rest::Error(error.clone()),
        }
        kept
    }

    /// Lets go of the rows before the one at hand, unless it may come back to them.
    fn forget_passed(&mut self) -> Result<(), SqlError> {
        if self.scrolls() {
            return Ok(());
        }
        let mut bytes = self.hold.bytes();
        while self.forgotten + 1 < self.position
            && let Some(row) = self.kept.pop_front()
        {
            bytes -= row_bytes(&row);
            self.forgotten += 1;
        }
        self.hold.resize(bytes)
    }
}
