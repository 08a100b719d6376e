//! One process of the cluster: a store, a router, and what keeps them healthy.
//!
//! ```text
//!   Node::start ─▶ identity: former life, bootstrap, or join ─▶ store ─▶ router ─▶ heartbeat, zones, maintenance, checker, disk
//!   Node::sender ─▶ the router
//!   Node::admin  ─▶ ranges, nodes, splits, lease transfers, status
//!
//!   join:  new node ── Join(address, locality) ─▶ any node ── Increment(node counter) ─▶ its range
//!                   ◀─ cluster, node ID, who is there ──┘
//!          new node ── Announce(descriptor) ─▶ every node, which looks at once for ranges to copy to it
//! ```
//!
//! Nothing here waits for a tick to make progress: ticks only catch what an event missed.

mod admin;
mod checker;
mod clocks;
mod closed_deltas;
mod conformance;
mod departure;
mod drain;
mod explain;
mod fence;
mod founding;
mod gc_queue;
mod global_ranges;
mod handler;
mod heartbeat;
mod hibernation;
mod identity;
mod idle_closing;
mod init;
mod learners;
mod lease_shedding;
mod liveness_summaries;
mod maintenance;
mod merge;
mod outage;
mod peers;
mod protection;
mod range_info;
mod range_view;
mod region_probe;
mod replicate_queue;
mod scatter;
mod shared_clock;
mod side_transport;
mod stalls;
mod store_check;
mod system_ranges;
pub mod upgrade;
mod warm_leases;
mod zones;

#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clock::{ClockFault, Hlc, Random, Tasks, Timestamp};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use raft_groups::disk::Dir;
use raft_groups::network::RelayTransport;
use raft_groups::wal::{Wal, WalError, WalOptions};
use raft_groups::{Class, GroupConfig, GroupError, MultiRaft, NodeId, Transport};
use tokio::sync::{oneshot, watch};

pub use admin::{Admin, NodeInfo, SettingError, StatusInfo};
pub use checker::{CheckCounts, CheckInfo};
pub use clocks::{ClockInfo, Solitude, error_bound};
pub use conformance::Conformance;
pub use explain::DecisionInfo;
pub use init::has_cluster;
pub use outage::UnavailableRange;
pub use peers::{LISTED_LOCKS_MAX, PeerHandler};
pub use range_info::RangeInfo;

use crate::Settings;
use crate::api::Sender;
use crate::engine::{Engine, EngineError};
use crate::lineage::{GuardedTransport, LineageError};
use crate::live_index::Tuning;
use crate::liveness::{NodeDescriptor, NodeStatus, Registry};
use crate::locality::Locality;
use crate::mvcc::CachedEngine;
use crate::router::{LocalRanges, Router};
use crate::stall::{Gated, StallMonitor};
use crate::store::{DiskGuard, Hints, Store, StoreError, StoreIdentity, StoreParts};
use crate::version::ClusterVersion;

/// Creates the files of a new store, in a form that every binary of this cluster version can open.
pub type CreateStore = Box<dyn Fn(ClusterVersion) -> Result<(), EngineError> + Send + Sync>;

/// What a node is made of, and how it begins.
pub struct NodeConfig {
    /// Where the shared log is kept; nothing else may be in it.
    pub log_dir: Arc<dyn Dir>,
    /// A directory on the disk that data is kept on: its free room is watched, and the ballast put there.
    pub data_dir: Arc<dyn Dir>,
    /// Where data is kept.
    pub engine: Arc<dyn Engine>,
    /// Called before the first write to a store that belongs to no cluster yet.
    pub create_store: Option<CreateStore>,
    /// Watches the directories and the engine for calls that hang.
    pub stalls: Arc<StallMonitor>,
    /// The way to the other nodes.
    pub transport: Arc<dyn Transport>,
    /// The node's clock.
    pub hlc: Arc<Hlc>,
    /// Where requests are evaluated.
    pub tasks: Tasks,
    /// Where Raft and its log run.
    pub raft_tasks: Tasks,
    /// The node's stream of random numbers.
    pub random: Random,
    /// The numbers.
    pub settings: Settings,
    /// How the Raft groups behave.
    pub groups: GroupConfig,
    /// How the log is laid out.
    pub wal: WalOptions,
    /// Where the node stands.
    pub locality: Locality,
    /// Where its peers reach it.
    pub address: String,
    /// Where clients reach it.
    pub sql_address: String,
    /// The version of the program.
    pub version: String,
    /// What to do when the store is new. A store that belongs to a cluster goes on as what it was.
    pub begin: Begin,
    /// Told what the node waits for while it starts.
    pub waiting: Waiting,
}

/// What a node waits for before it serves, for those who ask meanwhile. Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct Waiting(Arc<Mutex<Option<String>>>);

impl Waiting {
    /// What it is; `None` while it waits for nothing in particular.
    pub fn told(&self) -> Option<String> {
        self.0.lock().clone()
    }

    fn tell(&self, words: impl FnOnce() -> String) {
        *self.0.lock() = Some(words());
    }

    fn end(&self) {
        *self.0.lock() = None;
    }
}

/// How a node with a new store becomes part of a cluster.
pub enum Begin {
    /// It founds a new cluster.
    Bootstrap,
    /// It joins the cluster that one of these addresses belongs to, as soon as one answers.
    Join(Vec<String>),
    /// It joins like that, unless it is told first to found a new cluster.
    JoinOrBootstrap {
        /// Addresses of other nodes.
        join: Vec<String>,
        /// Fires when this node shall found the cluster, with its [`Settings::cluster_defaults`](crate::Settings::cluster_defaults).
        bootstrap: oneshot::Receiver<String>,
    },
}

impl Begin {
    fn addresses(&self) -> Vec<String> {
        match self {
            Begin::Bootstrap => Vec::new(),
            Begin::Join(join) | Begin::JoinOrBootstrap { join, .. } => join.clone(),
        }
    }
}

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The engine failed, or its store is of another format.
    #[error("the storage engine failed")]
    Engine(#[from] EngineError),
    /// The log failed, or is damaged.
    #[error("the write-ahead log failed")]
    Wal(#[from] WalError),
    /// The store has lost writes, or is a copy.
    #[error(transparent)]
    Lineage(#[from] LineageError),
    /// A Raft group did not start.
    #[error("a raft group did not start")]
    Group(#[from] GroupError),
    /// The store did not start.
    #[error("the store did not start")]
    Store(#[from] StoreError),
    /// The node's clock error bound is not the cluster's.
    #[error(
        "--clock-error is {own:?} on this node but {cluster:?} in the cluster: start it with the same --clock-error as the others"
    )]
    ClockError {
        /// The cluster's bound.
        cluster: Duration,
        /// This node's.
        own: Duration,
    },
    /// The clock refuses to go on.
    #[error("the clock failed")]
    Clock(#[from] clock::HlcError),
    /// The clock must not be relied on.
    #[error("the clock must not be relied on")]
    ClockFault(#[source] ClockFault),
}

/// A running node. Dropping it does not stop it: [`Node::shutdown`] does.
pub struct Node {
    shared: Arc<Shared>,
}

/// What the node's parts share.
pub(crate) struct Shared {
    /// As it was at the start. The registry's gates have the current versions.
    identity: StoreIdentity,
    /// Held while the identity is rewritten with newer versions.
    identity_write: tokio::sync::Mutex<()>,
    descriptor: NodeDescriptor,
    store: Arc<Store>,
    router: Arc<Router>,
    registry: Arc<Registry>,
    transport: Arc<dyn Transport>,
    lineage: Arc<GuardedTransport>,
    /// The innermost layer of the transport, for the state of its links.
    relay: Arc<RelayTransport>,
    wal: Wal,
    stalls: Arc<StallMonitor>,
    hlc: Arc<Hlc>,
    /// Everything the node runs, so that it can end all of it.
    tasks: Tasks,
    raft_tasks: Tasks,
    settings: Settings,
    zones: zones::KnownZones,
    maintenance: maintenance::Maintenance,
    checker: checker::Checker,
    closed_streams: closed_deltas::ClosedStreams,
    summary_source: liveness_summaries::SummarySource,
    /// The status with which this node's figures last changed, if it is known to be written.
    published: Mutex<Option<NodeStatus>>,
    /// Set once the node serves SQL.
    peer_handler: OnceLock<PeerHandler>,
    /// From when on this node's readers read, once it has any.
    protected: Mutex<Option<Timestamp>>,
    /// Addresses that other nodes may be found at.
    join: Vec<String>,
    /// What is kept for the next life, as it is kept. Locked last.
    /// Held over the engine's write, so that none is overwritten by an older one.
    hints: tokio::sync::Mutex<Hints>,
    draining: AtomicBool,
    solitude: Solitude,
    /// Whether it was asked to drain, and go on without clients. It has receivers until the clients have left.
    drain_asked: watch::Sender<bool>,
    /// Why the node's clock is fenced, once it is.
    fenced: watch::Sender<Option<ClockFault>>,
}

impl Node {
    /// Starts a node. Returns once it answers requests; whether a range does is for its quorum to say.
    ///
    /// # Errors
    /// [`NodeError`].
    pub fn start(config: NodeConfig) -> BoxFuture<'static, Result<Node, NodeError>> {
        // Boxed, so that the store is compiled here, and not in each crate that starts a node.
        Box::pin(Node::open(config))
    }

    async fn open(mut config: NodeConfig) -> Result<Node, NodeError> {
        config.tasks = config.tasks.scope();
        config.raft_tasks = config.raft_tasks.scope();
        let relay = RelayTransport::new(config.transport, config.raft_tasks.clone());
        config.transport = relay.clone();
        stalls::install(&mut config);
        let (bytes, seed) = (config.settings.row_cache_bytes, config.random.fork("row cache").next_u64());
        config.engine = Arc::new(match config.tasks.is_deterministic() {
            true => CachedEngine::tuned(config.engine, bytes, seed, Tuning::simulated(seed)),
            false => CachedEngine::new(config.engine, bytes, seed),
        });
        // Every frame bears a timestamp, Raft's too: before true time has reached the former life's ceiling, peers would refuse
        // them all (`timestamp_bound`).
        until_clock_serves(&config.hlc).await?;
        let (wal, lineage) = store_check::open(&mut config).await?;
        let registry = Arc::new(Registry::new(config.hlc.clone(), config.settings.clone()));
        let router = Arc::new(Router::new(
            config.transport.clone(),
            registry.clone(),
            config.hlc.clone(),
            config.settings.clone(),
        ));
        let join = config.begin.addresses();
        let identity = identity::establish(&mut config, &registry, &router).await?;
        let node_id = identity.node_id;
        config.transport.set_identity(identity.cluster_id(), NodeId(node_id));
        registry.set_own(node_id);
        fence::until_clocks_agree(&config, &registry).await?;
        store_check::begin_run(&config, &lineage, &identity, &registry, &join).await?;
        let store = open_store(&config, &wal, node_id, &registry, &router).await?;
        let as_local: Arc<dyn LocalRanges> = store.clone();
        router.set_local(Arc::downgrade(&as_local));
        config.hlc.keep_ceiling(&config.tasks);
        let descriptor = own_descriptor(&config, &identity)?;
        registry.learn(&descriptor);
        let shared = Arc::new(Shared {
            identity,
            identity_write: tokio::sync::Mutex::default(),
            descriptor,
            store,
            router,
            registry,
            transport: config.transport,
            lineage,
            relay,
            wal,
            stalls: config.stalls,
            hlc: config.hlc,
            tasks: config.tasks,
            raft_tasks: config.raft_tasks,
            maintenance: maintenance::Maintenance::new(config.settings.lease_transfers_max),
            settings: config.settings,
            zones: zones::KnownZones::default(),
            checker: checker::Checker::new(config.random.fork(&format!("checker {node_id}"))),
            join,
            closed_streams: closed_deltas::ClosedStreams::default(),
            summary_source: liveness_summaries::SummarySource::default(),
            published: Mutex::default(),
            peer_handler: OnceLock::new(),
            protected: Mutex::default(),
            hints: tokio::sync::Mutex::default(),
            draining: AtomicBool::new(false),
            solitude: Solitude::default(),
            drain_asked: watch::Sender::new(false),
            fenced: watch::Sender::new(None),
        });
        let node = Node { shared };
        node.shared.transport.register(Class::Kv, Arc::new(handler::KvHandler::new(&node.shared)));
        node.shared.announce().await;
        node.start_loops();
        Ok(node)
    }

    fn start_loops(&self) {
        let (shared, tasks) = (&self.shared, &self.shared.tasks);
        drop(tasks.spawn("heartbeat", heartbeat::run(shared.clone())));
        drop(tasks.spawn("store check", store_check::run(shared.clone())));
        drop(tasks.spawn("zones", zones::run(shared.clone())));
        drop(tasks.spawn("maintenance", maintenance::run(shared.clone())));
        drop(tasks.spawn("hibernation", hibernation::run(shared.clone())));
        drop(tasks.spawn("newborn", hibernation::confirm_newborn(shared.clone())));
        drop(tasks.spawn("global ranges", global_ranges::run(shared.clone())));
        drop(tasks.spawn("side transport", side_transport::run(shared.clone())));
        drop(tasks.spawn("checker", checker::run(shared.clone())));
        drop(tasks.spawn("stalls", stalls::run(shared.clone())));
        drop(tasks.spawn("disk", heartbeat::watch_disk(shared.clone())));
        drop(tasks.spawn("fence", fence::run(shared.clone())));
        drop(tasks.spawn("region probe", region_probe::run(shared.clone())));
        drop(tasks.spawn("idle closing", idle_closing::run(shared.clone())));
        drop(tasks.spawn("warm leases", warm_leases::run(shared.clone())));
        if shared.registry.gates().active() < shared.settings.newest_version {
            drop(tasks.spawn("upgrade", upgrade::run(shared.clone())));
        }
    }

    /// This node's ID.
    pub fn node_id(&self) -> u64 {
        self.shared.identity.node_id
    }

    /// The cluster's ID.
    pub fn cluster_id(&self) -> u128 {
        self.shared.identity.cluster_id()
    }

    /// The measured round-trip time to a node; `None` until it has answered.
    pub fn round_trip(&self, node_id: u64) -> Option<Duration> {
        self.shared.registry.round_trip(node_id)
    }

    /// The way to all ranges.
    pub fn sender(&self) -> Arc<dyn Sender> {
        Gated::new(self.shared.router.clone(), &self.shared.stalls)
    }

    /// What is asked beside data.
    pub fn admin(&self) -> Arc<dyn Admin> {
        self.shared.clone()
    }

    /// The log, for its figures; and for [`Wal::halted`], after which the node must stop.
    pub fn wal(&self) -> &Wal {
        &self.shared.wal
    }

    /// Returns once the node has stopped serving because its clock must not be relied on, with the reason: its process must
    /// end.
    pub async fn fenced(&self) -> ClockFault {
        let mut fenced = self.shared.fenced.subscribe();
        loop {
            if let Some(fault) = fenced.borrow_and_update().clone() {
                return fault;
            }
            if fenced.changed().await.is_err() {
                // Its sender is gone, and so is the node: there is nothing left to fence.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Runs `dismiss_clients` once the node is asked to drain. The drain is not complete before that has returned.
    pub async fn on_drain(&self, dismiss_clients: impl Future<Output = ()>) {
        let mut asked = self.shared.drain_asked.subscribe();
        if asked.wait_for(|asked| *asked).await.is_ok() {
            dismiss_clients.await;
        }
    }

    /// Returns once the node cannot go on, with the reason: its engine failed, or a replica's group ended. Its process must end, at
    /// once: whatever it still says may be wrong.
    pub async fn failed(&self) -> String {
        self.shared.store.failed().await
    }

    /// Knows whether the disk is stalled.
    pub fn stalls(&self) -> &Arc<StallMonitor> {
        &self.shared.stalls
    }

    /// The clock.
    pub fn hlc(&self) -> &Arc<Hlc> {
        &self.shared.hlc
    }

    /// The replicas.
    pub fn store(&self) -> &Arc<Store> {
        &self.shared.store
    }

    /// Announces that the node is about to stop, and transfers its leases for as long as that makes progress.
    pub async fn drain(&self) {
        drain::before_stop(&self.shared).await;
    }

    /// Stops in order: [drains](Node::drain), and makes everything durable. On return nothing of the node
    /// runs any more; once those who hold it, its sender or its admin let go of them, engine and log can be opened anew.
    ///
    /// # Errors
    /// When the engine cannot be synced; the log has everything all the same.
    pub async fn shutdown(&self) -> Result<(), NodeError> {
        let shared = &self.shared;
        self.drain().await;
        for (_, held) in shared.store.all() {
            held.replica.return_reserves().await;
        }
        shared.store.shutdown().await;
        let marked = store_check::finish(shared).await;
        let synced = marked.and(shared.store.sync_engine().await);
        shared.wal.close().await;
        self.end_tasks().await;
        Ok(synced?)
    }

    /// Stops at once, as if the process ended: no goodbye, and nothing made durable.
    pub async fn halt(&self) {
        self.shared.draining.store(true, Ordering::SeqCst);
        self.shared.store.shutdown().await;
        self.end_tasks().await;
    }

    async fn end_tasks(&self) {
        self.shared.tasks.stop().await;
        self.shared.raft_tasks.stop().await;
    }
}

/// Opens the store, and starts the replicas.
async fn open_store(
    config: &NodeConfig,
    wal: &Wal,
    node_id: u64,
    registry: &Registry,
    router: &Arc<Router>,
) -> Result<Arc<Store>, NodeError> {
    let multi_raft = MultiRaft::new(
        NodeId(node_id),
        wal.clone(),
        config.transport.clone(),
        config.hlc.clone(),
        config.raft_tasks.clone(),
        config.random.fork(&format!("raft {node_id}")),
        config.groups.clone(),
    )?;
    let disk = Arc::new(DiskGuard::new(config.data_dir.clone(), &config.settings));
    let store = Store::start(StoreParts {
        node_id,
        engine: config.engine.clone(),
        multi_raft,
        router: router.clone(),
        hlc: config.hlc.clone(),
        tasks: config.tasks.clone(),
        raft_tasks: config.raft_tasks.clone(),
        random: config.random.fork(&format!("store {node_id}")),
        settings: config.settings.clone(),
        disk,
        cluster: registry.cluster().clone(),
        gates: registry.gates().clone(),
    })
    .await?;
    Ok(store)
}

/// The descriptor of a node that starts now.
fn own_descriptor(config: &NodeConfig, identity: &StoreIdentity) -> Result<NodeDescriptor, NodeError> {
    Ok(NodeDescriptor {
        node_id: identity.node_id,
        address: config.address.clone(),
        sql_address: config.sql_address.clone(),
        locality: config.locality.clone(),
        started: config.hlc.now()?,
        version: config.version.clone(),
        clock_identity: config.hlc.identity().to_owned(),
        newest_version: config.settings.newest_version.0,
        store_version: identity.format_version,
    })
}

/// Waits until the timestamps of the node's former life lie in the past.
async fn until_clock_serves(hlc: &Hlc) -> Result<(), NodeError> {
    while !hlc.may_serve() {
        if let Some(fault) = hlc.fault() {
            return Err(NodeError::ClockFault(fault));
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node").field("node_id", &self.node_id()).finish_non_exhaustive()
    }
}
