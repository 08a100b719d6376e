//! Trying the replicas of one range until one of them answers for it.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use raft_groups::{Class, NetworkError, NodeId, progress};
use traces::Instrument;

use super::cache::CachedRange;
use super::circuit_breaker::Approach;
use super::outcome::{self, commit_of};
use super::request_state::{Backoff, RequestState};
use super::{GRACE, Routed, Router, Verdict, spans, trace};
use crate::api::{BatchRequest, BatchResponse, KvError, RegionTrace, Request, RequestKind, error_detail};
use crate::descriptor::RangeDescriptor;
use crate::directory;
use crate::keys;
use crate::message::{Discover, NodeAnswer, NodeAnswerKind, NodeRequest, NodeRequestKind, Ping};

/// A peer that has not answered for this long is asked whether it is there at all.
const PING_AFTER: Duration = Duration::from_millis(400);

/// How long it may take to say so.
const PING_TIMEOUT: Duration = Duration::from_millis(400);

/// How often it may fail to, one after the other.
const PINGS: u32 = 2;

/// How long the directory may take to say whether a range is still what we think.
const RELEARN_TIMEOUT: Duration = Duration::from_millis(500);

/// How many hints are followed before the other replicas are asked in turn.
const HINTS: u32 = 3;

/// How many attempts may extend a batch's deadline by their progress. A large batch that every replica refuses would
/// otherwise be sent forever.
const EXTENDING_ATTEMPTS: u32 = 4;

impl Router {
    /// Sends a batch that lies in one range to that range's leaseholder, wherever it has gone; a read of the past to its nearest
    /// replica first.
    pub(super) async fn send_to_range(
        &self,
        mut range: CachedRange,
        batch: &mut BatchRequest,
        state: &RequestState,
    ) -> Result<BatchResponse, Routed> {
        let (mut backoff, mut nearest) = (Backoff::new(), self.nearest_follower(&range, batch));
        let mut network_rounds = 0;
        let mut extending_attempts = 0;
        loop {
            state.enter(&range.descriptor);
            batch.header.range_id = range.descriptor.range_id;
            if self.registry.regions.lost_quorum(&range.descriptor).is_some() {
                return Box::pin(self.send_without_quorum(&range, batch, state)).await;
            }
            // The one that answered last goes first; the rest are put in order only when it does not.
            let mut hint = range.leaseholder;
            let mut nodes: Option<std::vec::IntoIter<u64>> = None;
            let mut hints = 0;
            while let Some(node) = nearest
                .or_else(|| hint.take())
                .or_else(|| nodes.get_or_insert_with(|| self.order_of(&range).into_iter()).next())
            {
                batch.header.follower_read = nearest.take().is_some() && !batch.header.inconsistent;
                network_rounds += u32::from(node != self.transport.node_id().0);
                batch.header.timeout_ms = state.remaining_ms();

                let mut has_extended = false;
                let extend = || {
                    if extending_attempts < EXTENDING_ATTEMPTS {
                        has_extended = true;
                        state.renew();
                    }
                };
                let verdict = {
                    let attempt = pin!(self.try_node(node, &range, batch, state));
                    progress::observe(pin!(attempt.instrument(trace::span(node, batch))), extend).await
                };
                extending_attempts += u32::from(has_extended);

                match verdict {
                    Verdict::Answer(mut response) => {
                        response.cost.network_rounds = network_rounds;
                        if let Some(newer) =
                            response.descriptor.take().filter(|it| it.generation > range.descriptor.generation)
                        {
                            self.learn(&newer);
                        }
                        if range.leaseholder != Some(node) && response.cost.follower_reads == 0 {
                            self.cache.lock().set_leaseholder(&range.descriptor, Some(node));
                        }
                        return Ok(response);
                    }
                    Verdict::Elsewhere(holder) if hints < HINTS => {
                        hints += 1;
                        hint = holder.filter(|holder| *holder != node).or(hint);
                    }
                    Verdict::Elsewhere(_) => {}
                    Verdict::Replan => return Err(Routed::Replan),
                    Verdict::Failed(error) => return Err(Routed::Failed(error)),
                }
            }
            backoff.pause().await;
            range = Box::pin(self.relearn(&range, state)).await?;
        }
    }

    /// The nearest replica, for a read whose timestamp may be closed: the leaseholder where none is nearer.
    fn nearest_follower(&self, range: &CachedRange, batch: &BatchRequest) -> Option<u64> {
        let header = &batch.header;
        if header.inconsistent {
            return self.reachable_replicas(&range.descriptor).first().copied();
        }
        let oldest = header.min_timestamp.unwrap_or(header.read_timestamp);
        let may_be_closed = match range.descriptor.lead() {
            Some(lead) => {
                let at = header.txn.as_ref().map_or(oldest, |txn| txn.read_timestamp);
                batch.suits_follower() && !self.hlc.is_future(at.minus(lead))
            }
            None => {
                header.historical && !header.reads_backfill && oldest <= self.settings.closable(self.hlc.interval())
            }
        };
        if !may_be_closed {
            return None;
        }
        let own = self.transport.node_id().0;
        let nodes = range.descriptor.voters().chain(range.descriptor.non_voters()).map(|replica| replica.node_id);
        nodes.min_by_key(|node| {
            (
                *node != own,
                !self.registry.is_live(*node),
                self.registry.distance(*node),
                range.leaseholder != Some(*node),
            )
        })
    }

    /// The nodes to ask beside who answered last, best first: this node, those that live, the rest; non-voters last.
    fn order_of(&self, range: &CachedRange) -> Vec<u64> {
        let own = self.transport.node_id().0;
        let replicas = range.descriptor.replicas.iter().map(|replica| replica.node_id);
        let mut nodes: Vec<u64> = replicas.filter(|node| range.leaseholder != Some(*node)).collect();
        let distance = |node: u64| self.registry.distance(node);
        let never_leads = |node: u64| range.descriptor.non_voters().any(|replica| replica.node_id == node);
        nodes.sort_by_key(|node| {
            (never_leads(*node), *node != own, !self.registry.is_live(*node), distance(*node), *node)
        });
        nodes
    }

    /// After a round without an answer: is the range still what we think? `Replan` if its bounds changed.
    pub(super) async fn relearn(&self, range: &CachedRange, state: &RequestState) -> Result<CachedRange, Routed> {
        let key = range.descriptor.start.clone();
        if range.descriptor.range_id == directory::FIRST_RANGE_ID {
            self.discover_first_range(state).await;
        } else if let Ok(Ok(entries)) = tokio::time::timeout(
            // Its own range may be without a leaseholder, for the same reason; what is known may well do.
            RELEARN_TIMEOUT,
            self.look_up(keys::meta_scan_start(&key), false, state.remaining_ms()),
        )
        .await
        {
            // Older than what is cached: harmless, and not taken.
            entries.iter().rev().for_each(|descriptor| self.learn(descriptor));
        }
        let Some(current) = self.cache.lock().get(&key) else { return Err(Routed::Replan) };
        let same = current.descriptor.range_id == range.descriptor.range_id
            && current.descriptor.start == range.descriptor.start
            && current.descriptor.end == range.descriptor.end;
        if same { Ok(CachedRange { leaseholder: None, ..current }) } else { Err(Routed::Replan) }
    }

    pub(super) async fn try_node(
        &self,
        node: u64,
        range: &CachedRange,
        batch: &BatchRequest,
        state: &RequestState,
    ) -> Verdict {
        let counts = counts(batch);
        let before = state.perhaps_applied();
        if counts {
            state.set_perhaps_applied(true);
        }
        let range_id = range.descriptor.range_id;
        tracing::trace!(node, range_id, remaining_ms = state.remaining_ms(), "a replica is asked");
        let traced = self
            .registry
            .regions
            .are_several()
            .then(RegionTrace::current)
            .flatten()
            .map(|trace| (trace.rounds(), trace));
        let result = if node == self.transport.node_id().0 {
            self.try_local(batch).await
        } else {
            Box::pin(self.try_remote(node, batch, state)).await
        };
        match result {
            Ok(answer) => {
                if let Some((begun, traced)) = traced {
                    let cost = answer.as_ref().map(|response| response.cost).unwrap_or_default();
                    let own = self.transport.node_id().0;
                    let newest = answer.as_ref().ok().and_then(|response| response.descriptor.as_deref());
                    let descriptor = newest.unwrap_or(&*range.descriptor);
                    traced.record(begun, trace::trips(&self.registry, own, node, descriptor, cost));
                }
                if let Err(error) = &answer {
                    tracing::debug!(node, range_id, %error, "a replica refused");
                }
                // The fate of this attempt is known. That of an earlier one is not, unless this one proves it.
                let proves = answer.is_ok() || is_proof(answer.as_ref().err(), batch);
                if counts {
                    state.set_perhaps_applied(before && !proves);
                }
                self.judge(answer, node, range, batch, state)
            }
            Err(error) => {
                tracing::debug!(node, range_id, %error, "a replica did not answer");
                let reached = error.may_have_been_handled();
                if counts {
                    state.set_perhaps_applied(before || reached);
                }
                state.silent(node, error.to_string());
                self.cache.lock().set_leaseholder(&range.descriptor, None);
                if reached && !batch.requests.iter().all(|request| spans::may_repeat(&batch.header, request)) {
                    return Verdict::Failed(KvError::ambiguous(error.to_string()));
                }
                match error {
                    NetworkError::TooLarge { bytes } => {
                        Verdict::Failed(KvError::too_large(bytes, raft_groups::network::MESSAGE_BYTES_MAX))
                    }
                    _ => Verdict::Elsewhere(None),
                }
            }
        }
    }

    async fn try_local(&self, batch: &BatchRequest) -> Result<Result<BatchResponse, KvError>, NetworkError> {
        let Some(local) = self.local.get().and_then(std::sync::Weak::upgrade) else {
            let reason = "this node is shutting down".to_owned();
            return Err(NetworkError::Unreachable { node: self.transport.node_id(), reason });
        };
        Ok(local.send_local(batch).await)
    }

    /// A message to another node, which is asked now and then whether it is still there.
    async fn try_remote(
        &self,
        node: u64,
        batch: &BatchRequest,
        state: &RequestState,
    ) -> Result<Result<BatchResponse, KvError>, NetworkError> {
        let back = match self.breaker.approach(node) {
            _ if self.registry.regions.is_lost(node) => false,
            Approach::Send => true,
            Approach::PingFirst => self.ping(node).await,
            Approach::Skip => false,
        };
        let node = NodeId(node);
        if !back {
            let reason = "it did not answer a moment ago".to_owned();
            return Err(NetworkError::Unreachable { node, reason });
        }
        let body = NodeRequest::encode_kind(NodeRequestKind::Batch(batch.clone()));
        let call = self.transport.call(node, class_of(batch), body, state.remaining() + GRACE);
        let has_moved = AtomicBool::new(false);
        let mut call = pin!(progress::observe(call, || has_moved.store(true, Ordering::Relaxed)));
        let mut misses = 0;
        let answer = loop {
            if misses == 0 {
                tokio::select! {
                    biased;
                    answer = &mut call => break answer,
                    () = tokio::time::sleep(PING_AFTER) => {}
                }
            }
            has_moved.store(false, Ordering::Relaxed);
            let there = tokio::select! {
                biased;
                answer = &mut call => break answer,
                there = self.ping(node.0) => there,
            };
            misses = if there { 0 } else { misses + 1 };
            // Progress proves that the node is there, even if the ping was late.
            if !there && has_moved.load(Ordering::Relaxed) {
                self.breaker.reset(node.0);
                misses = 1;
            }
            if misses >= PINGS {
                let timeout_ms = u64::try_from((PING_AFTER + PINGS * PING_TIMEOUT).as_millis()).unwrap_or(u64::MAX);
                return Err(NetworkError::Timeout { node, timeout_ms });
            }
        };
        let answer = answer.inspect_err(|error| {
            use NetworkError::{Lost, Timeout, Unreachable};
            if matches!(error, Lost { .. } | Timeout { .. } | Unreachable { .. }) {
                self.breaker.trip(node.0);
            }
        })?;
        let answer = NodeAnswer::receive(answer);
        if let (Ok(answer), Some(local)) = (&answer, self.local.get().and_then(std::sync::Weak::upgrade)) {
            local.note_peer_delay(batch, Duration::from_micros(answer.scheduler_delay_us));
        }
        match answer.map(|answer| answer.kind) {
            Ok(Some(NodeAnswerKind::Batch(response))) => Ok(Ok(response)),
            Ok(Some(NodeAnswerKind::Error(error))) => Ok(Err(error.kind.unwrap_or_else(|| {
                KvError::ambiguous("the error is of an unknown kind; is a node of a newer version about?")
            }))),
            Ok(_) => Err(NetworkError::Lost { node, reason: "it answered something else".to_owned() }),
            Err(error) => Err(NetworkError::Lost { node, reason: format!("unreadable answer: {error}") }),
        }
    }

    /// Whether a node answers at all, in short time.
    async fn ping(&self, node: u64) -> bool {
        let ping = NodeRequest::encode_kind(NodeRequestKind::Ping(Ping {}));
        let answers = self.transport.call(NodeId(node), Class::KvControl, ping, PING_TIMEOUT).await.is_ok();
        if answers {
            self.breaker.reset(node)
        } else {
            self.breaker.trip(node)
        }
        answers
    }

    /// What to do about a replica's answer.
    fn judge(
        &self,
        answer: Result<BatchResponse, KvError>,
        node: u64,
        range: &CachedRange,
        batch: &BatchRequest,
        state: &RequestState,
    ) -> Verdict {
        let error = match answer {
            Ok(response) => return Verdict::Answer(response),
            Err(error) => error,
        };
        match error {
            KvError::NotLeaseholder(detail) => {
                state.refused(node, format!("n{node} does not hold the lease"));
                self.moved(&detail, range)
            }
            KvError::RangeMismatch(detail) => {
                state.refused(node, format!("n{node} has other bounds"));
                self.cache.lock().forget(&range.descriptor);
                detail.descriptors.iter().for_each(|descriptor| self.learn(descriptor));
                Verdict::Replan
            }
            KvError::Unavailable(detail) => {
                state.refused(node, format!("n{node}: {}", detail.message));
                detail.missing_nodes.iter().for_each(|missing| state.silent(*missing, "no answer".to_owned()));
                Verdict::Elsewhere(None)
            }
            KvError::Ambiguous(detail) => {
                if counts(batch) {
                    state.set_perhaps_applied(true);
                }
                if !batch.requests.iter().all(|request| spans::may_repeat(&batch.header, request)) {
                    return Verdict::Failed(KvError::Ambiguous(detail));
                }
                state.refused(node, format!("n{node}: {}", detail.message));
                Verdict::Elsewhere(None)
            }
            KvError::AlreadyCommitted(detail) => {
                // This is the fate of the transaction, whichever attempt brought it about.
                state.set_perhaps_applied(false);
                let ranges = vec![range.descriptor.range_id];
                match outcome::committed_before(batch, detail.actual, ranges) {
                    Some(response) => Verdict::Answer(response),
                    None => Verdict::Failed(KvError::AlreadyCommitted(detail)),
                }
            }
            other => Verdict::Failed(other),
        }
    }

    fn moved(&self, detail: &error_detail::NotLeaseholder, range: &CachedRange) -> Verdict {
        let holder = (detail.holder != 0).then_some(detail.holder);
        if let Some(descriptor) = &detail.descriptor {
            self.learn(descriptor);
            if descriptor.generation > range.descriptor.generation && !same_bounds(descriptor, &range.descriptor) {
                return Verdict::Replan;
            }
            if descriptor.range_id == range.descriptor.range_id {
                self.cache.lock().set_leaseholder(descriptor, holder);
            }
        }
        Verdict::Elsewhere(holder)
    }

    /// Asks everyone known where the first range is.
    pub(super) async fn discover_first_range(&self, state: &RequestState) {
        let mut nodes = self.registry.peers();
        nodes.retain(|node| !self.registry.regions.is_lost(*node));
        let ask = NodeRequest::encode_kind(NodeRequestKind::Discover(Discover { only_first_range: true }));
        let timeout = state.remaining().min(Duration::from_secs(1));
        let calls = nodes.into_iter().map(|node| self.discover_from(node, ask.clone(), timeout));
        futures::future::join_all(calls).await;
        if let Some(first) = self.first_range() {
            self.cache.lock().insert(first);
        }
    }

    async fn discover_from(&self, node: u64, ask: Bytes, timeout: Duration) {
        let Ok(answer) = self.transport.call(NodeId(node), Class::Kv, ask, timeout).await else { return };
        if let Ok(NodeAnswer { kind: Some(NodeAnswerKind::Known(known)), .. }) = NodeAnswer::decode(answer)
            && let Some(first) = known.first_range
        {
            self.learn(&first);
        }
    }
}

/// The heartbeats of transactions and nodes do not share a stream with other batches.
fn class_of(batch: &BatchRequest) -> Class {
    let [Request { kind: Some(kind) }] = &batch.requests[..] else { return Class::Kv };
    match kind {
        RequestKind::HeartbeatTxn(_) => Class::KvControl,
        RequestKind::Put(put) if keys::is_system(&put.key) && is_liveness(&put.key) => Class::KvControl,
        _ => Class::Kv,
    }
}

fn is_liveness(key: &Bytes) -> bool {
    (keys::node_liveness(0)..=keys::node_liveness(u64::MAX)).contains(key)
}

fn same_bounds(a: &RangeDescriptor, b: &RangeDescriptor) -> bool {
    a.start == b.start && a.end == b.end
}

/// Whether it matters to the client that the batch may have taken effect: intents do not, before their commit.
fn counts(batch: &BatchRequest) -> bool {
    commit_of(batch).is_some()
        || batch.requests.iter().any(|r| spans::is_write(r) && !spans::may_repeat(&batch.header, r))
}

/// Whether an error proves that no earlier attempt of the same commit took effect, nor will one that is still under way.
///
/// The leaseholder looked for the outcome record first, and holds the latches that a proposal of unknown fate would have
/// kept. A copy of the batch that arrives later finds what this one found: versions, served reads and pushes do not go away.
/// That holds only for a batch that cannot move out of their way by itself; and not for a deadlock, which passes.
fn is_proof(error: Option<&KvError>, batch: &BatchRequest) -> bool {
    match (commit_of(batch), error) {
        (Some(_), Some(KvError::TxnAborted(_))) => true,
        (Some(end), Some(error)) => {
            !end.can_forward_timestamp
                && matches!(
                    error,
                    KvError::WriteTooOld(_)
                        | KvError::Uncertain(_)
                        | KvError::RefreshFailed(_)
                        | KvError::CommitPushed(_)
                )
        }
        _ => false,
    }
}
