//! PostgreSQL's own regression scripts on Meridian and on PostgreSQL in lockstep: a measure of how much of its SQL is there.
//!
//! The scripts are not part of this repository. They come from Debian's source package when they are first needed.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use clap::Args;
use clap::builder::ArgPredicate;
use jepsen_harness::cluster::{Cluster, child_command};

use super::differential::{ports, start_postgres};
use super::{drivers, on_own_cluster};

/// The percentage of all statements that must end alike. Raise it as compatibility grows. It is a little below the
/// measured figure, because a statement that times out on a slow machine counts as a difference.
const FLOOR_PERCENT: f64 = 86.5;

/// `jepsen regress`
#[derive(Clone, Debug, Args)]
pub struct RegressArguments {
    /// `src/test/regress` of PostgreSQL 15's source; without it, Debian's is fetched into `~/.cache/meridian/regress`.
    #[arg(long)]
    scripts: Option<PathBuf>,
    /// Only these scripts, such as `int4,join`, after the one that makes the tables which all use.
    #[arg(long)]
    only: Option<String>,
    /// Write the statements that end differently into this directory, a file for each script.
    #[arg(long)]
    output: Option<PathBuf>,
    /// Fail if a smaller percentage of the statements ends alike. With --only, there is no floor unless one is given.
    #[arg(long, default_value_t = FLOOR_PERCENT, default_value_if("only", ArgPredicate::IsPresent, "0"))]
    floor: f64,
}

/// Prints, for each script, the share of its statements that end alike and what blocks most of the rest.
///
/// # Errors
/// When the scripts cannot be had, when a statement has met an internal error or lost its connection, and when the
/// result is below the floor.
pub async fn run(arguments: &RegressArguments) -> Result<()> {
    ensure!((0.0..=100.0).contains(&arguments.floor), "--floor must be a percentage from 0 to 100");

    let scripts = match &arguments.scripts {
        Some(scripts) => scripts.clone(),
        None => fetch_tests("regress").await.context("cannot fetch the scripts; use --scripts")?,
    };
    let status = on_own_cluster("regress", Cluster::start, async |cluster| {
        let (postgres, mut command) = (start_postgres(cluster, "postgresql").await?, drivers::command("regress.py"));
        command.args(ports(cluster, &postgres)).arg(&scripts).arg(format!("--floor={}", arguments.floor));
        command.args(arguments.only.iter().flat_map(|only| ["--only", only]));
        command.args(arguments.output.iter().flat_map(|output| [Path::new("--output"), output]));
        command.stdout(Stdio::inherit()).stderr(Stdio::inherit()).status().await.with_context(drivers::cannot_run)
    });
    ensure!(status.await?.success(), "the regression run failed; the reason is printed above");
    Ok(())
}

/// Returns `src/test/SUITE` of PostgreSQL's source, which is fetched on first use.
pub(super) async fn fetch_tests(suite: &str) -> Result<PathBuf> {
    let directory = cache_directory(suite)?;
    if !directory.exists() {
        let mut fetch = child_command("bash");
        let status = fetch.arg(drivers::path("postgres_tests.sh")).arg(suite).arg(&directory).status().await?;
        ensure!(status.success(), "Debian's source package of PostgreSQL 15 is not available");
    }
    Ok(directory)
}

pub(super) fn cache_directory(name: &str) -> Result<PathBuf> {
    let home = std::env::var_os("HOME").context("HOME is not set")?;
    Ok(Path::new(&home).join(".cache/meridian").join(name))
}
