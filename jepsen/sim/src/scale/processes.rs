//! One size on real processes, where CPU time is measured.

use anyhow::{Context, Result};
use jepsen_harness::cluster::{Cluster, ClusterConfig};
use jepsen_harness::database::ProcessDatabase;

use super::load::{self, Measured, Plan, busiest};

pub(super) const HEADING: &str = "\
Real processes. CPU time is that of all nodes for each transaction, and includes periodic work. The busiest node is a multiple of the mean.
nodes  ranges  txn/s  failed  CPU ms  busiest";

/// Returns a line under [`HEADING`].
pub(super) fn run(plan: Plan) -> Result<String> {
    tokio::runtime::Runtime::new()?.block_on(async {
        // Dropping the cluster ends its processes.
        tokio::select! {
            line = measure(plan) => line,
            _ = tokio::signal::ctrl_c() => anyhow::bail!("interrupted"),
        }
    })
}

async fn measure(plan: Plan) -> Result<String> {
    let directory = tempfile::TempDir::with_prefix("meridian-scale-")?;
    let usual = ClusterConfig::in_directory(directory.path())?;
    let cluster = Cluster::start(ClusterConfig { nodes: plan.nodes, regions: 1, fault_hooks: false, ..usual }).await?;

    let seconds = || -> Option<Vec<f64>> {
        (0..cluster.len()).map(|index| Some(cluster.node(index).processor_time()?.as_secs_f64())).collect()
    };
    let used = async {
        let before = seconds()?;
        tokio::time::sleep(plan.time).await;
        Some(Vec::from_iter(seconds()?.iter().zip(before).map(|(after, before)| after - before)))
    };
    let Measured { committed, failed, ranges, work } = load::run(&ProcessDatabase::of(&cluster), plan, used).await?;
    let work = work.context("the CPU time of a node cannot be read")?;

    let rate = committed as f64 / plan.time.as_secs_f64();
    let failed_percent = 100.0 * failed as f64 / (committed + failed) as f64;
    let milliseconds = 1e3 * work.iter().sum::<f64>() / committed as f64;
    Ok(format!("{:5}{ranges:8}{rate:7.1}{failed_percent:7.1}%{milliseconds:8.1}{:9.2}", plan.nodes, busiest(&work)))
}
