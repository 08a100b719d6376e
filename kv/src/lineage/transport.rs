//! Carries marks on the messages between nodes, and drops the messages of a stale store.
//!
//! ```text
//!   restarted node                                     peer
//!        ── request, with a mark of the new run ──────▶  unknown run: not handled
//!        ◀─ challenge: the last mark seen of the node ─
//!   in its history? If not, it stops.
//!        ── the request again, confirming that mark ──▶  records the new run, and handles the request
//! ```
//!
//! Every Raft message is stamped. An answer is stamped after it was produced, so a node that counts a vote or an
//! acknowledgement has seen a mark that covers it. Other requests are stamped only until the peer has accepted the run.
//! Messages without a stamp pass: they also come from earlier releases, joining nodes and the command line.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use futures::future::join_all;
use raft_groups::{Class, Handler, NetworkError, NodeId, Transport, WireVersions};

use super::error::LineageError;
use super::guard::Guard;
use super::records::Stamp;
use crate::message::{NodeRequest, NodeRequestKind, Ping};

/// How long a peer may take to answer a message that only carries marks. A later message repeats the comparison.
const PING_TIMEOUT: Duration = Duration::from_millis(500);

/// A transport that enforces `store_remembers`.
pub(crate) struct GuardedTransport {
    pub inner: Arc<dyn Transport>,
    pub guard: Arc<Guard>,
}

#[derive(Clone, Copy)]
enum Target<'a> {
    Node(NodeId),
    /// An address, and the node that has just answered there.
    Address(NodeId, &'a str),
}

impl GuardedTransport {
    /// Before a run begins, asks the nodes at these addresses what they have seen of this store. They record nothing,
    /// so a refused copy does not disturb the original.
    pub async fn consult(&self, addresses: &[String]) -> Result<(), LineageError> {
        let node = self.node_id().0;
        let answers = join_all(addresses.iter().map(|address| self.inquire(address, PING_TIMEOUT))).await;

        let mut stamps = Vec::new();
        for (address, answer) in addresses.iter().zip(answers) {
            let Ok(Some(stamp)) = answer else { continue };
            if stamp.node_id == node {
                return Err(LineageError::Duplicate { node, address: address.clone() });
            }
            stamps.push(stamp);
        }
        self.guard.compare_at_start(&stamps);
        Ok(())
    }

    /// Exchanges marks with a peer, if it answers.
    pub async fn exchange_marks(&self, peer: u64) {
        if let Err(error) = self.send_stamped(Target::Node(NodeId(peer)), Class::Kv, ping(), PING_TIMEOUT).await {
            tracing::trace!(peer, %error, "failed to exchange store marks");
        }
    }

    /// The stamp of the node at an address; `None` if it runs an earlier release.
    async fn inquire(&self, address: &str, timeout: Duration) -> Result<Option<Stamp>, NetworkError> {
        let inquiry = Stamp { node_id: self.node_id().0, ..Stamp::default() }.attach(&ping());
        let mut answer = self.inner.call_address(address, Class::Kv, inquiry, timeout).await?;
        Stamp::detach(&mut answer)
            .map_err(|error| NetworkError::Unreachable { node: NodeId(0), reason: error.to_string() })
    }

    async fn send_stamped(
        &self,
        target: Target<'_>,
        class: Class,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, NetworkError> {
        let (Target::Node(node) | Target::Address(node, _)) = target;
        let lost = |reason: String| NetworkError::Lost { node, reason };

        let mut confirmed = None;
        for _ in 0..2 {
            self.guard.check().map_err(|error| NetworkError::Unreachable { node, reason: error.to_string() })?;
            let own = Stamp { confirmed, ..self.guard.stamp(node.0) };
            let mut answer = match target {
                Target::Node(node) => self.inner.call(node, class, own.attach(&body), timeout).await?,
                Target::Address(_, address) => {
                    self.inner.call_address(address, class, own.attach(&body), timeout).await?
                }
            };
            let theirs = Stamp::detach(&mut answer).map_err(|error| lost(error.to_string()))?;
            let Some(theirs) = theirs else { return Ok(answer) };

            self.guard.compare(&theirs);
            if theirs.is_challenge {
                confirmed = theirs.seen;
                continue;
            }
            self.guard.check().map_err(|error| lost(error.to_string()))?;
            self.guard.set_accepted_by(theirs.node_id);

            // By answering, the peer has confirmed the mark in the request.
            if !self.guard.observe(&theirs, own.seen) {
                return Err(lost("the node restarted during the request".to_owned()));
            }
            return Ok(answer);
        }
        Err(NetworkError::Unreachable { node, reason: "it has not accepted this node's store yet".to_owned() })
    }
}

fn ping() -> Bytes {
    NodeRequest::encode_kind(NodeRequestKind::Ping(Ping {}))
}

#[async_methods]
impl Transport for GuardedTransport {
    async fn call(&self, to: NodeId, class: Class, body: Bytes, timeout: Duration) -> Result<Bytes, NetworkError> {
        let is_kv = class.index() == Class::Kv.index();
        let is_settled = is_kv && self.guard.is_accepted_by(to.0) && self.guard.check().is_ok();
        if is_settled || (is_kv && !self.guard.is_running()) || to == self.node_id() {
            return self.inner.call(to, class, body, timeout).await;
        }
        self.send_stamped(Target::Node(to), class, body, timeout).await
    }

    async fn call_address(
        &self,
        address: &str,
        class: Class,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, NetworkError> {
        if !self.guard.is_running() {
            return self.inner.call_address(address, class, body, timeout).await;
        }
        let peer = self.inquire(address, timeout).await?.map_or(0, |stamp| stamp.node_id);
        self.send_stamped(Target::Address(NodeId(peer), address), class, body, timeout).await
    }

    fn set_address(&self, node: NodeId, address: String) {
        self.inner.set_address(node, address);
    }

    fn register(&self, class: Class, handler: Arc<dyn Handler>) {
        assert!(self.guard.is_running(), "store_remembers: {class:?} requests were to be served by an unchecked store");
        let guarded = GuardedHandler { inner: handler, node_id: self.node_id().0, guard: Arc::downgrade(&self.guard) };
        self.inner.register(class, Arc::new(guarded));
    }

    fn set_identity(&self, cluster_id: u128, node: NodeId) {
        self.inner.set_identity(cluster_id, node);
    }

    fn set_wire_versions(&self, versions: WireVersions) {
        self.inner.set_wire_versions(versions);
    }

    fn node_id(&self) -> NodeId {
        self.inner.node_id()
    }
}

struct GuardedHandler {
    inner: Arc<dyn Handler>,
    node_id: u64,
    /// Weak, so that the network does not keep the log open.
    guard: Weak<Guard>,
}

#[async_methods]
impl Handler for GuardedHandler {
    async fn handle(&self, from: NodeId, class: Class, mut body: Bytes) -> Result<Bytes, String> {
        let guard = self.guard.upgrade().ok_or("the node is shutting down")?;
        let theirs = Stamp::detach(&mut body).map_err(|error| format!("unreadable stamp: {error}"))?;
        if let Some(theirs) = theirs.as_ref().filter(|theirs| theirs.receiver == self.node_id) {
            guard.compare(theirs);
        }
        guard.check().map_err(|error| error.to_string())?;
        let Some(theirs) = theirs else { return self.inner.handle(from, class, body).await };

        // A node is no witness of itself, so a copy cannot make it stop.
        if theirs.node_id == self.node_id || !guard.observe(&theirs, theirs.confirmed) {
            return Ok(Stamp { is_challenge: true, ..guard.stamp(theirs.node_id) }.attach(&[]));
        }

        let answer = self.inner.handle(from, class, body).await?;
        Ok(guard.stamp(theirs.node_id).attach(&answer))
    }
}
