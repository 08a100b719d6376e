//! A range that was merged never thaws, and all its frozen replicas hold the same (`frozen_is_still`).

use std::collections::BTreeMap;

use bytes::Bytes;
use kv::engine::Engine;
use kv::keys;
use kv::mvcc::MvccStats;

use super::{Invariant, Sample};

/// See the module.
#[derive(Debug, Default)]
pub struct MergeIsFinal {
    /// Each freeze that was seen, by range and generation: where its merge would be recorded, and what the range held.
    freezes: BTreeMap<(u64, u64), (Bytes, MvccStats)>,
    /// The highest generation that each range was seen at.
    generations: BTreeMap<u64, u64>,
}

impl Invariant for MergeIsFinal {
    fn name(&self) -> &'static str {
        "merge_is_final"
    }

    fn sample(&mut self, sample: &Sample) -> Result<(), String> {
        for state in sample.nodes.iter().flat_map(|node| &node.ranges) {
            let (range, generation) = (state.descriptor.range_id, state.descriptor.generation);
            let newest = self.generations.entry(range).or_default();
            *newest = generation.max(*newest);
            let Some(freeze) = &state.descriptor.freeze else { continue };
            let seen = (keys::merge_record(&freeze.left_start, range), state.stats);
            if *self.freezes.entry((range, generation)).or_insert(seen.clone()) != seen {
                return Err(format!("frozen_is_still: range {range} was written to at generation {generation}"));
            }
        }
        let thawed = self.freezes.iter().filter(|((range, generation), _)| self.generations[range] > *generation);
        for ((range, generation), (record, _)) in thawed {
            let mut records = sample.nodes.iter().filter_map(|node| node.engine.snapshot().get(record).ok()?);
            if records.any(|merged_at| merged_at[..] == generation.to_be_bytes()) {
                return Err(format!("range {range} was merged at generation {generation}, and thawed as well"));
            }
        }
        Ok(())
    }
}
