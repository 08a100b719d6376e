//! Routes requests around a failed link, through a peer that reaches both of its ends.
//!
//! ```text
//!   origin ────────────────────── ✕ ──────────────────────▶ target
//!      └── Forward {target} ─▶ relay ── Deliver {origin} ─────┘       the answer returns the same way
//! ```
//!
//! [`RelayTransport`] wraps another transport, and sends nothing of its own while peers answer. A failed or unanswered
//! call starts the [`monitor`] of that link, which chooses the route. Calls never wait for the monitor, so a dead node
//! is noticed as quickly as without forwarding.
//!
//! - A request is sent once, on one route. When that route fails, the call ends with [`NetworkError::Lost`], and its
//!   caller decides whether a retry is safe (`unreachable_is_unsent`).
//! - A relay uses only its direct link to the target, so there are no loops.
//! - Both hops use the request's own [`Class`], so forwarded heartbeats do not queue behind forwarded snapshots.
//! - The relay makes the second hop in its handler's task, so progress on either hop extends the origin's timeout.
//! - Each hop absorbs and stamps HLC timestamps as usual, so the target's clock passes the origin's, and vice versa.
//!   A timestamp refused on one hop is no disagreement between origin and target, and is not reported as one.

mod envelope;
mod link;
mod monitor;
mod peers;
mod service;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use clock::Tasks;
use tokio::time::Instant;

pub use self::envelope::describe_relayed;
pub(super) use self::envelope::forwarding_target;
use self::link::Link;
use self::peers::Peers;
use self::service::RelayService;
use super::{Class, Handler, NetworkError, Transport, WireVersions};
use crate::NodeId;
use crate::mutation::{self, Mutant};

/// A link is checked when a call has waited this long and no other call on the link was answered meanwhile.
const SILENCE: Duration = Duration::from_secs(1);

/// A peer that this node reaches only through another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RelayedLink {
    /// The other end of the failed link.
    pub peer: NodeId,
    /// The node that forwards requests to it.
    pub relay: NodeId,
}

/// A transport that forwards requests through a third node while the direct link to a peer is down.
///
/// The members of the cluster are the nodes given to [`Transport::set_address`].
pub struct RelayTransport {
    peers: Arc<Peers>,
    tasks: Tasks,
}

impl RelayTransport {
    /// Wraps the transport of the direct links. Link monitors run on `tasks`.
    pub fn new(direct: Arc<dyn Transport>, tasks: Tasks) -> Arc<Self> {
        Arc::new(RelayTransport { peers: Arc::new(Peers::new(direct)), tasks })
    }

    /// Removes the nodes that have left the cluster. They are no longer asked to relay, and their links are not checked.
    pub fn retain_members(&self, is_member: impl Fn(NodeId) -> bool) {
        self.peers.links().iter().filter(|link| !is_member(link.peer)).for_each(|link| self.peers.remove(link.peer));
    }

    /// The links that are down and bypassed, ordered by peer.
    pub fn relayed_links(&self) -> Vec<RelayedLink> {
        let relayed = |link: &Arc<Link>| Some(RelayedLink { peer: link.peer, relay: link.reported_relay()? });
        self.peers.links().iter().filter_map(relayed).collect()
    }

    /// Calls over the direct link, and has the link checked if there is no answer.
    async fn call_direct(
        &self,
        link: &Arc<Link>,
        class: Class,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, NetworkError> {
        let mut call = self.peers.direct.call(link.peer, class, body, timeout);
        let result = loop {
            let answers = link.answers();
            match tokio::time::timeout(SILENCE, &mut call).await {
                Ok(result) => break result,
                Err(_) if link.answers() == answers => self.check(link),
                Err(_) => {}
            }
        };

        if link::is_failure(&result) {
            self.check(link);
        } else {
            link.count_answer();
        }
        result
    }

    /// Starts the link's monitor, unless it is running.
    fn check(&self, link: &Arc<Link>) {
        if self.peers.supports_relaying() && !mutation::is(Mutant::CutLinkNotForwarded) && link.begin_monitoring() {
            drop(self.tasks.spawn("link monitor", monitor::run(self.peers.clone(), link.clone())));
        }
    }
}

/// The error of a call that was in flight when its route was given up.
fn abandoned(node: NodeId) -> NetworkError {
    let reason = "the route stopped responding".to_owned();
    if mutation::is(Mutant::AbandonedIsUnsent) {
        return NetworkError::Unreachable { node, reason };
    }
    NetworkError::Lost { node, reason }
}

#[async_methods]
impl Transport for RelayTransport {
    async fn call(&self, to: NodeId, class: Class, body: Bytes, timeout: Duration) -> Result<Bytes, NetworkError> {
        let Some(link) = self.peers.link(to) else {
            return self.peers.direct.call(to, class, body, timeout).await;
        };
        let began = Instant::now();
        let bytes = body.len() as u64;

        // Subscribe before reading the route, so that a failure in between is not missed.
        let route_failed = link.route_failure();
        let call = async {
            match link.relay() {
                None => self.call_direct(&link, class, body, timeout).await,
                Some(relay) => self.peers.call_through(relay, to, class, body, timeout).await,
            }
        };
        let result = tokio::select! {
            biased;
            result = call => result,
            () = route_failed => Err(abandoned(to)),
        };

        if matches!(result, Err(NetworkError::Unreachable { .. })) {
            let node = self.node_id().0;
            let waited_ns = began.elapsed().as_nanos() as u64;
            tracing::trace!(target: "audit", event = "unreachable", node, peer = to.0, bytes, waited_ns);
        }
        result
    }

    async fn call_address(
        &self,
        address: &str,
        class: Class,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, NetworkError> {
        self.peers.direct.call_address(address, class, body, timeout).await
    }

    fn set_address(&self, node: NodeId, address: String) {
        self.peers.direct.set_address(node, address);
        self.peers.add(node);
    }

    fn register(&self, class: Class, handler: Arc<dyn Handler>) {
        self.peers.direct.register(class, Arc::new(RelayService::new(&self.peers, handler)));
    }

    fn set_identity(&self, cluster_id: u128, node: NodeId) {
        self.peers.direct.set_identity(cluster_id, node);
        self.peers.remove(node);
    }

    fn set_wire_versions(&self, versions: WireVersions) {
        self.peers.set_wire_versions(versions);
    }

    fn node_id(&self) -> NodeId {
        self.peers.direct.node_id()
    }
}
