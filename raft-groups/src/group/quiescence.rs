//! On a node that leads many groups, those with nothing to replicate keep in touch without waking their Raft cores.
//!
//! ```text
//!   the node's tick ─▶ "still in term t?", for all such groups in one message a node ─▶ each replica looks at its vote
//!       yes, and has applied all  ─▶ it is heard of; its election timer is off for as long as it is asked
//!       no, or lags, or is absent ─▶ Raft's own heartbeat follows, and sorts it out
//! ```
//!
//! Raft's safety does not depend on any of it: only when heartbeats are sent and elections begin does. What [`Group::confirmed`] promises
//! rests on votes, and on the clocks that ride on all messages.
//!
//! Sources: CockroachDB's quiescence and store liveness; ReadIndex (Ongaro, 2014, section 6.4).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clock::Timestamp;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant as _, ServerState};
use prost::Message;
use tokio::time::Instant;

use super::Group;
use super::contact::{Confirmation, Round};
use super::heartbeats::Heartbeats;
use super::wire::{Probe, ProbeAnswer, RaftAnswer, RaftRequest};
use crate::NodeId;

/// What one round asks of one node.
#[derive(Default)]
pub(crate) struct Probes {
    probes: Vec<Probe>,
    /// Of each: who asks, and where its log ends.
    leaders: Vec<(Group, u64)>,
}

impl Probes {
    /// A node that does not answer wakes nobody: it would not answer heartbeats either.
    pub async fn send(self, heartbeats: Arc<Heartbeats>, to: NodeId, round: Round, timeout: Duration) {
        let request = RaftRequest { probes: self.probes, ..RaftRequest::default() };
        let Some(answer) = heartbeats.silent_nodes.call(to, request.encode_to_vec().into(), timeout).await else {
            return;
        };
        let mut answers = RaftAnswer::decode(answer).unwrap_or_default().probes.into_iter();
        for (Probe { to_replica, term, .. }, (group, last)) in request.probes.into_iter().zip(self.leaders) {
            let applied = answers.next().and_then(|answer| answer.applied);
            match applied {
                Some(applied) => group.inner.contact.lock().confirm(to_replica, Confirmation { term, round, applied }),
                None => group.inner.contact.lock().forget(to_replica),
            }
            if applied < Some(last) {
                group.heartbeat();
            }
        }
    }
}

impl Group {
    /// A timestamp after which a quorum was still in this replica's term, if it leads in that one and has been quiescent in it.
    ///
    /// Whoever wins a later term has a hybrid logical clock above it by then, however wrong the clocks are: one of its voters had taken
    /// the timestamp in before it voted.
    pub fn confirmed(&self, term: u64) -> Option<Timestamp> {
        let metrics = self.inner.metrics.borrow_watched();
        let voter_sets = metrics.membership_config.membership().get_joint_config();
        let round = self.inner.contact.lock().of_quorum(voter_sets, term)?;
        (metrics.state == ServerState::Leader && metrics.current_term == term).then_some(round.timestamp)
    }

    /// Turns the election timer of a follower on again if its leader has not asked for long. Answers whether it did.
    pub fn resume_elections(&self) -> bool {
        let mut contact = self.inner.contact.lock();
        let is_due = contact.heard_leader.take_if(|heard| heard.elapsed() > self.inner.longest_silence).is_some();
        if is_due {
            self.inner.raft.runtime_config().elect(true);
        }
        is_due
    }

    /// Adds a leader's questions to a round, if it has applied all of its log. REQUIRES: the group ran after the round had begun.
    pub(crate) fn quiesce(&self, round: Round, by_node: &mut BTreeMap<NodeId, Probes>) -> bool {
        let (own, metrics) = (self.inner.replica.0, self.inner.metrics.borrow_watched());
        let (term, membership) = (metrics.current_term, metrics.membership_config.membership());
        let applied = metrics.last_applied.map(|last| last.index());
        let Some(applied) = applied.filter(|_| applied == metrics.last_log_index) else { return false };
        let mut contact = self.inner.contact.lock();
        // One that is to be replaced must let its followers elect.
        let stays = contact.handed_over_in != Some(term)
            && matches!(&membership.get_joint_config()[..], [voters] if voters.contains(&own));
        if metrics.state != ServerState::Leader || !stays || !self.knows_leader_of(term) {
            return false;
        }
        contact.confirm(own, Confirmation { term, round, applied });
        for (replica, node) in membership.nodes().filter(|(replica, _)| **replica != own) {
            let Probes { probes, leaders } = by_node.entry(NodeId(*node)).or_default();
            probes.push(Probe { group: self.inner.group.0, to_replica: *replica, term });
            leaders.push((self.clone(), applied));
        }
        true
    }

    pub(crate) fn answer_probe(&self, probe: &Probe, now: Instant) -> ProbeAnswer {
        if probe.to_replica != self.inner.replica.0 || !self.knows_leader_of(probe.term) {
            return ProbeAnswer::default();
        }
        let applied = self.inner.metrics.borrow_watched().last_applied.map(|last| last.index());
        let mut contact = self.inner.contact.lock();
        if contact.heard_leader.replace(now).is_none() {
            self.inner.raft.runtime_config().elect(false);
        }
        ProbeAnswer { applied }
    }

    /// By the vote as it goes to the log, which is before any candidate hears of it. The core's metrics come later.
    fn knows_leader_of(&self, term: u64) -> bool {
        self.inner.vote.lock().is_some_and(|vote| vote.leader_id.term == term && vote.committed)
    }

    /// Whether the core would take a leader for alive, had it heard what went past it.
    pub(super) fn has_quiescent_leader(&self) -> bool {
        let window = Duration::from_millis(self.inner.election_ms_max);
        let heard_leader = self.inner.contact.lock().heard_leader;
        heard_leader.is_some_and(|heard| heard.elapsed() <= window) || self.is_confirmed_within(window)
    }

    pub(super) fn is_confirmed_within(&self, window: Duration) -> bool {
        let metrics = self.inner.metrics.borrow_watched();
        let voter_sets = metrics.membership_config.membership().get_joint_config();
        let round = self.inner.contact.lock().of_quorum(voter_sets, metrics.current_term);
        round.is_some_and(|round| round.began.elapsed() <= window)
    }

    /// Readies a leader for a proposal: its core takes none unless it has heard of a quorum itself. Its heartbeats to those that have
    /// just confirmed are answered on this node, so that this takes no round trip.
    pub(super) async fn unquiesce(&self) {
        let window = Duration::from_millis(self.inner.election_ms_max);
        let has_heard = || {
            let acked = self.inner.metrics.borrow_watched().last_quorum_acked;
            acked.is_some_and(|acked| acked.elapsed() < window * 9 / 10)
        };
        if has_heard() || !self.is_confirmed_within(window) || self.is_quorum_alone() {
            return;
        }
        let mut changes = self.inner.metrics.clone();
        self.heartbeat();
        let heard = async { while !has_heard() && self.leader_term().is_some() && changes.changed().await.is_ok() {} };
        // Otherwise the proposal is refused, as that of any leader without a quorum is.
        let _ = tokio::time::timeout(window / 2, heard).await;
    }
}
