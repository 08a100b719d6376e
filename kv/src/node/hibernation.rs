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
//! The node that had the lease last stands in for the leader, or else the first that lives. The first range never hibernates.
//!
//! Sources: CockroachDB's quiescence; TiKV's hibernated regions.

use std::sync::Arc;
use std::time::Duration;

use raft_groups::{GroupStatus, PeerProgress};

use super::message::{Hibernate, NodeRequestKind};
use super::{Shared, tend};
use crate::directory::FIRST_RANGE_ID;
use crate::placement::Action;
use crate::replica::Proposer;
use crate::store::Held;

/// With more groups running on a node, ranges hibernate sooner: with twice as many, after a quarter of the time. Waking costs an
/// election, so a range that is used now and then should run on as long as there is room.
const CROWDED: u64 = 64;

/// For how long the log has not moved before: followers learn that its end is committed with the next heartbeat.
const STILL_FOR: Duration = Duration::from_millis(500);

/// How long to keep trying to tell a follower.
const TELL_TIMEOUT: Duration = Duration::from_secs(1);

/// How many replicas the sweep looks at in one tick, how many of them it wakes at most, and how many ask whether they are members.
const SWEPT_MAX: usize = 512;
const WOKEN_MAX: usize = 32;
const ASKING_MAX: usize = 8;

impl Shared {
    /// The index at which a range led here may hibernate, if it has nothing to do.
    pub(super) fn hibernation_due(&self, held: &Held) -> Option<u64> {
        let (range_id, lease, now) = (held.replica.range_id(), held.replica.lease(), self.wall_now());
        let after_ms = self.registry.cluster().get().hibernate_after_ms;
        let awake = CROWDED.max(self.store.count_awake() as u64);
        // Under a lease of term 0 nothing was ever served.
        let idle_ms = if lease.term == 0 { 0 } else { after_ms * CROWDED.pow(2) / awake.pow(2) };
        let is_unused = lease.expiration.plus(Duration::from_millis(idle_ms)) < now && held.replica.is_idle();
        if after_ms == 0 || range_id == FIRST_RANGE_ID || !is_unused || self.zones.get().is_none() {
            return None;
        }
        let status = held.log.status();
        let has_all = |voter| status.peers.get(voter).is_some_and(|peer| peer.matched == status.last_log);
        let index = status.last_log.filter(|_| status.learners.is_empty() && status.voters.keys().all(has_all))?;
        (self.keeper.still_since(range_id, index, now).plus(STILL_FOR) <= now).then_some(index)
    }

    /// Stops the group of a range led here, and then those of its followers: a heartbeat would wake them again.
    pub(super) async fn hibernate(&self, held: &Held, index: u64) {
        let range = held.replica.descriptor();
        if self.store.hibernate(range.range_id, index).await {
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
        for voter in held.replica.descriptor().voters() {
            let heard_ago = self.registry.is_live(voter.node_id).then_some(Duration::ZERO);
            status.voters.insert(voter.replica_id.into(), voter.node_id.into());
            status.peers.insert(voter.replica_id.into(), PeerProgress { matched: Some(0), heard_ago });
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

    /// Looks at the hibernating replicas from a range ID on. Answers where to go on.
    fn sweep(self: &Arc<Self>, from: u64) -> u64 {
        let (some, cluster) = (self.store.some(from, SWEPT_MAX), self.registry.view());
        let openings = self.openings(&cluster);
        // So rarely that each has its turn.
        let ticks = (2 * self.store.count() / ASKING_MAX) as u64;
        let rarely = Duration::from_millis(ticks * self.settings.placement_interval_ms);
        let (mut woken, mut asking) = (0, 0);
        for (range_id, held) in some.iter().filter(|(_, held)| held.log.is_hibernating()) {
            if woken == WOKEN_MAX {
                return *range_id;
            }
            self.age_replica(held);
            if asking < ASKING_MAX {
                asking += usize::from(self.look_after_membership(held, rarely));
            }
            let Some(decision) = tend::decision_about(self, held, &cluster, &openings) else { continue };
            if decision.action != Action::Nothing || self.is_merge_due(&held.replica) {
                held.log.wake();
                woken += 1;
            } else if tend::is_collection_due(self, held) {
                // The walk needs no group. What it finds wakes the range.
                self.spawn_for(held, |shared, held| async move { tend::collect_garbage(&shared, &held).await });
            }
        }
        some.get(SWEPT_MAX - 1).map_or(0, |(last, _)| last + 1)
    }
}

/// The loop of the sweep.
pub(super) async fn run(shared: Arc<Shared>) {
    let mut from = 0;
    loop {
        tokio::time::sleep(Duration::from_millis(shared.settings.placement_interval_ms)).await;
        from = shared.sweep(from);
        if from == 0 {
            shared.keeper.keep_only(|range_id| shared.store.held(range_id).is_some());
        }
    }
}
