//! Clearing a span that nobody uses any more.
//!
//! ```text
//!   threshold raised ─▶ all that the range holds lies in the span? ─ yes ─▶ one small command; each store drops tables of its engine
//!                                                                   └ no ──▶ read, and deleted key by key through the log
//! ```
//!
//! Such a command does not apply in one batch. Half of it may be found after a crash, or be sent in a snapshot, under the position
//! before it; but it is committed, and is applied there again before anything else is, or is served.

use std::sync::Arc;

use bytes::Bytes;
use clock::Timestamp;

use super::{RangeView, Replica};
use crate::api::{ClearSpan, KvError};
use crate::command::{Command, Trigger};
use crate::concurrency::latches::{LatchAccess, LatchSpan};
use crate::engine::EngineError;
use crate::{keys, mvcc};

/// A smaller range has no table to itself.
const DROPPED_BYTES_MIN: i64 = 1 << 20;

impl Replica {
    /// Raises the threshold, and clears the span if it is all that the range holds, and has no intent to be waited for. Answers whether it did.
    pub(super) async fn clear_at_once(&self, clear: &ClearSpan) -> Result<bool, KvError> {
        if clear.unused_since > self.clock_now()? {
            return Err(KvError::invalid("the threshold lies in the future"));
        }
        self.lease_for(self.clock_now()?).await?;
        let is_all = self.holds_only(clear)?;
        self.raise_threshold(clear.unused_since).await?;
        if !is_all || self.stats().total_bytes() < DROPPED_BYTES_MIN || self.may_have_intents(clear).await? {
            return Ok(false);
        }
        let everything = LatchSpan::span(Bytes::new(), Bytes::new(), LatchAccess::Write(Timestamp::MIN));
        let latches = self.concurrency.latch(vec![everything]).await;
        let held = self.lease_to_write(self.clock_now()?).await?;
        // One that has come since the walk was counted.
        if self.stats().intent_count != 0 || !self.holds_only(clear)? {
            return Ok(false);
        }
        let command = Command { trigger: Some(Trigger::Clear(clear.span.clone())), ..Command::default() };
        self.applied(self.propose(command, held, latches, Vec::new()).await?).map(|()| true)
    }

    /// Looks, on a thread that may block: earlier releases have left some ranges with wrong statistics. A range too large to be
    /// walked within a request is cleared key by key, where what is done stays done.
    async fn may_have_intents(&self, clear: &ClearSpan) -> Result<bool, KvError> {
        let ((_, reader), (start, end)) = (self.read_view()?, keys::bounds(&clear.span));
        let walk = self.tasks.blocking(move || mvcc::first_intents(&*reader, &start, &end));
        let Ok(found) = tokio::time::timeout(self.settings.request_timeout() / 2, walk).await else { return Ok(true) };
        Ok(!found.map_err(|error| self.engine_failed(&error))?.is_empty())
    }

    fn holds_only(&self, clear: &ClearSpan) -> Result<bool, KvError> {
        let ((view, reader), (start, end)) = (self.read_view()?, keys::bounds(&clear.span));
        let range = &view.descriptor;
        if !crate::evaluate::is_span_within(&clear.span, range) {
            return Err(self.mismatch());
        }
        let is_empty = |start: &[u8], end: &[u8]| {
            let (from, to) = mvcc::key::span(start, end);
            reader.cursor(&from, &to, false).advance().map(|any| !any).map_err(|error| self.engine_failed(&error))
        };
        Ok(is_empty(&range.start, &start)? && is_empty(&end, &range.end)?)
    }

    /// Applies such a command. REQUIRES: all entries before it are in the engine.
    pub(super) async fn apply_clear(&self, span: &crate::api::Span) -> Result<(), EngineError> {
        let (start, end) = keys::bounds(span);
        let (from, to) = mvcc::key::span(&start, &end);
        self.events.clear(&*self.engine, from.into(), to.into()).await?;
        let mut view = self.view.write();
        *view = Arc::new(RangeView { rewrites: view.rewrites + 1, ..(**view).clone() });
        Ok(())
    }
}
