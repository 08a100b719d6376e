//! A node whose disk is full, or that drains, leaves what it leads to nodes that have room.
//!
//! ```text
//!   below the floor            ─▶ leases are handed over, and leadership with them: the new holders take writes
//!   no room for any write      ─▶ a lease handed over would not apply here: leadership alone, and whoever gets it waits until the
//!                                 lease has run out
//!   every other voter is full, or is to go  ─▶ nothing: reads go on here, unless this node drains
//! ```

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use raft_groups::ReplicaId;

use super::Shared;
use crate::api::{RequestKind, TransferLease};
use crate::placement::NodeHealth;
use crate::replica::Proposer;
use crate::store::Held;

/// How long handing over one range may take before the next look.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(1);

/// A voter that was not heard of for longer gets nothing.
const HEARD_WITHIN: Duration = Duration::from_secs(2);

impl Shared {
    /// The ranges led here that another voter can take, each with that voter's replica and node.
    fn transfers(&self) -> Vec<(Held, (ReplicaId, u64))> {
        let cluster = self.registry.view();
        let is_draining = self.draining.load(Ordering::SeqCst);
        let mut preferred = BTreeSet::new();
        let mut last_resort = BTreeSet::new();
        for node in cluster.nodes() {
            if node.node_id == self.identity.node_id || node.health != NodeHealth::Live {
                continue;
            }
            if !node.disk_full && !node.is_leaving {
                preferred.insert(node.node_id);
            } else if is_draining {
                last_resort.insert(node.node_id);
            }
        }

        let led = self.store.awake().into_iter().filter(|(_, held)| held.log.leader_term().is_some());
        let with_heir = |held: Held| {
            let heir = heir(&held, &preferred).or_else(|| heir(&held, &last_resort))?;
            Some((held, heir))
        };
        led.filter_map(|(_, held)| with_heir(held)).collect()
    }

    /// How many ranges [`Self::shed_leases`] would try to hand over.
    pub(super) fn transferable_ranges(&self) -> usize {
        self.transfers().len()
    }

    /// Hands over, concurrently, every range led here that another voter can take.
    pub(super) async fn shed_leases(&self) {
        let leaving = self.transfers().into_iter().map(|(held, (replica, node))| async move {
            let handed_over = tokio::time::timeout(HAND_OVER_TIMEOUT, self.hand_over(&held, replica, node)).await;
            if let Ok(Err(reason)) = handed_over {
                tracing::debug!(range = held.replica.range_id(), reason, "a range was not handed over");
            }
        });
        futures::future::join_all(leaving).await;
    }

    async fn hand_over(&self, held: &Held, replica: ReplicaId, node: u64) -> Result<(), String> {
        if !self.store.disk().has_room() {
            return held.log.transfer_leadership(replica).await.map_err(|error| error.to_string());
        }
        let transfer = TransferLease { key: held.replica.descriptor().start, target_node: node };
        self.send_one(RequestKind::TransferLease(transfer)).await.map(drop).map_err(|error| error.to_string())
    }
}

/// Of the voters on these nodes the one whose log goes furthest.
fn heir(held: &Held, nodes: &BTreeSet<u64>) -> Option<(ReplicaId, u64)> {
    let status = held.log.status();
    let candidates = status.voters.iter().filter(|(_, node)| nodes.contains(&node.0)).filter_map(|(replica, node)| {
        let peer = status.peers.get(replica)?;
        peer.heard_ago.filter(|ago| *ago <= HEARD_WITHIN)?;
        Some((peer.matched, *replica, node.0))
    });
    candidates.max().map(|(_, replica, node)| (replica, node))
}
