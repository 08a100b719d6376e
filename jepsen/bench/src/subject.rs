//! The servers under test. All of them stay up for the whole run, and take turns under load.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use jepsen_harness::cluster::usage::processor_time;
use jepsen_harness::cluster::{Cluster, ClusterConfig, find_binary};
use jepsen_harness::postgres::{self, Server};

use super::arguments::BenchArguments;
use super::closed_loop::Target;
use super::report::System;

/// Servers are idle once they have used less than a quarter of a processor for this long.
pub(super) const IDLE_WINDOW: Duration = Duration::from_millis(500);
const IDLE_TIMEOUT: Duration = Duration::from_secs(1_800);

/// Meridian sizes its caches for the machine, so PostgreSQL's small defaults would make the comparison unfair.
const POSTGRES_SETTINGS: &str = include_str!("postgresql.conf");

/// A database under test. Dropping it stops its servers.
pub(super) enum Subject {
    /// One build, reached through the leaseholder, another node, and all nodes.
    Meridian([System; 3], Box<Cluster>),
    Postgres(System, Server),
}

impl Subject {
    /// Starts Meridian, the baseline build and PostgreSQL, in this order, as far as they are asked for and installed.
    pub async fn start_all(arguments: &BenchArguments, directory: &Path) -> Result<Vec<Subject>> {
        let mut subjects = Vec::new();
        let baseline = arguments.baseline.clone().map(|binary| (System::BASELINE, binary));
        for (systems, binary) in [(System::MERIDIAN, find_binary()?)].into_iter().chain(baseline) {
            let config = ClusterConfig::in_directory(directory.join(format!("meridian{}", subjects.len())))?;
            let arguments = Vec::from_iter(arguments.memory_mib.map(|mib| format!("--memory-mib={mib}")));
            let cluster = Cluster::start(ClusterConfig { binary, fault_hooks: false, arguments, ..config }).await?;
            let subject = Subject::Meridian(systems, Box::new(cluster));

            // Otherwise one workload would split ranges and move leases under the next.
            subject.configure("SET CLUSTER SETTING kv.range_split.load_qps_threshold = 0").await?;
            subject.configure("SET CLUSTER SETTING kv.range_split.load_cpu_threshold = 0").await?;
            subject.let_leases_move(false).await?;
            subjects.push(subject);
        }

        match postgres::find() {
            _ if arguments.no_postgres => {}
            Some(binaries) => {
                for (system, standbys) in [(System::PostgresAlone, 0), (System::PostgresStandbys, 2)] {
                    let data = directory.join(format!("pg{standbys}"));
                    let server = Server::start_with(&binaries, &data, standbys, POSTGRES_SETTINGS).await?;
                    subjects.push(Subject::Postgres(system, server));
                }
            }
            None => println!("PostgreSQL is not installed, so there is nothing to compare with"),
        }
        Ok(subjects)
    }

    /// The system that [`Subject::port`] reaches.
    pub fn system(&self) -> System {
        match self {
            Subject::Meridian([system, ..], _) | Subject::Postgres(system, _) => *system,
        }
    }

    pub fn cluster(&self) -> Option<&Cluster> {
        match self {
            Subject::Meridian(_, cluster) => Some(cluster),
            Subject::Postgres(..) => None,
        }
    }

    /// The SQL port of the first node, or of the primary.
    pub fn port(&self) -> u16 {
        self.target().ports[0]
    }

    /// Reaches all nodes.
    pub fn target(&self) -> Target {
        match self {
            Subject::Meridian(_, cluster) => {
                let nodes = || (0..cluster.len()).map(|index| cluster.node(index));
                Target {
                    ports: nodes().map(|node| node.ports().sql).collect(),
                    processes: nodes().filter_map(|node| node.id()).collect(),
                    http_ports: nodes().map(|node| node.ports().http).collect(),
                }
            }
            Subject::Postgres(_, server) => {
                Target { ports: vec![server.port()], processes: server.processes(), http_ports: Vec::new() }
            }
        }
    }

    /// The routes to a table, starting with its leaseholder.
    pub async fn routes(&self, table: &str) -> Result<Vec<(System, Target)>> {
        let all = self.target();
        let Subject::Meridian(systems, cluster) = self else { return Ok(vec![(self.system(), all)]) };
        let through = |node: usize| Target { ports: vec![all.ports[node % cluster.len()]], ..all.clone() };
        let leaseholder = cluster.leaseholder(table).await?;
        Ok(systems.iter().copied().zip([through(leaseholder), through(leaseholder + 1), all.clone()]).collect())
    }

    pub async fn let_leases_move(&self, may: bool) -> Result<()> {
        self.configure(&format!("SET CLUSTER SETTING kv.allocator.lease_rebalancing.enabled = {may}")).await
    }

    /// From now on, keeps leases at the first node unless a zone says otherwise.
    pub async fn pin_leases(&self) -> Result<()> {
        let Some(region) = self.cluster().map(|cluster| cluster.node(0).region()) else { return Ok(()) };
        self.configure(&format!("ALTER RANGE default CONFIGURE ZONE USING lease_preferences = '[[+region={region}]]'"))
            .await
    }

    /// Executes a statement on Meridian only.
    async fn configure(&self, statement: &str) -> Result<()> {
        let Some(cluster) = self.cluster() else { return Ok(()) };
        Ok(cluster.connect(0).await?.batch_execute(statement).await?)
    }

    /// Waits for background work to end, so that it does not slow down the next system's turn.
    pub async fn wait_until_idle(&self) -> Result<()> {
        let (start, processes) = (Instant::now(), self.target().processes);
        let used = || processes.iter().copied().filter_map(processor_time).sum::<Duration>();
        loop {
            let before = used();
            tokio::time::sleep(IDLE_WINDOW).await;
            if used().saturating_sub(before) < IDLE_WINDOW / 4 {
                return Ok(());
            }
            ensure!(start.elapsed() < IDLE_TIMEOUT, "{}: the servers do not become idle", self.system().name());
        }
    }

    pub fn print_resident(&self, when: &str) {
        let Some(cluster) = self.cluster() else { return };
        let mib = (0..cluster.len()).map(|index| (cluster.node(index).resident_bytes().unwrap_or(0) >> 20).to_string());
        println!(
            "  {}: resident memory of the nodes {when}: {} MiB",
            self.system().name(),
            Vec::from_iter(mib).join(", ")
        );
    }
}

/// The routes to a table on every subject, each with its subject's position.
pub(super) async fn all_routes(subjects: &[&Subject], table: &str) -> Result<Vec<(usize, System, Target)>> {
    let mut routes = Vec::new();
    for (position, subject) in subjects.iter().enumerate() {
        routes.extend(subject.routes(table).await?.into_iter().map(|(system, target)| (position, system, target)));
    }
    Ok(routes)
}
