//! Closed-loop load, with figures that say what they were measured on.
//!
//! ```text
//!   Meridian (three processes) ─┐                      ┌─ leaseholder's gateway ─┐
//!   PostgreSQL alone ───────────┼─▶ the same load on ──┤  another gateway        ├─▶ one table, side by side
//!   PostgreSQL + 2 standbys ────┘                      └─ PostgreSQL ────────────┘
//! ```
//!
//! Each client waits for its answer before it asks again. One system runs at a time; each line is printed as it is measured, and all of
//! them side by side at the end. Where PostgreSQL is installed the same load runs on it in the same run, alone and with two
//! synchronous standbys, either of which must have a commit on disk.
//!
//! Knows nothing of why a figure is what it is.

mod access_paths;
mod definitions;
mod load;
pub(crate) mod postgres;
mod queries;
mod report;
mod start;
mod sysbench;
mod tpch;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use clap::{Args, ValueEnum};
use pgwire_server::cli::parse_duration;

use crate::cluster::{Cluster, ClusterConfig, find_binary};
use load::{Line, Protocol, Target, Workload};
use queries::Answer;
use report::{Report, System};

pub(crate) use postgres::{Server, find as find_postgres};

/// `jepsen bench`
#[derive(Clone, Debug, Args)]
pub struct BenchArguments {
    /// How long each measurement takes.
    #[arg(long, default_value = "10s", value_parser = parse_duration)]
    time: Duration,
    /// Numbers of clients.
    #[arg(long, value_delimiter = ',', default_value = "1,16")]
    clients: Vec<usize>,
    /// Rows in the table of accounts; there is a branch for each 10,000 of them, and ten tellers a branch.
    #[arg(long, default_value_t = 100_000)]
    rows: u64,
    /// What to measure; everything if it is not given.
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Piece>,
    /// In which form statements are sent.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "prepared,simple")]
    protocols: Vec<Protocol>,
    /// Into how many ranges the accounts are split. The other tables of the load lie in the last.
    #[arg(long, default_value_t = 1)]
    ranges: u64,
    /// Files of SQL, such as the schemas of applications, whose loading is timed along with the definitions.
    #[arg(long, value_delimiter = ',')]
    schemas: Vec<PathBuf>,
    /// Leave PostgreSQL out.
    #[arg(long)]
    no_postgres: bool,
}

/// A part of the bench that can be run by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Piece {
    /// Reading a row by its key.
    Read,
    /// Summing a column over 100 keys.
    Sum,
    /// The first ten of 100 rows, in an order that no index has.
    Top,
    /// Ten rows, each joined to a row of a large table by its key.
    Join,
    /// Inserting a row.
    Insert,
    /// Updating a row by its key.
    Write,
    /// pgbench's transaction.
    TpcB,
    /// From the start of `meridian demo` to its first acknowledged row on three voters, and its memory.
    Demo,
    /// `pgbench -i -s 10`.
    Init,
    /// sysbench's `oltp_read_only`.
    Sysbench,
    /// What queries read of a million rows, where an index should serve them.
    AccessPaths,
    /// The queries of TPC-H at scale factor 0.1.
    TpcH,
    /// CREATE, ALTER, TRUNCATE and DROP, also beside 5,000 tables.
    Definitions,
}

impl BenchArguments {
    fn includes(&self, piece: Piece) -> bool {
        self.only.is_empty() || self.only.contains(&piece)
    }

    fn workloads(&self) -> Vec<Workload> {
        let pieces = [
            (Piece::Read, Workload::PointRead),
            (Piece::Sum, Workload::SpanSum),
            (Piece::Top, Workload::SpanTop),
            (Piece::Join, Workload::LookupJoin),
            (Piece::Insert, Workload::Insert),
            (Piece::Write, Workload::PointWrite),
            (Piece::TpcB, Workload::TpcB),
        ];
        pieces.into_iter().filter(|(piece, _)| self.includes(*piece)).map(|(_, workload)| workload).collect()
    }
}

/// Runs what was asked for and prints the figures.
///
/// # Errors
/// When a cluster or a load does not come up.
pub async fn run(arguments: &BenchArguments) -> Result<()> {
    let directory = tempfile::TempDir::with_prefix("meridian-bench-")?;
    println!(
        "closed loop over loopback, {} rows, {:?} a line, {} processors, {}; the load runs on the same machine",
        arguments.rows,
        arguments.time,
        std::thread::available_parallelism().map_or(0, usize::from),
        find_binary()?.display(),
    );
    if arguments.includes(Piece::Demo) {
        start::demo(directory.path()).await?;
    }
    if arguments.only == [Piece::Demo] {
        return Ok(());
    }
    let mut report = Report::default();
    let ours = measure_meridian(arguments, &directory.path().join("meridian"), &mut report).await?;
    let mut theirs = Answers::default();
    match postgres::find() {
        _ if arguments.no_postgres => {}
        Some(binaries) => theirs = measure_postgres(arguments, directory.path(), &binaries, &mut report).await?,
        None => println!("no PostgreSQL is installed here: nothing to compare with"),
    }
    println!("{report}");
    queries::compare(access_paths::TITLE, &ours.access_paths, &theirs.access_paths)?;
    queries::compare(tpch::TITLE, &ours.tpch, &theirs.tpch)
}

/// What single queries came to on one system.
#[derive(Default)]
struct Answers {
    access_paths: Vec<Answer>,
    tpch: Vec<Answer>,
}

impl Answers {
    async fn of(port: u16, arguments: &BenchArguments) -> Result<Answers> {
        let mut answers = Answers::default();
        if arguments.includes(Piece::AccessPaths) {
            answers.access_paths = access_paths::measure(port).await?;
        }
        if arguments.includes(Piece::TpcH) {
            answers.tpch = tpch::measure(port).await?;
        }
        Ok(answers)
    }
}

async fn measure_meridian(arguments: &BenchArguments, directory: &Path, report: &mut Report) -> Result<Answers> {
    let config = ClusterConfig { fault_hooks: false, ..ClusterConfig::in_directory(directory)? };
    let cluster = Cluster::start(config).await?;
    let processes: Vec<u32> = (0..cluster.len()).filter_map(|index| cluster.node(index).id()).collect();
    let target = |index: usize| Target { port: cluster.node(index).ports().sql, processes: processes.clone() };
    let resident = |when: &str| {
        let mib: Vec<String> = (0..cluster.len())
            .map(|index| (cluster.node(index).resident_bytes().unwrap_or(0) >> 20).to_string())
            .collect();
        println!("resident memory of the three processes {when}: {} MiB", mib.join(", "));
    };
    resident("at the start");
    if arguments.includes(Piece::Init) {
        start::pgbench_init("meridian", target(0).port).await?;
        resident("after pgbench -i -s 10");
    }
    load::fill(target(0).port, arguments.rows).await?;
    for first in (1..arguments.ranges).map(|range| range * arguments.rows / arguments.ranges) {
        cluster.connect(0).await?.batch_execute(&format!("ALTER TABLE accounts SPLIT AT VALUES ({first})")).await?;
    }
    let leaseholder = cluster.leaseholder("accounts").await?;
    measure(System::LeaseholderGateway, &target(leaseholder), arguments, report).await?;
    measure(System::OtherGateway, &target((leaseholder + 1) % cluster.len()), arguments, report).await?;
    if arguments.includes(Piece::Sysbench) && sysbench::prepare(target(0).port).await? {
        let leaseholder = cluster.leaseholder(sysbench::TABLE).await?;
        for (system, node) in [(System::LeaseholderGateway, leaseholder), (System::OtherGateway, leaseholder + 1)] {
            sysbench::read_only(system, &target(node % cluster.len()), arguments.time).await?;
        }
    }
    let answers = Answers::of(target(leaseholder).port, arguments).await?;
    measure_definitions("Meridian", target(0).port, arguments).await?;
    resident("at the end");
    Ok(answers)
}

async fn measure_postgres(
    arguments: &BenchArguments,
    directory: &Path,
    binaries: &Path,
    report: &mut Report,
) -> Result<Answers> {
    let mut answers = Answers::default();
    for (system, standbys) in [(System::PostgresAlone, 0), (System::PostgresStandbys, 2)] {
        let server = postgres::Server::start(binaries, &directory.join(format!("pg{standbys}")), standbys).await?;
        if arguments.includes(Piece::Init) {
            start::pgbench_init(system.name(), server.port()).await?;
        }
        load::fill(server.port(), arguments.rows).await?;
        let target = Target { port: server.port(), processes: server.processes() };
        measure(system, &target, arguments, report).await?;
        if arguments.includes(Piece::Sysbench) && sysbench::prepare(target.port).await? {
            sysbench::read_only(system, &target, arguments.time).await?;
        }
        if system == System::PostgresAlone {
            answers = Answers::of(server.port(), arguments).await?;
        }
        measure_definitions(system.name(), server.port(), arguments).await?;
        server.stop().await;
    }
    Ok(answers)
}

async fn measure_definitions(system: &str, port: u16, arguments: &BenchArguments) -> Result<()> {
    if !arguments.includes(Piece::Definitions) {
        return Ok(());
    }
    definitions::load_schemas(system, port, &arguments.schemas).await?;
    definitions::measure(system, port).await
}

async fn measure(system: System, target: &Target, arguments: &BenchArguments, report: &mut Report) -> Result<()> {
    println!("{}: {}", system.name(), system.durability());
    for workload in arguments.workloads() {
        for protocol in &arguments.protocols {
            for clients in &arguments.clients {
                let line = Line { workload, protocol: *protocol, clients: *clients };
                let figures = load::run(target, line, arguments.time, arguments.rows).await?;
                println!("  {line}: {figures}");
                report.add(line, system, figures);
            }
        }
    }
    Ok(())
}
