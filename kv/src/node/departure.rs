//! Nodes that leave for good.
//!
//! ```text
//!   decommission  ─▶ record ─▶ the leader of each range replaces the replica there ─▶ none is left ─▶ decommissioned: its process ends
//!   recommission  ─▶ the record says that it stays, unless it is gone
//! ```
//!
//! A node that is being decommissioned serves what it has until it has nothing. Whether its process still runs does not matter: that of a
//! dead node is decommissioned in the same way.
//!
//! Source: CockroachDB's `node decommission`.

use bytes::Bytes;

use super::Shared;
use crate::api::{KvError, Span};
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::liveness::{self, Membership, NodeMembership};
use crate::message::{NodeList, NodeRecord};
use crate::placement::{ClusterView, NodeHealth, NodeView};

impl Shared {
    /// All nodes, as this one knows them.
    pub(super) fn node_list(&self) -> NodeList {
        let record = |member: liveness::Member| NodeRecord {
            live: self.registry.is_live(member.descriptor.node_id),
            membership: member.membership.into(),
            descriptor: member.descriptor,
            status: member.status,
        };
        NodeList { nodes: self.registry.members().into_iter().map(record).collect() }
    }

    /// Decides whether a node is to stay. Tells how many replicas it has; a node that has any is not gone.
    ///
    /// # Errors
    /// `Invalid` for what cannot be; as any write.
    pub(super) async fn decide_membership(&self, node_id: u64, wanted: Membership) -> Result<u64, KvError> {
        self.read_records(self.settings.request_timeout_ms).await?;
        if !self.registry.nodes().contains(&node_id) {
            return Err(KvError::invalid(format!("there is no node n{node_id}")));
        }
        let now = self.registry.membership(node_id);
        let everything = Span { start: Bytes::from_static(keys::MIN), end: Bytes::from_static(keys::MAX) };
        let ranges = self.descriptors(&everything).await?;
        let is_there = |range: &&RangeDescriptor| range.replica_on(node_id).is_some();
        let replicas = ranges.iter().filter(is_there).count() as u64;
        if now == wanted {
            return Ok(replicas);
        }
        let refusal = match (now, wanted) {
            (Membership::Decommissioned, _) => {
                Some(format!("n{node_id} was decommissioned and cannot come back: start a new node in its place"))
            }
            (Membership::Active, Membership::Decommissioned) => {
                Some(format!("n{node_id} must be decommissioning before it is decommissioned"))
            }
            (_, Membership::Decommissioned) if replicas > 0 => {
                Some(format!("n{node_id} still has {replicas} replicas"))
            }
            (_, Membership::Decommissioning) => {
                // The first range stands for the cluster as a whole: a node without replicas may be needed for those of one that leaves.
                let mut concerned = ranges.first().into_iter().chain(ranges.iter().filter(is_there));
                let cluster = self.registry.view();
                concerned.find_map(|range| self.lack_without(node_id, &cluster, range))
            }
            (_, Membership::Active | Membership::Decommissioned) => None,
        };
        if let Some(words) = refusal {
            return Err(KvError::invalid(words));
        }
        let record = NodeMembership { node_id, membership: wanted.into() };
        liveness::write_membership(&*self.router, &record, self.settings.request_timeout_ms).await?;
        tracing::info!(node_id, membership = wanted.word(), "the node's membership was changed");
        self.read_records(self.settings.request_timeout_ms).await?;
        self.store.changed.notify_one();
        Ok(replicas)
    }

    /// Why a range cannot do without the node: where there would be fewer nodes than copies, its replica would never leave.
    fn lack_without(&self, node_id: u64, cluster: &ClusterView, range: &RangeDescriptor) -> Option<String> {
        let zones = self.zones.get();
        let stays = |node: &&NodeView| {
            let is_allowed = zones.as_ref().is_none_or(|zones| zones.at(&range.start).allows_voter(&node.locality));
            node.node_id != node_id && !node.is_leaving && node.health != NodeHealth::Dead && is_allowed
        };
        let (left, copies) = (cluster.nodes().iter().filter(stays).count(), self.replication_factor(range));
        (left < copies).then(|| {
            format!(
                "without n{node_id} there are {left} nodes for {copies} copies of range {}: add a node first, or ask for less \
                 by cluster.replication_factor or the range's zone",
                range.range_id
            )
        })
    }

    /// How many leases this node holds.
    pub(super) fn leases(&self) -> usize {
        self.store.awake().iter().filter(|(_, held)| held.replica.is_leaseholder()).count()
    }

    /// A node that is gone must not go on.
    pub(super) fn end_if_decommissioned(&self) {
        let node_id = self.identity.node_id;
        if self.registry.membership(node_id) == Membership::Decommissioned {
            self.store.fail(format!(
                "n{node_id} was decommissioned: it has no data any more, and its data directory may be removed"
            ));
        }
    }
}
