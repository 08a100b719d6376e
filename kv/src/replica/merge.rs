//! The left side of a merge: the one place where it is decided whether a frozen range is merged.
//!
//! ```text
//!   right   frozen for (left, g) ── every node is ready ── DecideMerge ─┬─ merged: gone
//!                                                                       └─ not merged: thawed
//!   left    generation g ─┬─ Merge ─────────▶ wider, a record of the merge, a generation above both
//!                         └─ anything else ─▶ g + 1, and no record: that freeze can never merge
//! ```
//!
//! No data moves: the left replica of each node takes over what lies beside it. Hence these invariants, with what happens without:
//!
//! - `frozen_is_still`: a frozen range serves nothing, and applies nothing but its thaw. A write that some replicas had applied at the
//!   merge and others had not would make them differ.
//! - `merge_caught_up`: a merge applies only beside a replica that is durably frozen for it. One that lagged would lack rows for good.
//! - `merge_is_final`: a range thaws only once its freeze cannot merge. A timeout proves nothing: the merge may still apply, and two
//!   ranges would serve the same keys. The answer follows from a record, since the bounds do not tell a merge that failed from one that
//!   was split again.
//! - `read_protected`: what the right range served lies below the clocks of its nodes once they are frozen. Each has answered since,
//!   and clocks ride on all messages; so the left leaseholder lets nothing be written below its own.
//!   Timestamps ahead of those clocks lie below the right lease's future limit (`handover_covers_promises`).
//!
//! Sources: CockroachDB's technical note on range merges; TiKV's PrepareMerge and CommitMerge.

use super::Replica;
use crate::api::{DecideMerge, FrozenRange, KvError};
use crate::command::{Command, Trigger};
use crate::concurrency::latches::whole;
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::mutation::{self, Mutant};

/// Whether a range serves nothing, and applies nothing but its thaw.
pub(super) fn is_frozen(range: &RangeDescriptor) -> bool {
    range.freeze.is_some() && !mutation::is(Mutant::FrozenServes)
}

/// Whether a range may take in a frozen one.
pub(super) fn may_merge(left: &RangeDescriptor, right: &RangeDescriptor) -> bool {
    let is_named = right.freeze.as_ref().is_some_and(|freeze| freeze.names(left));
    (is_named || mutation::is(Mutant::MergeIgnoresGeneration)) && left.is_aligned_with(right)
}

impl Replica {
    /// Whether the frozen range is merged into this one, or was. Either answer is final.
    pub(super) async fn decide_merge(&self, request: &DecideMerge) -> Result<bool, KvError> {
        let right = &request.right.descriptor;
        let freeze =
            right.freeze.as_ref().ok_or_else(|| KvError::invalid("a range that is not frozen cannot be merged"))?;
        let record = keys::merge_record(&freeze.left_start, right.range_id);
        let (left, is_recorded) = {
            let (view, reader) = self.read_view()?;
            (view.descriptor.clone(), reader.get(&record).map_err(|error| self.engine_failed(&error))?.is_some())
        };
        if !left.contains(&freeze.left_start) {
            return Err(self.mismatch());
        }
        if is_recorded {
            return Ok(true);
        }
        if request.commit && may_merge(&left, right) && self.merge_keeps_protection(&request.right) {
            return self.merge(record, request.right.clone()).await.map(|()| true);
        }
        if left.generation < freeze.left_generation {
            // This replica lags.
            return Err(self.not_leaseholder(0));
        }
        if left.generation == freeze.left_generation {
            self.change_descriptor(left).await?;
        }
        Ok(false)
    }

    /// The merged range takes the higher threshold, which must not pass a protected timestamp of either side.
    fn merge_keeps_protection(&self, right: &FrozenRange) -> bool {
        let threshold = self.gc_threshold().max(right.gc_threshold);
        let allows = |range: &RangeDescriptor| threshold <= self.events.protected_timestamp(range);
        (allows(&self.descriptor()) && allows(&right.descriptor)) || mutation::is(Mutant::MergeIgnoresProtection)
    }

    async fn merge(&self, record: bytes::Bytes, right: FrozenRange) -> Result<(), KvError> {
        self.lease_for(self.clock_now()?).await?;
        // The threshold may rise: no write may be under way (`write_above_threshold`).
        let latches = self.concurrency.latch(whole()).await;
        // This lease takes on the right side's promises, so that its successors keep them too.
        let promised = right.future_limit.filter(|_| !mutation::is(Mutant::MergeForgetsFuture));
        let served = self.clock_now()?.max(promised.unwrap_or_default());
        let held = self.lease_to_write(served).await?;
        if !self.merge_keeps_protection(&right) {
            // The threshold rose during the wait for the latches. The right range asks again, and is then thawed.
            return Err(KvError::invalid("the merge would pass a protected timestamp"));
        }
        if !mutation::is(Mutant::MergeForgetsReads) {
            self.concurrency.assume_read_until(served);
        }
        let mut command = Command::default();
        command.batch.put(record, right.descriptor.generation.to_be_bytes().to_vec());
        command.batch.delete(keys::range_descriptor(&right.descriptor.start));
        command.trigger = Some(Trigger::Merge(right));
        self.applied(self.propose(command, held, latches, Vec::new()).await?)
    }
}
