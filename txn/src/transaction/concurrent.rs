//! Runs several statements of one transaction at once, so that their round trips overlap.
//!
//! ```text
//!   begin ─┬─ statement 0 ─┬─▶ none uses a key that another writes ─▶ keep their writes
//!          ├─ statement 1 ─┤
//!          └─ statement 2 ─┴─▶ otherwise ─▶ undo all of them, and release their locks
//! ```
//!
//! They share one snapshot and one statement mark. Statements without a common written key cannot observe each other, so
//! their results are those of sequential execution.
//!
//! None of them waits for a lock. It would hold the locks of later statements meanwhile, and clients that lock their rows
//! in a fixed order could deadlock.

use std::sync::Arc;

use bytes::Bytes;
use kv_types::api::{ReleaseLocks, RequestKind};

use super::{StatementMark, StillHeld, Transaction};
use crate::Error;
use crate::footprints::Access;

tokio::task_local! {
    /// The position of the statement that is being polled.
    static POSITION: usize;
}

/// Statements that run at once. Dropping this keeps their writes.
#[derive(Debug)]
pub struct ConcurrentStatements {
    transaction: Arc<Transaction>,
    mark: StatementMark,
    /// The layer of the transaction's locks that they add to.
    lock_layer: usize,
}

impl Transaction {
    /// Starts concurrent statements; `None` while an earlier statement is still reading.
    pub fn concurrent_statements(self: &Arc<Self>) -> Option<ConcurrentStatements> {
        if self.historical || self.state.lock().reading_on > 0 {
            return None;
        }

        let mark = self.statement();
        *self.footprints.lock() = Some(Box::default());
        let lock_layer = self.state.lock().locks.set_savepoint();
        Some(ConcurrentStatements { transaction: self.clone(), mark, lock_layer })
    }

    /// Guards work that cannot be undone, or whose order matters.
    ///
    /// # Errors
    /// Among [`ConcurrentStatements`], whose caller then undoes them. No client sees the error.
    pub fn require_sequential(&self) -> Result<(), Error> {
        let mut footprints = self.footprints.lock();
        let Some(footprints) = footprints.as_mut() else { return Ok(()) };
        footprints.reject(ConcurrentStatements::current_position());
        Err(Error::Internal("the statement cannot run concurrently with others".into()))
    }

    pub(super) fn is_concurrent(&self) -> bool {
        self.footprints.lock().is_some()
    }

    /// Records an access of a concurrent statement. One from another task cannot be attributed, and is refused.
    pub(super) fn track(&self, key: &Bytes, access: Access<'_>) -> Result<(), Error> {
        let is_tracked = self.footprints.lock().as_mut().is_none_or(|footprints| {
            POSITION.try_with(|position| footprints.record(*position, key, access)).unwrap_or(false)
        });
        if is_tracked { Ok(()) } else { self.require_sequential() }
    }
}

impl ConcurrentStatements {
    /// Attributes the reads and writes of `work` to the statement at a position, from 0.
    pub fn statement<F: Future>(position: usize, work: F) -> impl Future<Output = F::Output> {
        POSITION.scope(position, work)
    }

    /// The position of the statement that is being polled; 0 if it runs alone.
    pub fn current_position() -> usize {
        POSITION.try_with(|position| *position).unwrap_or(0)
    }

    /// The position of the first statement that must run after those before it. If there is one, all must be undone.
    pub fn first_dependent(&self) -> Option<usize> {
        self.transaction.footprints.lock().as_ref()?.first_dependent()
    }

    /// Undoes all of them. Returns their locks, for [`Transaction::release_held`].
    ///
    /// # Errors
    /// As [`Transaction::rewind`].
    pub fn undo(self) -> Result<StillHeld, Error> {
        self.transaction.rewind(self.mark)?;

        let mut state = self.transaction.state.lock();
        let locked = state.locks.roll_back_to(self.lock_layer, self.transaction.gateway.settings.intent_span_bytes);
        locked.iter().for_each(|span| state.granted.forget_span(span));

        let release = |span| RequestKind::ReleaseLocks(ReleaseLocks::new(state.meta.id, span)).into();
        Ok(StillHeld(locked.into_iter().map(release).collect()))
    }
}

impl Drop for ConcurrentStatements {
    fn drop(&mut self) {
        *self.transaction.footprints.lock() = None;
        if !self.transaction.is_finished() {
            let cap_bytes = self.transaction.gateway.settings.intent_span_bytes;
            self.transaction.state.lock().locks.release(self.lock_layer, cap_bytes);
        }
    }
}
