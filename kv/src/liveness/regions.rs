//! The region of each node, and the regions that this node cannot reach.
//!
//! Heartbeats cannot tell that: a cut-off node reads none, not even those of its neighbours. So `node::region_probe`
//! pings the other regions. Safety never depends on the result, which only turns long waits into prompt errors.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::RwLock;
use tokio::sync::Notify;

use crate::descriptor::RangeDescriptor;

/// This node's view of the cluster's regions.
#[derive(Default)]
pub(crate) struct Regions {
    by_node: RwLock<BTreeMap<u64, String>>,
    lost: RwLock<BTreeSet<String>>,
    /// Summaries of the two maps, which every request reads.
    are_several: AtomicBool,
    is_any_lost: AtomicBool,
    /// Notified when another region becomes unreachable.
    pub newly_lost: Notify,
}

impl Regions {
    /// Replaces the nodes' regions and the unreachable ones.
    pub fn update(&self, by_node: BTreeMap<u64, String>, lost: BTreeSet<String>) {
        self.are_several.store(by_node.values().min() != by_node.values().max(), Ordering::Relaxed);
        *self.by_node.write() = by_node;

        let former = std::mem::replace(&mut *self.lost.write(), lost.clone());
        self.is_any_lost.store(!lost.is_empty(), Ordering::Relaxed);
        for region in lost.difference(&former) {
            tracing::warn!(region, "region is unreachable");
            self.newly_lost.notify_waiters();
        }
    }

    /// Notes that a node has answered, without waiting for the next update.
    pub fn note_answer(&self, node: u64) {
        if let Some(region) = self.of(node).filter(|region| self.lost.write().remove(region)) {
            tracing::info!(region, "region is reachable again");
        }
    }

    /// Whether the cluster has nodes in more than one region.
    pub fn are_several(&self) -> bool {
        self.are_several.load(Ordering::Relaxed)
    }

    /// Whether a region was unreachable at the last update.
    pub fn is_any_lost(&self) -> bool {
        self.is_any_lost.load(Ordering::Relaxed)
    }

    /// A node's region, if it has one.
    pub fn of(&self, node: u64) -> Option<String> {
        self.by_node.read().get(&node).cloned()
    }

    /// Whether two nodes are in different regions.
    pub fn are_apart(&self, one: u64, other: u64) -> bool {
        let by_node = self.by_node.read();
        by_node.get(&one) != by_node.get(&other)
    }

    /// Whether a node's region is unreachable.
    pub fn is_lost(&self, node: u64) -> bool {
        self.is_any_lost() && self.by_node.read().get(&node).is_some_and(|region| self.lost.read().contains(region))
    }

    /// The voters of a range in unreachable regions, if the others are no quorum.
    pub fn lost_quorum(&self, range: &RangeDescriptor) -> Option<Vec<u64>> {
        self.is_any_lost().then(|| missing_quorum(range, |node| self.is_lost(node)))?
    }

    /// The regions of some nodes, sorted.
    pub fn names(&self, nodes: &[u64]) -> Vec<String> {
        Vec::from_iter(BTreeSet::from_iter(nodes.iter().filter_map(|node| self.of(*node))))
    }
}

/// The missing voters of a range, if the others are no quorum.
pub(crate) fn missing_quorum(range: &RangeDescriptor, is_missing: impl Fn(u64) -> bool) -> Option<Vec<u64>> {
    let missing = Vec::from_iter(range.voters().map(|voter| voter.node_id).filter(|node| is_missing(*node)));
    (2 * missing.len() >= range.voters().count().max(1)).then_some(missing)
}
