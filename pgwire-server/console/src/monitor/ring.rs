//! Which nodes keep a node's reports.

use std::collections::BTreeMap;

/// A node's reports outlive it on so many others.
pub(super) const KEEPERS: usize = 2;

/// The nodes in a circle, in which regions alternate. A node sends its reports to those that follow it.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Ring(Vec<u64>);

impl Ring {
    /// From each node's region, by node ID.
    pub fn new(regions: &BTreeMap<u64, String>) -> Self {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        let mut ranked = Vec::new();
        for (node_id, region) in regions {
            let count = counts.entry(region).or_default();
            ranked.push((*count, region, *node_id));
            *count += 1;
        }

        ranked.sort_unstable();
        Ring(ranked.into_iter().map(|(_, _, node_id)| node_id).collect())
    }

    /// The nodes to which this one sends its reports.
    pub fn keepers_of(&self, node_id: u64) -> Vec<u64> {
        let following = self.0.iter().chain(&self.0).copied().skip_while(|other| *other != node_id).skip(1);
        following.take_while(|other| *other != node_id).take(KEEPERS).collect()
    }

    pub fn nodes(&self) -> impl Iterator<Item = u64> {
        self.0.iter().copied()
    }
}
