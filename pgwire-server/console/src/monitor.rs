//! The state of all nodes, the last hour of their traffic and vitals, and the events that this node has seen.
//!
//! ```text
//!   this node's /metrics ─▶ scrape ─▶ report ─┬▶ sent to two other nodes, which keep it for an hour
//!                                             ▼
//!        reports that are sent or fetched ─▶ newest report of each node, history of each region
//! ```
//!
//! A node's past traffic therefore stays visible after the node is lost. The other reports are fetched only while the console is
//! in use, so an idle node's traffic does not grow with the cluster. All nodes sample at multiples of [`REPORT_INTERVAL`] since the
//! Unix epoch, so their rates can be added. A lost report is not sent again.

mod backlog;
mod events;
mod fetch;
mod history;
mod report;
mod ring;
mod saved;
mod scrape;
mod vitals;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::error::Error;
use backlog::{Backlog, BacklogRequest, KeptTraffic};
pub use events::Facts;
use events::{Event, EventLog};
use history::History;
use report::{NodeReport, TrafficRates};
use ring::Ring;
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
    /// Facts by topic, whose changes become events. A topic that has not changed may be left out.
    pub facts: Vec<(&'static str, Facts)>,
}

/// Collects the reports of all nodes.
#[derive(Default)]
pub struct Monitor {
    state: Mutex<State>,
    /// Held during a fetch, and locked before the state.
    progress: tokio::sync::Mutex<fetch::Progress>,
    recorded: tokio::sync::Notify,
}

#[derive(Default)]
struct State {
    local_node: u64,
    /// The local node's recent metrics, oldest first.
    scrapes: VecDeque<Scrape>,
    /// Each node's newest report, and when it arrived.
    newest: BTreeMap<u64, (NodeReport, Instant)>,
    history: History,
    kept: KeptTraffic,
    events: EventLog,
    /// Empty while all nodes send their reports to all others.
    ring: Ring,
}

impl Monitor {
    /// Records the local node's state, and returns the report for the other nodes.
    pub fn record(&self, sample: Sample) -> Vec<u8> {
        let scrape = Scrape::parse(&sample.metrics);
        let (status, reason) = sample.problem.unwrap_or_else(|| ("ok".to_owned(), String::new()));

        let mut state = self.state.lock();
        if state.scrapes.is_empty() {
            let (topic, subject, after) = ("node".to_owned(), format!("Node {}", sample.node_id), "started".to_owned());
            state.events.extend([Event {
                unix_seconds: sample.unix_seconds,
                topic,
                subject,
                after,
                ..Event::default()
            }]);
        }
        for (topic, facts) in sample.facts {
            state.events.observe(sample.unix_seconds, topic, facts);
        }

        let report = NodeReport {
            node_id: sample.node_id,
            region: sample.region,
            unix_seconds: sample.unix_seconds,
            status,
            reason,
            round_trip_seconds: sample.round_trip_seconds,
            gauges: scrape.gauges.clone(),
            increases: state.scrapes.front().map(|oldest| scrape.increases_since(oldest)).unwrap_or_default(),
            traffic: state.scrapes.back().and_then(|previous| {
                Some(TrafficRates { vitals: vitals::measure(previous, &scrape), ..scrape.traffic_since(previous)? })
            }),
        };
        if state.scrapes.len() == RECENT_INTERVALS {
            state.scrapes.pop_front();
        }
        state.scrapes.push_back(scrape);

        let message = report.encode_to_vec();
        state.local_node = sample.node_id;
        state.history.trim(sample.unix_seconds);
        state.kept.trim(sample.unix_seconds);
        state.add(report);
        self.recorded.notify_one();
        message
    }

    /// Takes note of all nodes' regions, and returns the nodes to which this one sends its reports. REQUIRES: all nodes
    /// [answer](Monitor::answer) requests.
    pub fn recipients(&self, regions: &BTreeMap<u64, String>) -> Vec<u64> {
        let mut state = self.state.lock();
        state.ring = Ring::new(regions);
        state.ring.keepers_of(state.local_node)
    }

    /// Answers another node's request for reports.
    ///
    /// # Errors
    /// When it cannot be decoded.
    pub fn answer(&self, request: &[u8]) -> Result<Vec<u8>, Error> {
        let request = BacklogRequest::decode(request).map_err(|error| Error::Invalid(error.to_string()))?;
        let state = self.state.lock();
        let newest = state.newest.get(&request.node_id);
        let backlog = Backlog {
            newest: newest.map(|(report, _)| report.clone()),
            age_ms: newest.map_or(0, |(_, arrived)| arrived.elapsed().as_millis() as u64),
            traffic: state.kept.select(request),
        };
        Ok(backlog.encode_to_vec())
    }

    /// Records another node's report.
    ///
    /// # Errors
    /// When it cannot be decoded.
    pub fn receive(&self, message: &[u8]) -> Result<(), Error> {
        let report = NodeReport::decode(message).map_err(|error| Error::Invalid(error.to_string()))?;
        self.state.lock().add(report);
        Ok(())
    }

    pub(crate) fn reports(&self) -> Value {
        let state = self.state.lock();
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

    /// The traffic of one region or of all, over a period that ends at this Unix time.
    pub(crate) fn history(&self, period: Duration, end: u64, region: Option<&str>) -> Value {
        let start = end.saturating_sub(period.as_secs());
        let points = self.state.lock().history.points(start..=end, region);
        json!({ "start": start, "end": end, "step": REPORT_INTERVAL.as_secs(), "points": points })
    }

    /// The same for the vitals of one node or of all.
    pub(crate) fn vitals(&self, period: Duration, end: u64, node_id: Option<u64>) -> Value {
        self.state.lock().history.vitals(end.saturating_sub(period.as_secs())..=end, node_id)
    }

    pub(crate) fn events(&self) -> Value {
        json!({ "rows": self.state.lock().events.describe() })
    }
}

impl State {
    /// The newest Unix time for which all nodes should have reported.
    fn settled_seconds(&self) -> u64 {
        match self.newest.get(&self.local_node) {
            Some((own, taken)) if taken.elapsed() < SETTLING_TIME => {
                own.unix_seconds.saturating_sub(REPORT_INTERVAL.as_secs())
            }
            Some((own, _)) => own.unix_seconds,
            None => 0,
        }
    }

    fn add(&mut self, report: NodeReport) {
        if let Some(traffic) = &report.traffic {
            self.history.add(report.unix_seconds, report.node_id, &report.region, traffic);
            self.kept.add(report.node_id, report.unix_seconds, traffic.clone());
        }
        self.newest.insert(report.node_id, (report, Instant::now()));
    }

    fn add_backlog(&mut self, backlog: Backlog) {
        let Some(report) = backlog.newest else { return };
        for (unix_seconds, traffic) in &backlog.traffic {
            self.history.add(*unix_seconds, report.node_id, &report.region, traffic);
        }

        let arrived = Instant::now().checked_sub(Duration::from_millis(backlog.age_ms));
        let known = self.newest.get(&report.node_id).map(|(_, arrived)| *arrived);
        if let Some(arrived) = arrived.filter(|arrived| Some(*arrived) > known) {
            self.newest.insert(report.node_id, (report, arrived));
        }
    }
}

#[cfg(test)]
mod formats;
#[cfg(test)]
mod tests;
