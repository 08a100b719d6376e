//! `jepsen regions`: measurements on nine processes in three distant regions.

mod latency;
mod loss;
mod setup;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use jepsen_harness::cluster::{Cluster, ClusterConfig};
use jepsen_harness::figures::FigureTable;
use topology::TopologyFlags;

/// `jepsen regions`
#[derive(Clone, Debug, Args)]
pub struct RegionsArguments {
    #[command(flatten)]
    topology: TopologyFlags,
    /// SQL port of the first node; free ports are used if it is not given.
    #[arg(long)]
    sql_port: Option<u16>,
    /// Keep data and logs in this directory.
    #[arg(long)]
    directory: Option<PathBuf>,
    /// Write the figures into this directory, as JSON.
    #[arg(long, global = true)]
    report: Option<PathBuf>,
    #[command(subcommand)]
    measurement: Measurement,
}

#[derive(Clone, Debug, Subcommand)]
enum Measurement {
    /// Print read and write latency for each locality and survival goal from each region, beside the theory.
    Latency(latency::LatencyArguments),
    /// Kill, freeze and cut off each region in turn, and check what stays available.
    Loss(loss::LossArguments),
}

/// Runs a measurement on a fresh cluster.
///
/// # Errors
/// When the cluster does not start, or does not keep a survival goal.
pub async fn run(arguments: &RegionsArguments) -> Result<()> {
    let topology = arguments.topology.resolve(true, None, None).map_err(anyhow::Error::msg)?;
    println!("{} nodes; clock error {:?}; round trips: {}", topology.nodes, topology.clock_error, topology.latency);

    let temporary = tempfile::TempDir::with_prefix("meridian-regions-")?;
    let config = ClusterConfig::in_directory(arguments.directory.as_deref().unwrap_or(temporary.path()))?;
    let config = ClusterConfig { first_sql_port: arguments.sql_port, ..config.with_topology(topology) };
    let mut cluster = Cluster::found(config).await?;
    let mut figures = FigureTable::default();
    match &arguments.measurement {
        Measurement::Latency(arguments) => latency::run(&cluster, arguments, &mut figures).await?,
        Measurement::Loss(arguments) => loss::run(&mut cluster, arguments, &mut figures).await?,
    }
    figures.write(arguments.report.as_deref())
}
