//! What tests of nodes and sessions have in common: nodes on one unreplicated range in memory.
#![allow(dead_code, reason = "each file of tests uses a part of it")]

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use clock::{Hlc, Random, SimulatedTime, Tasks, VolatileCeiling};
use kv::api::{BatchRequest, BatchResponse, KvError, Sender};
use kv::zone::Zone;
use sql::{
    CancelToken, CheckView, ClusterView, ConformanceView, DecisionView, ExecuteOptions, NodeView, Outcome, Peer,
    PeerHandler, PeerNetwork, RangeView, Row, Session, SessionParams, SettingView, SqlError, SqlNode, SqlNodeConfig,
    SqlSettings,
};

/// The cluster as one node sees it. The first has the lease. A node that was dropped does not answer.
struct OneRange {
    node_id: u64,
    handlers: Arc<BTreeMap<u64, OnceLock<PeerHandler>>>,
}

#[async_methods]
impl PeerNetwork for OneRange {
    fn peers(&self) -> Vec<Peer> {
        self.handlers.keys().map(|node_id| Peer { node_id: *node_id, is_live: true }).collect()
    }
    async fn own_locks(&self) -> sql::catalog::locks::NodeLocks {
        Default::default()
    }
    fn believed_leaseholder(&self, _: &[u8]) -> Option<(u64, Bytes)> {
        Some((1, kv::keys::MAX.into()))
    }
    fn require(&self, feature: kv::version::Feature) -> Result<(), SqlError> {
        if CLOSED_GATE.get() == Some((self.node_id, feature.name)) {
            return Err(SqlError::unsupported(feature.name));
        }
        Ok(())
    }
    async fn range_sizes(&self, _: txn::Span) -> Result<Vec<(txn::Span, u64)>, SqlError> {
        Ok(Vec::new())
    }
    fn set_peer_handler(&self, handler: PeerHandler) {
        self.handlers[&self.node_id].get_or_init(|| handler);
    }
    async fn ask_peer(&self, node_id: u64, question: Bytes, _: Duration) -> Result<Bytes, String> {
        if ARE_PEERS_DISTANT.get() && node_id != self.node_id {
            tokio::time::sleep(ROUND_TRIP).await;
        }
        if UNREACHABLE_PEER.get() == Some(node_id) {
            return Err("it is unreachable".to_owned());
        }
        if LOST_AFTER_ANSWER.get() == Some(node_id) {
            UNREACHABLE_PEER.set(Some(node_id));
        }
        self.handlers[&node_id].get().ok_or("it has not started")?(question).await
    }
}

#[async_methods]
impl ClusterView for OneRange {
    async fn unavailable_ranges(&self) -> Result<Vec<sql::UnavailableView>, SqlError> {
        Ok(Vec::new())
    }

    async fn ranges(&self, _: Bytes, _: Bytes) -> Result<Vec<RangeView>, SqlError> {
        Ok(Vec::new())
    }
    async fn explain_range(&self, _: u64) -> Result<Vec<DecisionView>, SqlError> {
        Ok(Vec::new())
    }
    fn nodes(&self) -> Vec<NodeView> {
        Vec::new()
    }
    async fn clocks(&self) -> Vec<sql::ClockView> {
        Vec::new()
    }
    async fn split_at(&self, key: Bytes) -> Result<(), SqlError> {
        RANGE_REQUESTS.with_borrow_mut(|requests| requests.push(("split", key)));
        Ok(())
    }
    async fn unsplit(&self, start: Bytes, _: Bytes) -> Result<Vec<Bytes>, SqlError> {
        RANGE_REQUESTS.with_borrow_mut(|requests| requests.push(("unsplit", start)));
        Ok(Vec::new())
    }
    async fn scatter(&self, span: txn::Span) -> Result<(), SqlError> {
        RANGE_REQUESTS.with_borrow_mut(|requests| requests.push(("scatter", span.start)));
        Ok(())
    }
    async fn conformance(&self, _: Bytes, _: Bytes) -> Result<Vec<ConformanceView>, SqlError> {
        Ok(Vec::new())
    }
    fn protect(&self, from: txn::Timestamp) {
        PROTECTED.with_borrow_mut(|protected| protected.push(from));
    }
    async fn has_expired(&self, _: txn::Span, _: txn::Timestamp) -> Result<bool, SqlError> {
        Ok(true)
    }
    fn base_zone(&self) -> Result<Zone, SqlError> {
        let range_max_bytes = RANGE_MAX_BYTES.get().unwrap_or(Zone::default().range_max_bytes);
        Ok(Zone { num_replicas: Some(3), range_max_bytes, ..Zone::default() })
    }
    async fn check(&self, _: Bytes, _: Bytes) -> Result<Vec<CheckView>, SqlError> {
        Ok(Vec::new())
    }

    fn settings(&self) -> Vec<SettingView> {
        Vec::new()
    }
    async fn set_setting(&self, name: &str, _: Option<&str>) -> Result<(), SqlError> {
        Err(SqlError::no_cluster_setting(name))
    }
}

/// As many nodes as asked for, all on one range.
pub async fn nodes(count: u64, seed: u64, settings: SqlSettings) -> Vec<SqlNode> {
    let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
    nodes_on(count, seed, settings, tasks.clone(), tasks).await
}

/// A range on another node: it goes on with a request whose sender has given up.
struct Remote(Arc<dyn Sender>, Tasks);

#[async_methods]
impl Sender for Remote {
    fn supports(&self, feature: kv::version::Feature) -> bool {
        self.0.supports(feature)
    }

    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        let range = self.0.clone();
        self.1.spawn("remote request", async move { range.send(batch).await }).await.expect("it is answered")
    }
}

/// A node whose range is [`Remote`].
pub async fn remote_node(seed: u64) -> SqlNode {
    let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
    let remote = |_, range| Arc::new(Remote(range, tasks.clone())) as Arc<dyn Sender>;
    nodes_behind(1, seed, SqlSettings::default(), tasks.clone(), tasks.clone(), remote).await.remove(0)
}

/// The simulated time of a round trip between regions.
pub const ROUND_TRIP: Duration = Duration::from_millis(60);

/// A range in another region.
pub struct Distant(pub Arc<dyn Sender>);

#[async_methods]
impl Sender for Distant {
    fn supports(&self, feature: kv::version::Feature) -> bool {
        self.0.supports(feature)
    }

    async fn send(&self, batch: BatchRequest) -> Result<BatchResponse, KvError> {
        tokio::time::sleep(ROUND_TRIP / 2).await;
        let mut answer = self.0.send(batch).await;
        tokio::time::sleep(ROUND_TRIP / 2).await;

        answer.iter_mut().for_each(|response| response.cost.network_rounds += 1);
        answer
    }
}

/// A node beside the range and one in another region. Pauses the runtime's clock, so that only waiting takes time.
pub async fn near_and_far() -> [SqlNode; 2] {
    tokio::time::pause();
    ARE_PEERS_DISTANT.set(true);

    let tasks = Tasks::deterministic(tokio::runtime::Handle::current());
    let between = |node_id, range| if node_id == 1 { range } else { Arc::new(Distant(range)) as Arc<dyn Sender> };
    let mut nodes = nodes_behind(2, 5, SqlSettings::default(), tasks.clone(), tasks, between).await;
    [nodes.remove(0), nodes.remove(0)]
}

/// The result of some work on [`near_and_far`], and its sequential round trips. The range needs none for a quorum.
pub async fn counting_trips<T>(work: impl Future<Output = T>) -> (T, u128) {
    let begun = tokio::time::Instant::now();
    let result = work.await;
    (result, begun.elapsed().as_millis() / ROUND_TRIP.as_millis())
}

/// Two nodes that soon hear of each other's definitions.
pub async fn two_nodes() -> [SqlNode; 2] {
    let settings =
        SqlSettings { catalog_lease_ms: 400, catalog_poll_ms: 20, dropped_poll_ms: 20, ..SqlSettings::default() };
    let mut nodes = nodes(2, 11, settings).await;
    [nodes.remove(0), nodes.remove(0)]
}

/// As many nodes as asked for, with their tasks and queries there.
pub async fn nodes_on(count: u64, seed: u64, settings: SqlSettings, tasks: Tasks, query_tasks: Tasks) -> Vec<SqlNode> {
    nodes_behind(count, seed, settings, tasks, query_tasks, |_, range| range).await
}

/// Likewise, with something between each, by its ID, and the range.
pub async fn nodes_behind(
    count: u64,
    seed: u64,
    settings: SqlSettings,
    tasks: Tasks,
    query_tasks: Tasks,
    between: impl FnMut(u64, Arc<dyn Sender>) -> Arc<dyn Sender>,
) -> Vec<SqlNode> {
    let mut nodes = Vec::new();
    for config in node_configs(count, seed, settings, tasks, query_tasks, between) {
        nodes.push(SqlNode::start(config).await.expect("the node starts"));
    }
    nodes
}

/// The same nodes, not started yet.
pub fn node_configs(
    count: u64,
    seed: u64,
    settings: SqlSettings,
    tasks: Tasks,
    query_tasks: Tasks,
    mut between: impl FnMut(u64, Arc<dyn Sender>) -> Arc<dyn Sender>,
) -> Vec<SqlNodeConfig> {
    let time = SimulatedTime::starting_at(1_790_000_000_000_000_000, Duration::ZERO);
    let hlc = Arc::new(Hlc::new(Arc::new(time), Duration::ZERO, Arc::new(VolatileCeiling), clock::Timestamp::MIN));
    let random = Random::from_seed(seed);
    let sender = kv::local_range(hlc.clone(), tasks.clone(), random.fork("kv"), kv::Settings::default());
    let handlers: Arc<BTreeMap<_, _>> = Arc::new((1..=count).map(|node_id| (node_id, OnceLock::new())).collect());
    let mut nodes = Vec::new();
    for node_id in 1..=count {
        let random = random.fork(&format!("node {node_id}"));
        let (sender, hlc, tasks) = (between(node_id, sender.clone()), hlc.clone(), tasks.clone());
        let txn = txn::Settings::default();
        let database = txn::Database::new(sender, hlc, tasks.clone(), random.fork("txn"), node_id, txn);
        let (cluster, settings) = (Arc::new(OneRange { node_id, handlers: handlers.clone() }), settings.clone());
        let config = SqlNodeConfig {
            database,
            cluster,
            node_id,
            tasks,
            query_tasks: query_tasks.clone(),
            random: random.fork("sql"),
            settings,
        };
        nodes.push(config);
    }
    nodes
}

thread_local! {
    /// A node, and the name of a feature that it may not use yet.
    pub static CLOSED_GATE: std::cell::Cell<Option<(u64, &'static str)>> = const { std::cell::Cell::new(None) };
    /// Replaces the size of ranges in the default zone.
    pub static RANGE_MAX_BYTES: std::cell::Cell<Option<u64>> = const { std::cell::Cell::new(None) };
    /// The splits, unsplits and scatters that were asked for, each with its first key.
    pub static RANGE_REQUESTS: std::cell::RefCell<Vec<(&'static str, Bytes)>> = const { std::cell::RefCell::new(Vec::new()) };
    /// The timestamps that the nodes have protected in all tables, twice a second each.
    pub static PROTECTED: std::cell::RefCell<Vec<txn::Timestamp>> = const { std::cell::RefCell::new(Vec::new()) };
    static ARE_PEERS_DISTANT: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
    /// The node that does not answer the other SQL nodes in this thread's test.
    pub static UNREACHABLE_PEER: std::cell::Cell<Option<u64>> = const { std::cell::Cell::new(None) };
    /// The node that becomes unreachable after its next answer.
    pub static LOST_AFTER_ANSWER: std::cell::Cell<Option<u64>> = const { std::cell::Cell::new(None) };
}

/// A session of the superuser.
pub async fn session(node: &SqlNode) -> Session {
    let params = SessionParams { user: "postgres".into(), database: "postgres".into(), ..SessionParams::default() };
    node.open_session(params).await.expect("the session opens")
}

/// Runs statements as one batch, until cancelled; the rows of the last one.
pub async fn run_until(session: &mut Session, text: &str, cancel: &CancelToken) -> Result<Vec<Row>, SqlError> {
    let result = async {
        let mut rows = Vec::new();
        let parsing = ExecuteOptions { cancel: cancel.clone(), ..ExecuteOptions::default() };
        let statements = session.parse_in_time(text.to_owned(), &parsing).await?;
        let last = statements.len() - 1;
        for (at, statement) in statements.iter().enumerate() {
            let options = ExecuteOptions {
                end_of_implicit: at == last,
                is_in_implicit_block: last > 0,
                cancel: cancel.clone(),
                ..ExecuteOptions::default()
            };
            let prepared = session.prepare(statement, &[], &options).await?;
            let tag = match session.execute(&prepared, Vec::new(), options).await? {
                Outcome::Rows { rows: stream, tag, .. } => {
                    rows = stream.collect().await?;
                    tag.render(rows.len() as u64)
                }
                Outcome::Command { tag } => tag,
                _ => String::new(),
            };
            session.complete_statement(&tag, tokio::time::Instant::now());
        }
        session.sync().await?;
        Ok(rows)
    };
    let result = result.await;
    if result.is_err() {
        session.fail().await;
    }
    result
}

/// Runs statements as one batch; the rows of the last one.
pub async fn run(session: &mut Session, text: &str) -> Result<Vec<Row>, SqlError> {
    run_until(session, text, &CancelToken::new()).await
}

/// A test in a runtime of its own.
pub fn in_runtime(test: impl Future<Output = ()>) {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime can be built").block_on(test);
}

/// Begins a COPY.
pub async fn copy(session: &mut Session, sql: &str) -> Outcome {
    let statement = session.parse_in_time(sql.to_owned(), &ExecuteOptions::default()).await.expect("parsed").remove(0);
    let prepared = session.prepare(&statement, &[], &ExecuteOptions::default()).await.expect("prepared");
    session.execute(&prepared, Vec::new(), ExecuteOptions::default()).await.expect("executed")
}

/// Begins a COPY FROM STDIN.
pub async fn copy_in(session: &mut Session, sql: &str) -> sql::CopyIn {
    match copy(session, sql).await {
        Outcome::CopyIn(copy) => *copy,
        other => panic!("{sql} came to {other:?}"),
    }
}

/// Settings under which no background ANALYZE changes a test's plans.
pub fn without_sweeps() -> SqlSettings {
    SqlSettings { dropped_poll_ms: 3_600_000, ..SqlSettings::default() }
}
