//! Commands on their way: from proposal to application, or to the proof that they cannot apply.
//!
//! ```text
//!   propose ─▶ registered under its ID with its latches ─▶ log ─▶ certain to apply ─▶ answered ─▶ applied here ─▶ latches leave
//!                                       │                    └▶ rejected by sequence ─▶ answered, latches leave; may be tried again
//!                                       └ certainly not appended ─▶ the same
//!                                       └ outcome unknown ─▶ kept until a newer lease sequence applies
//! ```
//!
//! While a proposal waits for [its turn](super::GroupCommit), later commands join it, if they only write and were evaluated under the same
//! lease. They become one command in one log entry, and have one outcome. Their latches keep them from depending on each other.
//!
//! A command that only writes is answered before the engine has it: the log makes it durable, and its latches keep away all who could tell.
//! One with a trigger is answered once it has applied.
//!
//! Who waits may give up (its client is gone, its time is up): the registered command keeps the latches.
//! Invariants: `propose_once`, `latches_until_outcome`, `sealed_is_final`, `acknowledged_is_seen`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use raft_groups::ProposeError;
use tokio::sync::oneshot;

use super::group_commit::Flight;
use super::lease::HeldLease;
use super::{Proposer, Replica, legacy, size_limits};
use crate::api::KvError;
use crate::command::Command;
use crate::concurrency::LockUpdate;
use crate::concurrency::latches::LatchGuard;
use crate::mutation::{self, Mutant};

/// A command up to this size is kept until it applies, so that its proposer need not decode it. A larger one is not held twice.
/// Commands that share an entry stay within it, too.
const KEPT_COMMAND_BYTES: usize = 256 << 10;

/// What became of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProposalOutcome {
    /// It has applied; or it is about to, and whoever takes a latch on its keys will find that it has.
    Applied,
    /// It did not, and never will.
    Rejected,
    /// Not known in time.
    Unknown,
}

/// A proposal whose outcome is open.
#[derive(Debug)]
struct Pending {
    lease_sequence: u64,
    command: Option<Command>,
    /// One for each command that went into it.
    waiters: Vec<Waiter>,
    /// Its log entry was made.
    is_sealed: bool,
}

/// What the outcome of a command is awaited with.
#[derive(Debug)]
struct Waiter {
    latches: Option<LatchGuard>,
    lock_updates: Vec<LockUpdate>,
    /// Until it is told.
    done: Option<oneshot::Sender<ProposalOutcome>>,
}

/// The proposals of this replica whose outcome is open, by ID.
#[derive(Debug, Default)]
pub(super) struct Proposals {
    open: BTreeMap<u64, Pending>,
    /// The newest, while commands may join it.
    gathering: Option<Gathering>,
}

#[derive(Debug)]
struct Gathering {
    proposal: u64,
    term: u64,
    bytes: usize,
}

impl Proposals {
    fn insert(&mut self, proposal: u64, pending: Pending) {
        let former = self.open.insert(proposal, pending);
        assert!(former.is_none(), "propose_once: proposal {proposal:x} is on its way already");
    }

    /// Enters a small command, of so many bytes, that is to be appended in a term. Answers the ID of the proposal that it is part of.
    fn keep(&mut self, command: Command, bytes: usize, term: u64, waiter: Waiter) -> u64 {
        let Command { proposal, lease_sequence, .. } = command;
        if let Some(gathering) = &mut self.gathering
            && gathering.term == term
            && gathering.bytes + bytes <= KEPT_COMMAND_BYTES
            && let Some(Pending { command: Some(shared), waiters, is_sealed, .. }) =
                self.open.get_mut(&gathering.proposal)
            && shared.may_append(&command)
        {
            assert!(!*is_sealed, "sealed_is_final: a command was to join an entry that is on its way to the log");
            gathering.bytes += bytes;
            shared.append(command);
            waiters.push(waiter);
            return gathering.proposal;
        }
        self.gathering = Some(Gathering { proposal, term, bytes });
        self.insert(
            proposal,
            Pending { lease_sequence, command: Some(command), waiters: vec![waiter], is_sealed: false },
        );
        proposal
    }

    /// Lets no more commands join a proposal. Answers its entry, and how many share that; `None` if it has its outcome already.
    fn seal(&mut self, proposal: u64) -> Option<(Bytes, usize)> {
        self.gathering.take_if(|gathering| gathering.proposal == proposal && !mutation::is(Mutant::JoinsSealedEntry));
        let Pending { command, waiters, is_sealed, .. } = self.open.get_mut(&proposal)?;
        *is_sealed = true;
        Some((command.as_ref()?.encode_to_vec().into(), waiters.len()))
    }
}

/// How long a mutant waits to hear of a proposal.
const MUTANT_PATIENCE: std::time::Duration = std::time::Duration::from_millis(200);

impl Replica {
    /// Replicates a command under its latches; returns what became of it.
    pub(super) async fn propose(
        &self,
        mut command: Command,
        held: HeldLease,
        latches: LatchGuard,
        lock_updates: Vec<LockUpdate>,
    ) -> Result<ProposalOutcome, KvError> {
        let Some(proposer) = self.proposer.get().cloned() else { return Ok(ProposalOutcome::Rejected) };
        command.proposal = self.random.next_u64();
        command.lease_sequence = held.sequence;
        command.closed_timestamp = Some(self.closed_timestamp()).filter(|closed| !closed.is_min());
        let bytes = command.encoded_len();
        size_limits::check_command(&command, bytes)?;
        let _span = traces::span!("Raft replication", bytes, voters = self.view.read().descriptor.voters().count());
        let (done, mut outcome) = oneshot::channel();
        let (own, waiter) = (command.proposal, Waiter { latches: Some(latches), lock_updates, done: Some(done) });
        let (proposal, encoded) = if bytes <= KEPT_COMMAND_BYTES {
            (self.proposals.lock().keep(command, bytes, held.term, waiter), None)
        } else {
            self.register(&command, waiter);
            (own, Some((Bytes::from({ command }.encode_to_vec()), 1)))
        };
        if proposal == own {
            let replica = self.handle();
            // In another task, so that a client that goes away does not take the proposal with it half-way.
            self.group_commit.submit(move || {
                let (entry, commands) = encoded.or_else(|| replica.proposals.lock().seal(proposal))?;
                let replicated = async move { replica.replicate(proposer, proposal, entry, held.term).await };
                Some(Flight { commands, replicated: Box::pin(replicated) })
            });
        }
        if mutation::is(Mutant::SilenceIsRejection) {
            if let Ok(told) = tokio::time::timeout(MUTANT_PATIENCE, &mut outcome).await {
                return Ok(told.unwrap_or(ProposalOutcome::Unknown));
            }
            self.finish_proposal(proposal, ProposalOutcome::Rejected);
        }
        Ok(outcome.await.unwrap_or(ProposalOutcome::Unknown))
    }

    /// Replicates a command that needs no latches, and waits for no turn. Its outcome may be open still when this returns.
    pub(super) async fn propose_at_once(
        &self,
        proposer: Arc<dyn Proposer>,
        command: &Command,
        term: u64,
    ) -> oneshot::Receiver<ProposalOutcome> {
        let (done, outcome) = oneshot::channel();
        self.register(command, Waiter { latches: None, lock_updates: Vec::new(), done: Some(done) });
        self.replicate(proposer, command.proposal, command.encode_to_vec().into(), term).await;
        outcome
    }

    /// Enters a command that is not kept. REQUIRES: it was not handed to the log yet.
    fn register(&self, &Command { proposal, lease_sequence, .. }: &Command, waiter: Waiter) {
        let pending = Pending { lease_sequence, command: None, waiters: vec![waiter], is_sealed: true };
        self.proposals.lock().insert(proposal, pending);
    }

    async fn replicate(&self, proposer: Arc<dyn Proposer>, proposal: u64, entry: Bytes, term: u64) {
        match proposer.propose(entry, term).await {
            Ok(()) => {}
            Err(ProposeError::Unknown) => {
                tracing::debug!(range = self.range_id, proposal, "the fate of a proposal is unknown");
            }
            Err(ProposeError::NotLeader { .. } | ProposeError::ShuttingDown) => {
                self.finish_proposal(proposal, ProposalOutcome::Rejected);
            }
        }
    }

    /// The command of a log entry: as it was kept, if this process proposed it.
    pub(super) fn command_of(&self, entry: Bytes) -> Result<Command, prost::DecodeError> {
        let kept = Command::proposal_of(&entry).and_then(|id| self.proposals.lock().open.get_mut(&id)?.command.take());
        let mut command = kept.map_or_else(|| Command::decode(entry), Ok)?;

        let was_repaired = legacy::make_storable(self.range_id, &mut command);
        assert!(
            !(was_repaired && self.is_open(command.proposal)),
            "proposed_is_applicable: this process proposed a key that is too long for the engine"
        );
        Ok(command)
    }

    /// Whether this process proposed it, and its outcome is open.
    pub(super) fn is_open(&self, proposal: u64) -> bool {
        self.proposals.lock().open.contains_key(&proposal)
    }

    pub(super) fn has_open_proposals(&self) -> bool {
        !self.proposals.lock().open.is_empty()
    }

    /// Waits until the commands that are acknowledged by now have updated the lock table, or a second has passed.
    pub async fn apply_acknowledged(&self) {
        const PAUSE: Duration = Duration::from_millis(1);
        let is_acknowledged = |pending: &Pending| pending.waiters.iter().any(|waiter| waiter.done.is_none());
        let acknowledged: Vec<u64> = (self.proposals.lock().open.iter())
            .filter_map(|(proposal, pending)| is_acknowledged(pending).then_some(*proposal))
            .collect();

        let deadline = tokio::time::Instant::now() + Duration::from_secs(1);
        while acknowledged.iter().any(|proposal| self.is_open(*proposal)) && tokio::time::Instant::now() < deadline {
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// A command is committed, and was judged to apply: who waits is told, and its latches stay.
    pub(super) fn acknowledge_proposal(&self, proposal: u64) {
        let mut proposals = self.proposals.lock();
        let Some(pending) = proposals.open.get_mut(&proposal) else { return };
        for Waiter { latches, done, .. } in &mut pending.waiters {
            latches.iter().for_each(LatchGuard::acknowledge);
            latches.take_if(|_| mutation::is(Mutant::AcknowledgedUnseen));
            if let Some(done) = done.take() {
                let _ = done.send(ProposalOutcome::Applied);
            }
        }
    }

    /// The outcome of a command is known: its locks change hands, its latches leave, and who waits is told.
    pub(super) fn finish_proposal(&self, proposal: u64, outcome: ProposalOutcome) {
        let Some(pending) = self.proposals.lock().open.remove(&proposal) else { return };
        self.finish(pending, outcome);
    }

    /// No command evaluated under a sequence below this can apply any more.
    pub(super) fn reject_proposals_below(&self, sequence: u64) {
        let rejected: Vec<Pending> = {
            let mut proposals = self.proposals.lock();
            let (keep, gone) = std::mem::take(&mut proposals.open)
                .into_iter()
                .partition(|(_, pending): &(u64, Pending)| pending.lease_sequence >= sequence);
            proposals.open = keep;
            let gone: BTreeMap<u64, Pending> = gone;
            gone.into_values().collect()
        };
        for pending in rejected {
            self.finish(pending, ProposalOutcome::Rejected);
        }
    }

    /// A snapshot took the place of the entries that would have told what became of the commands on their way: it may
    /// contain their effects. Their latches leave all the same, since this process holds no lease any more, and under the next
    /// one it gets none of them can apply.
    pub(super) fn lose_sight_of_proposals(&self) {
        let open = std::mem::take(&mut self.proposals.lock().open);
        for pending in open.into_values() {
            self.finish(pending, ProposalOutcome::Unknown);
        }
    }

    fn finish(&self, pending: Pending, outcome: ProposalOutcome) {
        assert!(
            outcome != ProposalOutcome::Unknown || self.lease.lock().held().is_none(),
            "latches_until_outcome: latches of a command that may yet apply were to be left"
        );
        for Waiter { latches, lock_updates, done } in pending.waiters {
            if outcome == ProposalOutcome::Applied {
                self.concurrency.update_locks(&lock_updates);
            }
            drop(latches);
            match done {
                Some(done) => _ = done.send(outcome),
                None => assert!(
                    outcome != ProposalOutcome::Rejected,
                    "acknowledged_is_seen: a command was rejected after it was acknowledged"
                ),
            }
        }
    }
}

#[cfg(test)]
mod tests;
