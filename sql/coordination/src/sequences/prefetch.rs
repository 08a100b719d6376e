//! Reserves sequence values in the background, so that serial columns wait for no other region (`home_is_local`).
//!
//! This widens the gaps between values, so only the sequences of multi-region databases do it.

use std::ops::RangeInclusive;
use std::sync::Arc;

use sql_catalog::sequence_cache::BlockLease;
use sql_catalog::{Catalog, SequenceDescriptor};

use super::NodeSequences;

/// Bounds of the block size without a CACHE clause.
const VALUES_MIN: i64 = 256;
const VALUES_MAX: i64 = 65_536;

/// A block grows to at most this fraction of the sequence, because a restart loses it.
const BLOCKS_MIN: u64 = 65_536;

impl NodeSequences {
    /// The sizes of a sequence's blocks, if they are prefetched.
    pub(super) fn prefetch_sizes(
        &self,
        catalog: &Catalog,
        sequence: &SequenceDescriptor,
    ) -> Option<RangeInclusive<i64>> {
        catalog.prefers_sequence_blocks(sequence.schema_id).then_some(())?;
        let usual = Some(self.block_size(sequence)).filter(|size| *size > 1)?;
        if sequence.cache > 0 {
            return Some(usual..=usual);
        }

        let values = sequence.max.abs_diff(sequence.min) / sequence.increment.unsigned_abs();
        let largest = ((values / BLOCKS_MIN) as i64).min(VALUES_MAX).max(usual);
        Some(VALUES_MIN.clamp(usual, largest)..=largest)
    }

    /// Starts to reserve the next block if the current one is half used. An older `lease` only makes it expire sooner.
    pub(super) fn prefetch(self: &Arc<Self>, catalog: &Catalog, sequence: &Arc<SequenceDescriptor>, lease: BlockLease) {
        let Some(sizes) = self.prefetch_sizes(catalog, sequence) else { return };
        let cache = &self.manager.sequence_cache;
        let Some((values, turn)) = cache.begin_prefetch(sequence.counter().id, sizes, &lease) else { return };
        let Some(positions) = values.checked_mul(sequence.stride()) else { return };

        let node = self.clone();
        let sequence = sequence.clone();
        self.database.tasks().spawn("prefetch sequence", async move {
            match node.reserve(&sequence, positions, lease).await {
                Ok(block) => node.manager.sequence_cache.put(block),
                // The call that runs out of values meets the same error, and handles it.
                Err(error) => tracing::debug!(%error, sequence = sequence.id, "failed to prefetch sequence values"),
            }
            drop(turn);
        });
    }

    /// Waits for this node's prefetch, which would otherwise move the counter after it was read or set.
    pub(super) async fn finish_prefetch(&self, catalog: &Catalog, sequence: &SequenceDescriptor) {
        if self.prefetch_sizes(catalog, sequence).is_some() {
            drop(self.manager.sequence_cache.lock_refill(sequence.counter().id).await);
        }
    }
}
