//! Savepoints: places in a transaction that its writes can be taken back to.
//!
//! ```text
//!   sequence   1   2   3   4   5   6      writes, in the buffer or as intents
//!                  ▲ savepoint    │
//!                  └──────────────┘       rolled back to: the buffer restored, 3 to 5 ignored wherever they are intents
//! ```
//!
//! Readers of the transaction, and whoever resolves what it left, skip the ignored numbers, which every request and the record
//! carry. So a write that arrives late cannot come back. Intents in which nothing else is left are removed, as are locks, so that
//! others need not wait for them; that is a courtesy, which nothing relies on.
//!
//! Names, and which of them shadows which, are the caller's business. Source: CockroachDB's `ignored_seqnums`.

use clock::Timestamp;
use kv_types::api::{ReleaseLocks, Request, RequestKind, ResolveIntents, SequenceSpan, Span, TxnStatus};
use shortcuts::Shortcut;

use super::{State, Transaction};
use crate::Error;
use crate::spans::point;

/// Locks released in one batch.
const RELEASED_A_BATCH: usize = 1_000;

/// A position among a transaction's locks; see [`Transaction::mark_locks`].
#[derive(Clone, Copy, Debug)]
pub struct LockMark {
    sequence: u32,
    number: u32,
}

/// A place to go back to; see [`Transaction::savepoint`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Savepoint {
    /// Its place among the savepoints that stand, from 0.
    depth: usize,
    /// The newest write before it.
    sequence: u32,
    /// Its position among all savepoints that were ever set, from 1.
    number: u32,
}

/// What a transaction holds, though it has gone back to before it came to hold it.
#[derive(Clone, Debug)]
#[must_use = "others wait for it"]
pub struct StillHeld(pub(super) Vec<Request>);

impl Transaction {
    /// Sets a savepoint, above those that stand.
    ///
    /// # Errors
    /// When nothing but a rewind or a rollback is left, or not even that.
    pub fn savepoint(&self) -> Result<Savepoint, Error> {
        let cap_bytes = self.gateway.settings.read_span_bytes;
        let mut state = self.state.lock();
        state.check_active()?;
        let depth = state.buffer.set_savepoint();
        state.locks.set_savepoint();
        state.replicated_locks.set_savepoint();
        state.intents.set_savepoint();
        state.begin_statement(cap_bytes);
        let number = state.granted.set_savepoint();
        Ok(Savepoint { depth, sequence: state.meta.sequence, number })
    }

    /// Undoes what was written since the savepoint. It stays; those above it are gone. What was read stays read. What was locked,
    /// and not before, be it by an intent, is held until [`Transaction::release_held`], or the end of the transaction.
    ///
    /// # Errors
    /// The error that ended the transaction, when it cannot go on: a conflict is not undone by going back over its effects.
    ///
    /// # Panics
    /// When the savepoint is gone.
    pub fn roll_back_to(&self, savepoint: Savepoint) -> Result<StillHeld, Error> {
        self.go_back_to(savepoint).map(StillHeld)
    }

    /// Releases what going back to a savepoint has left, if the ranges answer. It may be dropped before it is through: what it has
    /// not released by then stays until the end of the transaction.
    pub async fn release_held(&self, StillHeld(held): StillHeld) {
        // What a span holds may be too much for one command. The range cuts it into pieces then, if it stands alone.
        let alone = |request: &Request| matches!(&request.kind, Some(RequestKind::ResolveIntents(resolve)) if !resolve.span.end.is_empty());
        let (spans, points): (Vec<Request>, Vec<Request>) = held.into_iter().partition(alone);
        let batch_size = Shortcut::ResolutionBatches.part_size(RELEASED_A_BATCH, points.len());
        for batch in points.chunks(batch_size).chain(spans.chunks(1)) {
            if let Err(error) = self.send(self.gateway.header(None), batch.to_vec()).await {
                // Reads under them are refreshed like any others: that they stay costs others time, and nothing else.
                tracing::debug!(%error, "locks stay until the end of their transaction");
                break;
            }
        }
    }

    /// Goes back, and answers how what is held since is released.
    fn go_back_to(&self, savepoint: Savepoint) -> Result<Vec<Request>, Error> {
        let cap_bytes = self.gateway.settings.read_span_bytes;
        let mut state = self.state.lock();
        let state = &mut *state;
        if state.phase == super::Phase::Active && matches!(state.failure, Some(Error::Deadlock(_))) {
            // The victim has only stopped waiting, as after a lock timeout. Nobody has aborted it.
            state.failure = None;
        }
        if let Some(conflict) = state.must_rewind.take() {
            // The client has seen rows that do not hold at the snapshot the transaction has moved to.
            state.failure.get_or_insert(Error::Retry(conflict));
        }
        state.check_active()?;
        state.buffer.roll_back_to(savepoint.depth);
        state.assumptions.drop_above(savepoint.sequence);
        state.drop_checks_above(savepoint.sequence);
        // Every request carries the ignored numbers, so those that never left the gateway are not listed.
        if state.spilled_through > savepoint.sequence || !state.replicated_locks.is_empty() {
            state.ignore_above(savepoint.sequence);
        }
        state.begin_statement(cap_bytes);
        let cap_bytes = self.gateway.settings.intent_span_bytes;
        // A spill forgets the locks that its keys had at the savepoint.
        let can_weaken = state.has_claims() && state.spilled_through <= savepoint.sequence;
        let requested = if can_weaken { state.locks.since(savepoint.depth) } else { Vec::new() };
        let locked = state.locks.roll_back_to(savepoint.depth, cap_bytes);
        let mut written = state.intents.roll_back_to(savepoint.depth, cap_bytes);
        // A key that was also locked before goes back to its former strength.
        written.extend(state.replicated_locks.since(savepoint.depth));
        state.replicated_locks.roll_back_to(savepoint.depth, cap_bytes);
        locked.iter().for_each(|span| state.granted.forget_span(span));

        let mut weakened = Vec::<Request>::new();
        for span in &requested {
            for (key, kept) in state.granted.roll_back(span, savepoint.number) {
                let release = ReleaseLocks { txn: state.meta.id, span: point(key), kept: kept as i32 };
                weakened.push(RequestKind::ReleaseLocks(release).into());
            }
        }

        state.all_written &= written.is_empty();
        let meta = &state.meta;
        let release = |span: Span| RequestKind::ReleaseLocks(ReleaseLocks::new(meta.id, span)).into();
        let clear = |span: Span| state.going_back(span);
        Ok(locked.into_iter().map(release).chain(weakened).chain(written.into_iter().map(clear)).collect())
    }

    /// Marks the start of a block that may be undone within a statement. `None` if its locks must stay: they protect
    /// serializable reads, or the postponed checks of earlier writes may take some of them.
    pub fn mark_locks(&self) -> Option<LockMark> {
        let mut state = self.state.lock();
        if state.is_serializable() || !state.assumptions.open.is_empty() {
            return None;
        }
        Some(LockMark { sequence: state.meta.sequence, number: state.granted.set_savepoint() })
    }

    /// Takes the unreplicated locks back to a mark. REQUIRES: the writes since then are undone.
    pub fn undo_locks(&self, mark: LockMark) -> StillHeld {
        let mut state = self.state.lock();
        let mut releases = Vec::<Request>::new();

        // A spill forgets the locks that its keys had at the mark.
        if !state.has_claims() || state.spilled_through > mark.sequence {
            return StillHeld(releases);
        }
        for key in state.granted.take_recent(mark.number) {
            if state.buffer.contains(&key) {
                continue;
            }
            state.cache.forget(&key);
            let weakened = state.granted.roll_back(&point(key), mark.number);
            for (key, kept) in weakened {
                let release = ReleaseLocks { txn: state.meta.id, span: point(key), kept: kept as i32 };
                releases.push(RequestKind::ReleaseLocks(release).into());
            }
        }
        StillHeld(releases)
    }

    /// Forgets the savepoint and those above it; what was written since stays.
    ///
    /// # Errors
    /// As [`Transaction::savepoint`].
    ///
    /// # Panics
    /// When the savepoint is gone.
    pub fn release(&self, savepoint: Savepoint) -> Result<(), Error> {
        let mut state = self.state.lock();
        state.check_active()?;
        state.buffer.release(savepoint.depth);
        let cap_bytes = self.gateway.settings.intent_span_bytes;
        state.locks.release(savepoint.depth, cap_bytes);
        state.replicated_locks.release(savepoint.depth, cap_bytes);
        state.intents.release(savepoint.depth, cap_bytes);
        state.begin_statement(self.gateway.settings.read_span_bytes);
        Ok(())
    }
}

impl State {
    /// What removes the replicated locks in a span that do not count, and the intents in which nothing else is left.
    pub(super) fn going_back(&self, span: Span) -> Request {
        let ignored = self.meta.ignored.clone();
        let (txn, epoch, status) = (self.meta.id, self.meta.epoch, TxnStatus::Pending as i32);
        RequestKind::ResolveIntents(ResolveIntents { span, txn, epoch, status, timestamp: Timestamp::MIN, ignored })
            .into()
    }

    /// Writes above a sequence number, so far, do not count.
    pub(super) fn ignore_above(&mut self, above: u32) {
        self.cache.clear();
        let through = self.meta.sequence;
        let ignored = &mut self.meta.ignored;
        ignored.retain(|span| span.above < above);
        match ignored.last_mut() {
            Some(last) if last.through >= above => last.through = through,
            _ if above < through => ignored.push(SequenceSpan { above, through }),
            _ => {}
        }
    }
}
