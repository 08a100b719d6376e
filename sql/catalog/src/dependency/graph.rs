//! The edges of a catalog, indexed in both directions.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use super::address::Edge;

/// The edges of all descriptors.
#[derive(Clone, Debug, Default)]
pub(crate) struct Graph {
    /// By the ID of the dependent descriptor.
    outgoing: OrdMap<u32, Arc<[Edge]>>,
    /// Pairs of a referenced and a dependent descriptor.
    incoming: OrdSet<(u32, u32)>,
}

impl Graph {
    /// Adds a descriptor's edges. REQUIRES: its previous edges were removed.
    pub fn insert(&mut self, id: u32, edges: Arc<[Edge]>) {
        self.incoming.extend(referenced(&edges).into_iter().map(|referenced| (referenced, id)));
        self.outgoing.insert(id, edges);
    }

    /// Removes a descriptor's edges. Edges that point to it stay.
    pub fn remove(&mut self, id: u32) {
        for referenced in self.outgoing.remove(&id).iter().flat_map(|edges| referenced(edges)) {
            self.incoming.remove(&(referenced, id));
        }
    }

    /// The edges that start in a descriptor.
    pub fn edges_from(&self, id: u32) -> &[Edge] {
        self.outgoing.get(&id).map_or(&[], |edges| edges)
    }

    /// The edges that end in a descriptor, including those between its own parts.
    pub fn edges_to(&self, id: u32) -> impl Iterator<Item = Edge> {
        let referrers = self.incoming.range((id, 0)..=(id, u32::MAX));
        let edges = referrers.flat_map(|(_, referrer)| self.edges_from(*referrer));
        edges.copied().filter(move |edge| edge.referenced.descriptor == id)
    }
}

/// Most edges of a table end in the table itself.
fn referenced(edges: &[Edge]) -> BTreeSet<u32> {
    edges.iter().map(|edge| edge.referenced.descriptor).collect()
}
