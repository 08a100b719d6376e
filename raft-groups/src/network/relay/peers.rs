//! The other members of the cluster, and calls to one of them through another.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::RwLock;

use super::envelope::{self, Envelope, RelayMessage, RelayedRequest};
use super::link::Link;
use crate::NodeId;
use crate::network::{Class, NetworkError, Transport, WireVersions};

/// The first wire version with relaying.
const RELAY_WIRE_VERSION: u32 = 7;

/// The direct transport and the state of each of its links.
pub(super) struct Peers {
    pub direct: Arc<dyn Transport>,
    links: RwLock<BTreeMap<NodeId, Arc<Link>>>,
    wire_versions: RwLock<WireVersions>,
}

impl Peers {
    pub fn new(direct: Arc<dyn Transport>) -> Self {
        Peers { direct, links: RwLock::default(), wire_versions: RwLock::new(WireVersions::SUPPORTED) }
    }

    pub fn add(&self, node: NodeId) {
        if node != NodeId(0) && node != self.direct.node_id() {
            self.links.write().entry(node).or_insert_with(|| Arc::new(Link::new(node)));
        }
    }

    pub fn remove(&self, node: NodeId) {
        self.links.write().remove(&node);
    }

    /// The link to another member.
    pub fn link(&self, node: NodeId) -> Option<Arc<Link>> {
        self.links.read().get(&node).cloned()
    }

    pub fn links(&self) -> Vec<Arc<Link>> {
        self.links.read().values().cloned().collect()
    }

    pub fn wire_versions(&self) -> WireVersions {
        *self.wire_versions.read()
    }

    pub fn set_wire_versions(&self, versions: WireVersions) {
        *self.wire_versions.write() = versions;
        self.direct.set_wire_versions(versions);
    }

    pub fn supports_relaying(&self) -> bool {
        self.wire_versions().newest >= RELAY_WIRE_VERSION
    }

    /// Calls `target` through `relay`. Errors name the target.
    pub async fn call_through(
        &self,
        relay: NodeId,
        target: NodeId,
        class: Class,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, NetworkError> {
        let WireVersions { oldest, newest } = self.wire_versions();
        let request = RelayMessage::Forward(RelayedRequest {
            node: target.0,
            timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
            oldest_version: oldest,
            newest_version: newest,
            body,
            is_control: class != class.base(),
        });

        let reply = self.direct.call(relay, class, envelope::seal(request), timeout).await;
        match Envelope::open(&reply.map_err(|error| end_to_end(error, relay, target))?) {
            Some(RelayMessage::Answer(answer)) => Ok(answer),
            Some(RelayMessage::Refusal(reason)) => Err(NetworkError::Refused { node: target, reason }),
            _ => Err(NetworkError::Lost { node: target, reason: format!("invalid reply from relay {relay}") }),
        }
    }
}

/// Translates an error of the call to the relay into an error of the call to the target.
fn end_to_end(error: NetworkError, relay: NodeId, node: NodeId) -> NetworkError {
    let reason = format!("through {relay}: {error}");
    match error {
        NetworkError::TooLarge { .. } => error,
        NetworkError::Timeout { timeout_ms, .. } => NetworkError::Timeout { node, timeout_ms },
        NetworkError::Unreachable { .. } | NetworkError::Clock { was_handled: false, .. } => {
            NetworkError::Unreachable { node, reason }
        }
        // The relay has seen the request. Even if it reports a failure, it may have delivered a duplicate.
        _ => NetworkError::Lost { node, reason },
    }
}
