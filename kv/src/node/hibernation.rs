//! When ranges hibernate, and who looks after them meanwhile; the store stops and starts their groups.
//!
//! ```text
//!   leader: nothing to do, the lease long run out, every voter has the whole log ─▶ stops its group ─▶ tells the followers
//!   a follower that is not told stands for election, which wakes all: they try again
//!
//!   sweep, a part of the replicas each tick: would a leader have anything to do? ─▶ wake
//! ```
//!
//! A range does not hibernate while a voter lags: that one would lag until the range is next used, and count as a copy all the same.
//! The node that had the lease last stands in for the leader, or else the first that lives.
//! The first range and GLOBAL ranges never hibernate.
//!
//! Sources: CockroachDB's quiescence; TiKV's hibernated regions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raft_groups::{GroupStatus, PeerProgress};

use super::{Shared, gc_queue, replicate_queue};
use crate::descriptor::{RangeDescriptor, ReplicaRole};
use crate::directory::{self, FIRST_RANGE_ID};
use crate::message::{AwaitReplicas, Hibernate, NodeRequestKind};
use crate::mutation::{self, Mutant};
use crate::placement::Action;
use crate::replica::Proposer;
use crate::store::Held;

/// For how long the log has not moved before: followers learn that its end is committed with the next heartbeat.
const STILL_FOR: Duration = Duration::from_millis(500);

/// How long to keep trying to tell a follower.
const TELL_TIMEOUT: Duration = Duration::from_secs(1);

/// How many replicas the sweep looks at in one tick, how many of them it wakes at most, how many it walks for garbage, and how many
/// ask whether they are members.
const SWEPT_MAX: usize = 256;
const WOKEN_MAX: usize = 32;
const WALKED_MAX: usize = 32;
const ASKING_MAX: usize = 2;

/// How many newborn ranges are confirmed together at most, how long they gather for that, and how long it may take.
const NEWBORN_MAX: usize = 64;
const NEWBORN_PAUSE: Duration = Duration::from_millis(100);
const NEWBORN_TIMEOUT_MS: u64 = 3_000;

impl Shared {
    /// The index at which a range led here may hibernate, if it has nothing to do.
    pub(super) fn hibernation_due(&self, held: &Held) -> Option<u64> {
        let (range_id, lease, now) = (held.replica.range_id(), held.replica.lease(), self.wall_now());
        let after_ms = self.registry.cluster().get().hibernate_after_ms;
        let room = self.settings.awake_replicas.max(1);
        let awake = room.max(self.store.count_awake() as u64);
        // Under a lease of term 0 nothing was ever served.
        let idle_ms = if lease.term == 0 || !held.log.is_used() {
            0
        } else {
            after_ms.saturating_mul(room.pow(2)) / awake.pow(2)
        };
        let is_unused = lease.expiration.plus(Duration::from_millis(idle_ms)) < now && held.replica.is_idle();
        let is_global = held.replica.lead().is_some() && !mutation::is(Mutant::GlobalHibernates);
        let stays_awake = range_id == FIRST_RANGE_ID || is_global;
        if after_ms == 0 || stays_awake || !is_unused || self.zones.get().is_none() {
            return None;
        }
        let status = held.log.status();
        let has_all = |replica| status.peers.get(replica).is_some_and(|peer| peer.matched == status.last_log);
        let is_level = status.voters.keys().chain(status.learners.keys()).all(has_all);
        let index = status.last_log.filter(|_| is_level && !held.replica.descriptor().has_learners())?;
        (self.maintenance.still_since(range_id, index, now).plus(STILL_FOR) <= now).then_some(index)
    }

    /// Stops the group of a range led here, and then those of its followers: a heartbeat would wake them again.
    pub(super) async fn hibernate(&self, held: &Held, index: u64) {
        let range = held.replica.descriptor();
        if held.replica.lease().is_leader_lease {
            // It is due again later, whether or not this succeeds.
            let _ = held.replica.end_leader_lease();
        } else if self.store.hibernate(range.range_id, index).await {
            assert!(range.lead().is_none(), "global_reads_stay_local: GLOBAL range {} hibernates", range.range_id);
            let request = NodeRequestKind::Hibernate(Hibernate { range_id: range.range_id, index });
            let others = range.replicas.iter().filter(|replica| replica.node_id != self.identity.node_id);
            futures::future::join_all(others.map(|other| self.ask_node(other.node_id, request.clone(), TELL_TIMEOUT)))
                .await;
        }
    }

    /// Whether a replica hibernates, and is the one that looks after its range meanwhile.
    pub(super) fn stands_in_for_leader(&self, held: &Held) -> bool {
        held.log.is_hibernating() && {
            let (range, last) = (held.replica.descriptor(), held.replica.lease().node);
            let live = range.voters().map(|voter| voter.node_id).filter(|node| self.registry.is_live(*node));
            live.min_by_key(|node| *node != last) == Some(self.identity.node_id)
        }
    }

    /// The group as its leader sees it, if that is here. Of one that hibernates, as a leader would: every voter has the whole log, and
    /// answers if its node lives.
    pub(super) fn leader_status(&self, held: &Held) -> Option<GroupStatus> {
        if !self.stands_in_for_leader(held) {
            return held.log.leader_term().map(|_| held.log.status());
        }
        let mut status = GroupStatus::default();
        for replica in held.replica.descriptor().replicas {
            let heard_ago = self.registry.is_live(replica.node_id).then_some(Duration::ZERO);
            let members = if replica.role() == ReplicaRole::Voter { &mut status.voters } else { &mut status.learners };
            members.insert(replica.replica_id.into(), replica.node_id.into());
            status.peers.insert(
                replica.replica_id.into(),
                PeerProgress { matched: Some(0), heard_ago, ..PeerProgress::default() },
            );
        }
        Some(status)
    }

    /// The nodes of the voters that answer, this one among them; `None` unless the range is looked after here.
    pub(super) fn live_voters(&self, held: &Held) -> Option<Vec<u64>> {
        let status = self.leader_status(held)?;
        let heard_ago = |replica| status.peers.get(replica).and_then(|peer| peer.heard_ago);
        let live = status.voters.iter().filter(|(replica, node)| {
            node.0 == self.identity.node_id || heard_ago(*replica).is_some_and(|ago| ago <= self.answers_within())
        });
        Some(live.map(|(_, node)| node.0).collect())
    }

    /// Enters ranges in the directory, and returns once all their other nodes have them. A node that is sent a snapshot over a split
    /// does not, and would go without until the range is first used.
    async fn establish(&self, ranges: &[RangeDescriptor]) -> Result<(), String> {
        directory::repair_all(&*self.router, ranges, NEWBORN_TIMEOUT_MS).await.map_err(|error| error.to_string())?;
        let mut others: BTreeMap<u64, AwaitReplicas> = BTreeMap::new();
        for range in ranges {
            for replica in range.replicas.iter().filter(|replica| replica.node_id != self.identity.node_id) {
                others.entry(replica.node_id).or_default().range_ids.push(range.range_id);
            }
        }
        let timeout = Duration::from_millis(NEWBORN_TIMEOUT_MS);
        let ask = |(node, wanted)| self.ask_node(node, NodeRequestKind::AwaitReplicas(wanted), timeout);
        futures::future::try_join_all(others.into_iter().map(ask)).await.map(drop)
    }

    /// Looks at the hibernating replicas from a range ID on. Answers where to go on.
    fn sweep(self: &Arc<Self>, from: u64) -> u64 {
        let (some, cluster) = (self.store.some(from, SWEPT_MAX), self.registry.view());
        let openings = self.openings(&cluster);
        // So rarely that each has its turn.
        let ticks = (2 * self.store.count() / ASKING_MAX) as u64;
        let rarely = Duration::from_millis(ticks * self.settings.placement_interval_ms);
        let (mut woken, mut walked, mut asking) = (0, 0, 0);
        for (range_id, held) in some.iter().filter(|(_, held)| held.log.is_hibernating()) {
            if woken == WOKEN_MAX {
                return *range_id;
            }
            self.age_replica(held);
            if asking < ASKING_MAX {
                asking += usize::from(self.look_after_membership(held, rarely));
            }
            let Some(decision) = replicate_queue::decision_about(self, held, &cluster, &openings) else { continue };
            let has_slot = self.maintenance.lease_transfers.available_permits() > 0;
            if matches!(decision.action, Action::TransferLease { .. }) && !has_slot {
                continue;
            }
            let becomes_global = self.lead_change(&held.replica.descriptor()).is_some();
            if decision.action != Action::Nothing || becomes_global || self.is_merge_due(&held.replica) {
                held.log.wake();
                woken += 1;
            } else if walked < WALKED_MAX && gc_queue::is_due(self, held) {
                walked += 1;
                // The walk needs no group. What it finds wakes the range.
                self.spawn_for(held, |shared, held| async move { gc_queue::process(&shared, &held).await });
            }
        }
        some.get(SWEPT_MAX - 1).map_or(0, |(last, _)| last + 1)
    }
}

/// The loop that sees to ranges which were born hibernating.
pub(super) async fn confirm_newborn(shared: Arc<Shared>) {
    loop {
        let (ranges, node) = (shared.store.take_newborn(NEWBORN_MAX).await, shared.clone());
        // Side by side: the directory's range that one waits for may be among the next.
        shared.tasks.spawn("confirm newborn", async move {
            match node.establish(&ranges).await {
                Ok(()) => {
                    node.store.confirm_newborn(&ranges.iter().map(|range| range.range_id).collect::<Vec<_>>()).await
                }
                Err(reason) => {
                    tracing::info!(ranges = ranges.len(), reason, "new ranges cannot hibernate yet");
                    ranges.iter().for_each(|range| node.store.start_newborn(range));
                }
            }
        });
        tokio::time::sleep(NEWBORN_PAUSE).await;
    }
}

/// The loop of the sweep.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut from = 0;
    loop {
        tokio::time::sleep(Duration::from_millis(shared.settings.placement_interval_ms)).await;
        from = shared.sweep(from);
        if from == 0 {
            shared.maintenance.keep_only(|range_id| shared.store.held(range_id).is_some());
        }
    }
}
