//! The command line: starting without security flags, and `--insecure` on client commands.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tempfile::{NamedTempFile, TempDir};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStderr};
use tokio::time::timeout;

use crate::support::{Node, free_ports, meridian, repository};

/// Bounds each wait, so that a hang fails the test.
const TIMEOUT: Duration = Duration::from_secs(120);
const WARNING: &str = "INSECURE: neither --certs-dir nor --insecure was given";
const READY: &str = "ready: psql";

#[tokio::test]
async fn a_new_store_starts_and_restarts_without_flags() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start_with(data.path(), &["start-single-node"]).await?;
    assert!(node.log().contains(WARNING), "{}", node.log());
    node.connect().await?.batch_execute("CREATE TABLE t AS SELECT 7 AS n").await?;
    node.stop().await?;

    Node::start(data.path()).await?.stop().await?;

    let node = Node::start_with(data.path(), &["start-single-node"]).await?;
    assert_eq!(node.connect().await?.query_one("SELECT n FROM t", &[]).await?.get::<_, i32>(0), 7);
    Ok(())
}

#[tokio::test]
async fn a_store_that_ran_with_certificates_always_needs_a_flag() -> Result<()> {
    let (data, certificates) = (TempDir::new()?, TempDir::new()?);
    let certs_dir = format!("--certs-dir={}", certificates.path().display());
    let ca_key = format!("--ca-key={}", certificates.path().join("ca.key").display());
    run(&["cert", "create-ca", &certs_dir, &ca_key]).await?;
    run(&["cert", "create-node", "127.0.0.1", &certs_dir, &ca_key]).await?;
    Node::start_with(data.path(), &["start-single-node"]).await?.stop().await?;

    let mut secure = Starting::spawn(data.path(), &["start-single-node", "--rpc-addr=127.0.0.1:0", &certs_dir])?;
    secure.wait_for(READY).await?;
    secure.process.kill().await?;
    assert_fails(Node::start_with(data.path(), &["start-single-node"]).await, "it has run with certificates");

    Node::start(data.path()).await?.stop().await?;
    assert_fails(Node::start_with(data.path(), &["start-single-node"]).await, "it has run with certificates");
    Ok(())
}

#[tokio::test]
async fn a_store_from_before_certificates_starts_and_restarts_without_flags() -> Result<()> {
    let fixture = unpack("format-1.tar.xz")?;

    // The first run raises the format, so the second cannot rely on it.
    for _ in 0..2 {
        let node = Node::start_with(&fixture.path().join("data"), &["start-single-node"]).await?;
        assert!(node.log().contains(WARNING), "{}", node.log());
        node.kill().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_store_without_a_recorded_history_always_needs_a_flag() -> Result<()> {
    let fixture = unpack("format-4.tar.xz")?;
    let data = fixture.path().join("data");
    assert_fails(Node::start_with(&data, &["start-single-node"]).await, "it may have run with certificates");

    Node::start(&data).await?.stop().await?;
    assert_fails(Node::start_with(&data, &["start-single-node"]).await, "it may have run with certificates");
    Ok(())
}

#[tokio::test]
async fn an_address_beyond_loopback_needs_a_flag() -> Result<()> {
    // A file is no data directory, so the node cannot open a socket even if the check is broken.
    let file = NamedTempFile::new()?;
    let data = format!("--data={}", file.path().display());

    for flag in ["--sql-addr", "--rpc-addr", "--http-addr", "--advertise-addr", "--join"] {
        let start = async |address| run(&["start", &data, "--join=127.0.0.1:0", flag, address]).await;
        for address in ["0.0.0.0:0", "[::]:0"] {
            assert_fails(start(address).await, &format!("{flag} {address} is not a loopback address"));
        }
        assert_fails(start("[::1]:0").await, "cannot use the data directory");
    }
    Ok(())
}

#[tokio::test]
async fn a_cluster_starts_without_flags_and_client_commands_accept_insecure() -> Result<()> {
    let (first_data, second_data) = (TempDir::new()?, TempDir::new()?);
    let [port, second_port, _] = free_ports();
    let host = format!("127.0.0.1:{port}");
    let client = async |command: &[&str]| run(&[command, &["--insecure", "--host", &host]].concat()).await;

    let arguments = ["start", "--rpc-addr", &host, "--join", &host, "--replication-factor=1"];
    let mut first = Starting::spawn(first_data.path(), &arguments)?;
    first.wait_for(WARNING).await?;
    // The node takes `init` only after it has bound its other ports.
    let initialized = async { while client(&["init"]).await.is_err() {} };
    timeout(TIMEOUT, initialized).await.context("`init --insecure` keeps failing")?;
    first.wait_for(READY).await?;

    let second_host = format!("127.0.0.1:{second_port}");
    let arguments = ["start", "--rpc-addr", &second_host, "--join", &format!("localhost:{port}")];
    let mut second = Starting::spawn(second_data.path(), &arguments)?;
    second.wait_for(READY).await?;

    assert!(client(&["node", "status"]).await?.contains(&host));
    assert!(run(&["node", "status", "--host", &host]).await?.contains(&host));
    assert_fails(client(&["node", "status", "--certs-dir=certs"]).await, "cannot be used with");
    client(&["node", "decommission", "2", "--wait=none"]).await?;
    // The second node may already hold the only replica of a range.
    assert!(run(&["node", "drain", "--force", "--insecure", "--host", &second_host]).await?.contains("drained"));
    assert!(client(&["node", "recommission", "2"]).await?.contains("n2 is active"));
    Ok(())
}

#[tokio::test]
async fn postgresql_defaults_are_chosen_when_the_cluster_is_founded() -> Result<()> {
    const FLAG: &str = "--defaults=postgresql";
    let defaults = async |node: &Node| -> Result<String> {
        let query = "SELECT current_setting('transaction_isolation') || ', ' || current_setting('server_version')";
        Ok(node.connect().await?.query_one(query, &[]).await?.get(0))
    };

    let data = TempDir::new()?;
    let node = Node::start_with(data.path(), &["start-single-node", "--insecure", FLAG]).await?;
    assert_eq!(defaults(&node).await?, "read committed, 18.0");
    node.connect().await?.batch_execute("ALTER ROLE ALL RESET postgresql_version").await?;
    node.stop().await?;
    let node = Node::start_with(data.path(), &["start-single-node", "--insecure", FLAG]).await?;
    assert_eq!(defaults(&node).await?, "read committed, 15.0");
    node.stop().await?;

    let data = TempDir::new()?;
    Node::start(data.path()).await?.stop().await?;
    let node = Node::start_with(data.path(), &["start-single-node", "--insecure", FLAG]).await?;
    node.logged("ignoring --defaults").await?;
    assert_eq!(defaults(&node).await?, "serializable, 15.0");
    node.stop().await?;

    let data = TempDir::new()?;
    let [unused, ..] = free_ports::<3>();
    let node = Node::launch(meridian(), data.path(), &["start", "--insecure", &format!("--join=127.0.0.1:{unused}")])?;
    let host = node.rpc_address();
    let initialized = async { while run(&["init", FLAG, "--host", &host]).await.is_err() {} };
    timeout(TIMEOUT, initialized).await.context("`init` keeps failing")?;
    let node = node.ready().await?;
    assert_eq!(defaults(&node).await?, "read committed, 18.0");
    node.stop().await
}

/// A node that is followed through its log, so it need not accept a plain SQL connection.
struct Starting {
    process: Child,
    log: Lines<BufReader<ChildStderr>>,
}

impl Starting {
    fn spawn(data: &Path, arguments: &[&str]) -> Result<Starting> {
        let mut command = meridian();
        command.args(arguments).arg("--data").arg(data).args(["--sql-addr=127.0.0.1:0", "--http-addr=127.0.0.1:0"]);

        let mut process = command.stderr(Stdio::piped()).spawn()?;
        let log = BufReader::new(process.stderr.take().context("standard error is not piped")?).lines();
        Ok(Starting { process, log })
    }

    async fn wait_for(&mut self, text: &str) -> Result<()> {
        let mut lines = Vec::new();
        let deadline = tokio::time::Instant::now() + TIMEOUT;

        while let Ok(Ok(Some(line))) = tokio::time::timeout_at(deadline, self.log.next_line()).await {
            if line.contains(text) {
                return Ok(());
            }
            lines.push(line);
        }
        bail!("the node did not log \"{text}\":\n{}", lines.join("\n"))
    }
}

/// Unpacks a store fixture. Its data directory is `data`.
fn unpack(name: &str) -> Result<TempDir> {
    let directory = TempDir::new()?;
    let archive = repository().join("pgwire-server/tests/stores").join(name);

    let mut tar = std::process::Command::new("tar");
    tar.current_dir(&directory).arg("-xf").arg(archive).arg("--exclude=ballast");
    ensure!(tar.status()?.success(), "cannot unpack {name}");
    Ok(directory)
}

/// Runs a command to its end. Returns its standard output, or fails with its standard error.
async fn run(arguments: &[&str]) -> Result<String> {
    let output = timeout(TIMEOUT, meridian().args(arguments).output()).await??;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

#[track_caller]
fn assert_fails<T>(result: Result<T>, expected: &str) {
    let Err(error) = result else { panic!("expected the error \"{expected}\", but the command succeeded") };
    assert!(format!("{error:#}").contains(expected), "expected \"{expected}\" in: {error:#}");
}
