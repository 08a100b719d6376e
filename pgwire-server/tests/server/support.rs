//! Starts and stops `meridian` processes on loopback, and connects to them.

use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use jepsen_harness::cluster::{child_command, connect, connect_to_database};
use tempfile::NamedTempFile;
use tokio::process::{Child, Command};
use tokio_postgres::Client;

/// Bounds a start or a stop, so that a hang fails the test.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The root of the repository.
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate is one directory below the root")
}

/// A `meridian` command that ignores the developer's `MERIDIAN_*` variables. Its process ends with the test.
pub fn meridian() -> Command {
    let mut command = child_command(env!("CARGO_BIN_EXE_meridian"));
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"MERIDIAN_")) {
        command.env_remove(name);
    }
    command.stdin(Stdio::null());
    command
}

/// Runs a `meridian` command to its end. If it fails, the error is its output.
pub async fn run(arguments: &[&str]) -> Result<()> {
    let output = tokio::time::timeout(TIMEOUT, meridian().args(arguments).output()).await??;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Polls until a condition holds.
pub async fn eventually(condition: impl AsyncFn() -> bool) -> Result<()> {
    let polling = async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    Ok(tokio::time::timeout(TIMEOUT, polling).await?)
}

/// Up to nine consecutive free loopback ports.
///
/// They are below the ephemeral range and handed out once, so neither an outgoing connection nor a parallel test takes
/// one before the server binds it.
pub fn free_ports<const N: usize>() -> [u16; N] {
    const FIRST_PORT: u32 = 10_000;
    const BLOCKS: u32 = 2_333;
    static NEXT_BLOCK: AtomicU32 = AtomicU32::new(0);

    let next = |_| {
        // Concurrent test processes start at different blocks.
        let block = (std::process::id() * 211 + NEXT_BLOCK.fetch_add(1, Ordering::Relaxed)) % BLOCKS;
        std::array::from_fn(|offset| (FIRST_PORT + 9 * block + offset as u32) as u16)
    };
    let are_free = |ports: &[u16; N]| ports.iter().all(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok());
    (0..BLOCKS).map(next).find(are_free).expect("loopback has free ports")
}

/// A running `meridian` process. Dropping it kills the process.
pub struct Node {
    pub sql_port: u16,
    process: Child,
    log: NamedTempFile,
}

impl Node {
    /// Runs `start-single-node --insecure` on a new or existing data directory, and waits until it accepts SQL.
    pub async fn start(data: &Path) -> Result<Node> {
        Node::start_with(data, &["start-single-node", "--insecure"]).await
    }

    /// Like [`Node::start`] with the given subcommand and flags, to which `--data` and the addresses are added.
    /// If the process exits instead of serving, the error contains its output.
    pub async fn start_with(data: &Path, arguments: &[&str]) -> Result<Node> {
        Node::launch(meridian(), data, arguments)?.ready().await
    }

    /// Like [`Node::start_with`] for a prepared [`meridian`] command, without waiting.
    pub fn launch(mut command: Command, data: &Path, arguments: &[&str]) -> Result<Node> {
        let [sql_port, rpc_port, http_port] = free_ports();
        command.args(arguments).arg("--data").arg(data);
        for (flag, port) in [("--sql-addr", sql_port), ("--rpc-addr", rpc_port), ("--http-addr", http_port)] {
            command.arg(flag).arg(format!("127.0.0.1:{port}"));
        }

        Node::spawn(command, sql_port)
    }

    /// The address for `--join` and `--host`.
    pub fn rpc_address(&self) -> String {
        format!("127.0.0.1:{}", self.sql_port + 1)
    }

    /// Opens a session, and keeps the server's error if that fails.
    pub async fn log_in(&self, user: &str, database: &str) -> Result<Client, tokio_postgres::Error> {
        let options = format!("host=127.0.0.1 port={} user={user} dbname={database}", self.sql_port);
        let (client, connection) = tokio_postgres::connect(&options, tokio_postgres::NoTls).await?;
        tokio::spawn(connection);
        Ok(client)
    }

    /// Waits until the log contains a text.
    pub async fn logged(&self, text: &str) -> Result<()> {
        eventually(async || self.log().contains(text)).await.with_context(|| format!("no {text:?} in:\n{}", self.log()))
    }

    /// Sends a signal.
    pub fn signal(&self, signal: libc::c_int) -> Result<()> {
        let pid = self.process.id().context("meridian has already exited")?;
        // SAFETY: kill(2) takes no pointers. The child has not been reaped, so the PID is still its own.
        ensure!(unsafe { libc::kill(pid.try_into()?, signal) } == 0, std::io::Error::last_os_error());
        Ok(())
    }

    /// Runs `meridian demo` with more flags, and waits for its greeting. Sessions go to the first node.
    pub async fn demo(data: &Path, flags: &[&str]) -> Result<Node> {
        let ([sql_port, ..], [http_port, ..]) = (free_ports::<9>(), free_ports::<9>());
        let mut command = meridian();
        command.arg("demo").args(flags).arg("--data").arg(data);
        command.args(["--sql-port", &sql_port.to_string(), "--http-port", &http_port.to_string()]);

        let demo = Node::spawn(command, sql_port)?.ready().await?;
        demo.logged("nodes in this process").await?;
        Ok(demo)
    }

    /// Opens a superuser session in the database `postgres`.
    pub async fn connect(&self) -> Result<Client> {
        self.connect_to("postgres").await
    }

    /// Opens a superuser session in the given database.
    pub async fn connect_to(&self, database: &str) -> Result<Client> {
        connect_to_database(([127, 0, 0, 1], self.sql_port).into(), database).await
    }

    /// Everything the process has written to standard output and standard error.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).expect("the log exists")).into_owned()
    }

    /// Sends SIGTERM and waits for a clean exit.
    pub async fn stop(mut self) -> Result<()> {
        self.signal(libc::SIGTERM)?;

        let exited = tokio::time::timeout(TIMEOUT, self.process.wait()).await;
        let status = exited.with_context(|| format!("meridian did not stop:\n{}", self.log()))??;
        ensure!(status.success(), "meridian stopped with {status}:\n{}", self.log());
        Ok(())
    }

    /// Waits for the process to exit by itself, and returns its exit code.
    pub async fn exit_code(&mut self) -> Result<Option<i32>> {
        let exited = tokio::time::timeout(TIMEOUT, self.process.wait()).await;
        Ok(exited.with_context(|| format!("meridian did not exit:\n{}", self.log()))??.code())
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub async fn kill(mut self) -> Result<()> {
        Ok(self.process.kill().await?)
    }

    fn spawn(mut command: Command, sql_port: u16) -> Result<Node> {
        let log = NamedTempFile::new()?;
        let process = command.stdout(log.as_file().try_clone()?).stderr(log.as_file().try_clone()?).spawn()?;
        Ok(Node { sql_port, process, log })
    }

    /// Waits until it accepts SQL.
    pub async fn ready(mut self) -> Result<Node> {
        let port = self.sql_port;
        let accepts_sql = async {
            while connect(port).await.is_err() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::select! {
            status = self.process.wait() => bail!("meridian ended with {}:\n{}", status?, self.log()),
            ready = tokio::time::timeout(TIMEOUT, accepts_sql) => {
                ready.with_context(|| format!("meridian did not start:\n{}", self.log()))?;
            }
        }
        Ok(self)
    }
}
