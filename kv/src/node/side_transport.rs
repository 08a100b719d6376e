//! Closed timestamps beside the log, for ranges that nobody writes to: one message an interval between two nodes, for all their ranges.
//!
//! ```text
//!   follower's node   was read at lately ─▶ "what is closed?" ─────▶ leaseholder's node: answers, and closes a later one for next time
//!                     goes by it once it has applied as far ◀────────┘
//! ```
//!
//! Source: CockroachDB's side transport, which pushes for all ranges. Here followers ask, so that a range without readers may hibernate.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::Shared;
use crate::message::{AskClosed, ClosedTimestamps, NodeAnswerKind, NodeRequestKind, Pong};
use crate::replica::Proposer;
use crate::store::Held;

/// How long an answer is waited for. The next question does not wait for it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

impl Shared {
    /// What the replicas here know to be closed.
    pub(super) fn answer_closed(&self, ask: &AskClosed) -> ClosedTimestamps {
        let asked = ask.range_ids.iter().filter_map(|range_id| self.store.held(*range_id)).filter(Held::is_initialized);
        let promise = |held: Held| {
            held.replica.begin_closing();
            held.replica.promise_closed()
        };
        ClosedTimestamps { ranges: asked.map(promise).collect() }
    }

    /// The other node that has a range's lease, or would get it.
    fn closing_node(&self, held: &Held) -> Option<u64> {
        let leader = held.log.status().leader_node().map(|(_, node)| node.0);
        let last = Some(held.replica.lease().node).filter(|node| self.registry.is_live(*node));
        leader.or(last).filter(|node| *node != self.identity.node_id)
    }

    async fn ask_closed(&self, node: u64, ask: AskClosed) {
        let answer = self.ask_node(node, NodeRequestKind::AskClosed(ask), ANSWER_TIMEOUT).await;
        if let Ok(NodeAnswerKind::Closed(closed)) = answer {
            self.learn_closed(closed);
        }
    }

    /// Passes another node's promises to the replicas here. Returns the answer to a push.
    pub(super) fn learn_closed(&self, closed: ClosedTimestamps) -> NodeAnswerKind {
        for promise in closed.ranges {
            if let Some(held) = self.store.held(promise.range_id) {
                held.replica.learn_closed(promise);
            }
        }
        NodeAnswerKind::Done(Pong {})
    }
}

/// The loop. It sleeps while no follower here is read at.
pub(super) async fn run(shared: Arc<Shared>) {
    loop {
        let mut asks: BTreeMap<u64, AskClosed> = BTreeMap::new();
        for held in shared.store.read_as_followers().await {
            match shared.closing_node(&held) {
                Some(node) => asks.entry(node).or_default().range_ids.push(held.replica.range_id()),
                // It may have the lease itself, though it is cut off; or it wakes its group, which elects somebody.
                None => held.replica.begin_closing(),
            }
        }
        for (node, ask) in asks {
            let asking = shared.clone();
            shared.tasks.spawn("ask closed", async move { asking.ask_closed(node, ask).await });
        }
        tokio::time::sleep(Duration::from_millis(shared.settings.closed_timestamp_interval_ms)).await;
    }
}
