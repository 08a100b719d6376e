//! A cluster under one selection of shortcuts. Each test runs as the `jepsen` command that also reproduces it.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use clock::Random;
use jepsen_harness::cluster::{Cluster, ClusterConfig, child_command};
use jepsen_harness::postgres::{self, Server};
use shortcuts::Shortcut;
use tempfile::TempDir;

use crate::differential::gateways;

const QUERIES_PER_TEST: u64 = 100;
const TEST_TIMEOUT: Duration = Duration::from_secs(600);

/// The beginning of every line that describes a difference from PostgreSQL.
const COMMENT: &str = "-- ";

pub(super) enum Test {
    Program(u64),
    Queries(u64),
    Corpus(PathBuf),
    Simulation { seed: u64, workload: &'static str },
}

/// The servers and files that all rounds share.
pub(super) struct TestBed {
    /// Declared before its directory, so that it stops first.
    _postgres: Option<Server>,
    directory: TempDir,
    postgres_port: u16,
    first_sql_port: Option<u16>,
    grammar: Option<PathBuf>,
}

pub(super) struct Round<'a> {
    bed: &'a TestBed,
    /// The variables that select the shortcuts and the mutant.
    environment: Vec<(&'static str, String)>,
    gateways: Vec<String>,
    cluster: Option<(Cluster, TempDir)>,
}

/// An endless supply of seeds that are short enough to type.
pub(super) fn seeds(random: &Random) -> impl Iterator<Item = u64> {
    std::iter::repeat_with(|| random.range(0, 1 << 32))
}

/// Random programs. Most have odd seeds, whose statements change many rows and so reach more shortcuts.
pub(super) fn programs(random: &Random) -> impl Iterator<Item = Test> {
    seeds(random).map(|seed| Test::Program(seed | u64::from(random.chance(0.6))))
}

impl Test {
    fn arguments(&self) -> Vec<String> {
        let words = match self {
            Test::Program(seed) => format!("differential --only programs --tables-every 8 --seed {seed} --time 0s"),
            Test::Queries(seed) => {
                format!("differential --only queries --queries {QUERIES_PER_TEST} --seed {seed} --time 0s")
            }
            Test::Simulation { seed, workload } => format!("sim --seed {seed} --workload {workload}"),
            Test::Corpus(file) => return vec!["corpus".to_owned(), file.display().to_string()],
        };
        words.split(' ').map(str::to_owned).collect()
    }
}

impl TestBed {
    pub async fn new(
        first_sql_port: Option<u16>,
        postgres_port: Option<u16>,
        grammar: Option<PathBuf>,
    ) -> Result<Self> {
        let directory = TempDir::with_prefix("meridian-mixtures-")?;
        let (postgres_port, server) = match postgres_port {
            Some(port) => (port, None),
            None => {
                let bin = postgres::find().context("PostgreSQL is not installed; .ci/tools installs it")?;
                let server = Server::start(&bin, &directory.path().join("postgres"), 0).await?;
                (server.port(), Some(server))
            }
        };
        Ok(Self { _postgres: server, directory, postgres_port, first_sql_port, grammar })
    }

    /// Starts a fresh cluster.
    pub async fn start(&self, selection: &str, mutant: Option<&str>) -> Result<Round<'_>> {
        let mut environment = vec![(shortcuts::VARIABLE, selection.to_owned())];
        environment.extend(mutant.map(|name| (clock::mutation::VARIABLE, name.to_owned())));

        let directory = TempDir::with_prefix("meridian-mixture-")?;
        let mut config = ClusterConfig::in_directory(directory.path())?;
        config.first_sql_port = self.first_sql_port;
        let reached = (shortcuts::REACHED_VARIABLE, self.reached_file().display().to_string());
        for (name, value) in environment.iter().chain([&reached]) {
            config.environment.extend((0..config.nodes).map(|node| (node, (*name).to_owned(), value.clone())));
        }

        let cluster = Cluster::start(config).await.with_context(|| format!("with {environment:?}"))?;
        let gateways = gateways(&cluster).iter().map(u16::to_string).collect();
        Ok(Round { bed: self, environment, gateways, cluster: Some((cluster, directory)) })
    }

    /// The names of the shortcuts that no process has reported.
    pub fn unreached_shortcuts(&self) -> Vec<&'static str> {
        let reached = std::fs::read_to_string(self.reached_file()).unwrap_or_default();
        let names = Shortcut::ALL.iter().map(|shortcut| shortcut.name());
        names.filter(|name| !reached.lines().any(|line| line == *name)).collect()
    }

    fn reached_file(&self) -> PathBuf {
        self.directory.path().join("reached")
    }
}

impl Round<'_> {
    /// Runs a test, and returns its report if it fails. Shrinking a program is left to the reproduction.
    pub async fn run(&self, test: &Test) -> Result<Option<String>> {
        // This path stays valid when a build replaces the binary.
        let mut command = child_command("/proc/self/exe");
        command.args(test.arguments()).envs(self.environment.clone());
        command.env(shortcuts::REACHED_VARIABLE, self.bed.reached_file()).env("RUST_LIB_BACKTRACE", "0");
        match test {
            Test::Program(_) | Test::Queries(_) => {
                command.args(["--port", &self.gateways.join(","), "--shrink-replays", "0"]);
                command.args(["--postgres-port", &self.bed.postgres_port.to_string()]);
                command.args(self.bed.grammar.iter().map(|path| format!("--grammar={}", path.display())));
            }
            Test::Corpus(_) => {
                command.args(["--port", &self.gateways[0]]);
            }
            Test::Simulation { .. } => {}
        }

        let Ok(output) = tokio::time::timeout(TEST_TIMEOUT, command.output()).await else {
            return Ok(Some(format!("the test did not end within {TEST_TIMEOUT:?}")));
        };
        let output = output?;
        let printed = String::from_utf8_lossy(&output.stdout);
        let is_shown = |line: &&str| !matches!(test, Test::Program(_)) || line.starts_with(COMMENT);
        let report: String = printed.split_inclusive('\n').filter(is_shown).collect();
        if !output.status.success() {
            return Ok(Some(report + String::from_utf8_lossy(&output.stderr).trim_end()));
        }

        // A program that passes reports only that it had to run again.
        if matches!(test, Test::Program(_)) {
            print!("{report}");
        }
        Ok(None)
    }

    /// The shell command that repeats a test on a fresh cluster.
    pub fn reproduction(&self, test: &Test) -> String {
        let variables =
            Vec::from_iter(self.environment.iter().map(|(name, value)| format!("{name}={value}"))).join(" ");
        let arguments = test.arguments().join(" ");
        match test {
            Test::Corpus(_) => format!("jepsen {arguments} --port 7501  # beside: {variables} jepsen cluster"),
            _ => format!("{variables} jepsen {arguments}"),
        }
    }

    /// Frees the machine for simulations, which need no cluster.
    pub fn stop_cluster(&mut self, keeps_logs: bool) {
        if let Some((cluster, directory)) = self.cluster.take() {
            drop(cluster);
            if keeps_logs {
                println!("  data and logs are kept in {}", directory.keep().display());
            }
        }
    }
}
