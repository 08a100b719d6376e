//! Answers what other nodes ask.

use std::sync::{Arc, Weak};

use async_methods::async_methods;
use bytes::Bytes;
use clock::Interval;
use prost::Message;
use raft_groups::progress::{self, Bridge};
use raft_groups::{Class, Handler, NodeId};
use traces::{Instrument, Span, Trace};

use super::Shared;
use super::upgrade::Upgrade;
use crate::api::{
    BatchHeader, BatchRequest, BatchResponse, Increment, KvError, RequestKind, ResponseKind, Sender, WireError,
};
use crate::keys;
use crate::liveness::{Membership, NODE_ID_COUNTER};
use crate::message::{
    ClockReading, Discover, Join, Joined, Known, Measure, Measured, MembershipSet, NodeAnswer, NodeAnswerKind,
    NodeRequest, NodeRequestKind, Pong,
};
use crate::router::span_of;

/// See [`is_short`].
const SHORT_KEYS: usize = 32;
const SHORT_PAGE_BYTES: u64 = 32 << 10;

/// The handler of class `Kv`.
pub(super) struct KvHandler {
    node: Weak<Shared>,
}

impl KvHandler {
    pub fn new(node: &Arc<Shared>) -> Self {
        KvHandler { node: Arc::downgrade(node) }
    }
}

#[async_methods]
impl Handler for KvHandler {
    async fn handle(&self, from: NodeId, _class: Class, body: Bytes) -> Result<Bytes, String> {
        let node = self.node.upgrade().ok_or("the node is shutting down")?;
        let request = NodeRequest::decode(body).map_err(|error| format!("unreadable request: {error}"))?;
        let kind = request.kind.ok_or("unknown request type; the sender may run a newer version")?;
        let trace = request.is_traced.then(|| Trace::start(node.identity.node_id));
        let span = trace.as_ref().map_or_else(Span::none, Trace::span);
        let answer = std::pin::pin!(answer(&node, from, kind)).instrument(span).await?;

        let spans = trace.map(|trace| trace.finish("remote handler").spans).unwrap_or_default();
        let scheduler_delay_us = node.store.load().own_delay().as_micros() as u64;
        Ok(NodeAnswer { kind: Some(answer), scheduler_delay_us, spans }.encode_to_vec().into())
    }
}

async fn answer(node: &Arc<Shared>, from: NodeId, kind: NodeRequestKind) -> Result<NodeAnswerKind, String> {
    let failed = |error| NodeAnswerKind::Error(WireError { kind: Some(error) });
    Ok(match kind {
        NodeRequestKind::Batch(batch) => match node.serve_remote(from, batch).await {
            Ok(response) => NodeAnswerKind::Batch(node.with_descriptor(from, response)),
            Err(error) => failed(error),
        },
        NodeRequestKind::Ping(_) => NodeAnswerKind::Done(Pong {}),
        NodeRequestKind::Join(join) => node.let_in(join).await.map_or_else(failed, NodeAnswerKind::Joined),
        NodeRequestKind::ReadZones(_) if node.refresh_zones().await => NodeAnswerKind::Done(Pong {}),
        NodeRequestKind::ReadZones(_) => return Err("failed to read the zone configurations".to_owned()),
        NodeRequestKind::Discover(asked) => NodeAnswerKind::Known(node.discovered(asked)),
        NodeRequestKind::Announce(announce) => {
            node.meet(&announce.node).await;
            NodeAnswerKind::Known(node.known())
        }
        NodeRequestKind::Removed(removed) => {
            node.store.told_of_removal(&removed.descriptor);
            NodeAnswerKind::Done(Pong {})
        }
        NodeRequestKind::Measure(measure) => NodeAnswerKind::Measured(node.measure(measure)),
        NodeRequestKind::ReadClock(_) => {
            let Interval { earliest_ns, latest_ns } = node.hlc.interval();
            NodeAnswerKind::Clock(ClockReading { earliest_ns, latest_ns, is_shared: node.hlc.is_shared() })
        }
        NodeRequestKind::CheckRange(check) => {
            node.check_range(check.range_id).await.map_or_else(failed, NodeAnswerKind::RangeChecked)
        }
        NodeRequestKind::AskCheck(ask) => NodeAnswerKind::Check(node.answer_check(ask).into()),
        NodeRequestKind::ReadChecked(read) => NodeAnswerKind::Piece(node.answer_piece(read).await?),
        NodeRequestKind::ListNodes(_) => NodeAnswerKind::Nodes(node.node_list()),
        NodeRequestKind::SetMembership(set) => match node.decide_membership(set.node_id, set.membership()).await {
            Ok(replicas) => NodeAnswerKind::MembershipSet(MembershipSet { replicas }),
            Err(error) => failed(error),
        },
        NodeRequestKind::Drain(request) => {
            super::drain::step(node, request.force).await.map_or_else(failed, NodeAnswerKind::Drained)
        }
        NodeRequestKind::SummarizeLiveness(since) => {
            node.summarize_liveness(since).await.map_or_else(failed, NodeAnswerKind::Liveness)
        }
        NodeRequestKind::ConfirmIdle(asked) => NodeAnswerKind::Closed(super::idle_closing::confirm(node, asked)),
        NodeRequestKind::ClosedDelta(delta) => {
            NodeAnswerKind::ClosedDelta(super::idle_closing::answer_delta(node, from.0, delta))
        }
        NodeRequestKind::Peer(question) => NodeAnswerKind::Peer(node.answer_peer(question).await?),
        NodeRequestKind::PushClosed(closed) => node.learn_closed(closed),
        NodeRequestKind::AskClosed(ask) => NodeAnswerKind::Closed(node.answer_closed(&ask)),
        NodeRequestKind::Explain(explain) => NodeAnswerKind::Explained(node.explain(explain.range_id)),
        NodeRequestKind::PrepareMerge(right) => {
            node.store.prepare_merge(&right).await?;
            NodeAnswerKind::Done(Pong {})
        }
        NodeRequestKind::AwaitReplicas(wanted) => {
            node.store.wait_for_replicas(&wanted.range_ids).await?;
            NodeAnswerKind::Done(Pong {})
        }
        NodeRequestKind::Hibernate(at) => {
            // Not as a part of the call, which may be given up half-way.
            let store = node.store.clone();
            node.tasks.spawn("hibernate", async move { store.hibernate(at.range_id, at.index).await });
            NodeAnswerKind::Done(Pong {})
        }
        NodeRequestKind::Init(_) | NodeRequestKind::InitWithDefaults(_) => {
            return Err("the node is part of a cluster already".to_owned());
        }
    })
}

/// Whether a batch is of a few single keys, or of a small page. That takes some hundreds of microseconds to evaluate, unless the values
/// are very large or the page lies behind many deleted rows.
fn is_short(batch @ BatchRequest { header, requests }: &BatchRequest) -> bool {
    let is_of_key = |request| span_of(header, request).is_ok_and(|span| span.end.is_empty());
    !batch.exceeds_keys(SHORT_KEYS)
        && ((1..=SHORT_PAGE_BYTES).contains(&header.max_bytes) || requests.iter().all(is_of_key))
}

impl Shared {
    /// Serves a short batch where it has arrived, on Raft's threads; any other on those of clients. There it holds up neither Raft nor
    /// the requests behind it, and several run side by side.
    async fn serve_remote(&self, from: NodeId, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        if is_short(&batch) {
            return self.store.serve(from.0, &batch).await;
        }
        let store = self.store.clone();
        let bridge = Bridge::default();
        let reporter = bridge.clone();
        let served = self.tasks.spawn("long request", async move {
            let serving = std::pin::pin!(store.serve(from.0, &batch));
            progress::observe(serving, || reporter.report()).await
        });
        bridge
            .receive(served)
            .await
            .unwrap_or_else(|ended| Err(KvError::ambiguous(format!("the request was cut short: {ended}"))))
    }

    /// Tells the gateway where the range's replicas are. As long as it gets answers, nothing else would make it notice a
    /// nearer replica, or that a write's quorum now spans regions.
    fn with_descriptor(&self, gateway: NodeId, mut response: BatchResponse) -> BatchResponse {
        let regions = &self.registry.regions;
        if regions.are_several()
            && (response.cost.consensus_rounds > 0 || regions.are_apart(self.identity.node_id, gateway.0))
        {
            self.store.attach_descriptor(&mut response);
        }
        response
    }

    /// Gives a new node its identity.
    async fn let_in(&self, join: Join) -> Result<Joined, KvError> {
        let versions = Upgrade(self).admit(&join).await?;
        self.solitude.end();
        let node_id = self.count(NODE_ID_COUNTER, 1).await?;
        if node_id == self.identity.node_id || self.registry.nodes().contains(&node_id) {
            // A store that was founded half by an earlier version counts from the start: past what is taken.
            return Err(KvError::invalid(format!(
                "n{node_id} is taken, though the counter of node IDs says it is next"
            )));
        }
        tracing::info!(node_id, address = join.address, locality = %join.locality, "node joins");
        self.transport.set_address(NodeId(node_id), join.address);
        Ok(Joined {
            cluster_id_high: self.identity.cluster_id_high,
            cluster_id_low: self.identity.cluster_id_low,
            node_id,
            max_clock_error_ns: self.identity.max_clock_error_ns,
            known: self.known(),
            versions: Some(versions),
        })
    }

    /// Adds to a counter, and answers what it comes to.
    pub(super) async fn count(&self, counter: &str, by: i64) -> Result<u64, KvError> {
        let increment = Increment { key: keys::counter(counter), by, reserve_max: 0 };
        let requests = vec![RequestKind::Increment(increment).into()];
        let response = self.router.send(BatchRequest { header: BatchHeader::default(), requests }).await?;
        match response.responses.into_iter().next().and_then(|response| response.kind) {
            Some(ResponseKind::Counter(counter)) => {
                u64::try_from(counter.value).map_err(|_| KvError::invalid("a counter of IDs is negative"))
            }
            _ => Err(KvError::invalid("the counter was answered with something else")),
        }
    }

    fn discovered(&self, asked: Discover) -> Known {
        match asked.only_first_range {
            true => Known { first_range: self.router.first_range(), ..Known::default() },
            false => self.known(),
        }
    }

    /// What this node knows of the cluster. Decommissioned nodes are left out, because a descriptor does not show that.
    pub(super) fn known(&self) -> Known {
        let members = self.registry.members().into_iter();
        let remaining = members.filter(|member| member.membership != Membership::Decommissioned);
        let nodes = remaining.map(|member| member.descriptor).collect();
        Known { first_range: self.router.first_range(), nodes, settings: self.registry.cluster().rows() }
    }

    pub(super) fn measure(&self, measure: Measure) -> Measured {
        let Some(held) = self.store.held(measure.range_id).filter(crate::store::Held::is_initialized) else {
            return Measured::default();
        };
        let (stats, lease) = (held.replica.stats(), held.replica.lease());
        let count = |count: i64| u64::try_from(count).unwrap_or(0);
        let catching_up = self.leader_status(&held).map(|status| {
            let has_data = |id: u64| status.peers.get(&id.into()).is_some_and(|peer| peer.matched.is_some());
            let range = held.replica.descriptor();
            Vec::from_iter(
                range.non_voters().filter(|replica| !has_data(replica.replica_id)).map(|replica| replica.node_id),
            )
        });
        Measured {
            catching_up: catching_up.unwrap_or_default(),
            leaseholder: lease.node,
            bytes: count(stats.total_bytes()),
            keys: count(stats.live_count),
            descriptor: Some(held.replica.descriptor()),
            lease_expiration: lease.expiration,
            live_voters: self.live_voters(&held).unwrap_or_default(),
            requests: held.replica.served().requests(),
            busy_ms: held.replica.served().busy_ms,
            gc_threshold: held.replica.gc_threshold(),
        }
    }
}

#[cfg(test)]
mod tests;
