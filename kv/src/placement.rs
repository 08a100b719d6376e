//! Where replicas should be: a pure function of what a range's leader sees.
//!
//! ```text
//!   RangeView ⧺ nodes ─▶ decide ─▶ Action ⧺ reason
//!
//!   descriptor   v1            v1 l2 l3         v1 l2 l3           v1 v2 v3
//!   Raft         v1            v1               v1 l2 l3           v1 v2 v3
//!   action       Add(n2,n3)    JoinLearners     ChangeVoters       SyncDescriptor   (up-replication, step by step)
//!
//!   order        finish a merge, and what Raft began ─▶ give up learners ─▶ make voters of those that are ready
//!                ─▶ split between zones ─▶ add copies ─▶ drop copies ─▶ split ─▶ move a copy, then the lease, for the zone
//!                ─▶ non-voters ─▶ merge ─▶ move a copy, then the lease, for balance ─▶ wait for learners
//! ```
//!
//! What the [zone](crate::zone) asks comes first. Within that:
//!
//! Copies move to where they stand further apart, then off [nearly full disks](DiskRoom), then so that nodes hold about as many, of
//! about as many bytes; leases to where the
//! requests come from, then so that nodes hold about as many, and serve about as much ([`balance`]). How many a leader may move at a time,
//! and where to, is its share of what the nodes lack ([`Shares`]).
//!
//! Waiting comes last: a learner that never catches up, on a node that lives, keeps nothing else from being done. It is given
//! up for another node once it is stuck; where there is no other node, it stays, in case it comes round, as long as its node
//! takes copies at all.
//!
//! The descriptor announces a copy before Raft sends it anything, and drops it after Raft did; so every step is
//! found again by whoever leads after a crash. `decide` is called until it answers [`Action::Nothing`].
//!
//! Invariants: `voters_never_fewer` (no action leaves a range with fewer voters than it had, unless it has more
//! than its target, or they are outside a restricted home); an even number of voters is never aimed at;
//! `survival_is_true` (no voluntary move breaks a met goal); `domicile_holds` (no replica is added outside its zone).
//!
//! It knows nothing of time, messages, or how its actions are carried out.

mod balance;
mod bounds;
mod choose;
mod cluster;
mod copies;
mod disk_room;
mod leases;
mod membership;
mod non_voters;
pub(crate) mod regions;
mod shares;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

pub use bounds::may_merge_left;
pub use cluster::ClusterView;
pub use disk_room::DiskRoom;
pub use shares::{Openings, Shares};

use crate::descriptor::{Freeze, RangeDescriptor, ReplicaDescriptor, ReplicaRole};
use crate::locality::Locality;
use crate::mutation::{self, Mutant};
use crate::zone::{Survival, Zone};

/// How a node does, as far as its peers can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeHealth {
    /// Heard of lately.
    Live,
    /// Not heard of for a while: gets no replicas, loses none.
    Suspect,
    /// Gone for so long that its replicas are replaced.
    Dead,
    /// About to stop: gets no replicas.
    Draining,
}

/// One node, as placement sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// Which.
    pub node_id: u64,
    /// Where.
    pub locality: Locality,
    /// How it does.
    pub health: NodeHealth,
    /// How many replicas it holds.
    pub replicas: u64,
    /// How many of them are still on their way to it.
    pub receiving: u64,
    /// Bytes of keys and values that they hold.
    pub bytes: u64,
    /// How many leases it holds.
    pub leases: u64,
    /// Requests a second that it serves under them.
    pub requests: u64,
    /// It has no room.
    pub disk_full: bool,
    /// How close its disk is to being full.
    pub room: DiskRoom,
    /// It is being decommissioned: gets no replicas, and those it has are replaced, though it still serves them.
    pub is_leaving: bool,
}

/// One range, as its leader sees it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RangeView {
    /// What the range's state says.
    pub descriptor: RangeDescriptor,
    /// The replicas that vote in Raft's newest membership, those of both sets while it is joint.
    pub raft_voters: BTreeSet<u64>,
    /// The replicas that learn in it.
    pub raft_learners: BTreeSet<u64>,
    /// Whether Raft is between two sets of voters.
    pub is_joint: bool,
    /// The replica that looks.
    pub leader: u64,
    /// The replicas whose log is as good as the leader's.
    pub caught_up: BTreeSet<u64>,
    /// The learners that have not caught up for so long that they may never.
    pub stuck: BTreeSet<u64>,
    /// The nodes on which a learner was stuck lately: they get a copy if the other nodes do not suffice.
    pub avoided: BTreeSet<u64>,
    /// How many voters the range should have.
    pub target: usize,
    /// How many replicas it should have beside them.
    pub non_voters: usize,
    /// Bytes of keys and values.
    pub bytes: u64,
    /// What holds for its first key.
    pub zone: Arc<Zone>,
    /// A key inside it at which another zone begins.
    pub zone_boundary: Option<Bytes>,
    /// The key that would divide what it serves, if that is too much for one range.
    pub load_split_key: Option<Bytes>,
    /// Its left neighbour, where both are of one zone and serve little, and it is time to think of a merge.
    pub cold_neighbour: Option<Neighbour>,
    /// The replica that looks holds the lease.
    pub holds_lease: bool,
    /// The voters, other than the one that looks, that answer it and lag behind it by little.
    pub heirs: BTreeSet<u64>,
    /// What the range serves; `None` as long as that is not known.
    pub load: Option<RangeLoad>,
    /// Where the leader may move something to only because it is better there.
    pub openings: Arc<Openings>,
}

/// The range to the left of another.
#[derive(Clone, Debug, PartialEq)]
pub struct Neighbour {
    /// Bounds and replicas.
    pub descriptor: RangeDescriptor,
    /// Bytes of keys and values.
    pub bytes: u64,
}

/// What a range serves, and for whom.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RangeLoad {
    /// Requests a second.
    pub requests: f64,
    /// Where they come from.
    pub origins: Vec<Origin>,
}

/// A node that a part of a range's requests comes through.
#[derive(Clone, Debug, PartialEq)]
pub struct Origin {
    /// Which; 0 for one of which only the place is known.
    pub node_id: u64,
    /// Where it stands.
    pub locality: Locality,
    /// Which part of them, 1 for all.
    pub part: f64,
}

impl RangeLoad {
    /// How near a node is to where the requests come from, on the average: 0 for nothing in common, 1 for the same place.
    pub fn nearness(&self, node: &NodeView) -> f64 {
        let near = |place: &Locality| node.locality.common_tiers(place) as f64 / place.tiers.len().max(1) as f64;
        self.origins.iter().map(|origin| origin.part * near(&origin.locality)).sum()
    }

    /// Which part of the requests comes through a node itself.
    pub fn through(&self, node: &NodeView) -> f64 {
        self.origins.iter().filter(|origin| origin.node_id == node.node_id).map(|origin| origin.part).sum()
    }
}

/// What the leader should do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// All is as it should be, or nothing can be done.
    Nothing,
    /// Something is under way; look again soon.
    Wait,
    /// Announce new copies on these nodes in the descriptor, as learners.
    Add {
        /// The nodes, each without a copy so far, or with a non-voter, which becomes the learner.
        nodes: Vec<u64>,
    },
    /// Announce a copy that is not to vote.
    AddNonVoter {
        /// The node, without a copy so far.
        node: u64,
    },
    /// Announce a copy on this node that is to replace one elsewhere, which could stay as well.
    Move {
        /// The node, without a copy so far.
        node: u64,
        /// The voter that it is to replace.
        replaces: u64,
    },
    /// The same for one that has to move: it is not counted against the leader's share.
    Relocate {
        /// The node, without a copy so far.
        node: u64,
        /// The voter that it is to replace.
        replaces: u64,
    },
    /// Let Raft send these announced copies what they lack.
    JoinLearners {
        /// Replica IDs.
        replicas: Vec<u64>,
    },
    /// Make exactly these replicas Raft's voters.
    ChangeVoters {
        /// Replica IDs.
        voters: Vec<u64>,
    },
    /// Take these learners or non-voters out of Raft, then out of the descriptor.
    DropLearners {
        /// Replica IDs.
        replicas: Vec<u64>,
    },
    /// Make the descriptor say what Raft's membership is.
    SyncDescriptor,
    /// Give the lease, and leadership with it, to the voter on this node.
    TransferLease {
        /// The node.
        node: u64,
        /// It follows the requests or the zone's preferences, and is not counted against the leader's share.
        follows: bool,
    },
    /// Split the range in its middle.
    Split,
    /// Split it at a key.
    SplitAt {
        /// The first key of the right side.
        key: Bytes,
    },
    /// Freeze it, so that it can be merged into its left neighbour.
    Freeze(Freeze),
    /// Have it merged, or else thaw it.
    Merge,
}

impl Action {
    /// What kind it is, in a word for counters.
    pub fn word(&self) -> &'static str {
        match self {
            Action::Nothing => "nothing",
            Action::Wait => "wait",
            Action::Add { .. } | Action::AddNonVoter { .. } => "add_copies",
            Action::Move { .. } | Action::Relocate { .. } => "move_copy",
            Action::JoinLearners { .. } => "join_learners",
            Action::ChangeVoters { .. } => "change_voters",
            Action::DropLearners { .. } => "drop_learners",
            Action::SyncDescriptor => "enter_voters",
            Action::TransferLease { .. } => "transfer_lease",
            Action::Split | Action::SplitAt { .. } => "split",
            Action::Freeze(_) => "freeze",
            Action::Merge => "merge",
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |ids: &[u64]| ids.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
        match self {
            Action::Nothing => write!(f, "nothing"),
            Action::Wait => write!(f, "wait"),
            Action::Add { nodes } => write!(f, "add copies on nodes {}", list(nodes)),
            Action::AddNonVoter { node } => write!(f, "add a non-voter on node {node}"),
            Action::Move { node, replaces } | Action::Relocate { node, replaces } => {
                write!(f, "move replica {replaces} to node {node}")
            }
            Action::JoinLearners { replicas } => write!(f, "send replicas {} what they lack", list(replicas)),
            Action::ChangeVoters { voters } => write!(f, "make replicas {} the voters", list(voters)),
            Action::DropLearners { replicas } => write!(f, "drop replicas {}", list(replicas)),
            Action::SyncDescriptor => write!(f, "enter the voters"),
            Action::TransferLease { node, .. } => write!(f, "transfer the lease to node {node}"),
            Action::Split | Action::SplitAt { .. } => write!(f, "split"),
            Action::Freeze(freeze) => write!(f, "freeze for a merge into range {}", freeze.left_range_id),
            Action::Merge => write!(f, "merge"),
        }
    }
}

/// An action with its reason, in words for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// What to do.
    pub action: Action,
    /// Why.
    pub reason: String,
}

impl Decision {
    fn new(action: Action, reason: impl Into<String>) -> Self {
        Decision { action, reason: reason.into() }
    }
}

/// A range with what is read off it again and again.
struct Look<'v> {
    range: &'v RangeView,
    cluster: &'v ClusterView,
    /// The voters of the descriptor.
    voters: BTreeSet<u64>,
    /// Its learners.
    learners: BTreeSet<u64>,
    non_voters: BTreeSet<u64>,
}

impl<'v> Look<'v> {
    fn at(range: &'v RangeView, cluster: &'v ClusterView) -> Self {
        let of = |role: ReplicaRole| {
            let replicas = range.descriptor.replicas.iter().filter(|replica| replica.role() == role);
            replicas.map(|replica| replica.replica_id).collect()
        };
        Look {
            range,
            cluster,
            voters: of(ReplicaRole::Voter),
            learners: of(ReplicaRole::Learner),
            non_voters: of(ReplicaRole::NonVoter),
        }
    }

    fn replica(&self, replica: u64) -> Option<&'v ReplicaDescriptor> {
        self.range.descriptor.replicas.iter().find(|other| other.replica_id == replica)
    }

    /// The node that holds a replica, if it is known.
    fn view_of(&self, replica: u64) -> Option<&'v NodeView> {
        self.cluster.node(self.replica(replica)?.node_id)
    }

    fn is_dead(&self, replica: u64) -> bool {
        self.view_of(replica).is_some_and(|node| node.health == NodeHealth::Dead)
    }

    /// Whether a replica is to be replaced by one elsewhere: its node is dead, is being decommissioned, or is outside its zone.
    fn is_lost(&self, replica: u64) -> bool {
        self.view_of(replica).is_some_and(|node| choose::loses_copies(self, node))
    }

    /// The voters to be replaced, those on dead nodes first: they do not answer.
    fn lost_voters(&self) -> Vec<u64> {
        let mut lost: Vec<u64> = self.voters.iter().copied().filter(|id| self.is_lost(*id)).collect();
        lost.sort_by_key(|id| !self.is_dead(*id));
        lost
    }

    /// Whether it has the voters it should have, all on nodes that live, and no learner.
    fn is_well(&self) -> bool {
        self.voters.len() <= self.range.target && self.is_whole() && self.is_at_rest()
    }

    /// Whether it has as many voters as the cluster has room for. On four nodes, a target of five means three.
    fn is_whole(&self) -> bool {
        let room = || self.cluster.nodes().iter().filter(|node| !choose::loses_copies(self, node)).count();
        let voters = self.voters.len();
        voters >= self.range.target
            || (voters >= 3 && !voters.is_multiple_of(2) && room() == voters + 1 && self.lost_voters().is_empty())
    }

    fn voter_localities(&self) -> impl Iterator<Item = &'v Locality> + Clone {
        self.voters.iter().filter_map(|id| self.view_of(*id)).map(|node| &node.locality)
    }

    /// How far voters in these places are from what the zone asks.
    fn misfit<'l>(&self, voters: impl Iterator<Item = &'l Locality> + Clone) -> usize {
        regions::misfit(&self.range.zone, voters, self.range.target, self.range.non_voters)
    }

    /// Panics if an action would take a replica out of its zone, or give up a survival goal that is met.
    fn assert_safe(&self, action: &Action) {
        let (zone, range_id) = (&self.range.zone, self.range.descriptor.range_id);
        let (added, replaced) = match action {
            Action::Add { nodes } => (&nodes[..], None),
            Action::AddNonVoter { node } => (std::slice::from_ref(node), None),
            Action::Move { node, replaces } | Action::Relocate { node, replaces } => {
                (std::slice::from_ref(node), Some(replaces))
            }
            _ => return,
        };
        let added = added.iter().filter_map(|node| self.cluster.node(*node)).map(|node| &node.locality);
        assert!(
            added.clone().all(|node| zone.constraints.allows(node)) || mutation::is(Mutant::RepairLeavesDomicile),
            "domicile_holds: range {range_id} is to {action}, outside {}",
            zone.constraints
        );

        let (Some(goal), Some(replaced)) = (zone.survival_goal, replaced) else { return };
        let was_met = goal.excess(self.voter_localities(), self.range.target) == 0
            && (goal == Survival::Region || self.misfit(self.voter_localities()) == 0);
        let staying = self.voters.iter().filter(|id| *id != replaced).filter_map(|id| self.view_of(*id));
        let is_met = goal.excess(staying.map(|node| &node.locality).chain(added), self.range.target) == 0;
        assert!(is_met || !was_met, "survival_is_true: range {range_id} is to {action}, which breaks its goal");
    }

    /// Whether it has no learner, and all its voters are on nodes that live.
    fn is_at_rest(&self) -> bool {
        let lives = |id: &u64| self.view_of(*id).is_some_and(|node| node.health == NodeHealth::Live);
        self.learners.is_empty() && self.voters.iter().all(lives)
    }

    /// Whether the learner is as good as a voter, or counted as one already.
    fn is_ready(&self, learner: u64) -> bool {
        self.range.caught_up.contains(&learner) || self.range.raft_voters.contains(&learner)
    }

    fn is_stuck(&self, learner: u64) -> bool {
        self.range.stuck.contains(&learner) && !self.is_ready(learner)
    }
}

/// The next step towards where the range's replicas should be.
pub fn decide(range: &RangeView, cluster: &ClusterView) -> Decision {
    let look = Look::at(range, cluster);
    let decision = bounds::finish_merge(range)
        .or_else(|| membership::finish(&look))
        .or_else(|| membership::give_up(&look))
        .or_else(|| membership::promote(&look))
        .or_else(|| bounds::split_between_zones(&look))
        .or_else(|| leases::bring_home(&look))
        .or_else(|| copies::change(&look))
        .or_else(|| copies::confine(&look))
        .or_else(|| bounds::split(&look))
        .or_else(|| copies::conform(&look))
        .or_else(|| leases::prefer(&look))
        .or_else(|| non_voters::change(&look))
        .or_else(|| bounds::merge(&look))
        .or_else(|| copies::spread(&look))
        .or_else(|| leases::balance(&look))
        .unwrap_or_else(|| {
            if look.learners.iter().any(|id| !look.is_ready(*id) && !look.is_stuck(*id)) {
                Decision::new(Action::Wait, "a learner is catching up")
            } else {
                Decision::new(Action::Nothing, "no placement change is needed or possible")
            }
        });
    look.assert_safe(&decision.action);
    decision
}
