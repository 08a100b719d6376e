//! One node, assembled from all the crates.
//!
//! ```text
//!   storage ─┐                       ┌─▶ SQL port: a connection each
//!   clock ───┼▶ kv node ─▶ txn ─▶ sql ┤
//!   network ─┘                       └─▶ HTTP port
//! ```
//!
//! Four [runtimes](Runtimes): one for Raft, its log and its messages, one for everything that serves clients, one for
//! queries, one for the HTTP port.

pub mod cluster_view;
mod failure;
mod files;
mod memory;
mod reload;
mod runtimes;
mod security_history;
mod sql_port;
mod startup_status;
mod storage;
mod time;
mod time_zones;
mod watchdog;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use clock::{ClockFault, Random, Tasks, TimeSource};
use kv::api::KvError;
use kv::locality::Locality;
use kv::node::{Begin, Node, NodeConfig, Waiting};
use kv::stall::StallMonitor;
use raft_groups::network::{BoundedListener, GrpcConfig, GrpcTransport};
use raft_groups::{GroupConfig, NodeId, Transport, WalOptions};
use sql::destination::Root;
use sql::{ColumnCacheSize, ColumnFileRoom, SqlNode, SqlNodeConfig, SqlSettings};
use tokio::runtime::Runtime;
use tokio::sync::Notify;

use crate::access::Access;
use crate::admission::Admission;
use crate::connection::{Shared, Shutdown};
use crate::faults::{FaultyDisk, FaultyEngine, FaultyTime, FaultyTransport, Hooks};
use crate::http::{self, HttpState, NodeProbe};
use crate::metrics::Metrics;
pub use failure::Decommissioned;
pub use files::FileBudget;
pub use memory::{MemoryBudget, machine_bytes};
pub use runtimes::Runtimes;
pub use security_history::SecurityMode;
use sql_port::SqlPort;
use startup_status::StartupStatus;
pub use storage::{OpenRocksDb, Progress, Storage, StoreOptions, convert};
pub use time::{NodeTime, UNKEPT_CLOCK_ERROR};

/// How long a node that cannot go on may take to end: an engine that failed may never let go of a thread.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(3);

/// How a node begins.
pub enum Beginning {
    /// As the first of a new cluster.
    Bootstrap,
    /// By joining the cluster of one of these addresses, unless `meridian init` tells it to found one.
    Join(Vec<String>),
}

/// What a node is started with.
pub struct NodeOptions {
    /// Where its data is.
    pub data: PathBuf,
    /// The engine and the encryption of its store.
    pub store: StoreOptions,
    /// The root of `nodelocal://` destinations: `extern` in the data directory by default, and none if it is `disabled`.
    pub external_io_dir: Option<PathBuf>,
    /// Where statement traces are exported.
    pub trace_collector: Option<crate::otlp::Collector>,
    /// Where clients connect.
    pub sql_addr: SocketAddr,
    /// Where other nodes connect.
    pub rpc_addr: SocketAddr,
    /// Where other nodes are told to connect; `rpc_addr` as bound when not given.
    pub advertise_addr: Option<String>,
    /// Where health and metrics are asked for.
    pub http_addr: SocketAddr,
    /// The security flags, which are checked against the store's history.
    pub security: SecurityMode,
    /// Its certificates, and what it demands of clients.
    pub access: Arc<Access>,
    /// Notified to make it reload those.
    pub reload_requests: Arc<Notify>,
    /// The file descriptors that its parts may hold.
    pub files: FileBudget,
    /// Where it stands.
    pub locality: Locality,
    /// Its clock.
    pub time: Arc<NodeTime>,
    /// The numbers of the layers below SQL.
    pub settings: kv::Settings,
    /// What its parts may hold.
    pub memory: MemoryBudget,
    /// Watches its disk for calls that hang.
    pub stalls: Arc<StallMonitor>,
    /// How long open transactions may go on when it drains or stops.
    pub drain_grace: Duration,
    /// Its links can be slowed down and cut.
    pub faulty: bool,
    /// Faults can be set through the HTTP port.
    pub fault_hooks: bool,
    /// The bearer token that this needs, if any.
    pub fault_hooks_token: Option<String>,
    /// How it begins, when its data directory is new.
    pub beginning: Beginning,
}

impl NodeOptions {
    fn sql_settings(&self, storage: &Storage, sql_addr: SocketAddr) -> SqlSettings {
        let file = ColumnFileRoom {
            directory: self.data.clone(),
            capacity_bytes: self.memory.column_file_on(storage.dir.free_bytes().unwrap_or(0)),
            // Long before writes are refused.
            free_bytes_min: self.settings.disk_floor_bytes.saturating_mul(4),
        };
        SqlSettings {
            query_memory_bytes: self.memory.sql,
            node_memory_bytes: self.memory.total,
            temp_file_bytes: self.memory.temp_files.unwrap_or(SqlSettings::default().temp_file_bytes),
            column_cache: ColumnCacheSize { memory_bytes: self.memory.column_cache, file: Some(file) },
            connections: self.files.connections,
            reported: vec![
                ("listen_addresses", sql_addr.ip().to_string()),
                ("port", sql_addr.port().to_string()),
                ("shared_buffers", format!("{}MB", self.memory.block_cache_for(storage.engine_kind) >> 20)),
            ],
            external_io: match &self.external_io_dir {
                Some(path) if path.as_os_str() == "disabled" => Root::Disabled,
                Some(path) => Root::Directory(path.clone()),
                None => Root::Directory(self.data.join("extern")),
            },
            dialer: Arc::new(sql::upstream::TcpDialer),
            is_encrypted: self.store.key.is_some(),
            ..SqlSettings::default()
        }
    }
}

/// A node that serves.
pub struct RunningNode {
    kv: Arc<Node>,
    transport: GrpcTransport,
    faults: Option<Arc<FaultyTransport>>,
    sql_addr: SocketAddr,
    rpc_address: String,
    http_addr: SocketAddr,
    /// What their connections share.
    clients: Arc<Shared>,
    /// How long open transactions may go on when it drains or stops.
    drain_grace: Duration,
    /// The HTTP port.
    http_tasks: Tasks,
    /// The SQL port, and whoever is connected.
    connections: Tasks,
    /// What else runs for clients.
    client_tasks: Tasks,
    /// Queries.
    query_tasks: Tasks,
    /// Everything that serves other nodes.
    raft_tasks: Tasks,
    /// Given back when everything else has stopped.
    _lock: raft_groups::disk::DirLock,
}

/// How far a node is before it serves: it listens, and knows where.
pub struct StartingNode {
    options: NodeOptions,
    storage: Storage,
    transport: GrpcTransport,
    faults: Option<Arc<FaultyTransport>>,
    hooks: Option<Hooks>,
    rpc_address: String,
    raft: Tasks,
    clients: Tasks,
    queries: Tasks,
    http: Tasks,
    random: Random,
}

impl StartingNode {
    /// Opens the data directory and listens for other nodes.
    ///
    /// # Errors
    /// When the directory cannot be used, or the address is taken.
    pub async fn open(options: NodeOptions, runtimes: &Runtimes) -> Result<StartingNode> {
        let scope = |runtime: &Runtime| Tasks::on(runtime.handle().clone()).scope();
        let (raft, clients, queries) = (scope(&runtimes.raft), scope(&runtimes.clients), scope(&runtimes.queries));
        let time: Arc<dyn TimeSource> = options.time.clone();
        let clock = options.fault_hooks.then(|| FaultyTime::new(Arc::clone(&time)));
        let time = clock.clone().map_or(time, |clock| clock as Arc<dyn TimeSource>);
        let (path, error, memory) = (options.data.clone(), options.time.max_error(), options.memory);
        let (security, files, store) = (options.security, options.files, options.store.clone());
        let stalls = Arc::clone(&options.stalls);
        watchdog::start(&stalls);
        let mut storage =
            raft.blocking(move || Storage::open(&path, &store, time, error, memory, files, security, &stalls)).await?;
        let (tls, kv_callers) = (options.access.node_tls(), Some(clients.clone()));
        let throttle = options.fault_hooks.then(Arc::default);
        let config = GrpcConfig {
            tls,
            kv_callers,
            sockets: files.rpc_sockets(),
            throttle: throttle.clone(),
            ..GrpcConfig::default()
        };
        let transport = GrpcTransport::new(NodeId(0), 0, Arc::clone(&storage.hlc), raft.clone(), config);
        let bound = transport.serve(options.rpc_addr).await;
        let bound = bound.with_context(|| format!("cannot listen for other nodes on {}", options.rpc_addr))?;
        let rpc_address = options.advertise_addr.clone().unwrap_or_else(|| bound.to_string());
        let faulty = options.faulty || options.fault_hooks;
        let faults = faulty.then(|| FaultyTransport::new(Arc::new(transport.clone())));
        let hooks = clock.zip(faults.clone()).zip(throttle).map(|((clock, links), throttle)| {
            let disk = FaultyDisk::default();
            storage.log_dir = disk.wrap(Arc::clone(&storage.log_dir));
            let engine = FaultyEngine::new(Arc::clone(&storage.engine));
            storage.engine = engine.clone();
            Hooks { links, throttle, clock, disk, engine }
        });
        let random = Random::from_entropy();
        let http = scope(&runtimes.http);
        Ok(StartingNode {
            options,
            storage,
            transport,
            faults,
            hooks,
            rpc_address,
            raft,
            clients,
            queries,
            http,
            random,
        })
    }

    /// Where other nodes reach this one.
    pub fn rpc_address(&self) -> &str {
        &self.rpc_address
    }

    /// The network as the layers above see it: with faults, where it can have any.
    fn seen_transport(&self) -> Arc<dyn Transport> {
        match &self.faults {
            Some(faulty) => Arc::clone(faulty) as Arc<dyn Transport>,
            None => Arc::new(self.transport.clone()),
        }
    }

    /// Creates the metrics, and starts measuring the disk.
    fn start_metrics(&mut self) -> Arc<Metrics> {
        let metrics = Metrics::new();
        metrics.resources.set_memory_limits(self.options.memory.total, self.options.memory.sql);
        metrics.engine.watch(&self.storage.engine, &self.clients);
        self.storage.log_dir = metrics.resources.time_log_syncs(Arc::clone(&self.storage.log_dir));
        metrics
    }

    /// Binds the SQL port and the HTTP port.
    async fn bind(&self) -> Result<(BoundedListener, BoundedListener)> {
        let NodeOptions { sql_addr, http_addr, files, .. } = self.options;
        let sql = BoundedListener::bind(sql_addr, files.sql_sockets()).await;
        let sql = sql.with_context(|| format!("cannot listen for clients on {sql_addr}"))?;
        let http = self.http.spawn("bind", BoundedListener::bind(http_addr, files.http_sockets())).await?;
        Ok((sql, http.with_context(|| format!("cannot listen for HTTP on {http_addr}"))?))
    }

    /// Starts answering SQL clients and reload requests, neither of which may wait for the cluster.
    fn start_sql_port(
        &self,
        listener: BoundedListener,
        waiting: &Waiting,
        metrics: &Arc<Metrics>,
        tasks: &Tasks,
    ) -> Arc<SqlPort> {
        let NodeOptions { access, reload_requests, files, beginning, .. } = &self.options;
        metrics.clients.set_limits(files.connections.max, files.process_limit);
        reload::start(Arc::clone(reload_requests), Arc::clone(access), Arc::clone(metrics), tasks);

        let join = match beginning {
            Beginning::Join(join) if self.storage.is_new => {
                Some(join.iter().chain([&self.rpc_address]).cloned().collect())
            }
            _ => None,
        };
        let startup = StartupStatus::new(self.seen_transport(), join, waiting.clone());
        SqlPort::start(listener, startup, Arc::clone(access), Arc::clone(metrics), tasks)
    }

    /// Starts answering health checks and serving the console's pages, which do not wait for the cluster either.
    fn start_http_port(&self, listener: BoundedListener, waiting: &Waiting, metrics: &Arc<Metrics>) -> HttpState {
        let state = HttpState {
            faults_token: self.options.fault_hooks_token.as_deref().map(Arc::from),
            node: Arc::default(),
            transactions: Arc::default(),
            waiting: waiting.clone(),
            metrics: Arc::clone(metrics),
            monitor: Arc::default(),
            faults: self.hooks.clone(),
        };
        let exposure = meridian_console::Exposure {
            requires_tls: self.options.access.client_tls().is_some(),
            is_local_only: self.options.sql_addr.ip().to_canonical().is_loopback(),
            advertised_address: self.rpc_address.clone(),
        };
        drop(http::serve(listener, state.clone(), Arc::clone(&self.options.access), exposure, &self.http));
        state
    }

    /// Becomes part of a cluster, and serves clients.
    ///
    /// # Errors
    /// When the cluster refuses it, or a port is taken.
    pub async fn serve(mut self) -> Result<RunningNode> {
        let (sql_listener, http_listener) = self.bind().await?;
        let (sql_addr, http_addr) = (sql_listener.address(), http_listener.address());
        let transport = self.seen_transport();
        let settings =
            (self.options.sql_settings(&self.storage, sql_addr), self.options.settings.cluster_defaults.clone());
        // From here on those who watch the node hear what it waits for.
        let (metrics, waiting) = (self.start_metrics(), Waiting::default());
        let connections = self.clients.scope();
        let sql_port = self.start_sql_port(sql_listener, &waiting, &metrics, &connections);
        let http_state = self.start_http_port(http_listener, &waiting, &metrics);
        let begin = begin(self.options.beginning, &self.rpc_address, &transport, &self.storage);
        let hlc = Arc::clone(&self.storage.hlc);
        let (time, memory) = (self.options.time, self.options.memory);
        let config = NodeConfig {
            log_dir: self.storage.log_dir,
            data_dir: self.storage.dir,
            engine: self.storage.engine,
            create_store: self.storage.create_store,
            stalls: self.options.stalls,
            transport,
            hlc,
            tasks: self.clients.clone(),
            raft_tasks: self.raft.clone(),
            random: self.random.clone(),
            settings: kv_settings(self.options.settings, memory),
            groups: GroupConfig::default(),
            wal: WalOptions { cache_bytes: memory.memtable, ..WalOptions::default() },
            locality: self.options.locality,
            address: self.rpc_address.clone(),
            sql_address: published_sql_address(sql_addr, &self.rpc_address),
            version: crate::version::BUILD.to_owned(),
            begin,
            waiting,
        };
        let kv = self.clients.spawn("start node", Node::start(config)).await??;
        let sql = start_sql(&kv, &time, &self.clients, &self.queries, &self.random, memory, settings);
        let (sql, counts) = unless_failed(&kv, sql).await?;
        let (access, tasks) = (self.options.access, connections.clone());
        let admission = Admission::new(kv.store().load().clone(), connections.clone(), Arc::clone(&metrics));
        let shared = Arc::new(Shared { sql, admission, access, tasks, metrics, shutdown: Shutdown::default() });
        // The first and only word on them.
        let _ = http_state.transactions.set(counts);
        let _ = http_state.node.set(NodeProbe::new(&kv, &shared));
        shared.sql.serve_diagnostics(http::diagnostics::handler(http_state.clone()));
        self.options.trace_collector.into_iter().for_each(|collector| collector.export(&shared.sql, &self.http));
        reload::connect(&shared.sql, self.options.reload_requests, Arc::clone(&shared.access), &connections);
        sql_port.open(Arc::clone(&shared));
        let kv = Arc::new(kv);
        let (monitor, key) = (Arc::clone(&http_state.monitor), self.options.store.key);
        let history = http::history_file::keep(monitor, kv.admin(), self.options.data, key, self.clients.clone());
        drop(self.clients.spawn("console history", history));
        drop(connections.spawn("reports", http::exchange_reports(http_state, Arc::clone(&kv), shared.sql.clone())));
        drop(connections.spawn("compare time zone rules", time_zones::watch(Arc::clone(&shared))));
        drop(connections.spawn("drain", drain(Arc::clone(&kv), Arc::clone(&shared), self.options.drain_grace)));
        Ok(RunningNode {
            kv,
            transport: self.transport,
            faults: self.faults,
            sql_addr,
            rpc_address: self.rpc_address,
            http_addr,
            clients: shared,
            drain_grace: self.options.drain_grace,
            http_tasks: self.http,
            connections,
            client_tasks: self.clients,
            query_tasks: self.queries,
            raft_tasks: self.raft,
            _lock: self.storage.lock,
        })
    }
}

/// Says goodbye to clients when the node is to drain; the node itself goes on.
async fn drain(kv: Arc<Node>, clients: Arc<Shared>, grace: Duration) {
    kv.on_drain(clients.stop(grace)).await;
}

/// Adds the settings that follow from the machine.
fn kv_settings(given: kv::Settings, memory: MemoryBudget) -> kv::Settings {
    kv::Settings {
        row_cache_bytes: memory.row_cache as u64,
        awake_replicas: memory.awake_replicas as u64,
        // Gathering spares processor time and costs latency, so it begins where processors are short.
        commit_siblings: std::thread::available_parallelism().map_or(1, usize::from) + 1,
        ..given
    }
}

/// Transactions and SQL over a node's ranges.
async fn start_sql(
    kv: &Node,
    time: &Arc<NodeTime>,
    clients: &Tasks,
    queries: &Tasks,
    random: &Random,
    memory: MemoryBudget,
    (settings, defaults): (SqlSettings, String),
) -> Result<(SqlNode, txn::SharedCounts)> {
    let is_unavailable = |error: &KvError| matches!(error, KvError::Unavailable(_) | KvError::Ambiguous(_));
    let registered = failure::until_available(|| time.register(kv), is_unavailable).await;
    registered.map_err(|error| anyhow::anyhow!("the node cannot be registered: {error}"))?;

    let database = txn::Database::new(
        kv.sender(),
        Arc::clone(kv.hlc()),
        clients.clone(),
        random.fork("transactions"),
        kv.node_id(),
        txn::Settings {
            bulk_batch_bytes: memory.bulk_batch,
            shared_buffer_bytes: memory.write_buffers,
            ..txn::Settings::default()
        },
    );
    drop(clients.spawn("check --defaults", warn_of_ignored_defaults(database.clone(), defaults)));
    let counts = database.counts();
    let config = || SqlNodeConfig {
        database: database.clone(),
        cluster: cluster_view::with_time(&kv.admin(), time),
        node_id: kv.node_id(),
        tasks: clients.clone(),
        query_tasks: queries.clone(),
        random: random.fork("sql"),
        settings: settings.clone(),
    };
    let sql = failure::until_available(|| SqlNode::start(config()), failure::is_transient);
    let sql = sql.await.map_err(|error| anyhow::anyhow!("the catalog cannot be read: {error}"))?;
    sql.set_cluster_id(kv.cluster_id());
    Ok((sql, counts))
}

/// `--defaults` applies only when a cluster is founded.
async fn warn_of_ignored_defaults(database: txn::Database, asked: String) {
    if !asked.is_empty()
        && let Ok(transaction) = database.begin(txn::TxnOptions::default())
    {
        let founded = transaction.get(kv::keys::cluster_defaults(), txn::LockStrength::None).await;
        transaction.rollback().await;
        if founded.is_ok_and(|founded| founded.as_deref() != Some(asked.as_bytes())) {
            tracing::warn!("ignoring --defaults, because the cluster exists already: use ALTER ROLE ALL SET");
        }
    }
}

/// What the node's first life begins with; one that is to join can be told to found a cluster instead.
fn begin(beginning: Beginning, address: &str, transport: &Arc<dyn Transport>, storage: &Storage) -> Begin {
    match beginning {
        Beginning::Bootstrap => Begin::Bootstrap,
        Beginning::Join(join) => Begin::join_or_init(join, address, transport, &storage.engine),
    }
}

/// Runs a step of the start, which may wait for a quorum, unless the store fails first.
async fn unless_failed<T>(kv: &Node, step: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::select! {
        biased;
        error = failure::wait(kv) => Err(error),
        done = step => done,
    }
}

impl RunningNode {
    /// Whether all nodes read its clock, so that commits do not wait.
    pub fn shares_clock(&self) -> bool {
        self.kv.hlc().is_shared()
    }

    /// The node's ID.
    pub fn node_id(&self) -> u64 {
        self.kv.node_id()
    }

    /// What is asked of the node beside SQL.
    pub fn kv(&self) -> &Node {
        &self.kv
    }

    /// Where clients connect.
    pub fn sql_addr(&self) -> SocketAddr {
        self.sql_addr
    }

    /// Where other nodes connect.
    pub fn rpc_address(&self) -> &str {
        &self.rpc_address
    }

    /// Where health and metrics are asked for.
    pub fn http_addr(&self) -> SocketAddr {
        self.http_addr
    }

    /// The faults of its links, where it has any.
    pub fn faults(&self) -> Option<&Arc<FaultyTransport>> {
        self.faults.as_ref()
    }

    /// Returns once the node has stopped serving because its clock must not be relied on: it must be shut down then.
    pub async fn fenced(&self) -> ClockFault {
        self.kv.fenced().await
    }

    /// Returns once the node cannot go on, with the reason: it must be [abandoned](RunningNode::abandon) then.
    pub async fn failed(&self) -> anyhow::Error {
        failure::wait(&self.kv).await
    }

    /// Stops at once, as a process that is killed: what the node would still say or write may be wrong. Readiness is gone
    /// before, and the HTTP port, which says so, goes last.
    pub async fn abandon(self) {
        let ending = async {
            self.kv.halt().await;
            self.connections.stop().await;
            self.http_tasks.stop().await;
            self.query_tasks.stop().await;
            self.client_tasks.stop().await;
            self.transport.close();
            self.raft_tasks.stop().await;
        };
        if tokio::time::timeout(ABANDON_TIMEOUT, ending).await.is_err() {
            tracing::warn!("timed out waiting for tasks to stop; exiting anyway");
        }
    }

    /// Stops in order: leases handed over, no more clients, everything durable. On return nothing of the node runs any more,
    /// and its data directory may be opened anew.
    ///
    /// # Errors
    /// When the store cannot be synced.
    pub async fn shutdown(self) -> Result<()> {
        // Leases first: clients that go elsewhere find them there. What their transactions hold can still be let go.
        self.kv.drain().await;
        let can_commit = self.kv.hlc().fault().is_none();
        self.clients.stop(if can_commit { self.drain_grace } else { Duration::ZERO }).await;
        self.connections.stop().await;
        self.http_tasks.stop().await;
        // Nobody waits for them any more, which has told them to end.
        self.query_tasks.stop().await;
        let stopped = self.kv.shutdown().await;
        self.client_tasks.stop().await;
        self.transport.close();
        self.raft_tasks.stop().await;
        Ok(stopped?)
    }
}

/// A node that listens for clients on all interfaces is listed under the host that it advertises to other nodes.
fn published_sql_address(listening: SocketAddr, rpc_address: &str) -> String {
    match rpc_address.rsplit_once(':') {
        Some((host, _)) if listening.ip().is_unspecified() => format!("{host}:{}", listening.port()),
        _ => listening.to_string(),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_wildcard_address_is_published_with_the_advertised_host() {
        let published = |listening: &str, rpc| super::published_sql_address(listening.parse().unwrap(), rpc);
        assert_eq!(published("0.0.0.0:7432", "node2:7433"), "node2:7432");
        assert_eq!(published("[::]:7432", "[fd00::2]:7433"), "[fd00::2]:7432");
        assert_eq!(published("10.0.0.2:7432", "node2:7433"), "10.0.0.2:7432");
    }
}
