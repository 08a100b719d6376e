//! A cluster of real `meridian` processes on this machine.
//!
//! Every node is a process with a data directory, three ports, a locality and a log file of its own; where that is asked for, in
//! a network namespace or a container, and with a disk of limited size. A process is ended with the value that holds it, so that nothing
//! outlives a test, a panic or a Ctrl-C.
//!
//! Knows nothing of what runs on the cluster.

mod child_process;
mod commands;
mod container;
mod containers;
mod deployment;
mod launch;
mod links;
mod namespaces;
mod node;
mod ports;
mod process;
pub mod usage;
mod volume;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use meridian_client::ConnectionFlags;
use tokio_postgres::{Client, NoTls};
use topology::{Latency, Topology};

pub use child_process::child_command;
pub use deployment::Confinement;
pub use launch::Signal;
pub use namespaces::Namespaces;
pub use node::Node;
pub use ports::{Ports, free_port_run, free_ports};
pub use volume::Volume;

use deployment::Deployment;
use links::Links;
use node::NodeSpec;

/// What kind of cluster to start.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// How many nodes.
    pub nodes: usize,
    /// How many of them, the last ones, wait for [`Cluster::add_node`].
    pub later: usize,
    /// Over how many regions they are spread.
    pub regions: usize,
    /// How many zones each region has, or 0 for localities without a zone.
    pub zones: u8,
    /// Round trips between regions. A matrix also names the regions.
    pub latency: Latency,
    /// The nodes' `--clock-error`, unless `arguments` has one.
    pub clock_error: Duration,
    /// Where data and logs go.
    pub directory: PathBuf,
    /// The `meridian` binary.
    pub binary: PathBuf,
    /// SQL port of the first node, if it matters; free ports are found otherwise.
    pub first_sql_port: Option<u16>,
    /// Let links be slowed down and cut. Latency needs it.
    pub fault_hooks: bool,
    /// Nodes and clients use TLS with certificates, and the stores are encrypted. It needs RocksDB, and excludes containers.
    pub is_secure: bool,
    /// More arguments for every node.
    pub arguments: Vec<String>,
    /// More environment variables for single nodes, by index.
    pub environment: Vec<(usize, String, String)>,
    /// What each node is confined to.
    pub confinement: Confinement,
    /// Each node has a disk of so many mebibytes.
    pub volume_mib: Option<u64>,
}

impl ClusterConfig {
    /// Three nodes in three regions without latency, in the given directory, running the binary beside this one.
    ///
    /// # Errors
    /// When no `meridian` binary lies beside the running program.
    pub fn in_directory(directory: impl Into<PathBuf>) -> Result<Self> {
        Ok(ClusterConfig {
            nodes: 3,
            later: 0,
            regions: 3,
            zones: 0,
            latency: Latency::NONE,
            clock_error: Duration::ZERO,
            directory: directory.into(),
            binary: find_binary()?,
            first_sql_port: None,
            fault_hooks: true,
            is_secure: false,
            arguments: Vec::new(),
            environment: Vec::new(),
            confinement: Confinement::None,
            volume_mib: None,
        })
    }

    /// The same configuration with another layout.
    #[must_use]
    pub fn with_topology(self, topology: Topology) -> Self {
        let Topology { nodes, regions, zones, latency, clock_error } = topology;
        ClusterConfig { nodes, regions, zones, latency, clock_error, ..self }
    }

    /// The number of a node's region. Both are counted from 0.
    pub fn region_of(&self, node: usize) -> usize {
        node % self.regions.max(1)
    }
}

/// The `meridian` binary that was built with the running program.
///
/// # Errors
/// When there is none: `cargo build --bin meridian` makes one.
pub fn find_binary() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("MERIDIAN_BINARY") {
        return Ok(path.into());
    }
    let program = std::env::current_exe().context("this program has a path")?;
    for folder in program.ancestors().skip(1).take(2) {
        let candidate = folder.join("meridian");
        if candidate.is_file() {
            return Ok(candidate);
        }
    }
    bail!("no meridian binary lies beside {}: run `cargo build --bin meridian` first", program.display())
}

/// A running cluster.
#[derive(Debug)]
pub struct Cluster {
    config: ClusterConfig,
    // Nodes go before the network they are in.
    nodes: Vec<Node>,
    /// Those that have not joined yet.
    later: Vec<Node>,
    /// The IDs the nodes were given when they joined.
    node_ids: Vec<u64>,
    links: Links,
}

/// How long a cluster may take until every node answers.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

impl Cluster {
    /// Starts all nodes, makes them a cluster, and waits until each answers a query and each range has its copies.
    ///
    /// # Errors
    /// When a process does not start, or a node does not answer in time; its log's end is in the message.
    pub async fn start(config: ClusterConfig) -> Result<Self> {
        let cluster = Cluster::found(config).await?;
        cluster.wait_until_replicated(READY_TIMEOUT).await?;
        Ok(cluster)
    }

    /// Starts all nodes, makes them a cluster, and waits until each answers a query: by then most ranges have one copy.
    ///
    /// # Errors
    /// As [`Cluster::start`].
    pub async fn found(config: ClusterConfig) -> Result<Self> {
        let deployment = Deployment::prepare(&config).await?;
        let sites: Vec<_> = (0..config.nodes).map(|index| deployment.site(index)).collect();
        let join: Vec<String> = sites.iter().map(|site| format!("{}:{}", site.address.0, site.address.1)).collect();
        let directory = std::path::absolute(&config.directory)?;
        let hosts = Vec::from_iter(sites.iter().map(|site| site.ports.host));
        let mut arguments = [config.create_secrets(&hosts).await?, config.arguments.clone()].concat();
        if config.fault_hooks {
            arguments.push("--fault-hooks".to_owned());
        }
        if !arguments.iter().any(|argument| argument.starts_with("--clock-error")) {
            arguments.push(format!("--clock-error={}us", config.clock_error.as_micros()));
        }
        let hooks_token = format!("{:032x}", clock::Random::from_entropy().next_u128());
        let mut nodes = Vec::new();
        for (index, site) in sites.into_iter().enumerate() {
            let environment = config.environment.iter().filter(|(node, ..)| *node == index);
            let number = config.region_of(index);
            let region = config.latency.regions().get(number).cloned().unwrap_or_else(|| format!("r{}", number + 1));
            nodes.push(Node::new(NodeSpec {
                binary: config.binary.clone(),
                directory: directory.join(format!("n{}", index + 1)),
                site,
                locality: topology::locality(&region, index / config.regions.max(1), config.zones),
                region,
                join: join.clone(),
                more: arguments.clone(),
                environment: environment.map(|(_, name, value)| (name.clone(), value.clone())).collect(),
                volume_mib: config.volume_mib,
                hooks_token: hooks_token.clone(),
            })?);
        }
        let links = Links::new(deployment, config.nodes);
        let later = nodes.split_off(config.nodes - config.later);
        let mut cluster = Cluster { config, nodes, later, node_ids: Vec::new(), links };
        for node in &mut cluster.nodes {
            node.start().await?;
        }
        cluster.init().await?;
        cluster.wait_until_ready().await?;
        cluster.learn_node_ids().await?;
        Ok(cluster)
    }

    /// Asks all nodes who they are, and tells them what is wrong with their links.
    ///
    /// # Errors
    /// When one does not answer.
    pub async fn learn_node_ids(&mut self) -> Result<()> {
        self.node_ids.clear();
        for node in &self.nodes {
            self.node_ids.push(node.node_id().await?);
        }
        for index in 0..self.len() {
            self.set_hooks(index).await?;
        }
        Ok(())
    }

    async fn init(&self) -> Result<()> {
        let mut last = String::new();
        for _ in 0..100 {
            match self.administer(0, &["init", "--log", "warn"]).await {
                Ok(_) => return Ok(()),
                Err(error) => last = format!("{error:#}"),
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        bail!("meridian init failed: {last}\n{}", self.nodes[0].log_tail())
    }

    /// Waits until every node answers a query.
    ///
    /// # Errors
    /// When one does not in time.
    pub async fn wait_until_ready(&self) -> Result<()> {
        for index in 0..self.nodes.len() {
            self.wait_until_node_ready(index).await?;
        }
        Ok(())
    }

    /// Waits until a node answers a query.
    ///
    /// # Errors
    /// When it does not in time.
    pub async fn wait_until_node_ready(&self, index: usize) -> Result<()> {
        let probe = async {
            loop {
                if let Ok(client) = self.connect(index).await
                    && client.simple_query("SELECT 1").await.is_ok()
                {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        match tokio::time::timeout(READY_TIMEOUT, probe).await {
            Ok(()) => Ok(()),
            Err(_) => bail!("node {} does not answer:\n{}", index + 1, self.nodes[index].log_tail()),
        }
    }

    /// Starts a node again, and tells it what is wrong with its links once it answers. Does nothing when it runs.
    ///
    /// # Errors
    /// When it does not start, or does not answer in time.
    pub async fn restart(&mut self, index: usize) -> Result<()> {
        self.nodes[index].start().await?;
        self.wait_until_node_ready(index).await?;
        self.set_hooks(index).await
    }

    /// Starts the next of the nodes that are to join later, and waits until it answers.
    ///
    /// # Errors
    /// When there is none, or it does not answer in time.
    pub async fn add_node(&mut self) -> Result<()> {
        ensure!(!self.later.is_empty(), "all nodes have joined");
        let mut node = self.later.remove(0);
        node.start().await?;
        self.nodes.push(node);
        self.wait_until_node_ready(self.len() - 1).await?;
        self.learn_node_ids().await
    }

    /// Starts a node anew, without its data: the cluster takes it for another one, on the same addresses.
    ///
    /// # Errors
    /// When it does not start, or does not answer in time.
    pub async fn replace(&mut self, index: usize) -> Result<()> {
        if self.nodes[index].is_running().await {
            self.nodes[index].signal(Signal::Kill).await?;
        }
        self.nodes[index].wipe()?;
        self.nodes[index].start().await?;
        self.wait_until_node_ready(index).await?;
        self.node_ids[index] = self.nodes[index].node_id().await?;
        for other in 0..self.len() {
            self.set_hooks(other).await?;
        }
        Ok(())
    }

    /// The index of the node that holds the lease of a table's first range.
    ///
    /// # Errors
    /// When nobody knows it, or another node than these holds it.
    pub async fn leaseholder(&self, table: &str) -> Result<usize> {
        let client = self.connect(0).await?;
        // A first access brings an idle range its lease.
        client.query(&format!("SELECT * FROM {table} LIMIT 1"), &[]).await?;
        let ranges = client.query(&format!("SHOW RANGES FROM TABLE {table}"), &[]).await?;
        let range = ranges.first().with_context(|| format!("{table} is in no range"))?;
        let holder: Option<i64> = range.get("leaseholder");
        let holder = holder.with_context(|| format!("nobody holds the lease of {table}"))?;
        let index = self.node_ids.iter().position(|id| i64::try_from(*id) == Ok(holder));
        index.with_context(|| format!("the lease of {table} is on node {holder}, which is none of ours"))
    }

    /// Whether every range has as many copies as it should, all of them on nodes of this cluster as it is now.
    ///
    /// # Errors
    /// When the cluster does not say.
    pub async fn is_fully_replicated(&self) -> Result<bool> {
        let factor = self.config.arguments.iter().skip_while(|argument| *argument != "--replication-factor").nth(1);
        let copies: usize = factor.and_then(|copies| copies.parse().ok()).unwrap_or(3);
        let ranges = self.connect(0).await?.query("SHOW RANGES", &[]).await?;
        let is_whole = |range: &tokio_postgres::Row| {
            // Those by which all others are found have more.
            let most = if range.get::<_, &str>("start_key").starts_with("/Table") { copies } else { copies.max(5) };
            // An even number of voters is never aimed at.
            let wanted = [9, 7, 5, 3, 1].into_iter().find(|odd| *odd <= most.min(self.len())).unwrap_or(1);
            let voters: String = range.get("voting_replicas");
            let nodes: Vec<u64> = voters.trim_matches(['{', '}']).split(',').filter_map(|id| id.parse().ok()).collect();
            nodes.len() == wanted && nodes.iter().all(|id| self.node_ids.contains(id))
        };
        Ok(!ranges.is_empty() && ranges.iter().all(is_whole))
    }

    /// Waits until every range has all its copies on nodes that are there: before that, whoever is alone may rightly serve alone.
    ///
    /// # Errors
    /// When it takes longer.
    pub async fn wait_until_replicated(&self, timeout: Duration) -> Result<()> {
        let wait = async {
            while !self.is_fully_replicated().await.unwrap_or(false) {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        match tokio::time::timeout(timeout, wait).await {
            Ok(()) => Ok(()),
            Err(_) => bail!("ranges still lack copies after {} s", timeout.as_secs()),
        }
    }

    /// Prints the last lines of every node's log.
    pub fn print_logs(&self) {
        for (index, node) in self.nodes.iter().enumerate() {
            println!("--- log of node {}\n{}", index + 1, node.log_tail());
        }
    }

    /// How many nodes there are.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Whether there are no nodes.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// A node, counted from 0.
    pub fn node(&self, index: usize) -> &Node {
        &self.nodes[index]
    }

    /// A node, counted from 0, to do something to.
    pub fn node_mut(&mut self, index: usize) -> &mut Node {
        &mut self.nodes[index]
    }

    /// The ID that a node was given when it joined.
    pub fn node_id(&self, index: usize) -> u64 {
        self.node_ids[index]
    }

    /// What it was started as.
    pub fn config(&self) -> &ClusterConfig {
        &self.config
    }

    /// A connection to a node's SQL port. It ends with its client.
    ///
    /// # Errors
    /// When the node does not accept it.
    pub async fn connect(&self, index: usize) -> Result<Client> {
        open(self.sql_address(index), "postgres", self.config.certs_dir()).await
    }

    /// A node's SQL address.
    pub fn sql_address(&self, index: usize) -> SocketAddr {
        let ports = self.nodes[index].ports();
        SocketAddr::from((ports.host, ports.sql))
    }
}

/// A connection to a SQL port on loopback, as user postgres.
///
/// # Errors
/// When nobody accepts it.
pub async fn connect(port: u16) -> Result<Client> {
    connect_to_database(SocketAddr::from(([127, 0, 0, 1], port)), "postgres").await
}

/// A connection to a database at a SQL address, as user postgres.
///
/// # Errors
/// When nobody accepts it.
pub async fn connect_to_database(address: SocketAddr, database: &str) -> Result<Client> {
    let (host, port) = (address.ip(), address.port());
    let config = format!("host={host} port={port} user=postgres dbname={database} connect_timeout=5");
    let (client, connection) = tokio_postgres::connect(&config, NoTls).await?;
    tokio::spawn(async move {
        if let Err(error) = connection.await {
            tracing::debug!(%error, "a connection broke");
        }
    });
    Ok(client)
}

/// The same, with TLS and a client certificate if there is a directory of certificates.
pub(crate) async fn open(address: SocketAddr, database: &str, certs_dir: Option<PathBuf>) -> Result<Client> {
    if certs_dir.is_none() {
        return connect_to_database(address, database).await;
    }
    let (host, database) = (Some(address.to_string()), Some(database.to_owned()));
    ConnectionFlags { host, database, certs_dir, ..ConnectionFlags::default() }.target()?.connect(drop).await
}

/// The last lines of a log file.
fn tail(path: &Path, lines: usize) -> String {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}
