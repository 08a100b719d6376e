//! Holds back a leader's messages to nodes that do not answer (`deaf_leader_yields`).
//!
//! A leader that can send but not receive commits nothing, yet its heartbeats would keep its followers from electing
//! another. So a node that stops answering gets empty requests, which reach no group. If those go unanswered too, it gets no
//! heartbeats, probes or entries until one is answered.
//!
//! openraft's `quorum_loss_probe_interval` would also silence healthy quiescent groups, whose cores hear no answers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::Tasks;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::NodeId;
use crate::mutation::{self, Mutant};
use crate::network::{Class, NetworkError, Transport};

const PING_INTERVAL: Duration = Duration::from_millis(150);

/// Longer than the round trip of any usable link.
const PING_TIMEOUT: Duration = Duration::from_secs(3);

/// The nodes whose last heartbeat or probe went unanswered.
pub(crate) struct SilentNodes {
    transport: Arc<dyn Transport>,
    tasks: Tasks,
    /// How long pings may go unanswered before other messages are held back.
    patience: Duration,
    nodes: Mutex<BTreeMap<NodeId, Pings>>,
}

/// When the unanswered pings to a node were sent.
#[derive(Default)]
struct Pings {
    first: Option<Instant>,
    last: Option<Instant>,
}

impl SilentNodes {
    pub fn new(transport: Arc<dyn Transport>, tasks: Tasks, patience: Duration) -> Arc<Self> {
        Arc::new(SilentNodes { transport, tasks, patience, nodes: Mutex::default() })
    }

    /// Sends heartbeats or probes, unless they are held back, and returns the answer.
    pub async fn call(self: &Arc<Self>, to: NodeId, body: Bytes, timeout: Duration) -> Option<Bytes> {
        if !self.admits(to) {
            return None;
        }

        let answer = self.transport.call(to, Class::RaftControl, body, timeout).await;
        if answer.is_ok() {
            self.nodes.lock().remove(&to);
        } else if matches!(answer, Err(NetworkError::Timeout { .. } | NetworkError::Lost { .. })) {
            self.nodes.lock().entry(to).or_default();
        }
        answer.ok()
    }

    /// Whether leaders may send to a node. Pings it if it is silent, so pings end when no group needs the node.
    pub fn admits(self: &Arc<Self>, to: NodeId) -> bool {
        let mut nodes = self.nodes.lock();
        let Some(pings) = nodes.get_mut(&to) else { return true };

        let now = Instant::now();
        if pings.last.is_none_or(|last| now - last >= PING_INTERVAL) {
            pings.last = Some(now);
            self.tasks.spawn("raft ping", self.clone().ping(to));
        }
        now - *pings.first.get_or_insert(now) < self.patience || mutation::is(Mutant::DeafLeaderStays)
    }

    /// The empty body is a batch of no heartbeats, which every version answers.
    async fn ping(self: Arc<Self>, to: NodeId) {
        if self.transport.call(to, Class::RaftControl, Bytes::new(), PING_TIMEOUT).await.is_ok() {
            self.nodes.lock().remove(&to);
        }
    }
}
