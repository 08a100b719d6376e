//! The receiving side of relaying: forwards requests for other members, and unwraps those forwarded to this node.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;

use super::envelope::{self, Envelope, PROBE, RelayMessage, RelayedRequest};
use super::peers::Peers;
use crate::NodeId;
use crate::network::{Class, Handler, NetworkError, WireVersions};

/// Handles envelopes, and passes every other request to the handler of its class.
pub(super) struct RelayService {
    /// Weak, because the direct transport owns its handlers.
    peers: Weak<Peers>,
    handler: Arc<dyn Handler>,
}

impl RelayService {
    pub fn new(peers: &Arc<Peers>, handler: Arc<dyn Handler>) -> Self {
        RelayService { peers: Arc::downgrade(peers), handler }
    }

    async fn deliver(&self, peers: &Peers, class: Class, request: RelayedRequest) -> Result<Bytes, String> {
        // The relay may share a version with each end, although the ends share none.
        let origin_versions = WireVersions { oldest: request.oldest_version, newest: request.newest_version };
        peers.wire_versions().negotiate(origin_versions)?;

        if request.body == PROBE {
            return Ok(request.body);
        }
        self.handler.handle(NodeId(request.node), class, request.body).await
    }
}

#[async_methods]
impl Handler for RelayService {
    async fn handle(&self, from: NodeId, class: Class, body: Bytes) -> Result<Bytes, String> {
        if !envelope::is_marked(&body) {
            return self.handler.handle(from, class, body).await;
        }
        if body == PROBE {
            return Ok(body);
        }

        let peers = self.peers.upgrade().ok_or("the node is shutting down")?;
        if !peers.supports_relaying() {
            return Err("this node's wire version does not support relaying".to_owned());
        }
        require_member(&peers, from)?;

        match Envelope::open(&body) {
            Some(RelayMessage::Forward(request)) => forward(&peers, from, class, request).await,
            Some(RelayMessage::Deliver(request)) => self.deliver(&peers, class, request).await,
            _ => Err("invalid relay request".to_owned()),
        }
    }
}

/// Makes the second hop. Its failure starts no monitor here, or nodes would keep each other probing a dead peer.
async fn forward(peers: &Peers, origin: NodeId, class: Class, request: RelayedRequest) -> Result<Bytes, String> {
    let target = NodeId(request.node);
    require_member(peers, target)?;

    let class = match class {
        Class::Raft if request.is_control => Class::RaftControl,
        Class::Kv if request.is_control => Class::KvControl,
        other => other,
    };
    let timeout = Duration::from_millis(request.timeout_ms);
    let body = envelope::seal(RelayMessage::Deliver(RelayedRequest { node: origin.0, ..request }));
    match peers.direct.call(target, class, body, timeout).await {
        Ok(answer) => Ok(envelope::seal(RelayMessage::Answer(answer))),
        Err(NetworkError::Refused { reason, .. }) => Ok(envelope::seal(RelayMessage::Refusal(reason))),
        Err(error) => Err(error.to_string()),
    }
}

fn require_member(peers: &Peers, node: NodeId) -> Result<(), String> {
    match peers.link(node) {
        Some(_) => Ok(()),
        None => Err(format!("cannot relay: {node} is not a known peer of this node")),
    }
}
