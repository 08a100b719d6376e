//! The same statements on Meridian and on PostgreSQL: every difference must be one that is meant.
//!
//! The statements, and why some of their answers differ, are in `jepsen/differential`. Random ones follow, none of whose answers may differ.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use clock::Random;
use jepsen_harness::cluster::Cluster;
use jepsen_harness::parse_duration;
use jepsen_harness::postgres::{self, Server};

use super::{drivers, on_own_cluster};

/// For how long one comparison may take.
const BOUND: Duration = Duration::from_secs(600);

/// How many random statements one seed makes, on tables of its own.
const STATEMENTS_A_SEED: u64 = 1_000;

/// `jepsen differential`
#[derive(Clone, Debug, Args)]
pub struct DifferentialArguments {
    /// For how long further seeds are begun.
    #[arg(long, default_value = "60s", value_parser = parse_duration)]
    time: Duration,
    /// The first seed, which the next ones follow; a random one if it is not given.
    #[arg(long)]
    seed: Option<u64>,
}

/// Compares the answers to random statements, seed after seed, on a fresh cluster and a fresh PostgreSQL.
///
/// # Errors
/// With the first seed whose answers differ, and its shortest statements that show it.
pub async fn run(arguments: &DifferentialArguments) -> Result<()> {
    let first = arguments.seed.unwrap_or_else(|| Random::from_entropy().range(0, 1 << 32));
    on_own_cluster("differential", Cluster::start, async |cluster| {
        let (postgres, begun) = (start_postgres(cluster, "random").await?, Instant::now());
        for seed in (first..).take_while(|seed| *seed == first || begun.elapsed() < arguments.time) {
            println!("{}", compare_random(cluster, &postgres, seed).await?);
        }
        Ok(())
    })
    .await
}

pub(super) async fn check(cluster: &mut Cluster) -> Result<String> {
    let postgres = start_postgres(cluster, "differential").await?;
    let scripts = files_in("differential")?.into_iter().map(|path| path.to_string_lossy().into_owned());
    let said = drivers::run("differential.py", ports(cluster, &postgres).into_iter().chain(scripts), BOUND).await?;
    Ok(format!("{said}; {}", compare_random(cluster, &postgres, 1).await?))
}

/// Sessions that take turns, at each isolation level.
///
/// Their outcomes are exact only while the leases stay: one that moves may cost a running transaction a 40001. After ten seconds they
/// would follow the sessions to their gateway, in the midst of whichever scenario has its turn.
pub(super) async fn isolation(cluster: &mut Cluster) -> Result<String> {
    let (postgres, client) = (start_postgres(cluster, "isolation").await?, cluster.connect(1).await?);
    let let_leases_move = async |value: &str| {
        client.batch_execute(&format!("SET CLUSTER SETTING kv.allocator.lease_rebalancing.enabled = {value}")).await
    };
    let_leases_move("false").await?;
    let scenarios = crate::data_path("isolation").display().to_string();
    let said = drivers::run("isolation.py", ports(cluster, &postgres).into_iter().chain([scenarios]), BOUND).await;
    let_leases_move("DEFAULT").await?;
    said
}

async fn compare_random(cluster: &Cluster, postgres: &Server, seed: u64) -> Result<String> {
    let which = [seed, STATEMENTS_A_SEED].map(|number| number.to_string());
    drivers::run("random_queries.py", ports(cluster, postgres).into_iter().chain(which), BOUND).await
}

/// Those of the first node and of PostgreSQL.
pub(super) fn ports(cluster: &Cluster, postgres: &Server) -> [String; 2] {
    [cluster.node(1).ports().sql, postgres.port()].map(|port| port.to_string())
}

/// A fresh PostgreSQL, in a folder of this name beside the cluster's data.
pub(super) async fn start_postgres(cluster: &Cluster, folder: &str) -> Result<Server> {
    let bin =
        postgres::find().context("there is no PostgreSQL server below /usr/lib/postgresql; .ci/tools installs one")?;
    Server::start(&bin, &cluster.config().directory.join(folder), 0).await
}

/// The files of a folder that is named from `jepsen`, in order.
pub(super) fn files_in(folder: &str) -> Result<Vec<PathBuf>> {
    let folder = crate::data_path(folder);
    let entries = std::fs::read_dir(&folder).with_context(|| format!("cannot read {}", folder.display()))?;
    let mut files = entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    ensure!(!files.is_empty(), "there are no files in {}", folder.display());
    files.sort();
    Ok(files)
}
