//! `meridian demo`: a cluster in this process.
//!
//! The nodes are whole nodes, with logs, engines and a network of their own; they share the process, its clock and the runtimes.

use std::io::Write;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use kv::locality::Locality;
use raft_groups::NodeId;

use super::args::Demo;
use super::files::raise_file_limit;
use super::signals::{self, stop_signal};
use crate::access::Access;
use crate::faults::LinkFault;
use crate::node::{
    Beginning, FileBudget, MemoryBudget, NodeOptions, NodeTime, RunningNode, Runtimes, SecurityMode, StartingNode,
    machine_bytes,
};

/// Names of regions, until there are more of them than names.
const REGIONS: [&str; 5] = ["amsterdam", "frankfurt", "dublin", "paris", "milan"];

pub(super) fn run(demo: &Demo) -> Result<()> {
    let runtimes = Runtimes::start()?;
    let terminal_closed = signals::terminal_closed(&runtimes)?;
    super::permissions::create_private_files();
    let (path, temporary) = directory(demo)?;
    let result = runtimes.clients.block_on(async {
        let nodes = start(demo, &path, &runtimes).await?;
        println!("{}", welcome(demo, &nodes, temporary));
        let fenced = futures::future::select_all(nodes.iter().map(|node| Box::pin(node.fenced())));
        let failed = futures::future::select_all(nodes.iter().map(|node| Box::pin(node.failed())));
        tokio::select! {
            signal = stop_signal() => signal?,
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
        Ok(())
    });
    runtimes.stop();
    if temporary {
        remove(&path);
    }
    result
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

fn region(demo: &Demo, index: u16) -> String {
    let number = usize::from(index % demo.regions);
    REGIONS.get(number).map_or_else(|| format!("region-{}", number + 1), |name| (*name).to_owned())
}

fn options(
    demo: &Demo,
    index: u16,
    path: &std::path::Path,
    files: FileBudget,
    beginning: Beginning,
) -> Result<NodeOptions> {
    let local = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
    let locality: Locality = format!("region={}", region(demo, index)).parse().context("a region has a name")?;
    let data = path.join(format!("n{}", index + 1));
    super::permissions::protect_store(&data);

    Ok(NodeOptions {
        data,
        sql_addr: local(demo.sql_port + index),
        rpc_addr: local(0),
        advertise_addr: None,
        http_addr: local(demo.http_port + index),
        security: SecurityMode::Insecure,
        access: Arc::new(Access::load(None, None)?),
        reload_requests: Arc::default(),
        files,
        locality,
        // One process has one clock.
        time: Arc::new(NodeTime::configured(Duration::ZERO)),
        settings: kv::Settings::default(),
        memory: MemoryBudget::of(machine_bytes() / usize::from(demo.nodes)),
        stalls: Arc::default(),
        drain_grace: Duration::ZERO,
        faulty: !demo.latency.is_zero(),
        fault_hooks: false,
        beginning,
    })
}

async fn start(demo: &Demo, path: &std::path::Path, runtimes: &Runtimes) -> Result<Vec<RunningNode>> {
    let files = FileBudget::of(raise_file_limit(), machine_bytes(), usize::from(demo.nodes));
    let first = StartingNode::open(options(demo, 0, path, files, Beginning::Bootstrap)?, runtimes).await?;
    let address = first.rpc_address().to_owned();
    let others = (1..demo.nodes).map(|index| {
        let join = Beginning::Join(vec![address.clone()]);
        async move {
            let node = StartingNode::open(options(demo, index, path, files, join)?, runtimes).await?;
            node.serve().await
        }
    });
    let (first, others) = tokio::join!(first.serve(), futures::future::try_join_all(others));
    let mut nodes = vec![first?];
    nodes.extend(others?);
    set_latency(demo, &nodes);
    Ok(nodes)
}

fn set_latency(demo: &Demo, nodes: &[RunningNode]) {
    for (from, node) in nodes.iter().enumerate() {
        for (to, peer) in nodes.iter().enumerate() {
            let apart = region(demo, from as u16) != region(demo, to as u16);
            if let (Some(faults), true) = (node.faults(), apart) {
                faults.set(NodeId(peer.node_id()), LinkFault { delay: demo.latency / 2, cut: false });
            }
        }
    }
}

fn welcome(demo: &Demo, nodes: &[RunningNode], temporary: bool) -> String {
    let mut lines = vec![format!("\nMeridian {}: {} nodes in this process\n", env!("CARGO_PKG_VERSION"), nodes.len())];
    for (index, node) in nodes.iter().enumerate() {
        let (sql, http) = (node.sql_addr(), node.http_addr());
        lines.push(format!(
            "  node {} in {:<10} psql -h {} -p {} -U postgres    postgresql://postgres@{sql}/postgres    http://{http}/metrics",
            node.node_id(),
            region(demo, index as u16),
            sql.ip(),
            sql.port(),
        ));
    }
    lines.push(match demo.latency {
        Duration::ZERO => "\n  The regions are next to each other; --latency 60ms puts them apart.".to_owned(),
        latency => format!("\n  Round trip between regions: {} ms.", latency.as_millis()),
    });
    lines
        .push("  INSECURE: every connection from this machine is trusted, as any role, without a password.".to_owned());
    if temporary {
        lines.push("  The data is gone when this ends. Ctrl-C ends it.".to_owned());
    }
    lines.join("\n")
}
