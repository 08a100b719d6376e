//! Survival goals, and whether a set of voters meets one.

use crate::locality::Locality;

/// The failure that a range must survive. The stronger goal is the greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Survival {
    /// The loss of any one availability zone.
    Zone,
    /// The loss of any one region.
    Region,
}

impl Survival {
    /// The goal's name, which is also the name of its locality tier.
    pub fn name(self) -> &'static str {
        match self {
            Survival::Zone => "zone",
            Survival::Region => "region",
        }
    }

    /// Whether one failure can take both nodes. Nodes that lack a tier are assumed to share it.
    pub fn fail_together(self, one: &Locality, other: &Locality) -> bool {
        one.tier("region") == other.tier("region")
            && (self == Survival::Region || one.tier("zone") == other.tier("zone"))
    }

    /// How many nodes remain if at most `limit` are taken from each failure domain.
    pub fn capacity<'l>(self, nodes: impl Iterator<Item = &'l Locality> + Clone, limit: usize) -> usize {
        let earlier =
            |at: usize, node: &Locality| nodes.clone().take(at).filter(|other| self.fail_together(node, other)).count();
        nodes.clone().enumerate().filter(|(at, node)| earlier(*at, node) < limit).count()
    }

    /// How many of these voters must move before a range with `total` voters meets the goal.
    pub fn excess<'l>(self, voters: impl Iterator<Item = &'l Locality> + Clone, total: usize) -> usize {
        voters.clone().count() - self.capacity(voters, total.saturating_sub(1) / 2)
    }
}
