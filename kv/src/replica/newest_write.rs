//! The range's [bound on its versions' timestamps](NewestWrite), by which an incremental export skips it.
//!
//! ```text
//!   no bound ── first command ─▶ incomplete ── the leaseholder reads the range; second command ─▶ complete
//!   (before cluster version 6)        └ from here on, application raises it            (ranges of a new cluster start here)
//! ```
//!
//! The bound is part of the applied record, so it is written with the versions that it covers, and snapshots carry it.
//! Application takes the timestamps from the written keys, so no command can bypass it. Both sides of a split inherit it. A
//! merged range has the higher one, or none unless both sides have one.
//!
//! A range has no bound until a gated command gives it one. Until then, older binaries write the same applied record.
//!
//! Intents do not raise the bound, because they may commit at any later timestamp. A range that has any is always read. Earlier
//! releases have left wrong statistics, so a bound becomes complete only if the intent count is right.
//!
//! Invariant (`skipped_is_unchanged`): an export skips a range only if reading it would find no version to return and no intent in
//! the way.

use std::sync::Arc;

use bytes::Bytes;
use clock::Timestamp;

use super::Replica;
use super::state::RangeState;
use crate::api::{BatchRequest, KvError, NewestWrite, Request, RequestKind, Scan};
use crate::command::{Command, NewestWriteChange, Trigger};
use crate::concurrency::latches::whole;
use crate::consistency::Walk;
use crate::descriptor::RangeDescriptor;
use crate::engine::{EngineError, Reader};
use crate::keys;
use crate::mutation::{self, Mutant};
use crate::mvcc::KeySummary;
use crate::pace::now;
use crate::version::Feature;

/// Older nodes would neither raise the bound nor keep it in the applied record.
pub(crate) const NEWEST_WRITES: Feature = Feature::v6("a range's newest write timestamp");

/// Raises the bound to the versions that a command writes.
pub(super) fn raise(state: &mut RangeState, command: &Command) {
    let Some(bound) = state.newest_write.as_mut().filter(|_| !mutation::is(Mutant::NewestWriteNotRaised)) else {
        return;
    };

    let mut written = KeySummary::default();
    command.batch.ops.iter().filter(|op| op.value.is_some()).for_each(|op| written.add(&op.key));
    let ingested = command.ingested.as_ref().and_then(|ingested| ingested.version_timestamp());
    bound.timestamp = bound.timestamp.max(written.newest_version).max(ingested.unwrap_or_default());
}

/// Gives the range an incomplete bound, or completes the one that it has.
pub(super) fn apply_change(state: &mut RangeState, change: &NewestWriteChange) {
    match (&mut state.newest_write, change.found) {
        (None, _) => state.newest_write = Some(NewestWrite::default()),
        (Some(bound), Some(found)) => *bound = NewestWrite { timestamp: bound.timestamp.max(found), is_complete: true },
        (Some(_), None) => {}
    }
}

impl Replica {
    /// For an export: a timestamp above which the reader has no version in this range, if it has no intent either.
    pub(super) fn unchanged_since(
        &self,
        batch: &BatchRequest,
        reader: &dyn Reader,
    ) -> Result<Option<Timestamp>, EngineError> {
        if !matches!(&batch.requests[..], [Request { kind: Some(RequestKind::Scan(Scan { export: Some(_), .. })) }]) {
            return Ok(None);
        }

        // The state in memory may be older or newer than the reader's data.
        let Some((_, state)) = RangeState::load(reader, self.range_id)? else { return Ok(None) };
        let bound = state.newest_write.filter(|bound| bound.is_complete && state.stats.intent_count == 0);
        Ok(bound.map(|bound| bound.timestamp))
    }

    /// Completes the bound of a range from before cluster version 6 or from a recovery, by reading the range at the pace of
    /// consistency checks. Does nothing if the bound is complete, or the upgrade is not finalized.
    ///
    /// # Errors
    /// `NotLeaseholder`, also if the descriptor changes meanwhile; `Ambiguous`; `Invalid` if the range's intent count is wrong.
    pub(crate) async fn complete_newest_write(&self) -> Result<(), KvError> {
        let RangeState { descriptor, newest_write, .. } = self.state();
        if newest_write.is_some_and(|bound| bound.is_complete) || self.events.cluster_version() < NEWEST_WRITES.since {
            return Ok(());
        }

        // Application covers the writes after this command, and the reader below has those before it.
        let change = NewestWriteChange { expected_generation: descriptor.generation, found: None };
        self.propose_trigger(Trigger::NewestWrite(change)).await?;

        // Without the latches, the reader could see a large command's rows but not yet its statistics.
        let latches = self.concurrency.latch(whole()).await;
        self.lease_to_write(self.clock_now()?).await?;
        let (view, reader) = self.read_view()?;
        let counted_intents = self.stats().intent_count;
        drop(latches);

        let found = self.summarize(&view.descriptor, reader.into()).await?;
        if found.intent_count != counted_intents {
            tracing::warn!(
                range = self.range_id,
                counted_intents,
                found_intents = found.intent_count,
                "the range's intent count is wrong, so incremental backups will always read it"
            );
            return Err(KvError::invalid("the range's intent count is wrong"));
        }

        let change = NewestWriteChange { found: Some(found.newest_version), ..change };
        self.propose_trigger(Trigger::NewestWrite(change)).await
    }

    /// Reads all versions and intents of the range.
    async fn summarize(&self, range: &RangeDescriptor, reader: Arc<dyn Reader>) -> Result<KeySummary, KvError> {
        let mut walk = Walk::over(range, Bytes::from_static(keys::MIN), &[]);
        let mut summary = KeySummary::default();

        while walk.position().is_some() {
            if self.is_shut_down() {
                return Err(self.not_leaseholder(0));
            }

            let reader = reader.clone();
            let max_bytes = self.limits.step_bytes();
            let step = move || -> Result<(Walk, KeySummary, u64), EngineError> {
                let mut bytes = 0;
                walk.step(&*reader, (u64::MAX, max_bytes), |key, value| {
                    summary.add(key);
                    bytes += (key.len() + value.len()) as u64;
                })?;
                Ok((walk, summary, bytes))
            };

            let begun = now();
            let bytes;
            (walk, summary, bytes) = self.tasks.blocking(step).await.map_err(|error| self.engine_failed(&error))?;
            self.events.yield_after(begun.elapsed()).await;
            self.limits.read(bytes).await;
        }
        Ok(summary)
    }
}
