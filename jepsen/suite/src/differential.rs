//! The same statements on Meridian and on PostgreSQL: every difference must be one that is meant.
//!
//! The statements, and why some of their answers differ, are in `jepsen/differential`. Random ones follow, none of whose answers may differ.

pub(crate) mod programs;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, ValueEnum};
use clock::Random;
use jepsen_harness::cluster::Cluster;
use jepsen_harness::postgres::{self, Server};
use topology::parse_duration;

use self::programs::{Programs, Version};
use super::{drivers, on_own_cluster, postgres18};

/// For how long one comparison may take.
const BOUND: Duration = Duration::from_secs(600);

/// How many random statements one seed makes, on tables of its own.
const STATEMENTS_A_SEED: u64 = 1_000;

/// The same for queries on regional tables, where each scan asks all nodes.
const REGIONAL_QUERIES_A_SEED: u64 = 300;

/// The statements whose reads are compared: enough to tell a share of 99 % from one of 98 %.
const MEASURED_STATEMENTS: u64 = 2_000;

/// The programs that the suite runs.
const SUITE_SEEDS: std::ops::RangeInclusive<u64> = 1..=12;

/// Scripts that test the comparison itself, and whether it must report a difference.
const SUITE_SCRIPTS: [(&str, bool); 4] = [
    (include_str!("differential/programs/scripts/gap_after_failure.sql"), false),
    (include_str!("differential/programs/scripts/gap_after_success.sql"), true),
    (include_str!("differential/programs/scripts/sequence_behind.sql"), true),
    (include_str!("differential/programs/scripts/check_under_role.sql"), true),
];

const DEFAULT_SHRINK_REPLAYS: usize = 200;

/// `jepsen differential`
#[derive(Clone, Debug, Args)]
pub struct DifferentialArguments {
    /// For how long further seeds are begun.
    #[arg(long, default_value = "60s", value_parser = parse_duration)]
    time: Duration,
    /// The first seed, which the next ones follow; a random one if it is not given.
    #[arg(long)]
    seed: Option<u64>,
    /// Generate only this kind of test. By default, each seed generates queries and programs, and the first also compares
    /// rows read, unless a mode is forced.
    #[arg(long, value_enum)]
    only: Option<Kind>,
    /// Run every eligible plan in this mode, and report how many random queries did.
    #[arg(long, value_enum)]
    force: Option<Mode>,
    /// Make the tables REGIONAL BY ROW, with rows in all regions, and query them from every region. Writes against their
    /// constraints replace the programs.
    #[arg(long, conflicts_with_all = ["print", "port"])]
    regional: bool,
    /// Run the programs of jepsen/role-programs, and check that no function runs with more rights than on PostgreSQL.
    #[arg(long, conflicts_with_all = ["only", "regional"])]
    roles: bool,
    /// Publish all tables of the programs, and also compare each step's pgoutput messages.
    #[arg(long, conflicts_with_all = ["only", "regional", "roles"])]
    changes: bool,
    /// The version of PostgreSQL, which Meridian then reports. With 18, only programs run, and they also use newer SQL.
    #[arg(long, value_enum, default_value = "15", conflicts_with_all = ["only", "regional"])]
    postgresql_version: Version,
    /// Continue with the next seed after a difference.
    #[arg(long)]
    keep_going: bool,
    /// The most replays spent on shrinking one program.
    #[arg(long, default_value_t = DEFAULT_SHRINK_REPLAYS)]
    shrink_replays: usize,
    /// Compare all tables at this interval of a program's steps, and at its end. Reading them takes most of the time.
    #[arg(long, default_value_t = 1)]
    tables_every: usize,
    /// Print the seed's program, and run nothing.
    #[arg(long, requires = "seed")]
    print: bool,
    /// Run and shrink a program that an earlier run printed, instead of generating any.
    #[arg(long, conflicts_with_all = ["seed", "only", "regional"])]
    script: Option<PathBuf>,
    /// Read the grammar of programs from this directory instead of jepsen/programs.
    #[arg(long)]
    grammar: Option<PathBuf>,
    /// Random queries for each seed. [default: 1000, or 300 with --regional, or 2000 for rows read]
    #[arg(long)]
    queries: Option<u64>,
    /// Use the nodes of a running `jepsen cluster` at these comma-separated loopback ports instead of a fresh cluster.
    #[arg(long, requires = "postgres_port", value_delimiter = ',')]
    port: Vec<u16>,
    /// Use the PostgreSQL test server at this loopback port instead of a fresh one.
    #[arg(long, requires = "port")]
    postgres_port: Option<u16>,
}

impl DifferentialArguments {
    fn grammar(&self) -> Option<PathBuf> {
        self.grammar.clone().or_else(|| self.roles.then(|| crate::data_path("role-programs")))
    }

    /// The only kind of test to generate, if the flags select one.
    fn only(&self) -> Option<Kind> {
        let has_only_programs = self.roles || self.changes || self.postgresql_version == Version::Postgres18;
        if has_only_programs { Some(Kind::Programs) } else { self.only }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Kind {
    /// Independent statements over fixed tables.
    Queries,
    /// Scripts with DDL, roles, triggers and transactions.
    Programs,
    /// One seed's statements over large, indexed tables. 99 % must read at most ten times PostgreSQL's rows, or under 100.
    RowsRead,
    /// The same for the statements of jepsen/applications, which are installed first.
    ApplicationReads,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Mode {
    /// In DataFusion, on the gateway.
    Vectorized,
    /// On the leaseholders.
    Distributed,
}

impl Mode {
    fn name(self) -> &'static str {
        match self {
            Mode::Vectorized => "vectorized",
            Mode::Distributed => "distributed",
        }
    }

    /// The session settings that force the mode.
    fn settings(self) -> &'static [&'static str] {
        match self {
            Mode::Vectorized => &["vectorize = always", "distsql = off"],
            Mode::Distributed => &["vectorize = always", "distsql = always"],
        }
    }
}

/// Compares random queries and programs on Meridian and PostgreSQL, seed after seed, and prints the differences.
///
/// # Errors
/// With the seeds whose results differ.
pub async fn run(arguments: &DifferentialArguments) -> Result<()> {
    let first = arguments.seed.unwrap_or_else(|| Random::from_entropy().range(0, 1 << 32));
    if arguments.print {
        let grammar = arguments.grammar();
        print!("{}", programs::script(grammar.as_deref(), first, arguments.postgresql_version, arguments.changes)?);
        return Ok(());
    }
    if let Some(postgres_port) = arguments.postgres_port {
        return compare(arguments, first, &arguments.port, postgres_port).await;
    }

    let bin = match (arguments.postgresql_version, postgres18::find()) {
        (Version::Postgres15, _) => find_postgres()?,
        (Version::Postgres18, Some(bin)) => bin,
        (Version::Postgres18, None) => {
            println!("SKIPPED random programs: {}", postgres18::MISSING);
            return Ok(());
        }
    };
    on_own_cluster("differential", Cluster::start, async |cluster| {
        let postgres = Server::start(&bin, &cluster.config().directory.join("random"), 0).await?;
        if arguments.changes {
            postgres.enable_logical_decoding()?;
        }
        compare(arguments, first, &gateways(cluster), postgres.port()).await
    })
    .await
}

async fn compare(arguments: &DifferentialArguments, first: u64, gateways: &[u16], postgres_port: u16) -> Result<()> {
    if !matches!(arguments.only, Some(Kind::RowsRead | Kind::ApplicationReads)) {
        compare_seeds(arguments, first, gateways, postgres_port).await?;
        let is_special = arguments.regional || arguments.force.is_some();
        if is_special || arguments.only().is_some() || arguments.script.is_some() {
            return Ok(());
        }
    }
    ensure!(!arguments.regional, "rows read cannot be compared with --regional");

    let is_generated = arguments.only != Some(Kind::ApplicationReads);
    let mut command = drivers::command(if is_generated { "rows_read.py" } else { "application_reads.py" });
    command.args([gateways[0], postgres_port].map(|port| port.to_string()));
    if is_generated {
        command.args([first, arguments.queries.unwrap_or(MEASURED_STATEMENTS)].map(|number| number.to_string()));
        command.args(arguments.force.map(|mode| format!("--force={}", mode.name())));
    }

    let status = command.status().await.with_context(drivers::cannot_run)?;
    ensure!(status.success(), "the comparison of answers and rows read failed");
    Ok(())
}

async fn compare_seeds(
    arguments: &DifferentialArguments,
    first: u64,
    gateways: &[u16],
    postgres_port: u16,
) -> Result<()> {
    let includes = |kind| arguments.only().is_none_or(|only| only == kind);
    let mut programs =
        Programs::new(arguments.grammar().as_deref(), gateways, postgres_port, arguments.shrink_replays)?;
    programs.set_version(arguments.postgresql_version);
    programs.add_defaults(arguments.force.map(Mode::settings).unwrap_or_default());
    programs.tables_every = arguments.tables_every;
    if arguments.roles {
        programs.compare_roles();
    }
    if arguments.changes {
        programs.compare_changes();
    }
    if let Some(path) = &arguments.script {
        let script = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        if let Some(report) = programs.compare_script(&script).await? {
            bail!("\n{report}");
        }
        return programs.clean_up().await;
    }

    let mut differing = Vec::new();

    let begun = Instant::now();
    for seed in (first..=u64::MAX).take_while(|seed| *seed == first || begun.elapsed() < arguments.time) {
        let mut record = |report: String| {
            println!("{report}");
            differing.push(seed);
        };
        if includes(Kind::Queries) {
            match compare_random(gateways, postgres_port, seed, arguments.queries, arguments.force, arguments.regional)
                .await
            {
                Ok(summary) => println!("{summary}"),
                Err(error) => record(format!("{error:#}")),
            }
        }
        if includes(Kind::Programs) && arguments.regional {
            match drivers::run(
                "regional_tables.py",
                driver_arguments(gateways, postgres_port, seed, STATEMENTS_A_SEED),
                BOUND,
            )
            .await
            {
                Ok(summary) => println!("{summary}"),
                Err(error) => record(format!("{error:#}")),
            }
        } else if includes(Kind::Programs)
            && let Some(report) = programs.compare(seed).await.with_context(|| format!("program {seed}"))?
        {
            record(report);
        }
        if !differing.is_empty() && !arguments.keep_going {
            break;
        }
    }

    if includes(Kind::Programs) && !arguments.regional {
        println!("from seed {first}: {}", programs.summary());
        programs.clean_up().await?;
    }
    differing.dedup();
    ensure!(differing.is_empty(), "results differ for seeds {differing:?}");
    Ok(())
}

/// Runs the programs of a few fixed seeds, and the scripts that test the comparison.
pub(super) async fn check_programs(cluster: &mut Cluster) -> Result<String> {
    let postgres = start_postgres(cluster, "programs").await?;
    let mut programs = Programs::new(None, &gateways(cluster), postgres.port(), DEFAULT_SHRINK_REPLAYS)?;
    for seed in SUITE_SEEDS {
        if let Some(report) = programs.compare(seed).await? {
            bail!("\n{report}");
        }
    }
    let summary = programs.summary();

    for (script, differs) in SUITE_SCRIPTS {
        match programs.compare_script(script).await? {
            Some(report) => ensure!(differs && !report.contains("shrinking stopped"), "\n{report}"),
            None => ensure!(!differs, "no difference was found in\n{script}"),
        }
    }

    programs.clean_up().await?;
    Ok(summary)
}

pub(super) async fn check(cluster: &mut Cluster) -> Result<String> {
    let postgres = start_postgres(cluster, "differential").await?;
    let scripts = files_in("differential")?.into_iter().map(|path| path.to_string_lossy().into_owned());
    let said = drivers::run("differential.py", ports(cluster, &postgres).into_iter().chain(scripts), BOUND).await?;
    Ok(format!("{said}; {}", compare_random(&gateways(cluster), postgres.port(), 1, None, None, false).await?))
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

fn driver_arguments(gateways: &[u16], postgres_port: u16, seed: u64, count: u64) -> Vec<String> {
    let mut arguments = vec![Vec::from_iter(gateways.iter().map(u16::to_string)).join(",")];
    arguments.extend([postgres_port.into(), seed, count].map(|number| number.to_string()));
    arguments
}

async fn compare_random(
    gateways: &[u16],
    postgres_port: u16,
    seed: u64,
    count: Option<u64>,
    forced: Option<Mode>,
    is_regional: bool,
) -> Result<String> {
    let count = count.unwrap_or(if is_regional { REGIONAL_QUERIES_A_SEED } else { STATEMENTS_A_SEED });
    let mut arguments = driver_arguments(gateways, postgres_port, seed, count);
    arguments.extend(is_regional.then(|| "regional".to_owned()));
    arguments.extend(forced.map(|mode| mode.name().to_owned()));
    drivers::run("random_queries.py", arguments, BOUND).await
}

/// The SQL ports of all nodes. The founder, which starts with all leases, comes last.
pub(super) fn gateways(cluster: &Cluster) -> Vec<u16> {
    (1..cluster.len()).chain([0]).map(|index| cluster.node(index).ports().sql).collect()
}

/// Those of the first node and of PostgreSQL.
pub(super) fn ports(cluster: &Cluster, postgres: &Server) -> [String; 2] {
    [cluster.node(1).ports().sql, postgres.port()].map(|port| port.to_string())
}

/// A fresh PostgreSQL, in a folder of this name beside the cluster's data.
pub(super) async fn start_postgres(cluster: &Cluster, folder: &str) -> Result<Server> {
    Server::start(&find_postgres()?, &cluster.config().directory.join(folder), 0).await
}

fn find_postgres() -> Result<PathBuf> {
    postgres::find().context("there is no PostgreSQL server below /usr/lib/postgresql; .ci/tools installs one")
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
