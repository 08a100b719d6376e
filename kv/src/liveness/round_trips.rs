//! Measured round-trip times to the other nodes.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Number of samples kept for each node.
const SAMPLES: usize = 8;

/// The latest samples, by node ID.
#[derive(Default)]
pub(super) struct RoundTrips(BTreeMap<u64, VecDeque<Duration>>);

impl RoundTrips {
    /// Adds a sample in place of the oldest.
    pub fn record(&mut self, node: u64, sample: Duration) {
        let samples = self.0.entry(node).or_default();
        if samples.len() == SAMPLES {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    /// The shortest recent sample: queues and busy processors only ever add to the network's delay.
    pub fn to(&self, node: u64) -> Option<Duration> {
        self.0.get(&node)?.iter().min().copied()
    }
}
