//! The replicate queue: carries out, step by step, what [`placement`] decides about a range led here, and keeps its directory entry current.
//!
//! ```text
//!   look ─▶ entry lags?      ─▶ repair
//!        ─▶ placement::decide ─▶ one action ─▶ look again
//!        ─▶ garbage due?      ─▶ gc_queue
//! ```
//!
//! Every action may fail half-way, since leadership may move: whoever leads then finds what is left to do.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft_groups::{Class, GroupStatus, NodeId, ReplicaId};

use super::learners::Learners;
use super::range_view::{is_answering_voter, view_of};
use super::{Shared, gc_queue};
use crate::api::{BatchHeader, BatchRequest, KvError, RequestKind, Sender, SplitRange, TransferLease};
use crate::descriptor::{RangeDescriptor, ReplicaDescriptor, ReplicaRole};
use crate::directory;
use crate::message::{NodeRequest, NodeRequestKind, Removed};
use crate::placement::{self, Action, ClusterView, Decision, NodeHealth, Openings, RangeView};
use crate::replica::Proposer;
use crate::store::Held;

/// Steps that one task takes at most before the next look of the maintenance loop.
const STEPS_MAX: u32 = 400;

/// Bounds of the pause while something is under way.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Pauses for followers double up to this, and so last a second in all.
const FOLLOWERS_PAUSE_MAX: Duration = Duration::from_secs(1);

/// How long a lease stays while a voter is silent. The range may just have failed over, and a transfer would add a second
/// election to the wait of its clients.
const FAILOVER_REST: Duration = Duration::from_secs(4);

/// How long a range waits for its turn to transfer a lease, before it looks for more urgent work.
const SLOT_WAIT: Duration = Duration::from_secs(1);

/// How long to keep trying to tell a node of a removal; it finds out by itself, later.
const REMOVED_TIMEOUT: Duration = Duration::from_secs(1);

fn needs_entry(shared: &Shared, held: &Held) -> bool {
    let descriptor = held.replica.descriptor();
    let lately = shared.wall_now().minus(Duration::from_millis(shared.settings.directory_interval_ms));
    !shared.maintenance.is_entered(descriptor.range_id, descriptor.generation, lately)
}

/// Whether a task should be started for the range.
pub(super) fn has_something_to_do(
    shared: &Shared,
    held: &Held,
    cluster: &ClusterView,
    openings: &Arc<Openings>,
) -> bool {
    if shared.is_merge_due(&held.replica) || needs_entry(shared, held) || held.replica.descriptor().freeze.is_some() {
        return true;
    }
    let decision = decision_about(shared, held, cluster, openings);
    decision.map_or_else(|| names_former_voter(held), |decision| decision.action != Action::Nothing)
        || gc_queue::is_due(shared, held)
}

/// Whether the descriptor of a range that is led here has a voter that has left Raft. That is mended even while no zones are known:
///
/// ```text
///   a voter leaves, and misses a split ─▶ its replica stays, in the way of the right side's snapshot ─▶ that side has no quorum
///                                          └ until the descriptor says that it has left ◀─ and it may hold the zones ─┘
/// ```
fn names_former_voter(held: &Held) -> bool {
    let status = held.log.status();
    let has_left = |voter: &ReplicaDescriptor| !status.voters.contains_key(&ReplicaId(voter.replica_id));
    status.is_leader && !status.is_joint && held.replica.descriptor().voters().any(has_left)
}

/// What is to be done next about a range, if it is looked after here and its zone is known.
pub(super) fn decision_about(
    shared: &Shared,
    held: &Held,
    cluster: &ClusterView,
    openings: &Arc<Openings>,
) -> Option<Decision> {
    let view = view_of(shared, held, &shared.leader_status(held)?, openings.clone())?;
    Some(placement::decide(&view, cluster))
}

/// Does what the range needs until there is nothing left, or this node no longer leads it.
pub(super) async fn process(shared: &Shared, held: &Held) {
    let range_id = held.replica.range_id();
    let mut pause = PAUSE_MIN;
    let mut may_be_outdated = !crate::keys::is_system(&held.replica.descriptor().start);
    let mut transfer_slot = None;
    let neighbour = shared.cold_neighbour(&held.replica).await;
    if neighbour.is_some() {
        hear_followers(held).await;
    }
    for _ in 0..STEPS_MAX {
        if held.log.leader_term().is_none() || shared.store.held(range_id).is_none() {
            return;
        }
        let (status, cluster) = (held.log.status(), shared.registry.view());
        let Some(view) = view_of(shared, held, &status, shared.openings(&cluster)) else {
            repair_without_zones(shared, held).await;
            break;
        };
        let view = RangeView { cold_neighbour: neighbour.clone(), ..view };
        let mut decision = placement::decide(&view, &cluster);
        if moves_lease(&decision.action, &view) && may_have_failed_over(shared, &view, &status) {
            decision.action = Action::Wait;
        }
        transfer_slot.take_if(|_| !moves_lease(&decision.action, &view));
        match &decision.action {
            Action::Nothing => break,
            Action::Wait => {
                enter(shared, held).await;
                if gc_queue::is_due(shared, held) {
                    gc_queue::process(shared, held).await;
                }
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(PAUSE_MAX);
            }
            // Another node may have placed the range by newer zones before it came to be led here.
            Action::Add { .. } | Action::AddNonVoter { .. } | Action::Move { .. } | Action::Relocate { .. }
                if std::mem::take(&mut may_be_outdated) =>
            {
                if !shared.refresh_zones().await
                    && !view.descriptor.voters().any(|voter| shared.registry.health(voter.node_id) == NodeHealth::Dead)
                {
                    break;
                }
            }
            // The decision is made again after the wait, since nodes may have failed meanwhile.
            action if moves_lease(action, &view) && transfer_slot.is_none() => {
                let slot = shared.maintenance.lease_transfers.acquire();
                transfer_slot = tokio::time::timeout(SLOT_WAIT, slot).await.ok();
            }
            action if is_optional(action, &view, &cluster) && !shared.take_move(&cluster, &view, action) => {
                break;
            }
            action => {
                tracing::info!(range_id, ?action, reason = decision.reason, "placement");
                let action = action.clone();
                shared.maintenance.note(range_id, shared.wall_now(), decision);
                pause = PAUSE_MIN;
                match act(shared, held, &status, view, action).await {
                    Ok(Next::Look) => {}
                    Ok(Next::Leave) => return,
                    Err(reason) => {
                        tracing::info!(range_id, reason, "placement action failed");
                        break;
                    }
                }
            }
        }
    }
    drop(transfer_slot);
    tidy_up(shared, held).await;
}

/// The work that waits while replicas are on the move: the directory only lags meanwhile.
async fn tidy_up(shared: &Shared, held: &Held) {
    enter(shared, held).await;
    gc_queue::process(shared, held).await;
    if needs_entry(shared, held) {
        // It changes faster than it is entered: the next entry stands for many changes.
        tokio::time::sleep(PAUSE_MAX).await;
    }
}

/// Reading the zones may wait for a transaction whose record is in this very range. What fails is tried at the next look.
async fn repair_without_zones(shared: &Shared, held: &Held) {
    let _ = shared.finish_merge(&held.replica).await;
    if names_former_voter(held)
        && let Err(reason) = sync_descriptor(shared, held, held.replica.descriptor(), |_| false).await
    {
        let range_id = held.replica.range_id();
        tracing::info!(range_id, %reason, "failed to remove a former voter from the range descriptor");
    }
}

fn moves_lease(action: &Action, range: &RangeView) -> bool {
    match action {
        Action::ChangeVoters { voters } => !voters.contains(&range.leader),
        action => matches!(action, Action::TransferLease { .. }),
    }
}

/// Whether a voter is silent, and this leader first wanted to move its lease less than [`FAILOVER_REST`] ago.
fn may_have_failed_over(shared: &Shared, range: &RangeView, status: &GroupStatus) -> bool {
    let now = shared.wall_now();
    status.voters.keys().any(|voter| voter.0 != range.leader && !is_answering_voter(status, *voter))
        && now
            < shared.maintenance.transfer_wanted_since(range.descriptor.range_id, status.term, now).plus(FAILOVER_REST)
}

/// Whether an action only improves the balance, and so waits for its turn. What a zone asks for does not.
fn is_optional(action: &Action, range: &RangeView, cluster: &ClusterView) -> bool {
    let Action::TransferLease { node, .. } = action else { return matches!(action, Action::Move { .. }) };
    let rank = |node: u64| cluster.node(node).map(|node| range.zone.lease_preferences.rank(&node.locality));
    let leader = range.descriptor.replicas.iter().find(|replica| replica.replica_id == range.leader);
    leader.is_none_or(|leader| rank(*node) >= rank(leader.node_id))
}

/// Gives the followers of a range that was woken for a merge a moment to answer. Without them it is not frozen, and the next look comes
/// when it has hibernated again, and is woken again.
async fn hear_followers(held: &Held) {
    let have_answered = |status: GroupStatus| {
        let mut others =
            status.voters.keys().chain(status.learners.keys()).filter(|id| id.0 != held.replica.replica_id());
        others.all(|id| status.peers.get(id).is_some_and(|peer| peer.matched.is_some() && peer.heard_ago.is_some()))
    };
    let mut pause = PAUSE_MIN;
    while pause < FOLLOWERS_PAUSE_MAX && !have_answered(held.log.status()) {
        tokio::time::sleep(pause).await;
        pause *= 2;
    }
}

/// Sees to it that the directory has the range.
async fn enter(shared: &Shared, held: &Held) {
    if !needs_entry(shared, held) {
        return;
    }
    let descriptor = &held.replica.descriptor();
    match directory::repair(&*shared.router, descriptor, shared.settings.request_timeout_ms).await {
        Ok(()) => shared.maintenance.enter(descriptor.range_id, descriptor.generation, shared.wall_now()),
        Err(error) => tracing::debug!(range_id = descriptor.range_id, %error, "the directory was not repaired"),
    }
}

/// What follows an action.
enum Next {
    /// Another look.
    Look,
    /// Somebody else looks on.
    Leave,
}

async fn act(
    shared: &Shared,
    held: &Held,
    status: &GroupStatus,
    view: RangeView,
    action: Action,
) -> Result<Next, String> {
    let (group, descriptor) = (held.log.group().ok_or("its group has stopped")?, view.descriptor.clone());
    let is_voter = |replica: &u64| descriptor.voters().any(|voter| voter.replica_id == *replica);
    let words = |error: raft_groups::GroupError| error.to_string();
    match action {
        Action::Nothing | Action::Wait => {}
        Action::Add { nodes } => add(held, descriptor, nodes, ReplicaRole::Learner, 0).await?,
        Action::AddNonVoter { node } => add(held, descriptor, vec![node], ReplicaRole::NonVoter, 0).await?,
        Action::Move { node, replaces } | Action::Relocate { node, replaces } => {
            add(held, descriptor, vec![node], ReplicaRole::Learner, replaces).await?
        }
        Action::JoinLearners { replicas } => {
            for id in replicas {
                let replica = descriptor.replicas.iter().find(|replica| replica.replica_id == id);
                let Some(replica) = replica else { continue };
                group.add_learner(ReplicaId(id), NodeId(replica.node_id)).await.map_err(words)?;
            }
        }
        Action::ChangeVoters { voters } if !voters.iter().any(is_voter) => {
            // The old voters leave only once the descriptor names the new: a split in between would give its right side to voters of
            // which none ever applies it.
            let both: Vec<_> = voters.into_iter().map(ReplicaId).chain(status.voters.keys().copied()).collect();
            group.change_voters(&both).await.map_err(words)?;
        }
        Action::ChangeVoters { voters } if !voters.contains(&view.leader) => {
            // It would have to end what it leads to carry that out: whoever stays does.
            let may_lead = |replica| voters.contains(&replica) && is_answering_voter(status, ReplicaId(replica));
            hand_over(shared, &descriptor, may_lead).await?;
            return Ok(Next::Leave);
        }
        Action::ChangeVoters { voters } => {
            let voters: Vec<ReplicaId> = voters.into_iter().map(ReplicaId).collect();
            group.change_voters(&voters).await.map_err(words)?;
        }
        Action::DropLearners { replicas } => {
            avoid_stuck(shared, &view, &replicas);
            for id in replicas.iter().copied().map(ReplicaId).filter(|id| status.learners.contains_key(id)) {
                group.remove_learner(id).await.map_err(words)?;
            }
            sync_descriptor(shared, held, descriptor, |id| replicas.contains(&id)).await?;
        }
        Action::SyncDescriptor => sync_descriptor(shared, held, descriptor, |_| false).await?,
        Action::TransferLease { node, .. } => {
            transfer_if_live(shared, descriptor.start, node).await?;
            return Ok(Next::Leave);
        }
        Action::Freeze(freeze) => {
            shared.freeze(&held.replica, descriptor, freeze).await.map_err(|error| error.to_string())?
        }
        Action::Merge => {
            shared.finish_merge(&held.replica).await.map_err(|error| error.to_string())?;
            return Ok(Next::Leave);
        }
        Action::Split => split(shared, held).await?,
        Action::SplitAt { key } => split_at(shared, key).await?,
    }
    Ok(Next::Look)
}

/// Remembers on which nodes those of these learners were that got stuck.
fn avoid_stuck(shared: &Shared, view: &RangeView, replicas: &[u64]) {
    let is_stuck = |replica: &&ReplicaDescriptor| {
        replicas.contains(&replica.replica_id) && view.stuck.contains(&replica.replica_id)
    };
    let (now, patience) = (shared.wall_now(), shared.settings.learner_patience());
    for replica in view.descriptor.replicas.iter().filter(is_stuck) {
        let avoid = |learners: &mut Learners| {
            learners.avoid(view.descriptor.range_id, replica.node_id, now, patience);
        };
        shared.maintenance.with_learners(avoid);
    }
}

/// Announces new copies, and the voter that one is to replace.
async fn add(
    held: &Held,
    descriptor: RangeDescriptor,
    nodes: Vec<u64>,
    role: ReplicaRole,
    replaces: u64,
) -> Result<(), String> {
    let (mut next, role) = (descriptor, role.into());
    for node_id in nodes {
        if let Some(non_voter) = next.replicas.iter_mut().find(|replica| replica.node_id == node_id) {
            (non_voter.role, non_voter.replaces) = (role, replaces);
            continue;
        }
        next.replicas.push(ReplicaDescriptor { replica_id: next.next_replica_id, node_id, role, replaces });
        next.next_replica_id += 1;
    }
    change(held, next).await
}

/// Transfers a lease, unless the target has begun to drain since its status was last read. It may have just handed this
/// very lease over, and would stop with it and its locks.
async fn transfer_if_live(shared: &Shared, key: Bytes, target_node: u64) -> Result<(), String> {
    if let Err(error) = shared.read_records(shared.settings.liveness_interval_ms).await {
        tracing::debug!(%error, "failed to refresh node statuses before a lease transfer");
    }
    if shared.registry.health(target_node) != NodeHealth::Live {
        return Err(format!("n{target_node} no longer takes leases"));
    }

    let transfer = RequestKind::TransferLease(TransferLease { key, target_node });
    shared.send_one(transfer).await.map(drop).map_err(|error| error.to_string())
}

/// Hands the lease, and with it leadership, to one of the voters that may have it, on a node that lives.
async fn hand_over(shared: &Shared, descriptor: &RangeDescriptor, may: impl Fn(u64) -> bool) -> Result<(), String> {
    let mut heirs: Vec<&ReplicaDescriptor> = descriptor
        .voters()
        .filter(|replica| replica.node_id != shared.identity.node_id && may(replica.replica_id))
        .filter(|replica| shared.registry.health(replica.node_id) == NodeHealth::Live)
        .collect();
    // Rather one that stays, and that the zone prefers.
    let zones = shared.zones.get();
    let rank =
        |node| Some(zones.as_ref()?.at(&descriptor.start).lease_preferences.rank(&shared.registry.locality(node)?));
    heirs.sort_by_key(|replica| (shared.registry.membership(replica.node_id), rank(replica.node_id)));
    let heir = heirs.first();
    let Some(heir) = heir else { return Err("no live voter can take the lease".to_owned()) };
    let transfer = TransferLease { key: descriptor.start.clone(), target_node: heir.node_id };
    shared.send_one(RequestKind::TransferLease(transfer)).await.map(|_| ()).map_err(|error| error.to_string())
}

/// Makes the descriptor say what Raft's membership is, less those in `dropped`, and tells those that are gone.
async fn sync_descriptor(
    shared: &Shared,
    held: &Held,
    descriptor: RangeDescriptor,
    dropped: impl Fn(u64) -> bool,
) -> Result<(), String> {
    let status = held.log.status();
    let mut next = descriptor.clone();
    next.replicas.clear();
    for replica in &descriptor.replicas {
        let id = ReplicaId(replica.replica_id);
        let is_voter = status.voters.contains_key(&id);
        let role = match replica.role() {
            _ if is_voter => ReplicaRole::Voter,
            ReplicaRole::Voter => ReplicaRole::Learner,
            role => role,
        };
        let is_announced = replica.role() != ReplicaRole::Voter || status.learners.contains_key(&id);
        if is_voter || (is_announced && !dropped(replica.replica_id)) {
            let replaces = if is_voter { 0 } else { replica.replaces };
            next.replicas.push(ReplicaDescriptor { role: role.into(), replaces, ..*replica });
        }
    }
    if next.replicas == descriptor.replicas {
        return Ok(());
    }
    change(held, next).await?;
    let now = held.replica.descriptor();
    let kept: BTreeSet<u64> = now.replicas.iter().map(|replica| replica.replica_id).collect();
    let gone = descriptor.replicas.iter().filter(|replica| !kept.contains(&replica.replica_id));
    let body = NodeRequest::encode_kind(NodeRequestKind::Removed(Removed { descriptor: now.clone() }));
    for replica in gone {
        let call = (shared.transport.clone(), NodeId(replica.node_id), body.clone());
        shared.tasks.spawn("tell of removal", async move {
            let (transport, node, body) = call;
            // Lost: the node asks by itself when it has heard of no leader for a while.
            let _ = transport.call(node, Class::Kv, body, REMOVED_TIMEOUT).await;
        });
    }
    Ok(())
}

/// Replicates a new descriptor with the same bounds.
async fn change(held: &Held, next: RangeDescriptor) -> Result<(), String> {
    held.replica.change_descriptor(next).await.map_err(|error| error.to_string())
}

/// Splits a range in its middle.
async fn split(shared: &Shared, held: &Held) -> Result<(), String> {
    let Some(key) = held.replica.find_split_key().await.map_err(|error| error.to_string())? else {
        return Err("the range is large, but has no key to split at".to_owned());
    };
    split_at(shared, key).await
}

async fn split_at(shared: &Shared, key: Bytes) -> Result<(), String> {
    shared
        .send_one(RequestKind::SplitRange(SplitRange { key, is_sticky: false }))
        .await
        .map(|_| ())
        .map_err(|error| error.to_string())
}

impl Shared {
    /// Sends one request by itself.
    pub(super) async fn send_one(&self, kind: RequestKind) -> Result<crate::api::BatchResponse, KvError> {
        self.router.send(BatchRequest { header: BatchHeader::default(), requests: vec![kind.into()] }).await
    }
}
