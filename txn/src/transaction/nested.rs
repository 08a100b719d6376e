//! Statements within a statement: those of the functions and triggers that it calls.
//!
//! ```text
//!   UPDATE ──w1──┬─────────────────┬──w3──▶      it reads what was there before w1, throughout
//!                └ nested ──w2─────┘             it reads w1; can be undone by itself
//! ```
//!
//! A nested statement has a line of its own between the writes that its reads see and those that they do not. All else is the outermost
//! statement's: its snapshot, what it has read, its locks. So that one is executed again as a whole, with all that it has called.
//!
//! REQUIRES: a statement does not read while another is nested in it.
//!
//! Source: PostgreSQL's command IDs and subtransactions.

use std::sync::Arc;

use super::{State, Transaction};
use crate::Error;

/// A statement within the one in hand. It ends when this is dropped, and what it has written stays.
#[derive(Debug)]
#[must_use = "it ends when it is dropped"]
pub struct NestedStatement {
    transaction: Arc<Transaction>,
    /// The number of the outermost statement.
    statement: u64,
    /// How many statements are around it.
    depth: usize,
}

impl Transaction {
    /// Starts a statement that sees all that was written so far.
    pub fn nest(self: &Arc<Self>) -> NestedStatement {
        let mut state = self.state.lock();
        let state = &mut *state;
        state.buffer.nest();
        state.enclosing_sequences.push(std::mem::replace(&mut state.statement_sequence, state.meta.sequence));
        NestedStatement {
            transaction: self.clone(),
            statement: state.statement,
            depth: state.enclosing_sequences.len(),
        }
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
        if state.statement != self.statement || state.enclosing_sequences.len() < self.depth {
            return Err(Error::Internal("a nested statement is undone after its end".to_owned()));
        }
        state.unnest(self.depth);
        state.buffer.undo_from(self.depth);
        if state.statement_spilled {
            let before = state.statement_sequence;
            state.ignore_above(before);
        }
        Ok(())
    }
}

impl Drop for NestedStatement {
    fn drop(&mut self) {
        let mut state = self.transaction.state.lock();
        if state.statement == self.statement {
            state.unnest(self.depth - 1);
        }
    }
}

impl State {
    /// Ends nested statements until so many are left.
    pub(super) fn unnest(&mut self, depth: usize) {
        self.buffer.unnest(depth);
        if let Some(sequence) = self.enclosing_sequences.get(depth) {
            self.statement_sequence = *sequence;
        }
        self.enclosing_sequences.truncate(depth);
    }
}
