//! Repairs the log entries and the ranges that earlier releases have left.
//!
//! [`make_storable`] can be deleted only once no log can hold an unapplied entry of release 0.1 or 0.2.
//! [`Replica::complete_newest_write`] serves the ranges of release 0.3 and earlier, and can be deleted only once
//! every range must have a complete bound.

use std::sync::Arc;

use bytes::Bytes;

use super::Replica;
use super::newest_write::NEWEST_WRITES;
use super::state::RangeState;
use crate::api::KvError;
use crate::command::{Command, NewestWriteChange, Trigger};
use crate::concurrency::latches::whole;
use crate::consistency::Walk;
use crate::descriptor::RangeDescriptor;
use crate::engine::{EngineError, Reader};
use crate::keys;
use crate::limits::ENGINE_KEY_BYTES_MAX;
use crate::mvcc::KeySummary;
use crate::pace::now;

/// Repairs a command with keys that the engine cannot take, and returns whether it had any. Earlier releases proposed
/// such commands and crashed on them, so no replica has ever stored their effects, and all repair them alike.
///
/// A transaction record moves to the shorter key where [`keys::txn_record`] looks for it. Other such writes are skipped.
pub(super) fn make_storable(range_id: u64, command: &mut Command) -> bool {
    let (mut moved, mut skipped) = (0_usize, 0_usize);
    command.batch.ops.retain_mut(|op| {
        if op.key.len() <= ENGINE_KEY_BYTES_MAX {
            return true;
        }
        let Some((anchor, txn)) = keys::decode_txn_record(&op.key) else {
            skipped += 1;
            return false;
        };
        op.key = keys::txn_record(&anchor, txn);
        moved += 1;
        true
    });
    if let Some(ingested) = &mut command.ingested {
        skipped += ingested.remove_oversized_keys();
    }

    if skipped > 0 {
        tracing::error!(
            range = range_id,
            skipped,
            "skipped writes of an earlier release whose keys are too long to store: run CHECK TABLE on this range's tables"
        );
    }
    moved + skipped > 0
}

impl Replica {
    /// Completes the bound of a range from before cluster version 6, by reading the range at the pace of consistency checks. Does
    /// nothing if the bound is complete, or the upgrade is not finalized.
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
