//! The one message type between nodes.

use bytes::Bytes;
use clock::Timestamp;

use super::endpoint::{Endpoint, Identity};
use super::{Class, WireVersions};
use crate::NodeId;

/// One message on a stream.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Frame {
    /// Which request this is, or answers; 0 in greetings.
    #[prost(uint64, tag = "1")]
    pub request_id: u64,
    /// The sender's clock; zero in acknowledgements, progress reports and cancellations.
    #[prost(message, required, tag = "2")]
    pub timestamp: Timestamp,
    /// What the frame is.
    #[prost(oneof = "Content", tags = "3, 4, 5, 6, 7, 8, 9, 10, 11")]
    pub content: Option<Content>,
}

/// What a frame is.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Content {
    /// The first frame each way.
    #[prost(message, tag = "3")]
    Greeting(Greeting),
    /// Asks.
    #[prost(bytes = "bytes", tag = "4")]
    Request(Bytes),
    /// Answers.
    #[prost(bytes = "bytes", tag = "5")]
    Answer(Bytes),
    /// The handler's refusal.
    #[prost(string, tag = "6")]
    Refusal(String),
    /// The request's timestamp was refused.
    #[prost(string, tag = "7")]
    ClockRefusal(String),
    /// The next part of a large request or answer. This and the following need wire version 7.
    #[prost(message, tag = "8")]
    Piece(Piece),
    /// Acknowledges the oldest unacknowledged piece of the stream.
    #[prost(message, tag = "9")]
    PieceReceived(()),
    /// The handler has made progress.
    #[prost(message, tag = "10")]
    Progress(()),
    /// The remaining pieces will not be sent, or are not wanted.
    #[prost(message, tag = "11")]
    Cancel(()),
}

/// A part of a large body. The pieces of one body arrive in order.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Piece {
    /// The size of the whole body.
    #[prost(uint64, tag = "1")]
    pub total_bytes: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub data: Bytes,
}

/// Who speaks, and what the stream is for.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Greeting {
    /// The oldest wire version that the speaker accepts. Binaries of wire version 6 require exactly 6 here.
    #[prost(uint32, tag = "1")]
    pub format_version: u32,
    #[prost(fixed64, tag = "2")]
    pub cluster_id_high: u64,
    #[prost(fixed64, tag = "3")]
    pub cluster_id_low: u64,
    #[prost(uint64, tag = "4")]
    pub node: u64,
    #[prost(uint32, tag = "5")]
    pub class: u32,
    /// Whom the speaker believes to speak to; 0 when it does not know.
    #[prost(uint64, tag = "6")]
    pub peer: u64,
    /// The newest wire version that the speaker understands; 0 if it speaks only one.
    #[prost(uint32, tag = "7")]
    pub newest_version: u32,
    /// The speaker's `--clock-error`, used only in error messages. Commands and binaries of wire version 6 omit it.
    #[prost(uint64, optional, tag = "8")]
    pub max_clock_error_ns: Option<u64>,
}

impl Greeting {
    pub fn new(identity: Identity, class: Class, peer: NodeId, versions: WireVersions, own: &Endpoint) -> Self {
        Greeting {
            format_version: versions.oldest,
            newest_version: versions.newest,
            cluster_id_high: (identity.cluster_id >> 64) as u64,
            cluster_id_low: identity.cluster_id as u64,
            node: identity.node.0,
            class: class.index() as u32,
            peer: peer.0,
            max_clock_error_ns: own.max_clock_error().and_then(|error| u64::try_from(error.as_nanos()).ok()),
        }
    }

    pub fn identity(&self) -> Identity {
        let cluster_id = (u128::from(self.cluster_id_high) << 64) | u128::from(self.cluster_id_low);
        Identity { cluster_id, node: NodeId(self.node) }
    }

    pub fn class(&self) -> Option<Class> {
        Class::ALL.get(self.class as usize).copied()
    }

    /// The wire version to use with the sender of the greeting. Called for every request, because finalizing an
    /// upgrade narrows the range.
    pub fn negotiate(&self, own: &Endpoint) -> Result<u32, String> {
        let theirs = WireVersions { oldest: self.format_version, newest: self.newest_version.max(self.format_version) };
        own.wire_versions(self.identity()).negotiate(theirs)
    }

    /// Says so if the sender runs with another `--clock-error`. That makes correct clocks refuse each other's timestamps.
    pub fn clock_error_mismatch(&self, own: &Endpoint) -> Option<String> {
        let theirs = std::time::Duration::from_nanos(self.max_clock_error_ns?);
        let ours = own.max_clock_error().filter(|ours| *ours != theirs)?;
        Some(format!(
            "the two nodes differ in --clock-error ({ours:?} and {theirs:?}): start all nodes with the same value"
        ))
    }

    /// Whether this side may talk to the one that sent the greeting.
    pub fn check(&self, own: Identity) -> Result<(), String> {
        if !own.may_talk_to(self.identity()) {
            return Err(format!(
                "the peer belongs to cluster {:032x}, this node to {:032x}",
                self.identity().cluster_id,
                own.cluster_id
            ));
        }
        // Not even before it has an ID: it may have taken the place of the one that is looked for, and the stream would stay.
        if self.peer != 0 && self.peer != own.node.0 {
            return Err(format!("the peer was looking for n{}, and this is {}", self.peer, own.node));
        }
        Ok(())
    }
}

#[cfg(test)]
mod formats;
