//! Feeds the console's [`Monitor`](meridian_console::Monitor): samples this node, and exchanges reports with the others.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{join_all, ready};
use kv::liveness::Membership;
use kv::version::Feature;
use meridian_console::{REPORT_INTERVAL, Sample};
use sql::{Service, SqlNode};

use super::HttpState;

const SEND_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until the node stops.
pub(crate) async fn exchange_reports(state: HttpState, kv: Arc<kv::Node>, sql: SqlNode) {
    let monitor = Arc::clone(&state.monitor);
    sql.peers().serve(
        Service::Console,
        Box::new(move |report| {
            Box::pin(ready(monitor.receive(&report).map(|()| Bytes::new()).map_err(|error| error.to_string())))
        }),
    );

    let admin = kv.admin();
    let now = || Duration::from_nanos(kv.hlc().interval().latest_ns);
    let step = REPORT_INTERVAL.as_secs();
    loop {
        // Rounded, because a timer may fire slightly early by the wall clock.
        let unix_seconds = (now() + REPORT_INTERVAL / 2).as_secs() / step * step;
        let Ok(observation) = state.observe().await else { return };
        let members = admin.nodes().into_iter().filter(|node| node.membership != Membership::Decommissioned);
        let (own, peers): (Vec<_>, Vec<_>) =
            members.map(|node| node.descriptor).partition(|node| node.node_id == kv.node_id());
        let peers = Vec::from_iter(peers.iter().map(|peer| peer.node_id));

        let report = Bytes::from(state.monitor.record(Sample {
            node_id: kv.node_id(),
            region: own.first().and_then(|own| own.locality.tier("region")).unwrap_or_default().to_owned(),
            unix_seconds,
            problem: observation.problem().map(|(status, reason)| (status.to_owned(), reason.to_owned())),
            metrics: state.metrics.render(super::readings(&state, observation)),
            round_trip_seconds: peers.iter().filter_map(|&id| Some((id, kv.round_trip(id)?.as_secs_f64()))).collect(),
        }));

        // Failures are ignored: the receiver shows a missing report as a silent node.
        if admin.cluster_version() >= Feature::CONSOLE_REPORTS.since {
            let send = |peer| sql.peers().call(peer, Service::Console, report.clone(), SEND_TIMEOUT);
            join_all(peers.into_iter().map(send)).await;
        }

        let until_next = Duration::from_secs(unix_seconds + step).saturating_sub(now());
        tokio::time::sleep(until_next.min(2 * REPORT_INTERVAL)).await;
    }
}
