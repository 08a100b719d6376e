//! The state of all nodes, and the last hour of their traffic.
//!
//! ```text
//!   this node's /metrics ─▶ scrape ─▶ report ─┬▶ sent to every other node
//!                                             ▼
//!                   other nodes' reports ─▶ newest report of each node, history of each region
//! ```
//!
//! Reports are pushed, so a node's past traffic stays visible after the node is lost. All nodes sample at multiples of
//! [`REPORT_INTERVAL`] since the Unix epoch, so their rates can be added. A lost report is not sent again.

mod history;
mod report;
mod scrape;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::error::Error;
use history::History;
use report::NodeReport;
use scrape::Scrape;

/// How often each node reports.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Counter increases cover this many intervals: one minute.
const RECENT_INTERVALS: usize = 12;

/// The newest point is hidden for this long, or the reports still on their way would look like a drop in traffic.
const SETTLING_TIME: Duration = Duration::from_secs(1);

/// The local node's state at one moment.
#[derive(Debug, Default)]
pub struct Sample {
    /// The node.
    pub node_id: u64,
    /// Its region; empty without one.
    pub region: String,
    /// A multiple of [`REPORT_INTERVAL`] since the Unix epoch.
    pub unix_seconds: u64,
    /// The `status` and `reason` of `/health`, unless the node is ready.
    pub problem: Option<(String, String)>,
    /// The text of `/metrics`.
    pub metrics: String,
    /// Round-trip times to other nodes, by node ID.
    pub round_trip_seconds: BTreeMap<u64, f64>,
}

/// Collects the reports of all nodes.
#[derive(Default)]
pub struct Monitor(Mutex<State>);

#[derive(Default)]
struct State {
    local_node: u64,
    /// The local node's recent metrics, oldest first.
    scrapes: VecDeque<Scrape>,
    /// Each node's newest report, and when it arrived.
    newest: BTreeMap<u64, (NodeReport, Instant)>,
    history: History,
}

impl Monitor {
    /// Records the local node's state, and returns the report for the other nodes.
    pub fn record(&self, sample: Sample) -> Vec<u8> {
        let scrape = Scrape::parse(&sample.metrics);
        let (status, reason) = sample.problem.unwrap_or_else(|| ("ok".to_owned(), String::new()));

        let mut state = self.0.lock();
        let report = NodeReport {
            node_id: sample.node_id,
            region: sample.region,
            unix_seconds: sample.unix_seconds,
            status,
            reason,
            round_trip_seconds: sample.round_trip_seconds,
            gauges: scrape.gauges.clone(),
            increases: state.scrapes.front().map(|oldest| scrape.increases_since(oldest)).unwrap_or_default(),
            traffic: state.scrapes.back().and_then(|previous| scrape.traffic_since(previous)),
        };
        if state.scrapes.len() == RECENT_INTERVALS {
            state.scrapes.pop_front();
        }
        state.scrapes.push_back(scrape);

        let message = report.encode_to_vec();
        state.local_node = sample.node_id;
        state.history.trim(sample.unix_seconds);
        state.add(report);
        message
    }

    /// Records another node's report.
    ///
    /// # Errors
    /// When it cannot be decoded.
    pub fn receive(&self, message: &[u8]) -> Result<(), Error> {
        let report = NodeReport::decode(message).map_err(|error| Error::Invalid(error.to_string()))?;
        self.0.lock().add(report);
        Ok(())
    }

    pub(crate) fn reports(&self) -> Value {
        let state = self.0.lock();
        let describe = |(report, arrived): &(NodeReport, Instant)| {
            json!({
                "node_id": report.node_id,
                "is_local": report.node_id == state.local_node,
                "time": report.unix_seconds,
                "age": arrived.elapsed().as_secs_f64(),
                "status": report.status,
                "reason": report.reason,
                "round_trips": report.round_trip_seconds,
                "gauges": report.gauges,
                "increases": report.increases,
            })
        };
        state.newest.values().map(describe).collect()
    }

    /// The traffic of one region or of all, over the most recent period of this length.
    pub(crate) fn history(&self, period: Duration, region: Option<&str>) -> Value {
        let state = self.0.lock();
        let step = REPORT_INTERVAL.as_secs();
        let end = match state.newest.get(&state.local_node) {
            Some((own, taken)) if taken.elapsed() < SETTLING_TIME => own.unix_seconds.saturating_sub(step),
            Some((own, _)) => own.unix_seconds,
            None => 0,
        };

        let start = end.saturating_sub(period.as_secs());
        json!({ "start": start, "end": end, "step": step, "points": state.history.points(start..=end, region) })
    }
}

impl State {
    fn add(&mut self, report: NodeReport) {
        if let Some(traffic) = &report.traffic {
            self.history.add(report.unix_seconds, report.node_id, &report.region, traffic);
        }
        self.newest.insert(report.node_id, (report, Instant::now()));
    }
}

#[cfg(test)]
mod formats;
#[cfg(test)]
mod tests;
