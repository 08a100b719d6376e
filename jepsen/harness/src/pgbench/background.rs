//! pgbench as background load, for as long as an operation on the cluster takes.

use std::cell::Cell;
use std::fmt;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::tool::{self, Run};
use super::{Mode, audit};
use crate::cluster::Cluster;

/// pgbench is restarted at this interval. It finishes open transactions first, so no stall is cut short.
const RUN_TIME: Duration = Duration::from_secs(10);

/// What the clients saw.
#[derive(Debug, Default)]
pub struct Load {
    /// Acknowledged transactions.
    pub acknowledged: u64,
    /// Transactions that were retried after a serialization failure.
    pub retried: u64,
    /// Transactions that ended in another error, and may have committed.
    pub unknown: u64,
    /// The longest time in which one gateway acknowledged nothing.
    pub longest_gap: Duration,
    /// pgbench's error output.
    pub complaints: String,
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Load { acknowledged, retried, unknown, longest_gap, .. } = self;
        write!(
            f,
            "{acknowledged} transactions, {retried} retried, {unknown} unknown, longest gap at a gateway {longest_gap:.1?}"
        )
    }
}

/// Runs two clients through each gateway until `operation` ends, then audits the tables.
///
/// # Errors
/// If the operation fails, a transaction runs out of retries, the balances disagree or an acknowledged transaction is lost.
pub async fn under_load<T>(
    cluster: &mut Cluster,
    gateways: &[usize],
    operation: impl AsyncFnOnce(&mut Cluster) -> Result<T>,
) -> Result<(T, Load)> {
    let before = audit::read(cluster, 0).await?;
    let directory = cluster.config().directory.clone();
    let is_done = Cell::new(false);
    let through = async |port| {
        let mut runs = Vec::new();
        while !is_done.get() {
            let run =
                Run { port, mode: Mode::Prepared, clients: 2, time: RUN_TIME, max_tries: 10, directory: &directory };
            let figures = tool::run(run).await?;
            ensure!(figures.failed == 0, "{figures}:\n{}", figures.complaints);
            runs.push(figures);
        }
        Ok(runs)
    };

    let clients: Vec<_> = gateways.iter().map(|node| through(cluster.node(*node).ports().sql)).collect();
    let operation = async { operation(cluster).await.inspect(|_| is_done.set(true)) };
    let (done, runs) = tokio::try_join!(operation, futures::future::try_join_all(clients))?;

    let mut load = Load::default();
    for run in runs.concat() {
        load.acknowledged += run.processed;
        load.retried += run.retried;
        load.unknown += run.given_up;
        load.longest_gap = load.longest_gap.max(run.longest_gap);
        load.complaints += &run.complaints;
    }

    let after = audit::read(cluster, 0).await?;
    after.check()?;
    let least = before.transactions + load.acknowledged;
    ensure!((least..=least + load.unknown).contains(&after.transactions), "{load}, from {before:?} to {after:?}");
    Ok((done, load))
}
