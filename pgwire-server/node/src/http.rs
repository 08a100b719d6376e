//! The HTTP port: `/health` for load balancers, `/health/live` for process supervisors, `/metrics` for Prometheus, the web
//! console at `/`, and, only with fault hooks switched on, `POST /faults/…` for tests.

mod console;
pub(crate) mod diagnostics;
mod facts;
mod faults;
pub(crate) mod history_file;
mod listener;
mod probe;
mod reports;

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::serve::ListenerExt;
use clock::Tasks;
use kv::node::Waiting;
use meridian_console::{Client, Exposure, Monitor};
use raft_groups::network::BoundedListener;
use tokio::task::JoinHandle;

use crate::access::Access;
use crate::faults::Hooks;
use crate::metrics::{Metrics, Readings};
use console::ConsoleBackend;
use listener::HttpListener;
pub use probe::NodeProbe;
use probe::Observation;
pub(crate) use reports::exchange_reports;

/// What the HTTP port answers from.
#[derive(Clone)]
pub struct HttpState {
    /// The node, once it has started; a connection that is kept open does not keep it.
    pub node: Arc<OnceLock<NodeProbe>>,
    /// The counts of its transactions, from then on.
    pub transactions: Arc<OnceLock<txn::SharedCounts>>,
    /// What it waits for until then.
    pub waiting: Waiting,
    /// Its counters.
    pub metrics: Arc<Metrics>,
    /// The reports of all nodes, for the console.
    pub monitor: Arc<Monitor>,
    /// What the node may be made to suffer, where that may be set from outside.
    pub faults: Option<Hooks>,
    /// The bearer token that this needs, if any.
    pub faults_token: Option<Arc<str>>,
}

impl HttpState {
    /// The node's state, or what to answer without one.
    async fn observe(&self) -> Result<Observation, Response> {
        match self.node.get() {
            Some(node) => node.observe().await.ok_or_else(stopped),
            None => Err(self.starting()),
        }
    }

    /// The node has not started yet: whom it hears, or whether its clock may be relied on, is for it to say.
    fn starting(&self) -> Response {
        let body = serde_json::json!({ "status": "starting", "reason": self.waiting.told() });
        let kind = [(header::CONTENT_TYPE, "application/json")];
        (StatusCode::SERVICE_UNAVAILABLE, kind, format!("{body}\n")).into_response()
    }
}

/// Serves on a bound listener until the task is ended.
pub fn serve(
    listener: BoundedListener,
    state: HttpState,
    access: Arc<Access>,
    exposure: Exposure,
    tasks: &Tasks,
) -> JoinHandle<()> {
    let backend = Arc::new(ConsoleBackend::new(state.clone(), listener.address()));
    let console = meridian_console::router(backend, Arc::clone(&state.monitor), exposure);
    let router = Router::new()
        .route("/faults/link", post(faults::set_link))
        .route("/faults/clock", post(faults::set_clock))
        .route("/faults/disk", post(faults::set_disk))
        .route("/faults/engine", post(faults::set_engine))
        .route_layer(axum::middleware::from_fn_with_state(state.clone(), faults::authorize))
        .route("/health", get(health))
        .route("/health/live", get(live))
        .route("/health/stale-reads", get(stale_reads))
        .route("/metrics", get(metrics))
        .with_state(state)
        .merge(console);

    // axum passes a custom listener's address type to handlers only through this wrapper.
    let listener = HttpListener::new(listener, access).tap_io(|_| ());
    tasks.spawn("http", async move {
        if let Err(error) = axum::serve(listener, router.into_make_service_with_connect_info::<Client>()).await {
            tracing::error!(%error, "the HTTP port stopped");
        }
    })
}

/// Always 200: a node that needs a restart exits by itself.
async fn live() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], "{\"status\":\"alive\"}\n").into_response()
}

/// 200 while the node can serve clients, otherwise 503 with the reason.
async fn health(State(state): State<HttpState>) -> Response {
    state.observe().await.map_or_else(|answer| answer, |observation| health_of(&observation))
}

/// The same for clients that only read the past, which a cut-off node still serves.
async fn stale_reads(State(state): State<HttpState>) -> Response {
    match state.observe().await {
        Ok(observation) if observation.serves_stale_reads => {
            health_of(&Observation { unavailable: None, ..observation })
        }
        Ok(observation) => health_of(&observation),
        Err(answer) => answer,
    }
}

fn health_of(observation: &Observation) -> Response {
    let status = &observation.status;
    let (problem, reason) = observation.problem().unzip();
    let code = if problem.is_some() { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };

    let body = serde_json::json!({
        "status": problem.unwrap_or("ok"),
        "reason": reason,
        "cluster_id": format!("{:032x}", status.cluster_id),
        "node_id": status.node_id,
        "replicas": status.replicas,
        "leases": status.leases,
        "ranges_underreplicated": status.underreplicated,
    });
    (code, [(header::CONTENT_TYPE, "application/json")], format!("{body}\n")).into_response()
}

fn stopped() -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, "the node has stopped\n").into_response()
}

async fn metrics(State(state): State<HttpState>) -> Response {
    let observation = match state.observe().await {
        Ok(observation) => observation,
        // Whoever watches sees that it does not serve, and whether that is for its clock's sake.
        Err(_) if state.node.get().is_none() => {
            return rendered(
                &state.metrics,
                Readings { clock_fenced: state.waiting.told().is_some().into(), ..Readings::default() },
            );
        }
        Err(answer) => return answer,
    };
    rendered(&state.metrics, readings(&state, observation))
}

fn readings(state: &HttpState, observation: Observation) -> Readings {
    let ready = observation.problem().is_none();
    let Observation { status, nodes, live_nodes, sql_memory_bytes, jobs, .. } = observation;
    let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
    let as_gauge = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    Readings {
        replicas: count(status.replicas),
        leases: count(status.leases),
        requests: as_gauge(status.requests),
        actions: status.actions.into_iter().map(|(action, count)| (action, as_gauge(count))).collect(),
        underreplicated: count(status.underreplicated),
        unavailable: count(status.unavailable),
        nodes: count(nodes),
        sql_memory_bytes,
        disk_full: status.disk_full,
        hibernating: count(status.hibernating),
        disk_free_bytes: i64::try_from(status.free_bytes).unwrap_or(i64::MAX),
        disk_capacity_bytes: status.capacity_bytes,
        disk_stalled: status.stall.is_some(),
        ready,
        live_nodes: count(live_nodes),
        relayed_links: status.relayed_links,
        clock_error: status.clock_error,
        gateway: state.transactions.get().map(txn::SharedCounts::read).unwrap_or_default(),
        jobs,
        backups: observation.backups,
        replication: observation.replication,
        store: status.counts,
        log: status.log,
        clock_fenced: status.clock_fault.is_some().into(),
        checks: [
            ("consistent", as_gauge(status.checks.consistent)),
            ("indeterminate", as_gauge(status.checks.indeterminate)),
            ("inconsistent", as_gauge(status.checks.inconsistent)),
        ],
    }
}

fn rendered(metrics: &Metrics, readings: Readings) -> Response {
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, kind)], metrics.render(readings)).into_response()
}
