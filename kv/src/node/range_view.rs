//! What placement is told of a range that this node leads.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_groups::{GroupStatus, ReplicaId};

use super::Shared;
use super::learners::Standing;
use crate::descriptor::{RangeDescriptor, ReplicaDescriptor};
use crate::liveness::Membership;
use crate::placement::{NodeHealth, NodeView, Openings, Origin, RangeLoad, RangeView};
use crate::store::Held;
use crate::zone::Zones;

/// Placement gives no lease to a voter that has been silent for longer.
const HEARD_WITHIN: Duration = Duration::from_secs(1);
/// A voter that lags by more entries is not given a lease only because it would be better there.
const LAG_MAX: u64 = 64;

/// The range as placement sees it; `None` while its zone is not known.
pub(super) fn view_of(
    shared: &Shared,
    held: &Held,
    status: &GroupStatus,
    openings: Arc<Openings>,
) -> Option<RangeView> {
    let zones = shared.zones.get()?;
    let descriptor = held.replica.descriptor();
    let range_id = descriptor.range_id;
    let bytes = u64::try_from(held.replica.stats().total_bytes()).unwrap_or(0);
    let now = shared.wall_now();
    let matched_by = |id: &ReplicaId| status.peers.get(id).and_then(|peer| peer.matched);
    let matched = status.learners.keys().map(|id| (id.0, matched_by(id))).collect();
    let (newest, patience) = (status.last_log.unwrap_or(0), shared.settings.learner_patience());
    let (standings, avoided) = shared.maintenance.with_learners(|learners| {
        learners.excuse(range_id, shared.store.take_snapshot_delay(range_id), now);
        for (replica, peer) in &status.peers {
            if let Some(ago) = peer.transferred_ago {
                learners.note_progress(range_id, replica.0, now.minus(ago));
            }
        }
        (learners.look(range_id, &matched, newest, now, patience), learners.avoided(range_id))
    });
    let that_are = |wanted: Standing| {
        standings.iter().filter(|(_, standing)| **standing == wanted).map(|(replica, _)| *replica).collect()
    };
    Some(RangeView {
        raft_voters: status.voters.keys().map(|replica| replica.0).collect(),
        raft_learners: status.learners.keys().map(|replica| replica.0).collect(),
        is_joint: status.is_joint,
        leader: held.replica.replica_id(),
        caught_up: that_are(Standing::CaughtUp),
        stuck: that_are(Standing::Stuck),
        avoided,
        target: target_of(shared, &descriptor),
        non_voters: shared.non_voters_wanted(&descriptor),
        bytes,
        zone: zones.at(&descriptor.start).clone(),
        zone_boundary: middle_boundary(&zones, &descriptor).or_else(|| shared.system_split_key(&descriptor)),
        load_split_key: held.replica.load_split_key(),
        cold_neighbour: None,
        holds_lease: status.is_leader && held.replica.has_lease_lately(),
        heirs: heirs(status),
        load: load_of(shared, held),
        openings,
        descriptor,
    })
}

/// Where to split a range that lies in several zones: in the middle, so that both halves go on splitting side by side.
fn middle_boundary(zones: &Zones, range: &RangeDescriptor) -> Option<Bytes> {
    let boundaries = Vec::from_iter(zones.overlapping(&range.start, &range.end).skip(1).map(|(key, _)| key));
    boundaries.get(boundaries.len() / 2).copied().cloned()
}

/// Whether a replica is a voter that has lately answered this leader. Liveness shows a lost node only seconds later.
pub(super) fn is_answering_voter(status: &GroupStatus, replica: ReplicaId) -> bool {
    let heard_ago = status.peers.get(&replica).and_then(|peer| peer.heard_ago);
    status.voters.contains_key(&replica) && heard_ago.is_some_and(|ago| ago <= HEARD_WITHIN)
}

/// The other voters that answer, and whose log is nearly as good: one that takes the lease over does so at once.
fn heirs(status: &GroupStatus) -> BTreeSet<u64> {
    let newest = status.last_log.unwrap_or(0);
    let close = status.peers.iter().filter(|(_, peer)| peer.matched.is_some_and(|matched| matched + LAG_MAX >= newest));
    close.filter(|(replica, _)| is_answering_voter(status, **replica)).map(|(replica, _)| replica.0).collect()
}

/// What the range served lately, and for nodes that stand where, if its lease may move for that.
fn load_of(shared: &Shared, held: &Held) -> Option<RangeLoad> {
    let served = held.replica.served();
    // The lease of a range that nobody uses is left to run out: each move would renew it.
    if !served.is_known || served.by_node.is_empty() || !shared.registry.cluster().get().lease_rebalancing {
        return None;
    }
    let requests = served.requests();
    let origin = |(node_id, of_node): (&u64, &f64)| {
        let locality = shared.registry.locality(*node_id)?;
        Some(Origin { node_id: *node_id, locality, part: of_node / requests })
    };
    let origins = served.by_node.iter().filter_map(origin).collect();
    Some(RangeLoad { requests, origins })
}

/// How many voters a range should have. Where one's node is to go, no more than the nodes that stay can have: it could not leave.
fn target_of(shared: &Shared, descriptor: &RangeDescriptor) -> usize {
    if let Some(voters) = shared.fitted_voters(descriptor) {
        return voters;
    }
    let leaves = |replica: &ReplicaDescriptor| shared.registry.membership(replica.node_id) != Membership::Active;
    if descriptor.replicas.iter().any(leaves) {
        let stays = |node: &&NodeView| !node.is_leaving && node.health != NodeHealth::Dead;
        let staying = shared.registry.view().nodes().iter().filter(stays).count();
        return shared.settings.voters_wanted(descriptor, shared.replication_factor(descriptor), staying);
    }
    shared.settings.voters_of(descriptor, shared.replication_factor(descriptor))
}
