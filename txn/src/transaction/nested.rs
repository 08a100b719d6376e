//! Statements within a statement: those of the functions and triggers that it calls.
//!
//! ```text
//!   UPDATE at 10 ──w1──┬───────────────────────┬──w3──▶      reads at 10 throughout, and sees none of w1 to w3
//!                      └ nested at 12 ──w2─────┘             sees w1; can be undone by itself
//! ```
//!
//! A nested statement sees all earlier writes of its transaction. At READ COMMITTED it also has its own snapshot and read spans, so a
//! conflict retries only that statement. At the other levels the outermost statement is retried, with everything that it called.
//!
//! Invariant (`nested_snapshot_is_fresh`): at READ COMMITTED a nested statement sees every commit that was acknowledged before it
//! began, and its caller continues at its own snapshot. Otherwise:
//!
//! ```text
//!   f() is called at 10 ─▶ waits for a lock ─▶ the holder commits invoice 7 at 11 ─▶ f reads max = 6 at 10 ─▶ a second invoice 7
//! ```
//!
//! A query can also be suspended, and resumed within a later statement. It then sees the data as it was when the query began.
//!
//! REQUIRES: a statement does not read while it is suspended or another is nested in it.
//!
//! Source: PostgreSQL's command IDs, subtransactions and stack of active snapshots.

use std::sync::{Arc, Weak};

use clock::Timestamp;
use kv_types::api::Isolation;

use super::{State, Transaction};
use crate::Error;
use crate::buffer::WriteBuffer;
use crate::checks::{CheckKind, Checked};
use crate::mutation::{self, Mutant};
use crate::spans::SpanSet;

/// A statement within the one in hand. It ends when this is dropped, and what it has written stays.
#[derive(Debug)]
#[must_use = "it ends when it is dropped"]
pub struct NestedStatement {
    transaction: Arc<Transaction>,
    /// The number of the outermost statement.
    statement: u64,
    /// How many statements are around it.
    depth: usize,
    /// Tells it from later ones at that depth: a failed query may drop it late, on its own thread.
    serial: u64,
}

/// A statement whose rows are not all read yet, though others may come before them; see [`Transaction::read_on`].
#[derive(Debug)]
#[must_use = "it ends when it is dropped"]
pub struct ReadOn(Weak<Transaction>);

/// The data that a statement sees, saved while other statements run.
#[derive(Clone, Debug)]
pub struct StatementView {
    /// The newest write before the statement.
    sequence: u32,
    /// `None` if it shares its snapshot with those statements.
    snapshot: Option<Snapshot>,
    /// Of a query that was suspended: the writes that were buffered when it began.
    frozen_writes: Option<Arc<WriteBuffer>>,
    /// The serial number of the statement that is nested in it; 0 if it is suspended.
    nested: u64,
}

/// A READ COMMITTED snapshot, with the spans that were read at it.
#[derive(Clone, Debug)]
struct Snapshot {
    initial: Timestamp,
    read_timestamp: Timestamp,
    uncertainty_limit: Timestamp,
    reads: SpanSet,
    /// The memory limit of a set of spans.
    cap_bytes: usize,
}

impl Transaction {
    /// Starts a statement that sees all that was written so far, at its caller's snapshot.
    pub fn nest(self: &Arc<Self>) -> NestedStatement {
        self.enter(&mut self.state.lock(), None)
    }

    /// The same, but at READ COMMITTED the statement has a new snapshot.
    pub fn nest_with_snapshot(self: &Arc<Self>) -> NestedStatement {
        let mut state = self.state.lock();
        let callers = if mutation::is(Mutant::RoutineKeepsSnapshot) { None } else { self.save_snapshot(&mut state) };
        if callers.is_some() {
            let is_renewed = self.renew_snapshot(&mut state);
            assert!(is_renewed, "nested_snapshot_is_fresh: a nested statement kept its caller's snapshot");
        }
        self.enter(&mut state, callers)
    }

    /// Says that the statement in hand goes on reading while others are executed, until the answer is dropped. None is executed again
    /// meanwhile: what it has read cannot be told from what this one has, and must not be forgotten.
    pub fn read_on(&self) -> ReadOn {
        self.state.lock().reading_on += 1;
        ReadOn(self.this.clone())
    }

    /// Saves the view of the current statement, a query, for [`Transaction::resume`].
    pub fn suspend(&self) -> StatementView {
        let mut state = self.state.lock();
        state.has_suspended = true;
        let writes = state.frozen_writes.clone().unwrap_or_else(|| Arc::new(state.buffer.copy_for_reading()));
        StatementView {
            sequence: state.statement_sequence,
            snapshot: self.save_snapshot(&mut state),
            frozen_writes: Some(writes),
            nested: 0,
        }
    }

    /// Continues a suspended query. REQUIRES: no other query is reading, and the result is neither undone nor rewound.
    pub fn resume(self: &Arc<Self>, view: StatementView) -> NestedStatement {
        let mut state = self.state.lock();
        let callers = view.snapshot.as_ref().and_then(|_| self.save_snapshot(&mut state));
        let nested = self.enter(&mut state, callers);
        state.restore(view);
        nested
    }

    fn enter(self: &Arc<Self>, state: &mut State, snapshot: Option<Snapshot>) -> NestedStatement {
        // Concurrent statements would share the nested view. They are undone when they end.
        let _ = self.require_sequential();
        state.buffer.nest();
        let sequence = std::mem::replace(&mut state.statement_sequence, state.meta.sequence);
        state.nested_count += 1;
        let serial = state.nested_count;
        state.enclosing.push(StatementView {
            sequence,
            snapshot,
            frozen_writes: state.frozen_writes.take(),
            nested: serial,
        });
        NestedStatement { transaction: self.clone(), statement: state.statement, depth: state.enclosing.len(), serial }
    }

    /// Takes the current statement's snapshot and read spans, if each statement has its own.
    fn save_snapshot(&self, state: &mut State) -> Option<Snapshot> {
        (!self.historical && state.has_statement_snapshots()).then(|| Snapshot {
            initial: state.initial_snapshot,
            read_timestamp: state.meta.read_timestamp,
            uncertainty_limit: state.meta.uncertainty_limit,
            reads: std::mem::take(&mut state.statement_reads),
            cap_bytes: self.gateway.settings.read_span_bytes,
        })
    }
}

impl NestedStatement {
    /// Ends it, and undoes what it has written. What it has read stays read, and its locks stay.
    ///
    /// # Errors
    /// When nothing but a rewind or a rollback is left, or not even that.
    pub fn undo(self) -> Result<(), Error> {
        let mut state = self.transaction.state.lock();
        state.check_active()?;
        if state.statement != self.statement || state.enclosing.len() < self.depth {
            return Err(Error::Internal("a nested statement is undone after its end".to_owned()));
        }
        state.unnest(self.depth);
        state.buffer.undo_from(self.depth);
        state.drop_statement_assumptions();
        if state.spilled_through > state.statement_sequence {
            let before = state.statement_sequence;
            state.ignore_above(before);
        }
        Ok(())
    }

    /// Whether it has met [`Error::StatementRetry`] at its own snapshot, so that it can be retried without its caller.
    pub fn can_rewind(&self) -> bool {
        let state = self.transaction.state.lock();
        let has_own_snapshot = state.enclosing.get(self.depth - 1).is_some_and(|caller| caller.snapshot.is_some());
        has_own_snapshot && state.has_statement_snapshots() && state.must_rewind.is_some()
    }

    /// Undoes it so that it can be executed again. Its locks stay. REQUIRES: [`NestedStatement::can_rewind`].
    ///
    /// # Errors
    /// The error that ended the transaction.
    pub fn rewind(self) -> Result<(), Error> {
        let conflict = self.transaction.state.lock().must_rewind.take();
        if let Some(conflict) = conflict {
            *self.transaction.gateway.counts.lock().statement_retries.entry(conflict.reason.word()).or_default() += 1;
        }
        self.undo()
    }
}

impl Drop for NestedStatement {
    fn drop(&mut self) {
        let mut state = self.transaction.state.lock();
        let is_running = state.enclosing.get(self.depth - 1).is_some_and(|caller| caller.nested == self.serial);
        if state.statement == self.statement && is_running {
            state.unnest(self.depth - 1);
        }
    }
}

impl Drop for ReadOn {
    fn drop(&mut self) {
        let Some(transaction) = self.0.upgrade() else { return };
        let mut guard = transaction.state.lock();
        let state = &mut *guard;
        state.reading_on -= 1;

        // Its last reads were recorded for a later statement. A retry of that statement must not forget them.
        if state.shares_reads && state.meta.isolation() != Isolation::ReadCommitted {
            state.reads.take_from(&mut state.statement_reads, transaction.gateway.settings.read_span_bytes);
        }
    }
}

impl State {
    /// Ends nested statements until so many are left.
    pub(super) fn unnest(&mut self, depth: usize) {
        self.buffer.unnest(depth);
        while self.enclosing.len() > depth
            && let Some(caller) = self.enclosing.pop()
        {
            self.restore(caller);
        }
    }

    /// The buffered writes that a read consults.
    pub(super) fn visible_buffer(&self, before_statement: bool) -> &WriteBuffer {
        self.frozen_writes.as_deref().filter(|_| before_statement).unwrap_or(&self.buffer)
    }

    fn has_statement_snapshots(&self) -> bool {
        self.meta.isolation() == Isolation::ReadCommitted && self.reading_on == 0
    }

    fn restore(&mut self, view: StatementView) {
        self.statement_sequence = view.sequence;
        self.frozen_writes = view.frozen_writes;
        let Some(snapshot) = view.snapshot else { return };
        self.initial_snapshot = snapshot.initial;

        if self.has_statement_snapshots() {
            self.meta.read_timestamp = snapshot.read_timestamp;
            self.meta.uncertainty_limit = snapshot.uncertainty_limit;
            self.statement_reads = snapshot.reads;
            self.moves += 1;
            return;
        }

        // A cursor is still reading at the newer snapshot, so it cannot go back. The statement continues at the newer one, and
        // the commit verifies that its earlier reads are valid there too.
        for span in snapshot.reads.to_sorted() {
            self.checks.insert(
                span,
                Checked { at: snapshot.read_timestamp, sequence: 0 },
                CheckKind::Snapshot,
                snapshot.cap_bytes,
            );
        }
    }
}
