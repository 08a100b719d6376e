//! The clocks of a cluster: how they stand to each other, and whether there is only one.
//!
//! Commit wait makes up for the difference between clocks. While the founder is the only node that its cluster has ever had there is
//! none, and its clock may say that it is exact ([`Solitude`]). That must end before a second node is let in:
//!
//! ```text
//!   n1, clock ahead:  commits at 100, answers at once ── is asked to let n2 in: its bound counts again ── answers, bearing ≥ 100
//!   n2, clock behind:                                    asks ──────────────────────────────────────────── begins above 100
//! ```
//!
//! What was acknowledged without a wait has a timestamp from before the answer, which the new node's clock absorbs. What is
//! acknowledged later has waited by the full bound. No node ID is given twice, so their counter tells after a restart that
//! there has been another node, even if that has never been heard of again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clock::{Comparison, Interval};
use prost::Message;
use raft_groups::{Class, NodeId};

use super::founding::FOUNDER;
use super::{Node, Shared};
use crate::api::KvError;
use crate::liveness::NODE_ID_COUNTER;
use crate::message::{ClockReading, NodeAnswer, NodeAnswerKind, NodeRequest, NodeRequestKind, Ping};

/// How long a node may take to say what its clock shows.
const READING_TIMEOUT: Duration = Duration::from_secs(1);

/// That no other node has asked to join. It ends once, for good. Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct Solitude {
    is_over: Arc<AtomicBool>,
}

impl Solitude {
    /// Whether it still holds.
    pub fn lasts(&self) -> bool {
        !self.is_over.load(Ordering::SeqCst)
    }

    pub(super) fn end(&self) {
        self.is_over.store(true, Ordering::SeqCst);
    }
}

/// The clock of one node, as this one finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockInfo {
    /// Whose it is.
    pub node_id: u64,
    /// How far it may be off, by its own word; `None` when it does not answer.
    pub error_bound: Option<Duration>,
    /// How far it is ahead of this node's, in nanoseconds, give or take half a round trip; likewise.
    pub offset_ns: Option<i64>,
    /// All nodes read it, so that commits there do not wait.
    pub is_shared: bool,
}

impl Node {
    /// What tells for how long this node stays the only one that its cluster has ever had; `None` if it is not.
    ///
    /// # Errors
    /// As any write.
    pub async fn solitude(&self) -> Result<Option<Solitude>, KvError> {
        let shared = &self.shared;
        // Whoever knows of others does not wait for a quorum to be told so.
        let is_alone = shared.registry.nodes() == [FOUNDER] && shared.count(NODE_ID_COUNTER, 0).await? == FOUNDER;
        Ok(is_alone.then(|| shared.solitude.clone()))
    }
}

impl Shared {
    /// Reads the clocks of all nodes, by ID.
    pub(super) async fn read_clocks(&self) -> Vec<ClockInfo> {
        futures::future::join_all(self.registry.nodes().into_iter().map(|node| self.read_clock(node))).await
    }

    async fn read_clock(&self, node_id: u64) -> ClockInfo {
        let asked = self.hlc.interval();
        if node_id == self.identity.node_id {
            return ClockInfo {
                node_id,
                error_bound: Some(error_bound(asked)),
                offset_ns: Some(0),
                is_shared: self.hlc.is_shared(),
            };
        }
        let question = NodeRequest::encode_kind(NodeRequestKind::ReadClock(Ping {}));
        let answer = self.transport.call(NodeId(node_id), Class::KvControl, question, READING_TIMEOUT).await;
        let (theirs, is_shared) = match answer.ok().and_then(|answer| NodeAnswer::decode(answer).ok()?.kind) {
            Some(NodeAnswerKind::Clock(ClockReading { earliest_ns, latest_ns, is_shared })) => {
                (Some(Interval { earliest_ns, latest_ns }), is_shared)
            }
            _ => (None, false),
        };
        let offset_ns = theirs.map(|theirs| Comparison::skew_ns(asked, theirs, self.hlc.interval()));
        ClockInfo { node_id, error_bound: theirs.map(error_bound), offset_ns, is_shared }
    }
}

/// How far a clock that reads so may be off.
pub fn error_bound(reading: Interval) -> Duration {
    Duration::from_nanos(reading.latest_ns.saturating_sub(reading.earliest_ns) / 2)
}
