//! What a replica has heard of the others while its group is [quiescent](super::quiescence), and its Raft core hears nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clock::Timestamp;
use tokio::time::Instant;

/// When a node asked the followers of its quiescent groups, by both of its clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Round {
    pub timestamp: Timestamp,
    pub began: Instant,
}

/// A replica was still in the leader's term when a round reached it, and had applied so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Confirmation {
    pub term: u64,
    pub round: Round,
    pub applied: u64,
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Contact {
    /// As a leader: the newest of each replica, itself included.
    confirmations: BTreeMap<u64, Confirmation>,
    /// As a leader: the term in which it has told another to take over.
    pub handed_over_in: Option<u64>,
    /// As a follower whose election timer is off: when it last heard its leader.
    pub heard_leader: Option<Instant>,
}

impl Contact {
    /// Answers may overtake each other.
    pub(super) fn confirm(&mut self, replica: u64, confirmation: Confirmation) {
        let known = self.confirmations.entry(replica).or_insert(confirmation);
        *known = confirmation.max(*known);
    }

    pub(super) fn forget(&mut self, replica: u64) {
        self.confirmations.remove(&replica);
    }

    pub(super) fn of(&self, replica: u64, term: u64) -> Option<&Confirmation> {
        self.confirmations.get(&replica).filter(|known| known.term == term)
    }

    /// Whether a heartbeat with this commit index would tell neither side anything that is not known as of so long ago.
    pub(super) fn is_level(&self, replica: u64, term: u64, committed: Option<u64>, within: Duration) -> bool {
        self.of(replica, term)
            .is_some_and(|known| Some(known.applied) >= committed && known.round.began.elapsed() < within)
    }

    /// The newest round that a majority of each set of voters has confirmed, or a later one in its place.
    pub(super) fn of_quorum(&self, voter_sets: &[BTreeSet<u64>], term: u64) -> Option<Round> {
        let of_majority = |voters: &BTreeSet<u64>| {
            let rounds = || voters.iter().filter_map(|voter| Some(self.of(*voter, term)?.round));
            rounds().filter(|round| 2 * rounds().filter(|other| other >= round).count() > voters.len()).max()
        };
        voter_sets.iter().map(of_majority).min()?
    }
}
