//! `cargo run -p jepsen -- …`: local clusters, workloads under faults, load.
#![allow(clippy::disallowed_methods, reason = "tests of real processes use the real world")]

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use clap::{Args, Parser, Subcommand};
use jepsen_harness::cluster::{Cluster, ClusterConfig};
use jepsen_harness::{control, matrix, online_ddl, pgbench, run, soak, upgrade};
use jepsen_sim::allocator::AllocatorArguments;
use jepsen_sim::command::SimArguments;
use jepsen_sim::mutants::MutantArguments;
use jepsen_workloads::client::Isolation;
use jepsen_workloads::history::History;
use jepsen_workloads::{report, workload};
use topology::TopologyFlags;

/// Clusters of real processes on this machine: to use, to break, to measure.
#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a cluster of processes and keep it until Ctrl-C.
    Cluster(ClusterArguments),
    /// Run a workload on a fresh cluster while a nemesis breaks it, and check what came of it.
    Run(run::RunArguments),
    /// Run workloads at each isolation level under each nemesis, and print a table of the verdicts.
    Matrix(matrix::MatrixArguments),
    /// Run many features at once on a secure cluster under every kind of fault, then check its data and its resources.
    Soak(soak::SoakArguments),
    /// Run seeds in simulation, in virtual time, and check what came of each.
    Sim(SimArguments),
    /// Bring known bugs back, one at a time, and see whether the simulated suite catches them.
    Mutants(MutantArguments),
    /// Run the end-to-end suite: drivers, psql, pgbench and faults against real processes.
    Suite(jepsen_suite::SuiteArguments),
    /// Run sqllogictest files on a running Meridian or PostgreSQL server.
    Corpus(jepsen_suite::corpus::CorpusArguments),
    /// Run the SQL corpus of each earlier release on a fresh node.
    Released,
    /// Run random statements and programs on a fresh cluster and on PostgreSQL, and print the shortest whose answers differ.
    Differential(jepsen_suite::differential::DifferentialArguments),
    /// Run random programs, the corpus and the simulator with shortcuts off, forced and mixed.
    Mixtures(jepsen_suite::mixtures::MixtureArguments),
    /// Replace the database of corpus files and random programs with a restored, templated or dumped copy, and carry on.
    Copies(jepsen_suite::copies::CopyArguments),
    /// Run PostgreSQL's regression scripts on a fresh cluster and on PostgreSQL, and print how many statements end alike.
    Regress(jepsen_suite::regress::RegressArguments),
    /// Run PostgreSQL's isolation specs on three nodes and on PostgreSQL, and print how many permutations agree.
    Specs(jepsen_suite::specs::SpecsArguments),
    /// Compare the privileges that each statement needs with those that it needs in PostgreSQL.
    Privileges(jepsen_suite::privileges::PrivilegesArguments),
    /// Send mutated input to the parsers of a fresh node, and report panics, hangs and excess memory.
    Fuzz(jepsen_fuzz::FuzzArguments),
    /// Call every built-in function, operator, cast and aggregate with large arguments under a memory cap.
    Sweep(jepsen_fuzz::SweepArguments),
    /// Run workloads against PostgreSQL, at each isolation level, and compare what is found with what it promises.
    Control(control::ControlArguments),
    /// Check a history that a run left behind, again.
    Check(CheckArguments),
    /// Run pgbench's TPC-B on a fresh cluster, with a fault in the middle if wanted, and audit its tables.
    Pgbench(pgbench::PgbenchArguments),
    /// Run each online schema change under pgbench, then again with its node killed halfway.
    OnlineDdl(online_ddl::OnlineDdlArguments),
    /// Upgrade a cluster of the previous release under pgbench, roll it back, upgrade it again and finalize.
    Upgrade(upgrade::UpgradeArguments),
    /// Let the product decide where replicas and leases go in a large cluster of numbers, from several starts, and plot what comes of it.
    Allocator(AllocatorArguments),
    /// Run TPC-C on clusters of several sizes, and count the work for each transaction and the busiest node's share.
    Scale(jepsen_sim::scale::ScaleArguments),
    /// Put closed-loop load on a fresh cluster, and on PostgreSQL where one is installed, side by side.
    Bench(jepsen_bench::BenchArguments),
    /// Offer a fresh cluster a multiple of its capacity in an open loop, and report goodput, latency and lost leases.
    Overload(jepsen_bench::overload::OverloadArguments),
    /// Measure latency or the loss of a region, on a fresh cluster with the defaults of `cluster --global`.
    Regions(jepsen_bench::regions::RegionsArguments),
}

#[derive(Debug, Args)]
struct ClusterArguments {
    /// Start nine nodes in three distant regions, laid out as by `meridian demo --global`.
    #[arg(long)]
    global: bool,
    /// How many nodes. [default: 3, or one for each zone]
    #[arg(long)]
    nodes: Option<usize>,
    /// Over how many regions they are spread. [default: 3]
    #[arg(long)]
    regions: Option<usize>,
    #[command(flatten)]
    topology: TopologyFlags,
    /// SQL port of the first node.
    #[arg(long, default_value_t = 7500)]
    sql_port: u16,
    /// Keep data and logs in this directory.
    #[arg(long)]
    directory: Option<PathBuf>,
    /// More arguments for every node.
    #[arg(last = true)]
    arguments: Vec<String>,
}

#[derive(Debug, Args)]
struct CheckArguments {
    /// Whose history it is.
    #[arg(long, value_parser = clap::builder::PossibleValuesParser::new(workload::names_with_regional()))]
    workload: String,
    /// The level that its clients asked for.
    #[arg(long, value_enum, default_value = "serializable")]
    isolation: Isolation,
    /// The history, in lines of JSON.
    history: PathBuf,
    /// Write verdict and report into this directory.
    #[arg(long)]
    output: Option<PathBuf>,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    match &arguments.command {
        Command::Sim(arguments) => return jepsen_sim::command::run(arguments),
        Command::Scale(arguments) => return jepsen_sim::scale::run(arguments),
        _ => {}
    }
    pgwire_server::logging::start(pgwire_server::logging::LogFormat::Text, "warn,jepsen=info");
    // Each client of a check with many is a file.
    pgwire_server::file_limit::raise_file_limit();
    tokio::runtime::Runtime::new()?.block_on(async {
        // On a signal everything is dropped, which ends what was started; then the program ends.
        tokio::select! {
            biased;
            result = obey(arguments.command) => result,
            signal = stop_signal() => signal.and_then(|name| bail!("ended by {name}")),
        }
    })
}

/// Returns when the program is asked to end, with the signal's name.
async fn stop_signal() -> Result<&'static str> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hang_up = signal(SignalKind::hangup())?;
    tokio::select! {
        _ = terminate.recv() => Ok("SIGTERM"),
        _ = hang_up.recv() => Ok("SIGHUP"),
        interrupted = tokio::signal::ctrl_c() => interrupted.map(|()| "Ctrl-C").map_err(Into::into),
    }
}

async fn obey(command: Command) -> Result<()> {
    match command {
        Command::Cluster(arguments) => run_cluster(arguments).await,
        Command::Run(arguments) => run::run(&arguments).await,
        Command::Matrix(arguments) => matrix::run(&arguments).await,
        Command::Soak(arguments) => soak::run(&arguments).await,
        Command::Sim(_) | Command::Scale(_) => bail!("simulation runs by itself"),
        Command::Mutants(arguments) => jepsen_sim::mutants::run(&arguments).await,
        Command::Suite(arguments) => jepsen_suite::run(&arguments).await,
        Command::Corpus(arguments) => jepsen_suite::corpus::run_files(&arguments).await,
        Command::Released => jepsen_suite::corpus::released::run().await,
        Command::Differential(arguments) => jepsen_suite::differential::run(&arguments).await,
        Command::Mixtures(arguments) => {
            jepsen_suite::mixtures::run(&arguments, &jepsen_sim::mutants::shortcut_mutants()).await
        }
        Command::Copies(arguments) => jepsen_suite::copies::run(&arguments).await,
        Command::Regress(arguments) => jepsen_suite::regress::run(&arguments).await,
        Command::Specs(arguments) => jepsen_suite::specs::run(&arguments).await,
        Command::Privileges(arguments) => jepsen_suite::privileges::run(&arguments).await,
        Command::Control(arguments) => control::run(&arguments).await,
        Command::Fuzz(arguments) => jepsen_fuzz::fuzz(&arguments).await,
        Command::Sweep(arguments) => jepsen_fuzz::sweep(&arguments).await,
        Command::Check(arguments) => check(&arguments),
        Command::Allocator(arguments) => jepsen_sim::allocator::run(&arguments),
        Command::Bench(arguments) if arguments.names_vectors() => {
            jepsen_bench::run(&arguments).await?;
            jepsen_suite::vector_bench::run(arguments.report.as_deref()).await
        }
        Command::Bench(arguments) => jepsen_bench::run(&arguments).await,
        Command::Overload(arguments) => jepsen_bench::overload::run(&arguments).await,
        Command::Regions(arguments) => jepsen_bench::regions::run(&arguments).await,
        Command::OnlineDdl(arguments) => online_ddl::run(&arguments).await,
        Command::Upgrade(arguments) => upgrade::run(&arguments).await,
        Command::Pgbench(arguments) => pgbench::run(&arguments).await,
    }
}

/// A directory that is removed at the end, unless one was named.
fn directory(named: Option<&PathBuf>) -> Result<(PathBuf, Option<tempfile::TempDir>)> {
    match named {
        Some(directory) => Ok((directory.clone(), None)),
        None => {
            let temporary = tempfile::TempDir::with_prefix("meridian-")?;
            Ok((temporary.path().to_path_buf(), Some(temporary)))
        }
    }
}

fn check(arguments: &CheckArguments) -> Result<()> {
    let file = std::fs::File::open(&arguments.history)?;
    let history = History::read_json(std::io::BufReader::new(file))?;
    let workload = workload::named(&arguments.workload).context("no such workload")?;
    let verdict = workload.check(&history).at_level(workload.name(), arguments.isolation);
    if let Some(output) = &arguments.output {
        report::write(output, workload.name(), &history, &verdict)?;
    }
    println!("{}: {verdict}", workload.name());
    if !verdict.is_valid() {
        bail!("not valid");
    }
    Ok(())
}

async fn run_cluster(arguments: ClusterArguments) -> Result<()> {
    let (path, _guard) = directory(arguments.directory.as_ref())?;
    let topology = arguments.topology.resolve(arguments.global, arguments.nodes, arguments.regions);
    let config = ClusterConfig {
        first_sql_port: Some(arguments.sql_port),
        arguments: arguments.arguments,
        ..ClusterConfig::in_directory(&path)?.with_topology(topology.map_err(anyhow::Error::msg)?)
    };
    let cluster = Cluster::start(config).await?;
    println!("{} nodes in {} regions, data and logs in {}:", cluster.len(), cluster.config().regions, path.display());
    for index in 0..cluster.len() {
        let node = cluster.node(index);
        let ports = node.ports();
        println!(
            "  node {} ({}): psql -h 127.0.0.1 -p {} -U postgres    http://127.0.0.1:{}/metrics    process {}",
            index + 1,
            node.region(),
            ports.sql,
            ports.http,
            node.id().unwrap_or(0)
        );
    }
    println!("round trip between regions: {}. Ctrl-C ends all of it.", cluster.config().latency);
    stop_signal().await?;
    Ok(())
}
