//! Requests of other replicas, answered.

use openraft::raft::VoteRequest;
use openraft::storage::Snapshot;
use tokio::time::Instant;

use super::Group;
use super::state_machine_adapter::SnapshotHandle;
use super::tie_break::Rank;
use super::types::Types;
use super::wire::{RaftCall, RaftOutcome, SnapshotAnswer, SnapshotStep};
use crate::{NodeId, ReplicaId};

impl Group {
    /// Answers a request of Raft itself. The request has reached the group's own queue before the first wait.
    pub(crate) async fn serve(&self, call: RaftCall) -> Result<RaftOutcome, String> {
        let raft = &self.inner.raft;
        match call {
            RaftCall::Append(append) => {
                let response = raft.append_entries(append.try_into()?).await;
                response.map(RaftOutcome::from).map_err(|error| error.to_string())
            }
            RaftCall::Vote(ask) => {
                let response = raft.vote(ask.into()).await;
                response.map(|response| RaftOutcome::from_vote(&response)).map_err(|error| error.to_string())
            }
            RaftCall::PreVote(_) if self.has_quiescent_leader() => Err("the group has a leader".to_owned()),
            RaftCall::PreVote(ask) => self.serve_pre_vote(ask.into()).await,
            RaftCall::Transfer(transfer) => {
                let response = raft.handle_transfer_leader(transfer.into()).await;
                response.map(|response| RaftOutcome::from_transfer(&response)).map_err(|error| error.to_string())
            }
        }
    }

    async fn serve_pre_vote(&self, request: VoteRequest<Types>) -> Result<RaftOutcome, String> {
        let (candidate, last_log_id) = (Rank::of(&request, self.inner.group), request.last_log_id);
        let mut response = self.inner.raft.pre_vote(request).await.map_err(|error| error.to_string())?;
        if response.vote_granted {
            response.vote_granted = self.inner.tie_break.lock().grant(candidate, Instant::now());
        } else if last_log_id < response.last_log_id && self.inner.tie_break.lock().is_idle(Instant::now()) {
            // This replica has the better log, and need not wait for its own timer. Raft ignores this while it hears a leader.
            self.pre_campaign().await.map_err(|error| error.to_string())?;
        }
        Ok(RaftOutcome::from_vote(&response))
    }

    /// Notes that the sender of a snapshot is still transferring a chunk.
    pub(crate) fn keep_snapshot_alive(&self, from: (NodeId, ReplicaId)) -> Result<(), String> {
        self.inner.receiver.keep_alive(from)
    }

    /// Answers one step of receiving a snapshot.
    pub(crate) async fn serve_snapshot(
        &self,
        from: (NodeId, ReplicaId),
        transfer_id: u64,
        step: SnapshotStep,
    ) -> Result<SnapshotAnswer, String> {
        let receiver = &self.inner.receiver;
        match step {
            SnapshotStep::Begin(head) => {
                receiver.begin(from, transfer_id, head, self.inner.state_machine.as_ref()).await?;
                Ok(SnapshotAnswer { vote: None })
            }
            SnapshotStep::Chunk(chunk) => {
                receiver.chunk(from, transfer_id, chunk).await?;
                Ok(SnapshotAnswer { vote: None })
            }
            SnapshotStep::Finish(tail) => {
                let received = receiver.finish(from, transfer_id, tail).await?;
                let snapshot = Snapshot { meta: received.meta, snapshot: SnapshotHandle::Incoming(received.sink) };
                let response = self.inner.raft.install_full_snapshot(received.vote, snapshot).await;
                let response = response.map_err(|fatal| fatal.to_string())?;
                Ok(SnapshotAnswer { vote: Some((&response.vote).into()) })
            }
        }
    }
}
