//! `meridian demo`: a cluster in this process.
//!
//! The nodes are whole nodes, with logs, engines and a network of their own; they share the process, its clock and the runtimes.

mod sample;

use std::io::Write;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kv::locality::Locality;
use raft_groups::NodeId;
use topology::{Latency, Topology};

use super::args::Demo;
use super::signals::{self, stop_signal};
use pgwire_server::access::Access;
use pgwire_server::faults::LinkFault;
use pgwire_server::file_limit::raise_file_limit;
use pgwire_server::node::{
    Beginning, FileBudget, MemoryBudget, NodeOptions, NodeTime, RunningNode, Runtimes, SecurityMode, StartingNode,
    machine_bytes,
};

/// Names of regions, until there are more of them than names.
const REGIONS: [&str; 5] = ["amsterdam", "frankfurt", "dublin", "paris", "milan"];

const NODES_MAX: usize = 9;

pub(super) fn run(demo: &Demo) -> Result<()> {
    let topology = &topology_of(demo)?;
    let runtimes = Runtimes::start()?;
    let terminal_closed = signals::terminal_closed(&runtimes)?;
    super::permissions::create_private_files();
    let (path, temporary) = directory(demo)?;
    let result = runtimes.clients.block_on(async {
        let nodes = start(demo, topology, &path, &runtimes).await?;
        let mut outcome = Ok(());
        let fenced = futures::future::select_all(nodes.iter().map(|node| Box::pin(node.fenced())));
        let failed = futures::future::select_all(nodes.iter().map(|node| Box::pin(node.failed())));
        tokio::select! {
            signal = stop_signal() => signal?,
            Err(error) = prepare(demo, topology, &nodes, temporary) => outcome = Err(error),
            () = terminal_closed => {}
            (fault, _, _) = fenced => println!("\nthe clock must not be relied on: {fault}"),
            (failure, index, _) = failed => println!("\nnode {}: {failure}", index + 1),
        }
        // The terminal may be gone.
        let _ = writeln!(std::io::stdout(), "stopping");
        for node in nodes {
            // Each hands its leases to those that are left.
            node.shutdown().await?;
        }
        outcome
    });
    runtimes.stop();
    if temporary {
        remove(&path);
    }
    result
}

fn topology_of(demo: &Demo) -> Result<Topology> {
    let topology = demo.topology.resolve(demo.global, demo.nodes.map(usize::from), demo.regions.map(usize::from));
    let topology = topology.map_err(anyhow::Error::msg)?;
    let nodes = topology.nodes;
    ensure!(nodes <= NODES_MAX, "these regions and zones need {nodes} nodes, but the demo runs at most {NODES_MAX}");

    let first_port = demo.sql_port.max(demo.http_port);
    ensure!(first_port.checked_add(nodes as u16 - 1).is_some(), "there are no {nodes} ports from {first_port} on");
    Ok(topology)
}

/// Loads the sample before the regions are put apart, which is much quicker, and then says how to connect.
async fn prepare(demo: &Demo, topology: &Topology, nodes: &[RunningNode], temporary: bool) -> Result<()> {
    if demo.global {
        println!("Preparing the sample database \"{}\".", sample::DATABASE);
        let regions = Vec::from_iter((0..topology.regions.min(nodes.len())).map(|index| region(topology, index)));
        sample::load(nodes[0].sql_addr(), &regions).await.context("cannot create the sample database")?;
    }

    set_latency(topology, nodes);
    println!("{}", welcome(demo, topology, nodes, temporary));
    Ok(())
}

/// Where the data goes, and whether it is to be removed at the end.
fn directory(demo: &Demo) -> Result<(PathBuf, bool)> {
    if let Some(path) = &demo.data {
        return Ok((path.clone(), false));
    }
    // The name is unpredictable and must be new, so that no other user can have prepared the directory.
    let path = std::env::temp_dir().join(format!("meridian-demo-{:016x}", clock::Random::from_entropy().next_u64()));
    std::fs::create_dir(&path).with_context(|| format!("cannot make {}", path.display()))?;
    Ok((path, true))
}

fn remove(path: &std::path::Path) {
    if let Err(error) = std::fs::remove_dir_all(path) {
        tracing::warn!(%error, "the demo's data in {} was not removed", path.display());
    }
}

fn region(topology: &Topology, index: usize) -> String {
    let number = index % topology.regions;
    let name = topology.latency.regions().get(number).map(String::as_str).or(REGIONS.get(number).copied());
    name.map_or_else(|| format!("region-{}", number + 1), str::to_owned)
}

fn options(
    demo: &Demo,
    topology: &Topology,
    index: usize,
    path: &std::path::Path,
    files: FileBudget,
    beginning: Beginning,
) -> Result<NodeOptions> {
    let local = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
    let locality: Locality =
        topology::locality(&region(topology, index), index / topology.regions, topology.zones).parse()?;
    let data = path.join(format!("n{}", index + 1));
    super::permissions::protect_store(&data);

    Ok(NodeOptions {
        data,
        sql_addr: local(demo.sql_port + index as u16),
        rpc_addr: local(0),
        advertise_addr: None,
        http_addr: local(demo.http_port + index as u16),
        security: SecurityMode::Insecure,
        access: Arc::new(Access::load(None, None)?),
        reload_requests: Arc::default(),
        files,
        locality,
        time: Arc::new(NodeTime::configured(topology.clock_error)),
        settings: kv::Settings::default(),
        memory: MemoryBudget::of(machine_bytes() / topology.nodes),
        stalls: Arc::default(),
        drain_grace: Duration::ZERO,
        faulty: topology.latency != Latency::NONE,
        fault_hooks: false,
        beginning,
    })
}

async fn start(
    demo: &Demo,
    topology: &Topology,
    path: &std::path::Path,
    runtimes: &Runtimes,
) -> Result<Vec<RunningNode>> {
    let files = FileBudget::of(raise_file_limit(), machine_bytes(), topology.nodes);
    let first = StartingNode::open(options(demo, topology, 0, path, files, Beginning::Bootstrap)?, runtimes).await?;
    let address = first.rpc_address().to_owned();
    let others = (1..topology.nodes).map(|index| {
        let join = Beginning::Join(vec![address.clone()]);
        async move {
            let node = StartingNode::open(options(demo, topology, index, path, files, join)?, runtimes).await?;
            node.serve().await
        }
    });
    let (first, others) = tokio::join!(first.serve(), futures::future::try_join_all(others));
    let mut nodes = vec![first?];
    nodes.extend(others?);
    Ok(nodes)
}

fn set_latency(topology: &Topology, nodes: &[RunningNode]) {
    for (from, node) in nodes.iter().enumerate() {
        for (to, peer) in nodes.iter().enumerate() {
            let delay = topology.latency.round_trip(from % topology.regions, to % topology.regions) / 2;
            if let Some(faults) = node.faults() {
                faults.set(NodeId(peer.node_id()), LinkFault { delay, cut: false });
            }
        }
    }
}

fn welcome(demo: &Demo, topology: &Topology, nodes: &[RunningNode], temporary: bool) -> String {
    let mut lines = vec![format!("\nMeridian {}: {} nodes in this process\n", env!("CARGO_PKG_VERSION"), nodes.len())];
    for (index, node) in nodes.iter().enumerate() {
        let (sql, http) = (node.sql_addr(), node.http_addr());
        lines.push(format!(
            "  node {} in {:<10} psql -h {} -p {} -U postgres    postgresql://postgres@{sql}/postgres    http://{http}/metrics",
            node.node_id(),
            region(topology, index),
            sql.ip(),
            sql.port(),
        ));
    }
    lines.push(match &topology.latency {
        Latency::Uniform(Duration::ZERO) => {
            "\n  The regions are next to each other; --latency 60ms puts them apart.".to_owned()
        }
        latency => format!("\n  Round trip between regions: {latency}."),
    });
    if !topology.clock_error.is_zero() {
        let error = topology.clock_error;
        lines.push(format!("  Clock error: {error:?}, so a commit takes at least {:?}.", 2 * error));
    }
    if demo.global {
        lines.push(format!(
            "  The database \"{0}\" has tables of each locality. In psql, enter: \\c {0}",
            sample::DATABASE
        ));
    }
    lines
        .push("  INSECURE: every connection from this machine is trusted, as any role, without a password.".to_owned());
    if temporary {
        lines.push("  The data is gone when this ends. Ctrl-C ends it.".to_owned());
    }
    lines.join("\n")
}
