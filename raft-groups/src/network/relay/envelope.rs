//! The messages of relaying. They travel as ordinary bodies, marked by a leading zero byte.
//!
//! No protobuf message starts with that byte, because field number 0 is invalid. A binary without relaying therefore
//! refuses an envelope instead of misreading it, fails the probe, and is never chosen as a relay.

use bytes::Bytes;
use prost::Message;

use crate::NodeId;

const MARKER: u8 = 0;

/// The marker alone. It tests a route, and is answered without involving the class's handler.
pub(super) const PROBE: &[u8] = &[MARKER];

/// The bytes after the marker.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Envelope {
    #[prost(oneof = "RelayMessage", tags = "1, 2, 3, 4")]
    pub message: Option<RelayMessage>,
}

/// One step of a relayed call. The target answers the relay without an envelope.
#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum RelayMessage {
    /// From the origin to the relay.
    #[prost(message, tag = "1")]
    Forward(RelayedRequest),
    /// From the relay to the target.
    #[prost(message, tag = "2")]
    Deliver(RelayedRequest),
    /// The target's answer, from the relay to the origin.
    #[prost(bytes = "bytes", tag = "3")]
    Answer(Bytes),
    /// The target's refusal, from the relay to the origin.
    #[prost(string, tag = "4")]
    Refusal(String),
}

/// A request on either hop.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct RelayedRequest {
    /// The end that is not part of this hop: the target on the first, the origin on the second.
    #[prost(uint64, tag = "1")]
    pub node: u64,
    /// The timeout of the second hop.
    #[prost(uint64, tag = "2")]
    pub timeout_ms: u64,
    /// The oldest wire version that the origin accepts.
    #[prost(uint32, tag = "3")]
    pub oldest_version: u32,
    /// The newest wire version that the origin understands.
    #[prost(uint32, tag = "4")]
    pub newest_version: u32,
    #[prost(bytes = "bytes", tag = "5")]
    pub body: Bytes,
    /// Whether the request uses the control connection of its class, which a handler cannot see.
    #[prost(bool, tag = "6")]
    pub is_control: bool,
}

impl Envelope {
    /// The message in a body; `None` unless the body is a valid envelope.
    pub fn open(body: &Bytes) -> Option<RelayMessage> {
        if !is_marked(body) {
            return None;
        }
        Envelope::decode(body.slice(1..)).ok()?.message
    }

    fn peek(body: &[u8]) -> Option<RelayMessage> {
        Envelope::decode(body.strip_prefix(&[MARKER])?).ok()?.message
    }
}

pub(super) fn is_marked(body: &[u8]) -> bool {
    body.first() == Some(&MARKER)
}

/// The body that carries a message.
pub(super) fn seal(message: RelayMessage) -> Bytes {
    let mut body = Vec::with_capacity(1 + message.encoded_len());
    body.push(MARKER);
    message.encode(&mut body);
    body.into()
}

/// The node that a body asks to be forwarded to.
pub(in crate::network) fn forwarding_target(body: &[u8]) -> Option<NodeId> {
    match Envelope::peek(body)? {
        RelayMessage::Forward(request) => Some(NodeId(request.node)),
        _ => None,
    }
}

/// Describes a body that may be relayed, for traces. `describe` is given the original request or answer.
pub fn describe_relayed(body: &[u8], describe: impl Fn(&[u8]) -> String) -> String {
    let content = |body: &[u8]| if body == PROBE { "link probe".to_owned() } else { describe(body) };
    match Envelope::peek(body) {
        Some(RelayMessage::Forward(request)) => format!("for n{}: {}", request.node, content(&request.body)),
        Some(RelayMessage::Deliver(request)) => format!("from n{}: {}", request.node, content(&request.body)),
        Some(RelayMessage::Answer(answer)) => format!("relayed: {}", content(&answer)),
        Some(RelayMessage::Refusal(reason)) => format!("relayed refusal: {reason}"),
        None => content(body),
    }
}

#[cfg(test)]
mod formats;
