//! The network, as openraft wants it: requests to one other replica of the group.
//!
//! Appends are pipelined: up to [`APPENDS_IN_FLIGHT`] requests are on their way at a time, answered in
//! order. What is proposed while all are on their way goes with the next one, which batches by itself
//! under load. A request that overtook another and met a gap is not a conflict, and is sent again.
//!
//! The transport lets small messages overtake a large one, so an append waits until the previous one is queued whole.

use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::Stream;
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{
    NetworkError as RaftNetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory, v2::RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use super::batching::{Follower, NodeBatching, batched, last_of};
use super::contact::Contact;
use super::heartbeats::Heartbeats;
use super::snapshot;
use super::state_machine_adapter::SnapshotHandle;
use super::tie_break::{Rank, TieBreak};
use super::transfers::Transfers;
use super::types::{LogId, Types, Vote, command_bytes};
use super::wire::{RaftAnswer, RaftCall, RaftOutcome, RaftRequest};
use crate::config::GroupConfig;
use crate::network::{Class, NetworkError, Transport, is_large};
use crate::state_machine::StateMachine;
use crate::{GroupId, NodeId, ReplicaId, progress};

/// Appends to one replica that may be on their way at a time.
const APPENDS_IN_FLIGHT: usize = 4;

/// A large append may go this many times longer without progress than a small one, because resending it is costly.
const LARGE_APPEND_TIMEOUTS: u32 = 4;

/// What all clients of one replica share.
pub(crate) struct PeerContext {
    pub group: GroupId,
    pub replica: ReplicaId,
    pub transport: Arc<dyn Transport>,
    pub heartbeats: Arc<Heartbeats>,
    pub batching: NodeBatching,
    pub contact: Arc<Mutex<Contact>>,
    pub tie_break: Arc<Mutex<TieBreak>>,
    pub vote: Arc<Mutex<Option<Vote>>>,
    pub transfers: Arc<Mutex<Transfers>>,
    pub is_stopping: Arc<AtomicBool>,
    /// Only asked which commands are urgent.
    pub state_machine: Weak<dyn StateMachine>,
    pub random: clock::Random,
    pub config: GroupConfig,
}

/// Makes clients for the other replicas.
pub(crate) struct PeerFactory(pub Arc<PeerContext>);

/// Talks to one other replica.
#[derive(Clone)]
pub(crate) struct PeerClient {
    pub context: Arc<PeerContext>,
    pub target: u64,
    pub node: NodeId,
    /// It sends heartbeats, and nothing else.
    is_for_heartbeats: bool,
}

/// Holds back the next append of a session.
type SendOrder = Option<OwnedMutexGuard<()>>;

type RpcResult<T> = Result<T, RPCError<Types>>;

impl RaftNetworkFactory<Types> for PeerFactory {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, node: &u64) -> PeerClient {
        PeerClient { context: self.0.clone(), target, node: NodeId(*node), is_for_heartbeats: false }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &u64) -> PeerClient {
        PeerClient { is_for_heartbeats: true, ..self.new_client(target, node).await }
    }
}

impl PeerClient {
    fn request(&self, call: RaftCall) -> RaftRequest {
        RaftRequest {
            group: self.context.group.0,
            to_replica: self.target,
            from_replica: self.context.replica.0,
            call: Some(call),
            ..RaftRequest::default()
        }
    }

    async fn call(&self, kind: RPCTypes, call: RaftCall, timeout: Duration) -> RpcResult<RaftOutcome> {
        self.send(kind, self.request(call), timeout).await
    }

    async fn send(&self, kind: RPCTypes, request: RaftRequest, timeout: Duration) -> RpcResult<RaftOutcome> {
        if self.is_for_heartbeats {
            let outcome = self.context.heartbeats.send(self.node, request, timeout).await;
            return outcome.ok_or_else(|| unreachable("the heartbeat was not answered"));
        }
        if matches!(kind, RPCTypes::AppendEntries) && !self.context.heartbeats.silent_nodes.admits(self.node) {
            return Err(unreachable("the node does not answer"));
        }

        // A transfer of leadership must not overtake the entries that its target needs.
        let class = if matches!(kind, RPCTypes::Vote) { Class::RaftControl } else { Class::Raft };
        let body = Bytes::from({ request }.encode_to_vec());
        let answer = self.context.transport.call(self.node, class, body, timeout).await;
        let answer = answer.map_err(|error| self.rpc_error(kind, timeout, error))?;
        let answer = RaftAnswer::decode(answer).map_err(|error| unreachable(error.to_string()))?;
        answer.outcome.ok_or_else(|| unreachable("the answer is empty"))
    }

    pub(super) fn rpc_error(&self, action: RPCTypes, timeout: Duration, error: NetworkError) -> RPCError<Types> {
        match error {
            NetworkError::Timeout { .. } => {
                RPCError::Timeout(Timeout { action, id: self.context.replica.0, target: self.target, timeout })
            }
            NetworkError::Lost { .. } => RPCError::Network(RaftNetworkError::new(&error)),
            _ => RPCError::Unreachable(Unreachable::new(&error)),
        }
    }

    /// How long a small append may take.
    fn append_timeout(&self, option: &RPCOption) -> Duration {
        option.soft_ttl().max(Duration::from_millis(self.context.config.election_ms_min))
    }

    async fn append(
        &self,
        request: AppendEntriesRequest<Types>,
        timeout: Duration,
        order: SendOrder,
    ) -> RpcResult<AppendResult<Types>> {
        let term = request.vote.leader_id.term;
        let (previous, last) = (request.prev_log_id, last_of(&request));
        if self.is_for_heartbeats {
            let committed = request.leader_commit.map(|last| last.index());
            let lately = Duration::from_millis(self.context.config.election_ms_min);
            // The answer to a heartbeat counts towards no commit.
            if self.context.contact.lock().is_level(self.target, term, committed, lately) {
                return Ok(Ok(last));
            }
        }

        let request = self.request(RaftCall::Append(request.into()));
        let outcome = if is_large(request.encoded_len()) {
            Box::pin(self.send_large(request, term, timeout * LARGE_APPEND_TIMEOUTS, order)).await?
        } else {
            drop(order);
            self.send(RPCTypes::AppendEntries, request, timeout).await?
        };
        outcome.into_append(previous, last).ok_or_else(|| unreachable("the answer is of another kind"))
    }

    /// Asks first whether the follower's log matches. openraft searches for the match with full appends.
    async fn append_if_matching(
        &self,
        request: AppendEntriesRequest<Types>,
        timeout: Duration,
        order: SendOrder,
    ) -> RpcResult<AppendResult<Types>> {
        let probe = AppendEntriesRequest::<Types> {
            vote: request.vote,
            prev_log_id: request.prev_log_id,
            entries: Vec::new(),
            leader_commit: request.leader_commit,
        };
        let matched = self.append(probe, timeout * LARGE_APPEND_TIMEOUTS, None).await?;
        if matched.is_err() {
            return Ok(matched);
        }
        self.append(request, timeout, order).await
    }

    /// Sends an append that may take long, and records its progress.
    async fn send_large(
        &self,
        request: RaftRequest,
        term: u64,
        timeout: Duration,
        mut order: SendOrder,
    ) -> RpcResult<RaftOutcome> {
        let PeerContext { vote, transfers, is_stopping, .. } = &*self.context;
        let sending = self.send(RPCTypes::AppendEntries, request, timeout);
        let sending = progress::observe_queued(sending, move || drop(order.take()));
        let sending = progress::observe(sending, || transfers.lock().moved(self.target));

        // openraft waits for the appends of a closed session instead of cancelling them.
        let is_obsolete =
            || is_stopping.load(Ordering::Relaxed) || vote.lock().is_some_and(|vote| vote.leader_id.term > term);
        let obsolete = async {
            while !is_obsolete() {
                tokio::time::sleep(progress::SAMPLE_INTERVAL).await;
            }
        };

        let outcome = tokio::select! {
            biased;
            outcome = sending => outcome,
            () = obsolete => return Err(unreachable("this replica no longer leads the group")),
        };
        transfers.lock().ended(self.target, outcome.is_ok());
        outcome
    }
}

fn unreachable(reason: impl ToString) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::from_string(reason))
}

/// Follows one session of pipelined appends.
struct Session {
    matched: Option<LogId>,
    is_over: bool,
}

impl Session {
    /// Judges the answer to a request for `(previous, last]`; answers come in the order of their requests.
    fn take(
        &mut self,
        previous: Option<LogId>,
        last: Option<LogId>,
        response: RpcResult<AppendResult<Types>>,
    ) -> RpcResult<AppendResult<Types>> {
        let result = response?;
        // An earlier request of the session was accepted up to here: this one overtook it.
        if matches!(result, Err(AppendError::Conflict { .. })) && previous <= self.matched {
            return Err(RPCError::Network(RaftNetworkError::from_string("appends overtook each other")));
        }
        if let Ok(matched) = &result {
            self.matched = self.matched.max(*matched);
            // After a partial success the session begins anew from there.
            self.is_over = *matched != last;
        }
        Ok(result)
    }
}

impl RaftNetworkV2<Types> for PeerClient {
    type SnapshotData = SnapshotHandle;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<AppendResult<Types>> {
        self.append(request, option.soft_ttl(), None).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, RpcResult<BoxStream<'s, RpcResult<AppendResult<Types>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let client = self.clone();
        let timeout = self.append_timeout(&option);
        let state_machine = self.context.state_machine.clone();
        let is_urgent = move |command: &[u8]| state_machine.upgrade().is_none_or(|machine| machine.is_urgent(command));
        let follower = Follower::new(self.node, self.context.batching.clone());
        let order = Arc::new(tokio::sync::Mutex::new(()));
        let answers = batched(input, follower.clone(), is_urgent)
            .enumerate()
            .map(move |(number, request)| {
                let (previous, last) = (request.prev_log_id, last_of(&request));
                let (client, follower, sent) = (client.clone(), follower.clone(), tokio::time::Instant::now());
                // The lock is fair, and a forced yield would lose the place in its queue.
                let turn = tokio::task::unconstrained(order.clone().lock_owned());
                async move {
                    let order = Some(turn.await);
                    let response = if number == 0 && is_large(command_bytes(&request.entries) as usize) {
                        Box::pin(client.append_if_matching(request, timeout, order)).await
                    } else {
                        client.append(request, timeout, order).await
                    };
                    if let (Ok(Ok(_)), Some(last)) = (&response, last.filter(|_| last > previous)) {
                        follower.answered(last, sent.elapsed());
                    }
                    (previous, last, response)
                }
            })
            .buffered(APPENDS_IN_FLIGHT);
        let session = Session { matched: None, is_over: false };
        let results = answers.scan(session, |session, (previous, last, response)| {
            if session.is_over {
                return std::future::ready(None);
            }
            let result = session.take(previous, last, response);
            session.is_over |= !matches!(result, Ok(Ok(_)));
            std::future::ready(Some(result))
        });
        let results: BoxStream<'s, _> = Box::pin(results);
        Box::pin(std::future::ready(Ok(results)))
    }

    async fn vote(&mut self, request: VoteRequest<Types>, option: RPCOption) -> RpcResult<VoteResponse<Types>> {
        let outcome = self.call(RPCTypes::Vote, RaftCall::Vote((&request).into()), option.soft_ttl()).await?;
        outcome.into_vote().ok_or_else(|| unreachable("the answer is of another kind"))
    }

    async fn pre_vote(&mut self, request: VoteRequest<Types>, option: RPCOption) -> RpcResult<VoteResponse<Types>> {
        let yielded = || unreachable("this replica supports another candidate");
        if !self.context.tie_break.lock().stand(Rank::of(&request, self.context.group), Instant::now()) {
            return Err(yielded());
        }

        let outcome = self.call(RPCTypes::Vote, RaftCall::PreVote((&request).into()), option.soft_ttl()).await?;
        let response = outcome.into_vote().ok_or_else(|| unreachable("the answer is of another kind"))?;
        let mut tie_break = self.context.tie_break.lock();
        if !response.vote_granted {
            tie_break.withdraw();
        } else if tie_break.supports_another(Instant::now()) {
            return Err(yielded());
        }
        Ok(response)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, SnapshotHandle>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let sending = snapshot::send(self, vote, snapshot);
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = sending => {
                self.context.transfers.lock().ended(self.target, sent.is_ok());
                sent
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<Types>> {
        let call = RaftCall::Transfer((&request).into());
        let outcome = self.call(RPCTypes::TransferLeader, call, option.soft_ttl()).await?;
        outcome.into_transfer(&request).ok_or_else(|| unreachable("the answer is of another kind"))
    }
}
