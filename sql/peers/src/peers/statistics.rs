//! Collects and resets the cumulative statistics of all nodes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use serde::de::DeserializeOwned;
use sql_catalog::peer_message::{decode, encode};
use sql_context::activity::{Activity, Sessions};
use sql_context::apart::Apart;
use sql_error::{SqlError, code};
use sql_stats::{NodeStats, Report, Request};

use super::{Peer, PeerHandler, Peers, SHORT_TIMEOUT, Service};

/// How long a live node has for its report, which can take megabytes.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// How nodes refuse a request for a service that their version lacks.
const OLD_REFUSAL: &str = "a message of another version";

impl Peers {
    /// Answers requests about this node's statistics from now on.
    pub fn serve_statistics(&self, stats: Arc<NodeStats>, database: txn::Database, apart: Apart) {
        let sessions = self.sessions.clone();
        let handler: PeerHandler = Box::new(move |request| {
            let (stats, sessions, apart) = (stats.clone(), sessions.clone(), apart.clone());
            let now_micros = database.now().map_or(0, |now| (now.wall_ns / 1_000).cast_signed());
            Box::pin(async move {
                let request = decode(&request)?;
                let report = apart.run(async move { Ok(own_report(&stats, &sessions, request, now_micros)) });
                report.await.map_err(|error| error.message.clone())
            })
        });
        self.serve(Service::Statistics, handler);
    }

    /// Sends a request to all nodes, and merges their reports. `asker` is warned of each node that is missing.
    pub async fn statistics(&self, request: Request, asker: &Activity) -> Report {
        let consequence = match request {
            Request::ResetStatements(..) | Request::ResetCounters(..) => "Its statistics may not have been reset.",
            Request::Traces | Request::Trace(_) => "Its traces are left out.",
            _ => "The totals do not include the work of its sessions.",
        };
        Report::merged(self.collect_reports::<Report>(Service::Statistics, encode(&request), asker, consequence).await)
    }

    /// The largest backlog of any listener in the cluster, as a fraction of its limit.
    pub async fn notification_usage(&self, asker: &Activity) -> f64 {
        let consequence = "The result does not cover its listeners.";
        let fractions = self.collect_reports::<f64>(Service::NotificationUsage, Bytes::new(), asker, consequence).await;
        fractions.into_iter().fold(0.0, f64::max)
    }

    pub(super) async fn collect_reports<T: DeserializeOwned>(
        &self,
        service: Service,
        request: Bytes,
        asker: &Activity,
        consequence: &'static str,
    ) -> Vec<T> {
        let reports =
            join_all(self.all().into_iter().map(|peer| self.statistics_of::<T>(peer, service, request.clone()))).await;

        let warn = |message: String| asker.warn(SqlError::new(code::SYSTEM_ERROR, message).detail(consequence));
        reports.into_iter().filter_map(|report| report.map_err(warn).ok()).collect()
    }

    async fn statistics_of<T: DeserializeOwned>(
        &self,
        Peer { node_id, is_live }: Peer,
        service: Service,
        request: Bytes,
    ) -> Result<T, String> {
        let timeout = if is_live { REPORT_TIMEOUT } else { SHORT_TIMEOUT };
        let answer = self.call(node_id, service, request, timeout).await;
        answer.and_then(|answer| decode(&answer)).map_err(|why| match why.contains(OLD_REFUSAL) {
            true => format!("node {node_id} runs a version that cannot report these statistics"),
            false => format!("node {node_id} does not answer: {why}"),
        })
    }
}

fn own_report(stats: &NodeStats, sessions: &Sessions, request: Request, now_micros: i64) -> Bytes {
    let mut report = stats.answer(request, now_micros);
    if matches!(request, Request::Databases) {
        let clients = sessions.all().into_iter().filter(|session| session.state.lock().addresses.is_some());
        report.backends = clients.map(|session| session.database_id).collect();
    }
    encode(&report)
}
