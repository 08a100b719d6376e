//! Breaks ties between simultaneous candidates during the pre-vote, so that the election does not split.
//!
//! After the loss of a region, a winner needs every remaining vote. Random timeouts are only a few round trips apart
//! there, so many elections would split, at a second each. Instead, a replica that has granted a pre-vote does not stand
//! for a moment, and of two that already stand, the one with the higher [`Rank`] refuses the other.
//!
//! This only withholds pre-votes, so Raft's safety does not depend on it. It is switched off when an election drags on,
//! because a candidate that can send but not receive would otherwise hold back the others.

use std::time::Duration;

use openraft::raft::VoteRequest;
use tokio::time::Instant;

use super::types::{LogId, Types};
use crate::GroupId;
use crate::mutation::{self, Mutant};

/// How many windows after its first pre-vote an election is left to the random timeouts.
const WINDOWS: u32 = 6;

/// Orders candidates by log, then by term, then by an order of replicas that differs between groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank(Option<LogId>, u64, u64);

impl Rank {
    pub fn of(request: &VoteRequest<Types>, group: GroupId) -> Rank {
        let candidate = &request.vote.leader_id;
        Rank(request.last_log_id, candidate.term, candidate.voted_for ^ group.0)
    }
}

/// One replica's part in the current pre-vote.
#[derive(Debug)]
pub(crate) struct TieBreak {
    /// How long a candidacy or a grant counts: more than a round trip, and less than an election timeout.
    window: Duration,
    role: Role,
    /// The first and the latest pre-vote of this election.
    first: Instant,
    latest: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Neutral,
    Candidate(Rank),
    Supporter,
}

impl TieBreak {
    pub(super) fn new(window: Duration, now: Instant) -> TieBreak {
        TieBreak { window, role: Role::Neutral, first: now, latest: None }
    }

    /// Records this replica's candidacy. Returns false instead if it supports another candidate.
    pub(super) fn stand(&mut self, own: Rank, now: Instant) -> bool {
        let may_stand = !self.supports_another(now);
        if may_stand {
            self.take(Role::Candidate(own), now);
        }
        may_stand
    }

    /// A voter has refused this replica, which therefore stops refusing others.
    pub(super) fn withdraw(&mut self) {
        if self.role != Role::Supporter {
            self.role = Role::Neutral;
        }
    }

    /// Records a grant that Raft allows. Returns false instead if this replica is a better candidate.
    pub(super) fn grant(&mut self, candidate: Rank, now: Instant) -> bool {
        let is_better = matches!(self.role(now), Role::Candidate(own) if own > candidate);
        if !is_better {
            self.take(Role::Supporter, now);
        }
        !is_better
    }

    pub(super) fn supports_another(&self, now: Instant) -> bool {
        self.role(now) == Role::Supporter
    }

    /// Whether this replica has neither stood nor granted a pre-vote lately.
    pub(super) fn is_idle(&self, now: Instant) -> bool {
        self.latest.is_none_or(|latest| now - latest >= self.window)
    }

    fn role(&self, now: Instant) -> Role {
        let is_off = now - self.first >= WINDOWS * self.window || mutation::is(Mutant::TiesUnbroken);
        if is_off || self.is_idle(now) { Role::Neutral } else { self.role }
    }

    fn take(&mut self, role: Role, now: Instant) {
        assert!(
            role == Role::Supporter || !self.supports_another(now),
            "ties_are_broken: a replica stands against the candidate that it supports"
        );
        if self.latest.replace(now).is_none_or(|latest| now - latest >= WINDOWS * self.window) {
            self.first = now;
        }
        self.role = role;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Duration = Duration::from_millis(400);
    const LOW: Rank = Rank(None, 2, 1);
    const HIGH: Rank = Rank(None, 2, 2);

    #[test]
    fn of_two_simultaneous_candidates_one_yields() {
        let now = Instant::now();
        let (mut low, mut high) = (TieBreak::new(WINDOW, now), TieBreak::new(WINDOW, now));
        assert!(low.stand(LOW, now) && high.stand(HIGH, now));
        assert!(low.grant(HIGH, now) && !high.grant(LOW, now));
        assert!(low.supports_another(now) && !high.supports_another(now));
        assert!(low.stand(LOW, now + WINDOW));
    }

    #[test]
    fn a_candidate_that_never_wins_stops_holding_back_the_others() {
        let start = Instant::now();
        let mut voter = TieBreak::new(WINDOW, start);
        for window in 0..3 * WINDOWS {
            let now = start + window * WINDOW;
            assert!(voter.grant(HIGH, now));
            assert_eq!(voter.stand(LOW, now), window >= WINDOWS);
        }
    }
}
