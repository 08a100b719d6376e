//! `jepsen soak`: many features at once on five secure nodes in three regions, under every kind of fault.
//!
//! ```text
//!   load      TPC-C, list-append, schema changes, vectors, row TTL, scheduled backups, a PostgreSQL subscriber
//!   faults    calm │ every fault │ calm │ every fault │ calm        the last calm is compared with the one before
//!   checks    histories ─▶ tables ─▶ replicas ─▶ the subscriber ─▶ restores into a new cluster
//! ```
//!
//! A failed check does not stop the later ones. A node that crashes or a fault that is not survived ends the run.

mod activities;
mod backups;
mod creep;
mod histories;
mod subscriber;
mod tables;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use clock::Random;
use futures::FutureExt;
use futures::future::join_all;
use jepsen_workloads::availability;
use jepsen_workloads::client::run_anywhere;
use jepsen_workloads::history::{Process, Recorder};
use jepsen_workloads::workload::{self, Load, housekeeping, online_ddl, vectors};
use tokio::time::Instant;
use topology::Latency;

use self::activities::Activities;
use self::backups::Backups;
use self::creep::Calm;
use self::histories::Recorded;
use self::subscriber::Subscriber;
use crate::cluster::{Cluster, ClusterConfig, Confinement, Namespaces, Volume};
use crate::database::ProcessDatabase;
use crate::nemesis::{self, Fault, Plan};
use crate::run::{CLOCK_ERROR, parse_time};

/// The database of the load. The faults keep their own tables in `postgres`.
const DATABASE: &str = "soak";

/// The workloads with a checker of their history: the name, the clients, and their pause in milliseconds.
const WORKLOADS: [(&str, usize, u64); 4] =
    [("append", 5, 200), (online_ddl::NAME, 4, 1_000), (vectors::NAME, 3, 3_000), (housekeeping::NAME, 3, 2_000)];

/// The time limit of statements that wait for a job, or read whole tables.
const LONG_TIMEOUT: Duration = Duration::from_secs(600);

/// `jepsen soak`
#[derive(Clone, Debug, Args)]
pub struct SoakArguments {
    /// How long the load runs. The run fails if that is too short for every kind of fault, which takes about 25m.
    #[arg(long, default_value = "60m", value_parser = parse_time)]
    time: Duration,
    /// How long each fault is held. Beyond 10s, clients must be served during the fault.
    #[arg(long, default_value = "15s", value_parser = parse_time)]
    hold: Duration,
    /// The seed of the faults and the load; a fresh one by default.
    #[arg(long)]
    seed: Option<u64>,
    /// Keep logs, backups and histories in this directory, which must not exist yet.
    #[arg(long)]
    directory: Option<PathBuf>,
}

/// Prints the result of each check. It needs root, PostgreSQL's server, and a `meridian` with RocksDB.
///
/// # Errors
/// When a check fails, or the cluster cannot be set up.
pub async fn run(arguments: &SoakArguments) -> Result<()> {
    let seed = arguments.seed.unwrap_or_else(|| Random::from_entropy().seed());
    let directory = match &arguments.directory {
        Some(named) => std::fs::create_dir(named).and_then(|()| std::path::absolute(named))?,
        None => tempfile::TempDir::with_prefix("meridian-soak-")?.keep(),
    };
    println!("seed {seed}; logs and histories are in {}", directory.display());

    let mut checks = Checks::default();
    soak(arguments, seed, &directory, &mut checks).await?;
    ensure!(checks.failed.is_empty(), "failed: {}", checks.failed.join(", "));
    if arguments.directory.is_none() {
        std::fs::remove_dir_all(&directory)?;
    }
    Ok(())
}

#[derive(Default)]
struct Checks {
    failed: Vec<String>,
}

impl Checks {
    fn report(&mut self, name: &str, result: Result<String>) {
        match result {
            Ok(figures) => println!("{name}: {figures}"),
            Err(error) => {
                println!("FAILED: {name}: {error:#}");
                self.failed.push(name.to_owned());
            }
        }
    }
}

async fn soak(arguments: &SoakArguments, seed: u64, directory: &Path, checks: &mut Checks) -> Result<()> {
    let mut cluster = Cluster::start(config(directory)?).await?;
    // Created later, the probes would share a range with the load's last tables. A replica of that large range may still
    // be waiting for its snapshot when the next fault strikes, which leaves no healthy majority.
    availability::set_up(&ProcessDatabase::of(&cluster)).await?;
    run_anywhere(&ProcessDatabase::of(&cluster), &format!("CREATE DATABASE {DATABASE}")).await?;
    let database = ProcessDatabase { name: DATABASE, ..ProcessDatabase::of(&cluster) };
    let patient = ProcessDatabase { timeout: LONG_TIMEOUT, ..database.clone() };
    // Old versions are collected several times in a run.
    run_anywhere(&database, "ALTER RANGE default CONFIGURE ZONE USING gc.ttlseconds = 300").await?;

    let mut recorded = Vec::new();
    for (name, clients, pause_ms) in WORKLOADS {
        let workload = workload::named(name).context("no such workload")?;
        workload.set_up_from(&database, seed).await.with_context(|| format!("setting up {name}"))?;
        let load = Load { clients, duration: arguments.time, seed, pause: Duration::from_millis(pause_ms) };
        recorded.push(Recorded { workload, load, recorder: Recorder::new() });
    }
    let activities = Activities::set_up(&database, &patient, seed).await?;
    let subscriber = Subscriber::start(&patient, &directory.join("subscriber")).await?;
    let mut backups = Backups::schedule(&patient, cluster.node_id(nemesis::SURVIVOR), arguments.time).await?;

    let end = Instant::now() + arguments.time;
    let workloads = join_all(recorded.iter().map(|own| own.workload.run(&database, own.load, &own.recorder)));
    let load = async { tokio::join!(workloads, activities.run(end), backups.follow(end)) };
    let plan =
        Plan { fault: Fault::Every, duration: arguments.time, hold: arguments.hold, seed, clock_error: CLOCK_ERROR };
    let faults = faults_and_calms(&mut cluster, plan, &activities, &recorded);
    let (_, (calms, outages)) = match tokio::try_join!(load.map(Ok), faults) {
        Ok(ended) => ended,
        // The fault may still be in place, so the final checks would only wait.
        Err(error) => {
            for Recorded { workload, recorder, .. } in &recorded {
                let folder = directory.join(workload.name());
                std::fs::create_dir(&folder).and_then(|()| recorder.history().write_into(&folder))?;
            }
            return Err(error);
        }
    };

    checks.report("faults", check_faults(&cluster, &plan, &recorded[0].recorder, &outages));
    checks.report("creep", creep::check(&calms));
    checks.report("jobs", async { backups.pause().await.and(activities.finish().await) }.await);
    for own in &recorded {
        checks.report(own.workload.name(), own.check(&patient, directory).await);
    }
    checks.report("load", activities.check().await);
    checks.report("tables", tables::check(&patient).await);
    checks.report("replicas", tables::check_replicas(&patient).await);
    checks.report("subscriber", subscriber.compare(&patient).await);

    let chains = backups.chains().await;
    checks.report(
        "nodes",
        nemesis::check_all_run(&mut cluster).await.map(|()| "none has crashed or panicked".to_owned()),
    );
    drop((cluster, subscriber));
    checks.report("restores", async { backups::restore(directory, &chains?).await }.await);
    Ok(())
}

fn config(directory: &Path) -> Result<ClusterConfig> {
    if let Some(obstacle) = Namespaces::obstacle().or_else(Volume::obstacle) {
        anyhow::bail!("links cannot be cut, or disks filled, on this machine: {obstacle}");
    }
    let flags = ["--node-dead-after=30s", "--disk-floor-mib=64", &format!("--memory-mib={}", creep::MEMORY_MIB)];
    Ok(ClusterConfig {
        nodes: 5,
        latency: Latency::Uniform(Duration::from_millis(10)),
        clock_error: CLOCK_ERROR,
        is_secure: true,
        confinement: Confinement::Namespaces,
        volume_mib: Some(2_048),
        arguments: flags.into_iter().map(str::to_owned).chain([backups::directory_flag(directory)]).collect(),
        ..ClusterConfig::in_directory(directory)?
    })
}

/// Returns the calms and the outages. Each calm takes a tenth of the time. A period of faults can overrun, and the next one is then shorter.
async fn faults_and_calms(
    cluster: &mut Cluster,
    plan: Plan,
    activities: &Activities,
    recorded: &[Recorded],
) -> Result<(Vec<Calm>, Vec<String>)> {
    let (start, seeds) = (Instant::now(), Random::from_seed(plan.seed).fork("periods"));
    let at = |percent: u32| start + plan.duration * percent / 100;

    let mut calms = vec![Calm::observe(cluster, activities, recorded, at(10)).await?];
    let mut outages = Vec::new();
    for faults_end in [45, 90] {
        let duration = at(faults_end).saturating_duration_since(Instant::now());
        let period = Plan { duration, seed: seeds.next_u64(), ..plan };
        outages.extend(nemesis::inject(cluster, period, &recorded[0].recorder).await?);
        calms.push(Calm::observe(cluster, activities, recorded, at(faults_end + 10)).await?);
    }
    nemesis::check_all_run(cluster).await.map(|()| (calms, outages))
}

fn check_faults(cluster: &Cluster, plan: &Plan, recorder: &Recorder, outages: &[String]) -> Result<String> {
    ensure!(outages.is_empty(), "{}", outages.join("; "));

    let history = recorder.history();
    let of_nemesis = history.events().iter().filter(|event| event.process == Process::Nemesis);
    let begun = Vec::from_iter(of_nemesis.filter_map(|event| event.f.strip_prefix("start-")));

    let names = nemesis::kinds(cluster, plan).into_iter().map(Fault::name);
    let (struck, missing): (Vec<_>, Vec<_>) = names.partition(|name| begun.contains(&name.as_str()));
    ensure!(missing.is_empty(), "the run was too short for {}", missing.join(", "));
    Ok(format!("{} have struck, of {} kinds", begun.len(), struck.len()))
}
