//! Gives the busy kinds of system data their own ranges, once the cluster is large.
//!
//! Every node writes a heartbeat each interval, and must not wait behind notifications, sequences or advisory locks. A small
//! cluster keeps them together: these ranges never go idle, and DDL commits faster in one range.
//!
//! The boundaries are [`keys::SYSTEM_BOUNDARIES`]. They lie within the system's zone, so every part has its configuration.

use bytes::Bytes;
use shortcuts::Shortcut;

use super::Shared;
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::version::Feature;

/// Older nodes would merge the ranges again.
const SYSTEM_RANGES: Feature = Feature::v6("separate system ranges");

/// The number of nodes from which the system keys are divided.
const NODES_MIN: usize = 10;

impl Shared {
    /// The key at which a system range is to be split next. That is the last one, so that the remainder keeps its leader.
    pub(super) fn system_split_key(&self, range: &RangeDescriptor) -> Option<Bytes> {
        let key = keys::SYSTEM_BOUNDARIES.into_iter().rfind(|key| range.start != *key && range.contains(key))?;
        let is_due = self.registry.gates().active() >= SYSTEM_RANGES.since
            && Shortcut::SystemRanges.is_taken_at(self.registry.active(), NODES_MIN);
        is_due.then(|| Bytes::from_static(key))
    }
}

/// Whether a range is never merged into its left neighbour, even if the cluster has shrunk.
pub(super) fn starts_at_boundary(range: &RangeDescriptor) -> bool {
    keys::SYSTEM_BOUNDARIES.contains(&&range.start[..])
}
