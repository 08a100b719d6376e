//! A node with a small memory budget, and the verdict on each connection to it.
//!
//! Limits are in CPU time, so the verdicts hold on a busy machine.

use std::fs::File;
use std::io::Read;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::{Cluster, ClusterConfig, Signal};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use topology::parse_duration;

use crate::process::Process;
use crate::protocol;

const BUDGET_MIB: u64 = 16;
/// A buffer may double between two checks, and the allocator returns freed pages with a delay.
const GROWTH_MIB_MAX: u64 = 4 * BUDGET_MIB;
/// The CPU time that a statement may use after its client has left.
const OVERRUN_MAX: Duration = Duration::from_secs(1);
/// Bounds a wait during which the node uses no CPU.
const PATIENCE: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// PostgreSQL reports these as XX000 too.
const EXPECTED_INTERNAL: [&str; 2] = ["invalid memory alloc request size", "unsupported jsonb version number"];

/// How the node is run.
#[derive(Debug, clap::Args)]
pub struct ServerArguments {
    /// CPU time after which the client abandons a statement.
    #[arg(long, default_value = "150ms", value_parser = parse_duration)]
    allowance: Duration,
    /// SQL port of the node. [default: a free one]
    #[arg(long)]
    sql_port: Option<u16>,
}

/// What came of one connection.
pub enum Verdict {
    /// The node answered with these errors, if any.
    Answered(Vec<String>),
    /// The client left after the allowance, and the node stopped in time.
    Abandoned,
    /// The node misbehaved.
    Fault(String),
}

/// The node under test.
pub struct Server {
    cluster: Cluster,
    log: File,
    allowance: Duration,
    /// The CPU time that the node has spent on connections.
    pub cpu_time: Duration,
    _directory: tempfile::TempDir,
}

impl Server {
    /// Starts a node, and runs the statements as its ordinary role.
    pub async fn start(arguments: &ServerArguments, setup: &[String]) -> Result<Server> {
        let directory = tempfile::TempDir::with_prefix("meridian-fuzz-")?;
        let config = ClusterConfig {
            nodes: 1,
            first_sql_port: arguments.sql_port,
            fault_hooks: false,
            arguments: vec!["--memory-mib=512".to_owned(), format!("--max-sql-memory-mib={BUDGET_MIB}")],
            ..ClusterConfig::in_directory(directory.path())?
        };
        let cluster = Cluster::found(config).await?;
        let client = cluster.connect(0).await?;
        client.batch_execute("CREATE USER app; GRANT ALL ON SCHEMA public TO app").await?;
        for row in client.query("SELECT name::text FROM pg_available_extensions", &[]).await? {
            let extension: &str = row.get(0);
            client.batch_execute(&format!("CREATE EXTENSION IF NOT EXISTS \"{extension}\" CASCADE")).await?;
        }
        // The functions of pg_cron are in a schema of its own.
        client
            .batch_execute("GRANT USAGE ON SCHEMA cron TO app; ALTER ROLE app SET search_path = public, cron")
            .await?;
        client.batch_execute("SET ROLE app").await?;
        for statement in setup {
            client.batch_execute(statement).await.with_context(|| statement.clone())?;
        }

        let log = File::open(cluster.node(0).log_path())?;
        Ok(Server { cluster, log, allowance: arguments.allowance, cpu_time: Duration::ZERO, _directory: directory })
    }

    /// Sends the bytes on a new connection. Restarts the node if it has crashed or does not stop computing.
    pub async fn judge(&mut self, conversation: &[u8]) -> Result<Verdict> {
        let process = Process(self.cluster.node(0).id().context("the node is not running")?);
        let cpu_before = process.cpu_time();
        let verdict = self.watch(process, cpu_before, conversation).await?;
        self.cpu_time += process.cpu_time().saturating_sub(cpu_before);

        let mut logged = Vec::new();
        self.log.read_to_end(&mut logged)?;
        let logged = String::from_utf8_lossy(&logged);
        let abort = ["overflowed its stack", "memory allocation of"].into_iter().find(|text| logged.contains(*text));
        if abort.is_some() || !self.cluster.node_mut(0).is_running().await {
            self.restart().await?;
            return Ok(Verdict::Fault(format!("the node crashed: {}", abort.unwrap_or(&logged))));
        }
        if matches!(verdict, Verdict::Fault(_)) && process.is_computing() {
            self.restart().await?;
        }
        if let Some(start) = logged.find("panicked at") {
            return Ok(Verdict::Fault(logged[start..].chars().take_while(|c| *c != '\n').take(200).collect()));
        }

        let Verdict::Answered(errors) = &verdict else { return Ok(verdict) };
        let is_expected = |error: &str| EXPECTED_INTERNAL.iter().any(|text| error.contains(*text));
        let internal = errors.iter().find(|error| error.starts_with("XX") && !is_expected(error)).cloned();
        Ok(internal.map_or(verdict, Verdict::Fault))
    }

    async fn watch(&self, process: Process, cpu_before: Duration, conversation: &[u8]) -> Result<Verdict> {
        let peak_mib_max = process.reset_peak_mib()? + GROWTH_MIB_MAX;
        let socket = TcpStream::connect(("127.0.0.1", self.cluster.node(0).ports().sql)).await?;
        // Otherwise closed connections would use up the ephemeral ports.
        socket.set_zero_linger()?;

        let started = Instant::now();
        let mut client = Box::pin(exchange(socket, conversation));
        let verdict = loop {
            if let Ok(answer) = tokio::time::timeout(POLL_INTERVAL, &mut client).await {
                break Verdict::Answered(protocol::errors(&answer));
            }
            if process.cpu_time() > cpu_before + self.allowance {
                break Verdict::Abandoned;
            }
            if started.elapsed() > PATIENCE {
                return Ok(Verdict::Fault("no answer".to_owned()));
            }
        };
        drop(client);

        let has_ended =
            matches!(&verdict, Verdict::Answered(errors) if !errors.iter().any(|error| error.starts_with("57")));
        let cpu_max = (!has_ended).then(|| process.cpu_time() + OVERRUN_MAX);
        let mut idle_polls = 0;
        while process.peak_mib() <= peak_mib_max {
            let Some(cpu_max) = cpu_max.filter(|_| idle_polls < 2) else { return Ok(verdict) };
            if process.cpu_time() > cpu_max {
                return Ok(Verdict::Fault("still computing after its client left".to_owned()));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            idle_polls += u32::from(!process.is_computing());
        }
        Ok(Verdict::Fault(format!("memory grew by more than {GROWTH_MIB_MAX} MiB")))
    }

    async fn restart(&mut self) -> Result<()> {
        let node = self.cluster.node_mut(0);
        if node.is_running().await {
            node.signal(Signal::Kill).await?;
        }
        node.start().await?;

        let started = Instant::now();
        while self.cluster.connect(0).await.is_err() {
            ensure!(started.elapsed() < PATIENCE, "the node did not restart:\n{}", self.cluster.node(0).log_tail());
            tokio::time::sleep(10 * POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// Returns everything that the server sends until it closes the connection, which it may do at any time.
async fn exchange(mut socket: TcpStream, conversation: &[u8]) -> Vec<u8> {
    let (mut reader, mut writer) = socket.split();
    let send = async {
        writer.write_all(conversation).await?;
        // A COPY that waits for data takes the first Terminate for an error.
        if protocol::is_complete(conversation) {
            writer.write_all(&protocol::message(b'X', b"")).await
        } else {
            writer.shutdown().await
        }
    };
    let mut answer = Vec::new();
    let _ = tokio::join!(send, reader.read_to_end(&mut answer));
    answer
}
