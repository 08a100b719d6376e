//! Runs PostgreSQL's isolation specs on PostgreSQL, and on Meridian with the sessions spread over three nodes.
//!
//! Like the [regression scripts](super::regress), the specs come from Debian's source package.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use clap::Args;
use jepsen_harness::cluster::{Cluster, ClusterConfig};

use super::differential::start_postgres;
use super::regress::{cache_directory, fetch_tests};
use super::{drivers, on_own_cluster};

/// The percentage of the permutations below SERIALIZABLE that must agree. Raise it as compatibility grows.
const FLOOR_PERCENT: f64 = 82.0;

/// `jepsen specs`
#[derive(Clone, Debug, Args)]
pub struct SpecsArguments {
    /// A directory of spec files. By default, PostgreSQL 15's are fetched into `~/.cache/meridian/isolation`.
    #[arg(long)]
    specs: Option<PathBuf>,
    /// Run only these specs, such as `nowait,fk-*`.
    #[arg(long)]
    only: Option<String>,
    /// Run at most this many permutations of each spec, always the same ones.
    #[arg(long)]
    sample: Option<NonZeroUsize>,
    /// Skip the permutations in which a transaction is SERIALIZABLE.
    #[arg(long)]
    skip_serializable: bool,
    /// Run this many specs at once.
    #[arg(long, default_value = "1")]
    jobs: NonZeroUsize,
    /// Write the permutations that differ into this directory, a file for each spec.
    #[arg(long)]
    output: Option<PathBuf>,
    /// Fail if a smaller percentage of the permutations below SERIALIZABLE agrees. By default, only a run of all of
    /// them has a floor.
    #[arg(long)]
    floor: Option<f64>,
    /// SQL port of the first node; a free one if it is not given.
    #[arg(long)]
    sql_port: Option<u16>,
    /// Use the PostgreSQL test server at this loopback port instead of a fresh one. It must allow prepared transactions.
    #[arg(long)]
    postgres_port: Option<u16>,
}

/// Prints the share of the permutations that agree, and the reason for each spec that differs.
///
/// # Errors
/// If the specs cannot be fetched, a spec differs without a listed reason, or the result is below the floor.
pub async fn run(arguments: &SpecsArguments) -> Result<()> {
    let is_complete = arguments.only.is_none() && arguments.sample.is_none();
    let floor = arguments.floor.unwrap_or(if is_complete { FLOOR_PERCENT } else { 0.0 });
    ensure!((0.0..=100.0).contains(&floor), "--floor must be a percentage from 0 to 100");

    let specs = match &arguments.specs {
        Some(specs) => specs.clone(),
        None => fetch_tests("isolation").await.context("cannot fetch the specs; use --specs")?.join("specs"),
    };

    let mut command = drivers::command("specs.py");
    command.arg(specs).arg("--cache").arg(cache_directory("isolation-outcomes")?);
    command.arg(format!("--floor={floor}")).arg(format!("--jobs={}", arguments.jobs));
    command.args(arguments.only.iter().map(|only| format!("--only={only}")));
    command.args(arguments.sample.map(|sample| format!("--sample={sample}")));
    command.args(arguments.skip_serializable.then_some("--skip-serializable"));
    command.args(arguments.output.iter().flat_map(|output| [Path::new("--output"), output]));

    let start = async |mut config: ClusterConfig| {
        config.first_sql_port = arguments.sql_port;
        Cluster::start(config).await
    };
    let status = on_own_cluster("specs", start, async |cluster| {
        let (postgres_port, _postgres) = match arguments.postgres_port {
            Some(port) => (port, None),
            None => start_postgres(cluster, "postgresql").await.map(|server| (server.port(), Some(server)))?,
        };
        command.arg(format!("--postgres={postgres_port}"));
        command.args((0..cluster.len()).map(|node| format!("--meridian={}", cluster.node(node).ports().sql)));
        command.stdout(Stdio::inherit()).stderr(Stdio::inherit()).status().await.with_context(drivers::cannot_run)
    });
    ensure!(status.await?.success(), "the isolation specs failed; the reason is printed above");
    Ok(())
}
