//! Feeds the console's [`Monitor`](meridian_console::Monitor): samples this node, and exchanges reports with the others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{join_all, ready};
use kv::liveness::Membership;
use kv::version::Feature;
use meridian_console::{REPORT_INTERVAL, Sample};
use sql::{Service, SqlNode};

use super::{HttpState, facts};

const SEND_TIMEOUT: Duration = Duration::from_secs(2);

/// A report has the round trips to so many nodes of each region. The console shows only their median.
const ROUND_TRIPS_PER_REGION: usize = 3;

const FETCHED_REPORTS: Feature = Feature::v6("fetching console reports");

/// Asks another node for the reports that it keeps.
pub(super) async fn fetch(sql: &SqlNode, node_id: u64, request: Vec<u8>) -> Option<Vec<u8>> {
    sql.peers().call(node_id, Service::ConsoleBacklog, request.into(), SEND_TIMEOUT).await.ok().map(Vec::from)
}

/// Runs until the node stops.
pub(crate) async fn exchange_reports(state: HttpState, kv: Arc<kv::Node>, sql: SqlNode) {
    let monitor = Arc::clone(&state.monitor);
    sql.peers().serve(
        Service::Console,
        Box::new(move |report| {
            Box::pin(ready(monitor.receive(&report).map(|()| Bytes::new()).map_err(|error| error.to_string())))
        }),
    );

    let monitor = Arc::clone(&state.monitor);
    sql.peers().serve(
        Service::ConsoleBacklog,
        Box::new(move |request| {
            Box::pin(ready(monitor.answer(&request).map(Bytes::from).map_err(|error| error.to_string())))
        }),
    );

    let admin = kv.admin();
    let now = || Duration::from_nanos(kv.hlc().interval().latest_ns);
    let step = REPORT_INTERVAL.as_secs();
    let mut catalog_version = None;
    loop {
        // Rounded, because a timer may fire slightly early by the wall clock.
        let unix_seconds = (now() + REPORT_INTERVAL / 2).as_secs() / step * step;
        let Ok(observation) = state.observe().await else { return };
        let (nodes, catalog) = (admin.nodes(), sql.catalog());
        let health = observation.problem().map_or("ok", |(status, _)| status);
        let mut facts =
            vec![("node", facts::nodes(&nodes, kv.node_id(), health)), ("setting", facts::settings(&*admin))];
        if catalog_version.replace(catalog.version) != Some(catalog.version) {
            facts.push(("schema", facts::schema(&catalog)));
        }
        drop(catalog);

        let members = nodes.into_iter().filter(|node| node.membership != Membership::Decommissioned);
        let regions = BTreeMap::from_iter(members.map(|node| {
            (node.descriptor.node_id, node.descriptor.locality.tier("region").unwrap_or_default().to_owned())
        }));

        let report = Bytes::from(state.monitor.record(Sample {
            node_id: kv.node_id(),
            region: regions.get(&kv.node_id()).cloned().unwrap_or_default(),
            unix_seconds,
            problem: observation.problem().map(|(status, reason)| (status.to_owned(), reason.to_owned())),
            metrics: state.metrics.render(super::readings(&state, observation)),
            round_trip_seconds: round_trips(&kv, &regions),
            facts,
        }));

        let recipients = match admin.cluster_version() {
            version if version >= FETCHED_REPORTS.since => state.monitor.recipients(&regions),
            version if version >= Feature::CONSOLE_REPORTS.since => {
                regions.into_keys().filter(|node_id| *node_id != kv.node_id()).collect()
            }
            _ => Vec::new(),
        };
        // Failures are ignored: the receiver shows a missing report as a silent node.
        let send = |peer| sql.peers().call(peer, Service::Console, report.clone(), SEND_TIMEOUT);
        join_all(recipients.into_iter().map(send)).await;

        let until_next = Duration::from_secs(unix_seconds + step).saturating_sub(now());
        tokio::time::sleep(until_next.min(2 * REPORT_INTERVAL)).await;
    }
}

/// Round trips in seconds to a few other nodes of each region, by node ID.
fn round_trips(kv: &kv::Node, regions: &BTreeMap<u64, String>) -> BTreeMap<u64, f64> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut measured = BTreeMap::new();
    for (&node_id, region) in regions.iter().filter(|(node_id, _)| **node_id != kv.node_id()) {
        let count = counts.entry(region).or_default();
        if let Some(round_trip) = kv.round_trip(node_id).filter(|_| *count < ROUND_TRIPS_PER_REGION) {
            measured.insert(node_id, round_trip.as_secs_f64());
            *count += 1;
        }
    }
    measured
}
