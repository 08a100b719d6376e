//! What nodes say to each other beside Raft: one request and one answer message, of class `Kv`.

mod check;
mod closed_delta;
mod describe;
mod explain;
mod nodes;

use bytes::Bytes;
use clock::Timestamp;
use prost::Message;

pub use check::{AskCheck, CheckRange, CheckState, RangeChecked, ReadChecked};
pub use closed_delta::{ClosedDelta, ClosedDeltaAnswer, ClosedEntry};
pub use describe::describe;
pub use explain::{Explain, Explained, Explanation};
pub use nodes::{DrainRequest, Drained, MembershipSet, NodeList, NodeRecord, SetMembership};

use crate::api::{BatchRequest, BatchResponse, WireError};
use crate::consistency::Piece;
use crate::descriptor::RangeDescriptor;
use crate::liveness::{LivenessSummary, NodeDescriptor};
use crate::locality::Locality;
use crate::replica::ClosedTimestamp;
use crate::settings::SettingRow;
use crate::version::VersionRecord;

/// A request from node to node.
#[derive(Clone, PartialEq, Message)]
pub struct NodeRequest {
    /// Which one. `None` comes only from a newer or broken peer.
    #[prost(
        oneof = "NodeRequestKind",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 20, 21, 22, 23, 24, 25, 35, 40, 41"
    )]
    pub kind: Option<NodeRequestKind>,
    /// Whether to answer with [`NodeAnswer::spans`]. Only a hint: nodes of cluster version 5 ignore it.
    #[prost(bool, tag = "100")]
    pub is_traced: bool,
}

/// The kinds of request. Earlier builds give tag 19 another meaning.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum NodeRequestKind {
    /// A batch for a range of which the node holds a replica.
    #[prost(message, tag = "1")]
    Batch(BatchRequest),
    /// Are you there?
    #[prost(message, tag = "2")]
    Ping(Ping),
    /// A process without an identity asks for one.
    #[prost(message, tag = "3")]
    Join(Join),
    /// Where is the first range, and who is there?
    #[prost(message, tag = "4")]
    Discover(Discover),
    /// A node started, or moved.
    #[prost(message, tag = "5")]
    Announce(Announce),
    /// Replicas of a range below this ID are no members any more.
    #[prost(message, tag = "6")]
    Removed(Removed),
    /// How large is your replica of a range?
    #[prost(message, tag = "7")]
    Measure(Measure),
    /// A node that waits for a cluster shall found one.
    #[prost(message, tag = "8")]
    Init(Ping),
    /// What time is it?
    #[prost(message, tag = "9")]
    ReadClock(Ping),
    /// Compare the replicas of a range that you lead.
    #[prost(message, tag = "10")]
    CheckRange(CheckRange),
    /// What did your replica come to in a check?
    #[prost(message, tag = "11")]
    AskCheck(AskCheck),
    /// What does a part of what your replica held at a check look like?
    #[prost(message, tag = "12")]
    ReadChecked(ReadChecked),
    /// Which nodes are there, and how do they do?
    #[prost(message, tag = "13")]
    ListNodes(Ping),
    /// Read the zone configurations now. The previous release refuses this, and reads them within a second.
    #[prost(message, tag = "35")]
    ReadZones(Ping),
    /// Decommission a node, or take it back.
    #[prost(message, tag = "14")]
    SetMembership(SetMembership),
    /// Take no more clients, and hand your leases over.
    #[prost(message, tag = "15")]
    Drain(DrainRequest),
    /// What did you decide about a range, and why?
    #[prost(message, tag = "16")]
    Explain(Explain),
    /// Answer once your replicas of this frozen range and of its left neighbour are ready to be merged.
    #[prost(message, tag = "17")]
    PrepareMerge(RangeDescriptor),
    /// The leader of a range has stopped its group: stop yours.
    #[prost(message, tag = "18")]
    Hibernate(Hibernate),
    /// Answer once you have replicas of these ranges for good.
    #[prost(message, tag = "20")]
    AwaitReplicas(AwaitReplicas),
    /// Which of your logs end at the indexes of these promises? Requires cluster version 5.
    #[prost(message, tag = "40")]
    ConfirmIdle(ClosedTimestamps),
    /// A question of the SQL layer, for yours.
    #[prost(bytes = "bytes", tag = "21")]
    Peer(Bytes),
    /// Which timestamps of these ranges are closed? Close later ones.
    #[prost(message, tag = "22")]
    AskClosed(AskClosed),
    /// These timestamps are closed. Requires cluster version 5.
    #[prost(message, tag = "23")]
    PushClosed(ClosedTimestamps),
    /// Summarize the nodes' heartbeats for a node that knows them as of this timestamp. Requires cluster version 6.
    #[prost(message, tag = "24")]
    SummarizeLiveness(Timestamp),
    /// A [`ConfirmIdle`](Self::ConfirmIdle) or [`PushClosed`](Self::PushClosed), as its difference from the last one. Requires
    /// cluster version 6.
    #[prost(message, tag = "25")]
    ClosedDelta(ClosedDelta),
    /// [`Init`](Self::Init), with [`Settings::cluster_defaults`](crate::Settings::cluster_defaults). The previous release refuses it.
    #[prost(string, tag = "41")]
    InitWithDefaults(String),
}

/// An answer from node to node.
#[derive(Clone, PartialEq, Message)]
pub struct NodeAnswer {
    /// Which one.
    #[prost(oneof = "NodeAnswerKind", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 16, 17, 18, 19")]
    pub kind: Option<NodeAnswerKind>,
    /// The answering node's scheduler delay, for admission control at the gateway. Only a hint: nodes of cluster version 4
    /// neither send nor read it.
    #[prost(uint64, tag = "100")]
    pub scheduler_delay_us: u64,
    /// The trace of a traced request.
    #[prost(message, repeated, tag = "101")]
    pub spans: Vec<traces::SpanRecord>,
}

/// The kinds of answer. Earlier builds give tag 15 another meaning.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum NodeAnswerKind {
    /// To a batch that was evaluated.
    #[prost(message, tag = "1")]
    Batch(BatchResponse),
    /// Why not.
    #[prost(message, tag = "2")]
    Error(WireError),
    /// To a join.
    #[prost(message, tag = "3")]
    Joined(Joined),
    /// To a discovery, and to an announcement.
    #[prost(message, tag = "4")]
    Known(Known),
    /// To what has no other answer.
    #[prost(message, tag = "5")]
    Done(Pong),
    /// To a measurement.
    #[prost(message, tag = "6")]
    Measured(Measured),
    /// To the question for the time.
    #[prost(message, tag = "7")]
    Clock(ClockReading),
    /// To a check of a range.
    #[prost(message, tag = "8")]
    RangeChecked(RangeChecked),
    /// To a question about a check.
    #[prost(message, tag = "9")]
    Check(CheckState),
    /// To a question about a part of it.
    #[prost(message, tag = "10")]
    Piece(Piece),
    /// To the question for the nodes.
    #[prost(message, tag = "11")]
    Nodes(NodeList),
    /// To a change of a node's membership.
    #[prost(message, tag = "12")]
    MembershipSet(MembershipSet),
    /// To a drain.
    #[prost(message, tag = "13")]
    Drained(Drained),
    /// To the question why.
    #[prost(message, tag = "14")]
    Explained(Explained),
    /// To a question of the SQL layer.
    #[prost(bytes = "bytes", tag = "16")]
    Peer(Bytes),
    /// To the question for closed timestamps.
    #[prost(message, tag = "17")]
    Closed(ClosedTimestamps),
    /// To the request for a summary of heartbeats.
    #[prost(message, tag = "18")]
    Liveness(LivenessSummary),
    /// To a difference of closed timestamps.
    #[prost(message, tag = "19")]
    ClosedDelta(ClosedDeltaAnswer),
}

/// See [`NodeRequestKind::Ping`].
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Ping {}

/// See [`NodeAnswerKind::Done`].
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Pong {}

/// See [`NodeAnswerKind::Clock`]: an interval that contains true time, if the node's clock is as good as it says.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct ClockReading {
    /// In nanoseconds since the Unix epoch.
    #[prost(fixed64, tag = "1")]
    pub earliest_ns: u64,
    /// In nanoseconds since the Unix epoch.
    #[prost(fixed64, tag = "2")]
    pub latest_ns: u64,
    /// The node takes it for the only clock of the cluster.
    #[prost(bool, tag = "3")]
    pub is_shared: bool,
}

/// See [`NodeRequestKind::Join`].
#[derive(Clone, PartialEq, Message)]
pub struct Join {
    /// Where the new node will be reached.
    #[prost(string, tag = "1")]
    pub address: String,
    /// Where it stands.
    #[prost(message, required, tag = "2")]
    pub locality: Locality,
    /// The oldest cluster version that it supports. Binaries of version 4 require exactly 4 here.
    #[prost(uint32, tag = "3")]
    pub format_version: u32,
    /// The newest cluster version that it supports; 0 if it supports only one.
    #[prost(uint32, tag = "4")]
    pub newest_version: u32,
}

/// See [`NodeAnswerKind::Joined`].
#[derive(Clone, PartialEq, Message)]
pub struct Joined {
    /// The cluster, upper half.
    #[prost(fixed64, tag = "1")]
    pub cluster_id_high: u64,
    /// The cluster, lower half.
    #[prost(fixed64, tag = "2")]
    pub cluster_id_low: u64,
    /// Who the new node is from now on.
    #[prost(uint64, tag = "3")]
    pub node_id: u64,
    /// The bound M on clock errors that the cluster was bootstrapped with, in nanoseconds.
    #[prost(uint64, tag = "4")]
    pub max_clock_error_ns: u64,
    /// What the new node needs to find the rest.
    #[prost(message, required, tag = "5")]
    pub known: Known,
    /// The versions that the new store starts at.
    #[prost(message, optional, tag = "6")]
    pub versions: Option<VersionRecord>,
}

/// See [`NodeRequestKind::Discover`].
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Discover {
    /// Omit the nodes and the settings from the answer. Earlier releases ignore this.
    #[prost(bool, tag = "1")]
    pub only_first_range: bool,
}

/// What a node knows of the cluster.
#[derive(Clone, PartialEq, Message)]
pub struct Known {
    /// The newest descriptor of the first range it knows.
    #[prost(message, optional, tag = "1")]
    pub first_range: Option<RangeDescriptor>,
    /// The nodes it knows, itself included.
    #[prost(message, repeated, tag = "2")]
    pub nodes: Vec<NodeDescriptor>,
    /// The cluster's settings.
    #[prost(message, repeated, tag = "3")]
    pub settings: Vec<SettingRow>,
}

/// See [`NodeRequestKind::Announce`].
#[derive(Clone, PartialEq, Message)]
pub struct Announce {
    /// Who started.
    #[prost(message, required, tag = "1")]
    pub node: NodeDescriptor,
}

/// See [`NodeRequestKind::Removed`].
#[derive(Clone, PartialEq, Message)]
pub struct Removed {
    /// The range, as its leaseholder knows it.
    #[prost(message, required, tag = "1")]
    pub descriptor: RangeDescriptor,
}

/// See [`NodeRequestKind::Hibernate`].
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Hibernate {
    /// Which range.
    #[prost(uint64, tag = "1")]
    pub range_id: u64,
    /// The last entry of its log. A replica that is elsewhere goes on running.
    #[prost(uint64, tag = "2")]
    pub index: u64,
}

/// See [`NodeRequestKind::AwaitReplicas`].
#[derive(Clone, PartialEq, Message)]
pub struct AwaitReplicas {
    /// Which ranges.
    #[prost(uint64, repeated, tag = "1")]
    pub range_ids: Vec<u64>,
}

/// See [`NodeRequestKind::AskClosed`].
#[derive(Clone, PartialEq, Message)]
pub struct AskClosed {
    /// Which ranges.
    #[prost(uint64, repeated, tag = "1")]
    pub range_ids: Vec<u64>,
}

/// See [`NodeAnswerKind::Closed`].
#[derive(Clone, PartialEq, Message)]
pub struct ClosedTimestamps {
    /// Of those ranges that the node has a replica of.
    #[prost(message, repeated, tag = "1")]
    pub ranges: Vec<ClosedTimestamp>,
}

/// See [`NodeRequestKind::Measure`].
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Measure {
    /// Which range.
    #[prost(uint64, tag = "1")]
    pub range_id: u64,
}

/// See [`NodeAnswerKind::Measured`].
#[derive(Clone, PartialEq, Message)]
pub struct Measured {
    /// The node that holds the lease, 0 for unknown.
    #[prost(uint64, tag = "1")]
    pub leaseholder: u64,
    /// Bytes of keys and values.
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
    /// Live keys.
    #[prost(uint64, tag = "3")]
    pub keys: u64,
    /// The descriptor of the replica; `None` when the node has none.
    #[prost(message, optional, tag = "4")]
    pub descriptor: Option<RangeDescriptor>,
    /// Until when the lease runs.
    #[prost(message, required, tag = "5")]
    pub lease_expiration: Timestamp,
    /// The nodes of the voters that answer, if the replica leads; none otherwise.
    #[prost(uint64, repeated, tag = "6")]
    pub live_voters: Vec<u64>,
    /// Requests a second that the replica serves as the leaseholder; 0 for any other.
    #[prost(double, tag = "7")]
    pub requests: f64,
    /// Nothing can be read below.
    #[prost(message, required, tag = "8")]
    pub gc_threshold: Timestamp,
    /// Milliseconds a second that go into evaluating its requests.
    #[prost(double, tag = "9")]
    pub busy_ms: f64,
    /// The nodes of the non-voters that have no data yet, if the replica leads.
    #[prost(uint64, repeated, tag = "10")]
    pub catching_up: Vec<u64>,
}

impl NodeRequest {
    /// The request as it goes over the wire.
    pub fn encode_kind(kind: NodeRequestKind) -> Bytes {
        Bytes::from(NodeRequest { kind: Some(kind), is_traced: traces::is_recording() }.encode_to_vec())
    }
}

impl NodeAnswer {
    /// The answer as it goes over the wire.
    pub fn encode_kind(kind: NodeAnswerKind) -> Bytes {
        Bytes::from(NodeAnswer { kind: Some(kind), ..NodeAnswer::default() }.encode_to_vec())
    }

    /// Decodes an answer, and moves its spans into the current trace.
    pub(crate) fn receive(body: Bytes) -> Result<NodeAnswer, prost::DecodeError> {
        let mut answer = NodeAnswer::decode(body)?;
        traces::attach(std::mem::take(&mut answer.spans));
        Ok(answer)
    }
}

impl Joined {
    /// The cluster.
    pub fn cluster_id(&self) -> u128 {
        (u128::from(self.cluster_id_high) << 64) | u128::from(self.cluster_id_low)
    }
}
