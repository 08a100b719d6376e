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
//! synchronous standbys, either of which must have a commit on disk. No range is split for its load, and leases move only among several ranges
//! of accounts.
//!
//! Knows nothing of why a figure is what it is.
#![allow(clippy::disallowed_methods, reason = "tests of real processes use the real world")]

mod access_paths;
mod bulk;
mod closed_loop;
mod counters;
mod definitions;
mod load;
pub mod overload;
mod plot;
mod queries;
mod report;
mod schema_load;
mod start;
mod sysbench;
mod tpcc;
mod tpch;
mod ycsb;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::{Args, ValueEnum};
use clock::Random;
use jepsen_harness::cluster::{Cluster, ClusterConfig, connect, find_binary};
use jepsen_harness::parse_duration;
use jepsen_harness::postgres::{self, Server};

use closed_loop::{Operation, Target};
use load::{Protocol, Workload};
use report::{Report, System};

/// `jepsen bench`
#[derive(Clone, Debug, Args)]
pub struct BenchArguments {
    /// How long each measurement takes.
    #[arg(long, default_value = "10s", value_parser = parse_duration)]
    time: Duration,
    /// How long its load runs before, on every system alike: caches fill, and ranges wake.
    #[arg(long, default_value = "2s", value_parser = parse_duration)]
    warmup: Duration,
    /// Numbers of clients.
    #[arg(long, value_delimiter = ',', default_value = "1,16,64")]
    clients: Vec<usize>,
    /// Rows of accounts, one run for each; YCSB's table has the first. There is a branch for each 10,000 accounts, and ten tellers a branch.
    #[arg(long, value_delimiter = ',', default_value = "100000", value_parser = clap::value_parser!(u64).range(1..))]
    rows: Vec<u64>,
    /// What to measure; everything if it is not given.
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Piece>,
    /// In which form statements are sent.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "prepared,simple")]
    protocols: Vec<Protocol>,
    /// Into how many ranges the accounts are split; one run for each. The other tables of the load lie in the last.
    #[arg(long, value_delimiter = ',', default_value = "1")]
    ranges: Vec<u64>,
    /// How many warehouses TPC-C has.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(i32).range(1..))]
    warehouses: i32,
    /// The scale factor of TPC-H: about so many gigabytes.
    #[arg(long, default_value_t = 0.1)]
    tpch_scale: f64,
    /// How many mebibytes of CSV are copied.
    #[arg(long, default_value_t = 128)]
    copy_mib: usize,
    /// Write the figures of loads and queries into this directory, as JSON and as plots: SVG, and PNG where `rsvg-convert` is installed.
    #[arg(long)]
    report: Option<PathBuf>,
    /// Files of SQL, such as the schemas of applications, whose loading is timed along with the definitions.
    #[arg(long, value_delimiter = ',')]
    schemas: Vec<PathBuf>,
    /// How often `schema-load` runs on each system.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..))]
    runs: u16,
    /// Count the servers' system calls. It needs `perf` and the right to trace, and slows each call a little.
    #[arg(long)]
    system_calls: bool,
    /// Another build of `meridian`, which gets the same loads in the same run: before a change, beside after it.
    #[arg(long)]
    baseline: Option<PathBuf>,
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
    /// `pgbench -i -s 10`, then queries over its million accounts, and an index on them.
    Init,
    /// sysbench's `oltp_read_only` and `oltp_read_write`.
    Sysbench,
    /// YCSB's workloads A to F.
    Ycsb,
    /// TPC-C's transactions, and then its conditions of consistency.
    TpcC,
    /// One COPY of CSV into a table with a primary key; then CREATE TABLE AS, INSERT … SELECT and UPDATE of all its rows.
    Copy,
    /// What queries read of a million rows, where an index should serve them.
    AccessPaths,
    /// The queries of TPC-H.
    TpcH,
    /// Those, and then the same with the leases of the large tables on all nodes.
    TpcHOverNodes,
    /// CREATE, ALTER, TRUNCATE and DROP, also beside 5,000 tables.
    Definitions,
    /// A schema of 600 statements, in alternating runs with PostgreSQL, also beside 5,000 tables.
    SchemaLoad,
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
/// When a cluster or a load does not come up, or an answer is wrong.
pub async fn run(arguments: &BenchArguments) -> Result<()> {
    let directory = tempfile::TempDir::with_prefix("meridian-bench-")?;
    let conditions = format!(
        "closed loop over loopback, {:?} rows, {:?} a line after {:?} to warm up, {} processors, {}{}; the load runs on the same machine",
        arguments.rows,
        arguments.time,
        arguments.warmup,
        std::thread::available_parallelism().map_or(0, usize::from),
        find_binary()?.display(),
        arguments.baseline.as_ref().map_or(String::new(), |baseline| format!(" against {}", baseline.display())),
    );
    println!("{conditions}");
    if arguments.includes(Piece::Demo) {
        start::demo(directory.path()).await?;
    }
    if arguments.includes(Piece::SchemaLoad) {
        schema_load::compare(arguments, directory.path()).await?;
    }
    if !arguments.only.is_empty() && arguments.only.iter().all(|piece| matches!(piece, Piece::Demo | Piece::SchemaLoad))
    {
        return Ok(());
    }
    let mut report = Report::default();
    let baseline = arguments.baseline.clone().map(|binary| ("Baseline", System::BASELINE, binary));
    for (name, ways, binary) in baseline.into_iter().chain([("Meridian", System::MERIDIAN, find_binary()?)]) {
        let config =
            ClusterConfig { binary, fault_hooks: false, ..ClusterConfig::in_directory(directory.path().join(name))? };
        let cluster = &Cluster::start(config).await?;
        Bench { subject: Subject::Meridian { name, ways, cluster }, arguments, report: &mut report }.run().await?;
    }
    match postgres::find() {
        _ if arguments.no_postgres => {}
        Some(binaries) => {
            for (system, standbys) in [(System::PostgresAlone, 0), (System::PostgresStandbys, 2)] {
                let server =
                    Server::start(&binaries, &directory.path().join(format!("pg{standbys}")), standbys).await?;
                Bench { subject: Subject::Postgres(system, &server), arguments, report: &mut report }.run().await?;
                server.stop().await;
            }
        }
        None => println!("no PostgreSQL is installed here: nothing to compare with"),
    }
    println!("{report}");
    arguments.report.iter().try_for_each(|directory| report.write(directory, &conditions))?;
    report.compare_answers()
}

#[derive(Clone, Copy)]
enum Subject<'a> {
    /// One build, and the ways to it: by the leaseholder's gateway, and by another.
    Meridian {
        name: &'static str,
        ways: [System; 2],
        cluster: &'a Cluster,
    },
    Postgres(System, &'a Server),
}

impl Subject<'_> {
    /// Those of its servers.
    fn processes(self) -> Vec<u32> {
        match self {
            Subject::Meridian { cluster, .. } => {
                (0..cluster.len()).filter_map(|index| cluster.node(index).id()).collect()
            }
            Subject::Postgres(_, server) => server.processes(),
        }
    }
}

/// All pieces, on one system.
struct Bench<'a> {
    subject: Subject<'a>,
    arguments: &'a BenchArguments,
    report: &'a mut Report,
}

impl Bench<'_> {
    async fn run(mut self) -> Result<()> {
        let (name, system, port) = match self.subject {
            Subject::Meridian { name, ways, cluster } => (name, ways[0], cluster.node(0).ports().sql),
            Subject::Postgres(system, server) => (system.name(), system, server.port()),
        };
        println!("{name}: {}", system.durability());
        self.print_resident("at the start");
        // A load would else split the one range that the next is said to run on, and draw its lease to "another gateway".
        self.configure("kv.range_split.load_qps_threshold = 0").await?;
        self.configure("kv.range_split.load_cpu_threshold = 0").await?;
        self.let_leases_move(false).await?;
        if self.arguments.includes(Piece::Init) && start::pgbench_init(port, system, self.report).await? {
            self.print_resident("after pgbench -i -s 10");
            let targets = self.targets("pgbench_accounts").await?;
            bulk::on_accounts([0, targets.len() - 1].map(|at| targets[at].1.port), system, self.report).await?;
        }
        self.short_statements(port).await?;
        self.standard_loads(port).await?;
        // Standbys change nothing about a query.
        let asks = |piece| self.arguments.includes(piece) && system != System::PostgresStandbys;
        if asks(Piece::AccessPaths) {
            self.report.add_answers(access_paths::TITLE, system, access_paths::measure(port).await?);
        }
        if asks(Piece::TpcH) || asks(Piece::TpcHOverNodes) {
            let scale = self.arguments.tpch_scale;
            let title = format!("The queries of TPC-H at scale factor {scale}");
            self.report.add_answers(&title, system, tpch::measure(port, scale).await?);
            if let Subject::Meridian { cluster, .. } = self.subject
                && self.arguments.includes(Piece::TpcHOverNodes)
            {
                tpch::over_nodes(port, scale, [0, 1, 2].map(|index| cluster.node(index).region())).await?;
            }
        }
        if self.arguments.includes(Piece::Definitions) {
            definitions::load_schemas(name, port, &self.arguments.schemas).await?;
            definitions::measure(name, port).await?;
        }
        if self.arguments.includes(Piece::Copy) {
            bulk::copy_csv(port, &self.subject.processes(), self.arguments.copy_mib, system, self.report).await?;
        }
        self.print_resident("at the end");
        Ok(())
    }

    /// For each number of rows and of ranges on tables of their own. PostgreSQL has no ranges, and runs each as it is.
    async fn short_statements(&mut self, port: u16) -> Result<()> {
        let (BenchArguments { rows, ranges, protocols, .. }, workloads) = (self.arguments, self.arguments.workloads());
        let layouts = rows.iter().flat_map(|rows| std::iter::repeat(rows).zip(ranges));
        for (place, (rows, ranges)) in layouts.enumerate().filter(|_| !workloads.is_empty()) {
            let (client, schema) = (connect(port).await?, format!("short{place}"));
            let (prelude, table) = (format!("SET search_path = {schema}"), format!("{schema}.tellers"));
            client.batch_execute(&format!("CREATE SCHEMA {schema}; {prelude}")).await?;
            load::fill(&client, *rows).await?;
            if matches!(self.subject, Subject::Meridian { .. }) {
                load::split(&client, *rows, *ranges).await?;
            }
            self.let_leases_move(*ranges > 1).await?;
            for &workload in &workloads {
                for &protocol in protocols {
                    let name = format!("{}, {}, {rows} rows, {ranges} ranges", workload.name(), protocol.name());
                    let worker = |_, random| load::Worker { workload, protocol, random, rows: *rows };
                    self.measure(&name, &table, &prelude, worker).await?;
                }
            }
        }
        self.let_leases_move(false).await
    }

    async fn let_leases_move(&self, may: bool) -> Result<()> {
        self.configure(&format!("kv.allocator.lease_rebalancing.enabled = {may}")).await
    }

    /// Changes a setting of the cluster, if it is Meridian.
    async fn configure(&self, assignment: &str) -> Result<()> {
        let Subject::Meridian { cluster, .. } = self.subject else { return Ok(()) };
        Ok(cluster.connect(0).await?.batch_execute(&format!("SET CLUSTER SETTING {assignment}")).await?)
    }

    async fn standard_loads(&mut self, port: u16) -> Result<()> {
        let (arguments, client) = (self.arguments, connect(port).await?);
        if arguments.includes(Piece::Sysbench) && sysbench::prepare(port).await? {
            for (system, target) in self.targets(sysbench::TABLE).await? {
                sysbench::run(&target, arguments.time, system, self.report).await?;
            }
        }
        if arguments.includes(Piece::Ycsb) {
            let records = ycsb::Records::fill(&client, arguments.rows[0]).await?;
            for (name, mix) in ycsb::MIXES {
                self.measure(name, "usertable", "", |_, random| ycsb::Worker { records: records.clone(), mix, random })
                    .await?;
            }
        }
        if arguments.includes(Piece::TpcC) {
            tpcc::fill(&client, arguments.warehouses).await?;
            let terminal = |number, random| tpcc::Terminal::new(number, arguments.warehouses, random);
            let name = format!("TPC-C, {} warehouses", arguments.warehouses);
            self.measure(&name, "tpcc.warehouse", tpcc::PRELUDE, terminal).await?;
            tpcc::audit(&client).await?;
        }
        Ok(())
    }

    /// Runs a load with each number of clients, by each way to a table.
    async fn measure<O: Operation>(
        &mut self,
        name: &str,
        table: &str,
        prelude: &str,
        client: impl Fn(usize, Random) -> O,
    ) -> Result<()> {
        for &clients in &self.arguments.clients {
            for (system, target) in self.targets(table).await? {
                let random =
                    |number: usize| Random::from_seed(number as u64).fork(&format!("{name} {clients} {system:?}"));
                let operations = (0..clients).map(|number| client(number, random(number))).collect();
                let times = [self.arguments.warmup, self.arguments.time];
                let figures =
                    closed_loop::run(&target, prelude, operations, times, self.arguments.system_calls).await?;
                println!("  {}: {name}, {clients} clients: {figures}", system.name());
                self.report.add(name, clients, system, figures);
            }
        }
        Ok(())
    }

    /// The ways to a table, the shortest first.
    async fn targets(&self, table: &str) -> Result<Vec<(System, Target)>> {
        let (ways, cluster) = match self.subject {
            Subject::Meridian { ways, cluster, .. } => (ways, cluster),
            Subject::Postgres(system, server) => {
                return Ok(vec![(
                    system,
                    Target { port: server.port(), processes: server.processes(), http_ports: Vec::new() },
                )]);
            }
        };
        let target = |index: usize| Target {
            port: cluster.node(index % cluster.len()).ports().sql,
            processes: self.subject.processes(),
            http_ports: (0..cluster.len()).map(|index| cluster.node(index).ports().http).collect(),
        };
        let leaseholder = cluster.leaseholder(table).await?;
        Ok(ways.into_iter().zip((leaseholder..).map(target)).collect())
    }

    fn print_resident(&self, when: &str) {
        if let Subject::Meridian { cluster, .. } = self.subject {
            let mib =
                (0..cluster.len()).map(|index| (cluster.node(index).resident_bytes().unwrap_or(0) >> 20).to_string());
            println!("  resident memory of the three processes {when}: {} MiB", Vec::from_iter(mib).join(", "));
        }
    }
}
