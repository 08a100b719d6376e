//! Answers `meridian init` on a starting node, which founds a cluster only if none of its `--join` peers has one.
//!
//! | A peer | Result |
//! |---|---|
//! | belongs to a cluster, even if it is still starting | Refused. The node joins that cluster. |
//! | is handling `init` too | The node with the lower address waits for the other, which gives up or finishes. |
//! | answers without telling, because clocks disagree or its store has failed | Refused after [`PEER_PATIENCE`]. |
//! | stays unreachable for [`PEER_PATIENCE`] | Ignored with a warning: scripts run `init` before all nodes are up. |
//!
//! A starting node reports its state in the text of a refusal, as earlier releases do.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use raft_groups::{Class, Handler, NetworkError, NodeId, Transport};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::Begin;
use crate::engine::Engine;
use crate::message::{NodeAnswer, NodeAnswerKind, NodeRequest, NodeRequestKind, Ping, Pong};
use crate::store::StoreIdentity;

/// How long unreachable peers are tried again: they may be restarting at the same time.
const PEER_PATIENCE: Duration = Duration::from_secs(3);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PROBE_PAUSE: Duration = Duration::from_millis(100);

const MEMBER: &str = "the node is part of a cluster already";
const UNINITIALIZED: &str = "the node belongs to no cluster yet: run `meridian init` once";
/// How the transport's refusal begins in the first moments of a process.
const NO_HANDLER: &str = "nothing answers";
/// Followed by the node's address.
const INITIALIZING: &str = "the node is being initialised already: ";

impl Begin {
    /// Joins the cluster of one of the `join` addresses, unless `meridian init` tells the node at `address` to found
    /// one. The transport answers that command from now on.
    pub fn join_or_init(
        join: Vec<String>,
        address: &str,
        transport: &Arc<dyn Transport>,
        engine: &Arc<dyn Engine>,
    ) -> Begin {
        let (found, bootstrap) = oneshot::channel();
        let handler = InitHandler {
            peers: join.iter().filter(|peer| *peer != address).cloned().collect(),
            address: address.to_owned(),
            transport: Arc::downgrade(transport),
            engine: Arc::downgrade(engine),
            found: Mutex::new(Some(found)),
        };
        transport.register(Class::Kv, Arc::new(handler));
        Begin::JoinOrBootstrap { join, bootstrap }
    }
}

/// Whether the node at an address answers, and belongs to a cluster or is founding one.
pub async fn has_cluster(transport: &dyn Transport, address: &str) -> bool {
    let ping = NodeRequest::encode_kind(NodeRequestKind::Ping(Ping {}));
    match transport.call_address(address, Class::Kv, ping, PROBE_TIMEOUT).await {
        Ok(_) => true,
        Err(NetworkError::Refused { reason, .. }) => reason != UNINITIALIZED,
        Err(_) => false,
    }
}

struct InitHandler {
    peers: Vec<String>,
    address: String,
    transport: Weak<dyn Transport>,
    engine: Weak<dyn Engine>,
    /// Tells the node to found a cluster. `None` while a request is being handled, and after one has succeeded.
    found: Mutex<Option<oneshot::Sender<String>>>,
}

enum PeerState {
    Member,
    Uninitialized,
    Initializing { has_priority: bool },
    Unknown { reason: String },
    Unreachable,
}

impl InitHandler {
    async fn probe(&self, peer: &str) -> PeerState {
        let Some(transport) = self.transport.upgrade() else { return PeerState::Unreachable };
        let ping = NodeRequest::encode_kind(NodeRequestKind::Ping(Ping {}));
        let reason = match transport.call_address(peer, Class::Kv, ping, PROBE_TIMEOUT).await {
            Ok(_) => return PeerState::Member,
            Err(NetworkError::Refused { reason, .. }) => reason,
            Err(error @ NetworkError::Clock { .. }) => return PeerState::Unknown { reason: error.to_string() },
            Err(_) => return PeerState::Unreachable,
        };

        match reason.strip_prefix(INITIALIZING) {
            // This node itself, under another name.
            Some(address) if address == self.address => PeerState::Uninitialized,
            Some(address) => PeerState::Initializing { has_priority: address < self.address.as_str() },
            None if reason == MEMBER => PeerState::Member,
            None if reason == UNINITIALIZED => PeerState::Uninitialized,
            None if reason.starts_with(NO_HANDLER) => PeerState::Unreachable,
            None => PeerState::Unknown { reason },
        }
    }

    async fn check_peers(&self) -> Result<(), String> {
        let began = Instant::now();
        loop {
            let states = futures::future::join_all(self.peers.iter().map(|peer| self.probe(peer))).await;

            let mut unreachable = Vec::new();
            let mut must_wait = false;
            for (peer, state) in self.peers.iter().zip(states) {
                match state {
                    PeerState::Member => {
                        return Err(format!("{peer} in --join is part of a cluster already: this node will join it"));
                    }
                    PeerState::Initializing { has_priority } if has_priority || began.elapsed() > 3 * PEER_PATIENCE => {
                        return Err(format!("{peer} in --join is being initialised already: this node will join it"));
                    }
                    PeerState::Unknown { reason } if began.elapsed() >= PEER_PATIENCE => {
                        return Err(format!("cannot tell whether {peer} in --join belongs to a cluster: {reason}"));
                    }
                    PeerState::Initializing { .. } | PeerState::Unknown { .. } => must_wait = true,
                    PeerState::Unreachable => unreachable.push(peer),
                    PeerState::Uninitialized => {}
                }
            }

            if !must_wait && unreachable.is_empty() {
                return Ok(());
            }
            if !must_wait && began.elapsed() >= PEER_PATIENCE {
                tracing::warn!(
                    ?unreachable,
                    "initializing a cluster, although these unreachable --join peers may already have one"
                );
                return Ok(());
            }
            tokio::time::sleep(PROBE_PAUSE).await;
        }
    }

    fn is_member(&self) -> Result<bool, String> {
        let engine = self.engine.upgrade().ok_or("the node is shutting down")?;
        let identity = StoreIdentity::load(&*engine.snapshot()).map_err(|error| error.to_string())?;
        Ok(identity.is_some())
    }
}

#[async_methods]
impl Handler for InitHandler {
    async fn handle(&self, _from: NodeId, _class: Class, body: Bytes) -> Result<Bytes, String> {
        let request = NodeRequest::decode(body).map_err(|error| error.to_string())?;
        if self.is_member()? {
            return Err(MEMBER.to_owned());
        }

        let initializing = || format!("{INITIALIZING}{}", self.address);
        let defaults = match request.kind {
            Some(NodeRequestKind::Init(_)) => String::new(),
            Some(NodeRequestKind::InitWithDefaults(defaults)) => defaults,
            _ if self.found.lock().is_some() => return Err(UNINITIALIZED.to_owned()),
            _ => return Err(initializing()),
        };

        let found = self.found.lock().take().ok_or_else(initializing)?;
        if let Err(refusal) = self.check_peers().await {
            *self.found.lock() = Some(found);
            return Err(refusal);
        }
        // The receiver is gone if the node has joined a cluster meanwhile.
        found.send(defaults).map_err(|_| MEMBER.to_owned())?;
        Ok(NodeAnswer::encode_kind(NodeAnswerKind::Done(Pong {})))
    }
}
