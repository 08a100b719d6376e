//! The end-to-end suite: other people's tools and real faults against one cluster of processes.
//!
//! Each check is named, runs by itself, and says what went wrong. The suite ends with `N passed, N failed, N skipped`.
#![allow(clippy::disallowed_methods, reason = "tests of real processes use the real world")]

mod clients;
pub mod copies;
pub mod corpus;
mod deadlock;
mod definitions;
mod departures;
pub mod differential;
mod disk;
mod distributed;
mod drivers;
mod dump;
mod faults;
mod follower_reads;
mod footprint;
mod garbage;
mod hibernation;
mod hostile;
mod limits;
mod load;
mod locks;
mod losses;
mod memory;
pub mod mixtures;
mod notifications;
mod postgres18;
pub mod privileges;
mod rebalance;
mod recovery;
pub mod regress;
mod rust_driver;
mod secure;
mod sequential_keys;
mod snapshots;
pub mod specs;
mod splits;
mod storm;
mod tools;
pub mod vector_bench;
mod waiters;
mod zones;

use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Args;
use jepsen_harness::cluster::{Cluster, ClusterConfig};
use jepsen_harness::pgbench::{self, Blow, Mode};
use topology::parse_duration;

/// `jepsen suite`
#[derive(Clone, Debug, Args)]
pub struct SuiteArguments {
    /// Run only the check with this name or, if there is none, the checks whose name contains this.
    #[arg(long)]
    only: Option<String>,
    /// Print the names of the selected checks, one a line, and run nothing.
    #[arg(long)]
    list: bool,
    /// The one file of `jepsen/clients` that the check `clients` runs, without its extension.
    #[arg(long)]
    client: Option<String>,
    /// How many idle connections a node must bear.
    #[arg(long, default_value_t = 1_000)]
    idle_connections: usize,
    /// For how long.
    #[arg(long, default_value = "10s", value_parser = parse_duration)]
    idle_time: Duration,
    /// How many fresh clusters are split at once.
    #[arg(long, default_value_t = 3)]
    clusters: usize,
    /// How much the checks `load` and `snapshots` load, in mebibytes.
    #[arg(long, default_value_t = 128)]
    load_mib: u64,
    /// Into how many ranges the check `ranges hibernate` splits a table.
    #[arg(long, default_value_t = 100)]
    ranges: usize,
}

type Check = for<'a> fn(&'a mut Cluster, &'a SuiteArguments) -> Pin<Box<dyn Future<Output = Result<String>> + 'a>>;

/// The checks in their order; those that break things come last.
const CHECKS: &[(&str, Check)] = &[
    ("tokio-postgres", |cluster, _| Box::pin(rust_driver::check(cluster))),
    ("psql describes what is there", |cluster, _| Box::pin(tools::describe(cluster))),
    ("clients of other people", |cluster, arguments| Box::pin(clients::check(cluster, arguments.client.as_deref()))),
    ("differential against PostgreSQL", |cluster, _| Box::pin(differential::check(cluster))),
    ("random programs", |cluster, _| Box::pin(differential::check_programs(cluster))),
    ("isolation levels beside PostgreSQL's", |cluster, _| Box::pin(differential::isolation(cluster))),
    ("pg_dump and its restore", |cluster, _| Box::pin(dump::check(cluster))),
    ("to PostgreSQL 18 and back", |_, _| Box::pin(postgres18::round_trip())),
    ("certificates and passwords", |cluster, _| Box::pin(secure::check(cluster))),
    ("the corpus of SQL", |cluster, _| Box::pin(corpus::check(cluster))),
    ("garbage on the ports", |cluster, _| Box::pin(hostile::garbage(cluster))),
    ("oversized messages", |cluster, _| Box::pin(hostile::oversized(cluster))),
    ("half-open connections", |cluster, _| Box::pin(hostile::half_open(cluster))),
    ("idle connections", |cluster, arguments| Box::pin(hostile::idle(cluster, arguments))),
    ("a statement is cancelled", |cluster, _| Box::pin(tools::cancel(cluster))),
    ("a deadlock names the other statement", |cluster, _| Box::pin(deadlock::check(cluster))),
    ("who waits for whom", |cluster, _| Box::pin(waiters::check(cluster))),
    ("a storm of statements", |cluster, _| Box::pin(storm::check(cluster))),
    ("memory comes back", |cluster, _| Box::pin(memory::check(cluster))),
    ("pgbench, simple", |cluster, _| Box::pin(short_pgbench(cluster, Mode::Simple))),
    ("pgbench, extended", |cluster, _| Box::pin(short_pgbench(cluster, Mode::Extended))),
    ("pgbench, prepared", |cluster, _| Box::pin(short_pgbench(cluster, Mode::Prepared))),
    ("transfers over three ranges", |cluster, _| Box::pin(faults::transfers(cluster))),
    ("set under kill -9", |cluster, _| Box::pin(faults::set_under_kill(cluster))),
    ("bank under kill -9", |cluster, _| Box::pin(faults::bank_under_kill(cluster))),
    ("register under SIGSTOP", |cluster, _| Box::pin(faults::register_under_pause(cluster))),
    ("bank under partition", |cluster, _| Box::pin(faults::bank_under_partition(cluster))),
    ("locks outlive their leaseholder", |cluster, _| Box::pin(locks::check(cluster))),
    ("splits at once", |_, arguments| Box::pin(splits::at_once(arguments.clusters))),
    ("definitions are stopped", |_, _| Box::pin(definitions::stopped())),
    ("notifications", |_, _| Box::pin(notifications::check())),
    ("follower reads", |_, _| Box::pin(follower_reads::check())),
    ("distributed queries", |_, _| Box::pin(distributed::check())),
    ("a minority refuses", |cluster, _| Box::pin(limits::minority(cluster))),
    ("disk full", |_, _| Box::pin(limits::disk_full())),
    ("any two of five nodes are lost", |_, _| Box::pin(losses::any_two())),
    ("nodes leave", |_, _| Box::pin(departures::check())),
    ("zones", |_, _| Box::pin(zones::check())),
    ("old versions and dropped tables", |_, _| Box::pin(garbage::check())),
    ("snapshots", |_, arguments| Box::pin(snapshots::check(arguments.load_mib))),
    ("rebalancing", |_, _| Box::pin(rebalance::check())),
    ("ranges hibernate", |_, arguments| Box::pin(hibernation::check(arguments.ranges))),
    ("a million rows", |_, _| Box::pin(footprint::check())),
    ("sequential keys", |_, _| Box::pin(sequential_keys::check())),
    ("a lost quorum is recovered", |_, _| Box::pin(recovery::check())),
    ("load", |_, arguments| Box::pin(load::check(arguments.load_mib))),
    ("disk taken by others", |_, _| Box::pin(disk::taken_by_others())),
];

/// The error of a check that cannot run on this machine. It counts as neither passed nor failed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Skipped(String);

/// The checks that `--only` selects; never none.
fn select(only: Option<&str>) -> Result<Vec<(&'static str, Check)>> {
    let only = only.unwrap_or_default();
    let names: Vec<&str> = CHECKS.iter().map(|(name, _)| *name).collect();
    let matches = |name: &str| if names.contains(&only) { name == only } else { name.contains(only) };

    let selected: Vec<_> = CHECKS.iter().copied().filter(|(name, _)| matches(name)).collect();
    ensure!(!selected.is_empty(), "no check matches \"{only}\"; valid names:\n  {}", names.join("\n  "));
    Ok(selected)
}

/// Runs the suite on a fresh cluster.
///
/// # Errors
/// When a check failed, or a filter selects nothing.
pub async fn run(arguments: &SuiteArguments) -> Result<()> {
    let checks = select(arguments.only.as_deref())?;
    if let Some(client) = &arguments.client {
        clients::validate_name(client)?;
    }
    if arguments.list {
        checks.iter().for_each(|(name, _)| println!("{name}"));
        return Ok(());
    }

    let directory = tempfile::TempDir::with_prefix("meridian-suite-")?;
    let started = Instant::now();
    let mut cluster = Cluster::start(ClusterConfig::in_directory(directory.path())?).await?;
    println!("three processes answer after {} ms", started.elapsed().as_millis());

    let (mut passed, mut failed, mut skipped) = (0, 0, 0);
    for (name, check) in checks {
        let begun = Instant::now();
        let result = check(&mut cluster, arguments).await;
        let seconds = begun.elapsed().as_secs_f64();
        match result {
            Ok(said) => {
                passed += 1;
                println!("ok      {name} ({seconds:.1} s) {said}");
            }
            Err(reason) if reason.is::<Skipped>() => {
                skipped += 1;
                println!("SKIPPED {name}: {reason}");
            }
            Err(error) => {
                failed += 1;
                println!("FAILED  {name} ({seconds:.1} s): {error:#}");
            }
        }
    }

    if failed > 0 {
        cluster.print_logs();
    }
    println!("{passed} passed, {failed} failed, {skipped} skipped");
    ensure!(failed == 0, "data and logs are kept in {}", directory.keep().display());
    Ok(())
}

/// Has a check judge a cluster that is its own, in a directory that goes with it; where it does not pass, the logs are printed.
async fn on_own_cluster<T>(
    name: &str,
    start: impl AsyncFnOnce(ClusterConfig) -> Result<Cluster>,
    judge: impl AsyncFnOnce(&mut Cluster) -> Result<T>,
) -> Result<T> {
    let directory = tempfile::TempDir::with_prefix(format!("meridian-{name}-"))?;
    let mut cluster = start(ClusterConfig::in_directory(directory.path())?).await?;
    let result = judge(&mut cluster).await;
    if result.is_err() {
        cluster.print_logs();
        println!("data and logs of this check's cluster are kept in {}", directory.keep().display());
    }
    result
}

/// A script or input of the suite, given relative to the `jepsen` directory.
fn data_path(relative: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(relative)
}

/// How long the cluster may take for what it does by itself.
const PATIENCE: Duration = Duration::from_secs(120);

/// Looks until something is so; tells how long that took.
async fn until(what: &str, is_so: impl AsyncFn() -> Result<bool>) -> Result<Duration> {
    let begun = Instant::now();
    while !is_so().await? {
        ensure!(begun.elapsed() < PATIENCE, "not within {PATIENCE:?}: {what}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(begun.elapsed())
}

/// A short run on fresh tables.
async fn short_pgbench(cluster: &mut Cluster, mode: Mode) -> Result<String> {
    let directory = cluster.config().directory.clone();
    pgbench::initialise(cluster, 1).await?;
    let settings = pgbench::Settings {
        mode,
        clients: 8,
        time: Duration::from_secs(10),
        max_tries: 10,
        ranges: 1,
        blow: Blow::None,
        hold: Duration::ZERO,
    };
    pgbench::once(cluster, settings, &directory).await
}
