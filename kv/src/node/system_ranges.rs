//! Separates the nodes' heartbeats from SQL's system data, once the cluster is large.
//!
//! Every node writes a heartbeat each interval, and must not wait behind notifications, sequences or advisory locks. A small
//! cluster keeps them together, because such ranges never go idle.
//!
//! SQL's data stays in one range until load or size splits it. Each further range would be another quorum that the whole cluster
//! needs, and could be recovered to a different moment than the catalog.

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
    /// The key at which a range is to be split for this reason. It lies within the system's zone, which configures both parts.
    pub(super) fn system_split_key(&self, range: &RangeDescriptor) -> Option<Bytes> {
        let key = Some(keys::LIVENESS_END).filter(|key| range.start != *key && range.contains(key))?;
        let is_due = self.registry.gates().active() >= SYSTEM_RANGES.since
            && Shortcut::SystemRanges.is_taken_at(self.registry.active(), NODES_MIN);
        is_due.then(|| Bytes::from_static(key))
    }
}

/// Whether a range is never merged into its left neighbour, even if the cluster has shrunk.
pub(super) fn starts_at_boundary(range: &RangeDescriptor) -> bool {
    range.start == keys::LIVENESS_END
}
