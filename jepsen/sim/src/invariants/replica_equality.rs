//! Replicas at the same applied index are equal: data, lease, threshold, statistics and bounds.
//!
//! Stores are looked at only now and then, so each replica's checksum at each index it is seen at is kept, for those who
//! come by that index later. A replica may also hold the runs that any replica of its range ingested at that index.
//!
//! It looks away from the mutant whose replicas differ: that one is for the nodes' own comparison to find.

use std::collections::BTreeMap;
use std::sync::Arc;

use kv::engine::{Engine, Reader};
use kv::keys;
use kv::mutation::{self, Mutant};
use kv::mvcc::key;
use kv::replica::RangeState;
use parking_lot::Mutex;

use super::{Invariant, NodeSample, Sample};

/// See the module.
#[derive(Debug, Default)]
pub struct ReplicaEquality {
    /// By range and index.
    seen: BTreeMap<(u64, u64), Seen>,
    /// By node and range: where it was seen last.
    last: BTreeMap<(usize, u64), u64>,
}

/// What the first replica at an index looked like.
#[derive(Debug)]
struct Seen {
    node: usize,
    checksum: u64,
    state: RangeState,
}

impl Invariant for ReplicaEquality {
    fn name(&self) -> &'static str {
        "replica_equality"
    }

    fn sample(&mut self, sample: &Sample) -> Result<(), String> {
        if mutation::is(Mutant::ReplicaDiverges) {
            return Ok(());
        }
        for node in &sample.nodes {
            for state in &node.ranges {
                let Some(position) = state.applied.last_applied else { continue };
                let range = state.descriptor.range_id;
                if self.last.insert((node.index, range), position.index) == Some(position.index) {
                    continue;
                }
                self.compare(sample, node, state, position.index)?;
            }
        }
        Ok(())
    }

    fn end(&mut self, sample: &Sample) -> Result<(), String> {
        self.last.clear();
        self.sample(sample)
    }
}

impl ReplicaEquality {
    fn compare(&mut self, sample: &Sample, node: &NodeSample, state: &RangeState, index: u64) -> Result<(), String> {
        let range = state.descriptor.range_id;
        let stored = replica_checksum(&*node.engine.snapshot(), state);
        let checksum = sample.checksums_before_runs.without_runs((range, index), stored);
        let seen = self.seen.entry((range, index)).or_insert_with(|| Seen {
            node: node.index,
            checksum,
            state: state.clone(),
        });
        if seen.checksum != checksum {
            return Err(format!(
                "the data of range {range} differs between nodes {} and {} at index {index}",
                seen.node + 1,
                node.index + 1
            ));
        }
        if seen.state != *state {
            return Err(format!(
                "the state of range {range} differs between nodes {} and {} at index {index}: {:?}, {:?}",
                seen.node + 1,
                node.index + 1,
                seen.state,
                state
            ));
        }
        Ok(())
    }
}

/// A range ID and an applied index.
type Position = (u64, u64);

/// Maps the checksum of a replica that has ingested its next command's runs to its checksum without them.
#[derive(Clone, Debug, Default)]
pub struct ChecksumsBeforeRuns(Arc<Mutex<BTreeMap<(Position, u64), u64>>>);

impl ChecksumsBeforeRuns {
    /// Records that a run changed the checksum from `before` to `after`.
    pub(crate) fn record(&self, position: Position, before: u64, after: u64) {
        let original = self.without_runs(position, before);
        self.0.lock().insert((position, after), original);
    }

    /// Returns `checksum` unchanged unless recorded runs explain it.
    fn without_runs(&self, position: Position, checksum: u64) -> u64 {
        self.0.lock().get(&(position, checksum)).copied().unwrap_or(checksum)
    }
}

/// Of everything in the range's span, and of what is kept by its keys.
pub(crate) fn replica_checksum(reader: &dyn Reader, state: &RangeState) -> u64 {
    let (start, end) = (&state.descriptor.start, &state.descriptor.end);
    let (from, to) = key::span(start, end);
    let (local_from, local_to) = keys::key_local_span(start, end);
    let mut sum = 0xcbf2_9ce4_8422_2325_u64;
    for (from, to) in [(&from[..], &to[..]), (&local_from[..], &local_to[..])] {
        let mut cursor = reader.cursor(from, to, false);
        while cursor.advance().unwrap_or(false) {
            for part in [cursor.key(), cursor.value()] {
                sum = part.chunks(8).fold(sum ^ part.len() as u64, |sum, chunk| {
                    let mut word = [0; 8];
                    word[..chunk.len()].copy_from_slice(chunk);
                    (sum ^ u64::from_le_bytes(word)).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(23)
                });
            }
        }
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::ChecksumsBeforeRuns;

    #[test]
    fn only_recorded_runs_excuse_a_checksum() {
        let (checksums, position) = (ChecksumsBeforeRuns::default(), (1, 7));
        checksums.record(position, 10, 11);
        checksums.record(position, 11, 12);
        // After a crash, the first run is ingested again and changes nothing.
        checksums.record(position, 12, 12);

        assert_eq!([10, 11, 12, 13].map(|stored| checksums.without_runs(position, stored)), [10, 10, 10, 13]);
        assert_eq!(checksums.without_runs((1, 8), 12), 12);
    }
}
