//! Commands on their way: from proposal to application, or to the proof that they cannot apply.
//!
//! ```text
//!   propose ─▶ registered under its ID with its latches ─▶ log ─▶ applied here   ─▶ answered, latches leave
//!                                       │                    └▶ rejected by sequence ─▶ the same, may be tried again
//!                                       └ certainly not appended ─▶ the same
//!                                       └ outcome unknown ─▶ kept until a newer lease sequence applies
//! ```
//!
//! Who waits may give up (its client is gone, its time is up): the registered command keeps the latches.
//! Invariants: `propose_once`, `latches_until_outcome`.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::mutation::{self, Mutant};
use prost::Message;
use raft_groups::ProposeError;
use tokio::sync::oneshot;

use super::Replica;
use super::lease::HeldLease;
use crate::api::KvError;
use crate::command::Command;
use crate::concurrency::LockUpdate;
use crate::concurrency::latches::LatchGuard;

/// A command larger than this is refused; the log carries up to 64 MiB a message.
const COMMAND_LIMIT_BYTES: usize = 48 << 20;

/// A command up to this size is kept until it applies, so that its proposer need not decode it. A larger one is not held twice.
const KEPT_COMMAND_BYTES: usize = 256 << 10;

/// What became of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProposalOutcome {
    /// It applied.
    Applied,
    /// It did not, and never will.
    Rejected,
    /// Not known in time.
    Unknown,
}

/// A command whose outcome is open.
#[derive(Debug)]
pub(super) struct Pending {
    lease_sequence: u64,
    command: Option<Command>,
    latches: Option<LatchGuard>,
    lock_updates: Vec<LockUpdate>,
    done: Option<oneshot::Sender<ProposalOutcome>>,
}

impl Pending {
    pub fn of_lease_change(lease_sequence: u64) -> Self {
        Pending { lease_sequence, command: None, latches: None, lock_updates: Vec::new(), done: None }
    }
}

/// The commands of this replica whose outcome is open, by proposal ID.
#[derive(Debug, Default)]
pub(super) struct Proposals {
    open: BTreeMap<u64, Pending>,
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
        let bytes = command.encode_to_vec();
        if bytes.len() > COMMAND_LIMIT_BYTES {
            return Err(KvError::too_large(bytes.len(), COMMAND_LIMIT_BYTES));
        }
        let proposal = command.proposal;
        let command = Some(command).filter(|_| bytes.len() <= KEPT_COMMAND_BYTES);
        let pending =
            Pending { lease_sequence: held.sequence, command, latches: Some(latches), lock_updates, done: None };
        let mut outcome = self.register(proposal, pending);
        let replica = self.handle();
        // In another task, so that a client that goes away does not take the proposal with it half-way.
        self.group_commit.submit(async move {
            match proposer.propose(bytes.into(), held.term).await {
                Ok(()) => {}
                Err(ProposeError::Unknown) => {
                    tracing::debug!(range = replica.range_id, proposal, "the fate of a proposal is unknown");
                }
                Err(ProposeError::NotLeader { .. } | ProposeError::ShuttingDown) => {
                    replica.finish_proposal(proposal, ProposalOutcome::Rejected);
                }
            }
        });
        if mutation::is(Mutant::SilenceIsRejection) {
            if let Ok(told) = tokio::time::timeout(MUTANT_PATIENCE, &mut outcome).await {
                return Ok(told.unwrap_or(ProposalOutcome::Unknown));
            }
            self.finish_proposal(proposal, ProposalOutcome::Rejected);
        }
        Ok(outcome.await.unwrap_or(ProposalOutcome::Unknown))
    }

    /// Enters a command whose outcome is open. REQUIRES: it was not handed to the log yet.
    pub(super) fn register(&self, proposal: u64, mut pending: Pending) -> oneshot::Receiver<ProposalOutcome> {
        let (done, outcome) = oneshot::channel();
        pending.done = Some(done);
        let former = self.proposals.lock().open.insert(proposal, pending);
        assert!(former.is_none(), "propose_once: proposal {proposal:x} is on its way already");
        outcome
    }

    /// The command of a log entry: as it was kept, if this process proposed it.
    pub(super) fn command_of(&self, entry: Bytes) -> Result<Command, prost::DecodeError> {
        let kept = Command::proposal_of(&entry).and_then(|id| self.proposals.lock().open.get_mut(&id)?.command.take());
        kept.map_or_else(|| Command::decode(entry), Ok)
    }

    /// Whether this process proposed it, and its outcome is open.
    pub(super) fn is_open(&self, proposal: u64) -> bool {
        self.proposals.lock().open.contains_key(&proposal)
    }

    pub(super) fn has_open_proposals(&self) -> bool {
        !self.proposals.lock().open.is_empty()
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
        if outcome == ProposalOutcome::Applied {
            self.concurrency.update_locks(&pending.lock_updates);
        }
        drop(pending.latches);
        if let Some(done) = pending.done {
            let _ = done.send(outcome);
        }
    }
}
