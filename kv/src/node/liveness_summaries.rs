//! Keeps the cost of heartbeats constant for each node, however large the cluster is.
//!
//! ```text
//!   every node, once an interval ── "what is new since my last reading?" ─▶ the leaseholder of the heartbeats,
//!                                ◀─ a lower bound for all, and exceptions ─┘ which reads them a few times an interval
//! ```
//!
//! A node reads the records itself when the cluster is small, when the summary's digest shows that a descriptor, a membership, a
//! setting or the version has changed, and when no summary comes.
//!
//! Invariant (`summary_understates`): a summary never shows a newer heartbeat or protected timestamp than a node has written.

use std::sync::Arc;
use std::time::Duration;

use clock::Timestamp;
use shortcuts::Shortcut;
use tokio::sync::Mutex;

use super::Shared;
use crate::api::KvError;
use crate::keys;
use crate::liveness::{LivenessSummary, Records};
use crate::message::{NodeAnswerKind, NodeRequestKind};
use crate::version::Feature;

const SUMMARIES: Feature = Feature::v6("liveness summaries");

/// Smaller clusters save too little for the older figures that summaries give.
const NODES_MIN: usize = 6;

/// With summaries, a live node's heartbeat can look two and a half intervals old.
const SUSPICION_INTERVALS_MIN: u64 = 4;

/// One reading serves for this fraction of a heartbeat interval.
const READINGS_PER_INTERVAL: u32 = 4;

/// The last reading from which this node has answered others, and when it began. Locked while it is renewed.
#[derive(Default)]
pub(super) struct SummarySource(Mutex<Option<(Timestamp, Arc<Records>)>>);

impl Shared {
    /// Brings the registry up to date by a summary. Returns how long before this call the records were read at most, or `None` if
    /// they must be read here.
    pub(super) async fn read_summary(&self) -> Option<Duration> {
        let (since, registry) = (self.registry.read_timestamp()?, &self.registry);
        let (source, _) = self.router.believed_leaseholder(&keys::node_liveness(self.identity.node_id))?;
        let is_possible = source != self.identity.node_id
            && registry.gates().active() >= SUMMARIES.since
            && self.settings.node_suspect_after_ms >= SUSPICION_INTERVALS_MIN * self.settings.liveness_interval_ms;
        if !is_possible || !Shortcut::LivenessSummaries.is_taken_at(registry.active(), NODES_MIN) {
            return None;
        }

        let question = NodeRequestKind::SummarizeLiveness(since);
        let Ok(NodeAnswerKind::Liveness(summary)) =
            self.ask_node(source, question, self.heartbeat_interval() / 2).await
        else {
            return None;
        };
        registry.apply_summary(&summary).then(|| Duration::from_millis(summary.age_ms))
    }

    /// Answers another node's [`Shared::read_summary`].
    pub(super) async fn summarize_liveness(&self, since: Timestamp) -> Result<LivenessSummary, KvError> {
        let interval = self.heartbeat_interval();
        let fresh_since = self.wall_now().minus(interval / READINGS_PER_INTERVAL);
        let reading = async {
            let mut source = self.summary_source.0.lock().await;
            if let Some(reading) = source.clone().filter(|(begun, _)| *begun > fresh_since) {
                return Ok(reading);
            }
            let begun = self.wall_now();
            let records = Records::read(&*self.router, self.settings.liveness_interval_ms / 2).await?;
            Ok(source.insert((begun, Arc::new(records))).clone())
        };

        // Later, nobody waits for the answer.
        let late = || Err(KvError::invalid("the heartbeats were not read in time"));
        let (begun, records) = tokio::time::timeout(interval / 2, reading).await.unwrap_or_else(|_| late())?;
        let age_ms = self.wall_now().wall_ns.saturating_sub(begun.wall_ns).div_ceil(1_000_000);
        Ok(LivenessSummary { age_ms, ..records.summarize(since, interval) })
    }

    fn heartbeat_interval(&self) -> Duration {
        Duration::from_millis(self.settings.liveness_interval_ms)
    }
}
