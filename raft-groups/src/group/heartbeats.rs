//! The heartbeats of all groups between two nodes, in one message.
//!
//! ```text
//!   the node's tick ─▶ every group led here ─▶ its heartbeats, queued by node ─▶ one message ─▶ each group there answers ─▶ one message
//! ```
//!
//! Groups keep no time for heartbeats themselves: all are due at once, so none waits long for the others.
//!
//! Source: CockroachDB's coalesced heartbeats.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clock::Tasks;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::oneshot;

use super::silent_nodes::SilentNodes;
use super::wire::{RaftAnswer, RaftOutcome, RaftRequest};
use crate::config::GroupConfig;
use crate::network::Transport;
use crate::{GroupId, NodeId};

/// How long the first heartbeat of a tick waits for the others.
const GATHERING: Duration = Duration::from_millis(5);

/// How long the first answer waits for the others. A group that takes longer misses a heartbeat, and holds up no other.
const STRAGGLERS: Duration = Duration::from_millis(100);

type Queued = (RaftRequest, oneshot::Sender<Option<RaftOutcome>>);

/// The heartbeats that a node is about to send.
pub(crate) struct Heartbeats {
    pub(super) silent_nodes: Arc<SilentNodes>,
    tasks: Tasks,
    queued: Mutex<BTreeMap<NodeId, Vec<Queued>>>,
}

impl Heartbeats {
    pub fn new(transport: Arc<dyn Transport>, tasks: Tasks, config: &GroupConfig) -> Arc<Self> {
        let silent_nodes = SilentNodes::new(transport, tasks.clone(), Duration::from_millis(config.election_ms_min));
        Arc::new(Heartbeats { silent_nodes, tasks, queued: Mutex::default() })
    }

    /// Sends one with the others for its node; `None` when no answer comes.
    pub async fn send(self: &Arc<Self>, to: NodeId, heartbeat: RaftRequest, timeout: Duration) -> Option<RaftOutcome> {
        let (tell, outcome) = oneshot::channel();
        let open = || {
            self.tasks.spawn("heartbeats", self.clone().flush(to, timeout));
            Vec::new()
        };
        self.queued.lock().entry(to).or_insert_with(open).push((heartbeat, tell));
        outcome.await.ok()?
    }

    /// Takes back those of a group that has stopped: they would wake followers that are told to stop, too.
    pub fn withdraw(&self, group: GroupId) {
        self.queued.lock().values_mut().for_each(|queue| queue.retain(|(heartbeat, _)| heartbeat.group != group.0));
    }

    async fn flush(self: Arc<Self>, to: NodeId, timeout: Duration) {
        tokio::time::sleep(GATHERING).await;
        let (heartbeats, waiting): (_, Vec<_>) = self.queued.lock().remove(&to).into_iter().flatten().unzip();
        let body = RaftRequest { heartbeats, ..RaftRequest::default() }.encode_to_vec();
        let Some(answer) = self.silent_nodes.call(to, body.into(), timeout).await else { return };
        for (tell, answer) in waiting.into_iter().zip(RaftAnswer::decode(answer).unwrap_or_default().heartbeats) {
            // Its group may have stopped waiting.
            let _ = tell.send(answer.outcome);
        }
    }
}

/// One answer of those that the groups give in time, in their order.
pub(crate) async fn gather_answers(serving: Vec<impl Future<Output = Result<RaftAnswer, String>>>) -> RaftAnswer {
    let mut heartbeats = vec![RaftAnswer::default(); serving.len()];
    let mut serving: FuturesUnordered<_> =
        serving.into_iter().enumerate().map(|(at, answer)| answer.map(move |answer| (at, answer))).collect();
    // A slow disk delays all alike, and is waited for.
    while let Some((at, answer)) = serving.next().await {
        if let Ok(answer) = answer {
            heartbeats[at] = answer;
            break;
        }
    }
    let mut others = std::pin::pin!(serving.take_until(tokio::time::sleep(STRAGGLERS)));
    while let Some((at, answer)) = others.next().await {
        heartbeats[at] = answer.unwrap_or_default();
    }
    RaftAnswer { heartbeats, ..RaftAnswer::default() }
}
