//! `meridian demo`: a cluster in this process.
//!
//! The nodes are whole nodes, with logs, engines and a network of their own; they share the process, its clock and the runtimes.

mod cluster;
mod load;
mod member;
mod sample;
mod shell;

use std::future::pending;
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::{join_all, select_all};
use pgwire_server::file_limit::raise_file_limit;
use pgwire_server::node::{FileBudget, OpenRocksDb, Runtimes, machine_bytes};
use topology::{Latency, Topology};

use super::args::Demo;
use super::signals::{self, stop_signal, terminate_signal};
use cluster::Cluster;
use member::Member;

const NODES_MAX: usize = 9;

impl Demo {
    pub fn opens_shell(&self) -> bool {
        !self.no_shell && shell::has_terminal()
    }
}

pub(super) fn run(demo: &Demo, rocksdb: Option<OpenRocksDb>) -> Result<()> {
    let topology = &topology_of(demo)?;
    let runtimes = Runtimes::start()?;
    let terminal_closed = signals::terminal_closed(&runtimes)?;
    super::permissions::create_private_files();
    let (path, temporary) = directory(demo)?;
    let files = FileBudget::of(raise_file_limit(), machine_bytes(), topology.nodes);
    let cluster = Cluster { demo, topology, path: &path, files, rocksdb, runtimes: &runtimes };
    let result = runtimes.clients.block_on(async {
        let members = &cluster.start().await?;
        let supervise =
            |index: usize| Box::pin(members[index].supervise(async move || cluster.reopen(members, index).await));
        let mut outcome = Ok(());
        tokio::select! {
            served = serve(cluster, members, temporary) => outcome = served,
            signal = terminate_signal() => signal?,
            () = terminal_closed => {}
            (failure, _, _) = select_all((0..members.len()).map(supervise)) => println!("\n{failure}"),
        }
        // The terminal may be gone.
        let _ = writeln!(std::io::stdout(), "stopping");
        for node in members.iter().filter_map(Member::take_node) {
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

/// Runs until the user ends the demo. The sample is loaded before the regions are put apart, which is much quicker.
async fn serve(cluster: Cluster<'_>, members: &[Member], temporary: bool) -> Result<()> {
    let Cluster { demo, topology, .. } = cluster;
    let sample = if demo.global { Some(&sample::SHOP) } else { demo.with_load.then_some(&sample::BANK) };
    let regions = Vec::from_iter(members.iter().take(topology.regions).map(|member| member.region.as_str()));
    let prepare = async {
        let Some(sample) = sample else { return Ok(()) };
        println!("Preparing the sample database \"{}\".", sample.database);
        sample::create(members[0].sql_addr, sample, &regions).await.context("cannot create the sample database")
    };
    let mut stopped = std::pin::pin!(stop_signal());
    tokio::select! {
        biased;
        signal = &mut stopped => return signal,
        prepared = prepare => prepared?,
    }

    for (index, node) in members.iter().filter_map(Member::node).enumerate() {
        cluster.set_latency(members, index, &node);
    }
    println!("{}", welcome(demo, topology, members, temporary));

    let load = async {
        if let Some(sample) = sample.filter(|_| demo.with_load) {
            join_all(members.iter().map(|member| member.load.run(member.sql_addr, sample))).await;
        }
        pending().await
    };
    // In the shell, Ctrl-C cancels a statement.
    tokio::select! {
        ended = shell::run(members, sample.map_or("postgres", |sample| sample.database)), if demo.opens_shell() => ended,
        signal = stopped, if !demo.opens_shell() => signal,
        never = load => never,
    }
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

fn welcome(demo: &Demo, topology: &Topology, nodes: &[Member], temporary: bool) -> String {
    let mut lines = vec![format!("\nMeridian {}: {} nodes in this process\n", env!("CARGO_PKG_VERSION"), nodes.len())];
    for node in nodes {
        let (sql, http) = (node.sql_addr, node.http_addr);
        lines.push(if demo.opens_shell() { node.status() } else { format!(
            "  node {} in {:<10} psql -h {} -p {} -U postgres    postgresql://postgres@{sql}/postgres    http://{http}/metrics",
            node.id,
            node.region,
            sql.ip(),
            sql.port(),
        )});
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
    if demo.global && !demo.opens_shell() {
        lines.push(format!(
            "  The database \"{0}\" has tables of each locality. In psql, enter: \\c {0}",
            sample::SHOP.database
        ));
    }
    lines
        .push("  INSECURE: every connection from this machine is trusted, as any role, without a password.".to_owned());
    if demo.opens_shell() {
        lines.extend(temporary.then(|| "  The data is deleted when you quit.".to_owned()));
        lines.push(format!("\n  Console: http://{}/", nodes[0].http_addr));
        lines.push(format!("  Drivers: postgresql://postgres@{}/postgres", nodes[0].sql_addr));
        let can_lose_region = topology.regions.min(nodes.len()) >= sample::REGIONS_TO_SURVIVE;
        let last = nodes.last().filter(|_| can_lose_region);
        lines.extend(last.map(|last| format!("  To lose a region, enter: \\demo stop {}\n", last.region)));
    } else if temporary {
        lines.push("  The data is gone when this ends. Ctrl-C ends it.".to_owned());
    }
    lines.join("\n")
}
