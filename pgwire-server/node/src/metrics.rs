//! What a node counts, in Prometheus's text format.

mod admission;
mod backups;
mod clients;
mod engine;
mod jobs;
mod links;
mod process;
mod replication;
mod resources;
mod sync_latency;
mod transactions;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

use admission::AdmissionMetrics;
use backups::BackupMetrics;
pub use clients::ClientMetrics;
use engine::EngineMetrics;
use jobs::JobMetrics;
use links::LinkMetrics;
use replication::ReplicationMetrics;
pub use resources::ResourceMetrics;
use transactions::TransactionMetrics;

/// The counters of one node.
pub struct Metrics {
    /// Limits, refusals and reloads.
    pub clients: ClientMetrics,
    /// Memory, disk and certificates.
    pub resources: ResourceMetrics,
    pub(crate) engine: EngineMetrics,
    registry: Mutex<Registry>,
    connections: Gauge,
    connections_total: Counter,
    statements: Counter,
    statement_seconds: Histogram,
    errors: Family<ErrorLabel, Counter>,
    replicas: Gauge,
    leases: Gauge,
    requests: Gauge,
    actions: Family<ActionLabel, Gauge>,
    underreplicated: Gauge,
    unavailable: Gauge,
    nodes: Gauge,
    hibernating: Gauge,
    disk_free_bytes: Gauge,
    disk_stalled: Gauge,
    ready: Gauge,
    live_nodes: Gauge<i64, std::sync::atomic::AtomicI64>,
    links: LinkMetrics,
    jobs: JobMetrics,
    backups: BackupMetrics,
    replication: ReplicationMetrics,
    checks: Family<CheckLabel, Gauge>,
    clock_fenced: Gauge,
    clock_error: Gauge<f64, AtomicU64>,
    time_zone_mismatches: Gauge,
    log_syncs: Counter,
    log_entries: Counter,
    transactions: TransactionMetrics,
    pub(crate) admission: AdmissionMetrics,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CheckLabel {
    result: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ActionLabel {
    action: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ErrorLabel {
    code: String,
}

/// What the gauges read when they are asked for.
#[derive(Clone, Debug, Default)]
pub struct Readings {
    /// Replicas on this node.
    pub replicas: i64,
    /// Leases this node holds.
    pub leases: i64,
    /// Requests a second served under them.
    pub requests: i64,
    /// Actions on ranges begun by this node, by kind.
    pub actions: Vec<(&'static str, i64)>,
    /// Ranges led from here that have too few live voters.
    pub underreplicated: i64,
    /// Ranges with a replica here that have no quorum.
    pub unavailable: i64,
    /// Members of the cluster.
    pub nodes: i64,
    /// Memory reserved by statements and sessions.
    pub sql_memory_bytes: usize,
    /// Whether writes are refused for lack of space.
    pub disk_full: bool,
    /// Replicas whose Raft groups are stopped until they are needed.
    pub hibernating: i64,
    /// Free room on the disk.
    pub disk_free_bytes: i64,
    /// The size of the disk.
    pub disk_capacity_bytes: u64,
    /// Whether a storage call hangs.
    pub disk_stalled: bool,
    /// Whether `/health` returns 200.
    pub ready: bool,
    /// Nodes heard of lately.
    pub live_nodes: i64,
    /// Peers that are reached only through another node.
    pub relayed_links: Vec<raft_groups::network::RelayedLink>,
    /// Checks of replicas begun by this node, by result.
    pub checks: [(&'static str, i64); 3],
    /// 1 while the node does not serve for its clock's sake.
    pub clock_fenced: i64,
    /// How far its clock may be off.
    pub clock_error: Duration,
    /// What the transactions that it coordinates have met.
    pub gateway: txn::Counts,
    /// What its replicas have done.
    pub store: kv::replica::RequestCounts,
    /// Its background jobs.
    pub jobs: sql::jobs::JobCounts,
    /// The cluster's backups.
    pub backups: sql::BackupHealth,
    /// The cluster's slots, subscriptions and changefeeds.
    pub replication: sql::ReplicationHealth,
    /// What its Raft log has written.
    pub log: raft_groups::wal::WalStats,
}

impl Metrics {
    /// Counters at zero.
    pub fn new() -> Arc<Self> {
        let metrics = Metrics {
            clients: ClientMetrics::default(),
            connections: Gauge::default(),
            connections_total: Counter::<u64, AtomicU64>::default(),
            statements: Counter::default(),
            // From a quarter of a millisecond to about half a minute.
            statement_seconds: Histogram::new(exponential_buckets(0.000_25, 2.0, 18)),
            errors: Family::default(),
            replicas: Gauge::default(),
            leases: Gauge::default(),
            requests: Gauge::default(),
            actions: Family::default(),
            underreplicated: Gauge::default(),
            unavailable: Gauge::default(),
            nodes: Gauge::default(),
            resources: ResourceMetrics::default(),
            engine: EngineMetrics::default(),
            hibernating: Gauge::default(),
            disk_free_bytes: Gauge::default(),
            disk_stalled: Gauge::default(),
            ready: Gauge::default(),
            live_nodes: Gauge::default(),
            links: LinkMetrics::default(),
            jobs: JobMetrics::default(),
            backups: BackupMetrics::default(),
            replication: ReplicationMetrics::default(),
            checks: Family::default(),
            clock_fenced: Gauge::default(),
            clock_error: Gauge::default(),
            time_zone_mismatches: Gauge::default(),
            log_syncs: Counter::default(),
            log_entries: Counter::default(),
            transactions: TransactionMetrics::default(),
            admission: AdmissionMetrics::default(),
            registry: Mutex::new(Registry::default()),
        };
        *metrics.registry.lock() = metrics.registered();
        Arc::new(metrics)
    }

    /// All of them under their names.
    fn registered(&self) -> Registry {
        let mut registry = Registry::with_prefix("meridian");
        registry.register("sql_connections", "Open SQL connections", self.connections.clone());
        registry.register("sql_connections_opened", "SQL connections opened", self.connections_total.clone());
        self.clients.register(&mut registry);
        registry.register("sql_statements", "Successful SQL statements", self.statements.clone());
        registry.register(
            "sql_statement_seconds",
            "Latency of successful SQL statements, until the last row is sent",
            self.statement_seconds.clone(),
        );
        registry.register("sql_errors", "Failed SQL statements, by SQLSTATE", self.errors.clone());
        registry.register("replicas", "Replicas on this node", self.replicas.clone());
        registry.register("leases", "Leases held by this node, except those of idle ranges", self.leases.clone());
        registry.register(
            "requests_per_second",
            "Key-value requests per second served by this node as leaseholder",
            self.requests.clone(),
        );
        registry.register(
            "range_actions",
            "Range maintenance actions started by this node since startup, by kind",
            self.actions.clone(),
        );
        registry.register(
            "ranges_underreplicated",
            "Ranges led by this node that have fewer live voters than configured",
            self.underreplicated.clone(),
        );
        registry.register(
            "ranges_unavailable",
            "Ranges with a replica on this node that have no quorum of live voters",
            self.unavailable.clone(),
        );
        registry.register("nodes", "Nodes in the cluster, excluding decommissioned ones", self.nodes.clone());
        self.resources.register(&mut registry);
        self.engine.register(&mut registry);
        registry.register("replicas_hibernating", "Idle replicas with a stopped Raft group", self.hibernating.clone());
        registry.register("disk_free_bytes", "Free space on the store's disk", self.disk_free_bytes.clone());
        registry.register("disk_stalled", "1 while the disk is stalled, otherwise 0", self.disk_stalled.clone());
        registry.register("ready", "1 while /health returns 200, otherwise 0", self.ready.clone());
        registry.register("live_nodes", "Nodes that this node considers live", self.live_nodes.clone());
        self.links.register(&mut registry);
        self.jobs.register(&mut registry);
        self.backups.register(&mut registry);
        self.replication.register(&mut registry);
        registry.register(
            "replica_checks",
            "Replica consistency checks run by this node since startup: consistent, inconsistent or indeterminate",
            self.checks.clone(),
        );
        registry.register(
            "clock_fenced",
            "1 while the node refuses to serve because its clock is unreliable, otherwise 0",
            self.clock_fenced.clone(),
        );
        registry.register(
            "clock_error_seconds",
            "Current clock error bound; commit wait is at most twice this",
            self.clock_error.clone(),
        );
        registry.register(
            "time_zone_rules_mismatches",
            "Reachable nodes whose time zone rules differ from this node's",
            self.time_zone_mismatches.clone(),
        );
        registry.register("raft_log_syncs", "Disk syncs of the node's shared Raft log", self.log_syncs.clone());
        registry.register("raft_log_entries", "Entries appended to the Raft log", self.log_entries.clone());
        self.transactions.register(&mut registry);
        self.admission.register(&mut registry);
        registry
    }

    /// A connection was opened.
    pub fn connection_opened(&self) {
        self.connections.inc();
        self.connections_total.inc();
    }

    /// A connection was closed.
    pub fn connection_closed(&self) {
        self.connections.dec();
    }

    /// A statement ended well, after so long.
    pub fn statement_done(&self, took: Duration) {
        self.statements.inc();
        self.statement_seconds.observe(took.as_secs_f64());
    }

    /// A statement failed with this SQLSTATE.
    pub fn statement_failed(&self, code: &str) {
        self.errors.get_or_create(&ErrorLabel { code: code.to_owned() }).inc();
    }

    /// Records how many nodes use other time zone rules.
    pub fn set_time_zone_mismatches(&self, nodes: usize) {
        self.time_zone_mismatches.set(nodes as i64);
    }

    /// The text that Prometheus reads.
    pub fn render(&self, readings: Readings) -> String {
        self.admission.set(readings.store.admission);
        self.transactions.set(&readings.gateway, readings.store);
        self.log_syncs.inner().store(readings.log.batches, Ordering::Relaxed);
        self.log_entries.inner().store(readings.log.entries, Ordering::Relaxed);
        self.clients.count_open_files();
        self.jobs.set(readings.jobs);
        self.backups.set(readings.backups);
        self.replication.set(readings.replication);
        self.replicas.set(readings.replicas);
        self.leases.set(readings.leases);
        self.requests.set(readings.requests);
        for (action, count) in readings.actions {
            self.actions.get_or_create(&ActionLabel { action }).set(count);
        }
        self.underreplicated.set(readings.underreplicated);
        self.unavailable.set(readings.unavailable);
        self.nodes.set(readings.nodes);
        self.resources.set(readings.sql_memory_bytes, readings.disk_full, readings.disk_capacity_bytes);
        self.hibernating.set(readings.hibernating);
        self.disk_free_bytes.set(readings.disk_free_bytes);
        self.disk_stalled.set(i64::from(readings.disk_stalled));
        self.ready.set(i64::from(readings.ready));
        self.live_nodes.set(readings.live_nodes);
        self.clock_fenced.set(readings.clock_fenced);
        self.clock_error.set(readings.clock_error.as_secs_f64());
        for (result, count) in readings.checks.into_iter().filter(|(result, _)| !result.is_empty()) {
            self.checks.get_or_create(&CheckLabel { result }).set(count);
        }

        let registry = self.registry.lock();
        self.links.set(&readings.relayed_links);
        let mut text = String::new();
        match prometheus_client::encoding::text::encode(&mut text, &registry) {
            Ok(()) => text,
            Err(error) => format!("# {error}\n"),
        }
    }
}
