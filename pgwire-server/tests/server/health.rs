//! What the HTTP port and the exit status say about a node that cannot serve.

use std::time::Duration;

use anyhow::{Context, Result};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::reload::create_certificates;
use crate::support::{Node, eventually, meridian};

const SINGLE_NODE: [&str; 3] = ["start-single-node", "--insecure", "--fault-hooks"];

/// The whole response to a request such as `GET /health`. A node's SQL, RPC and HTTP ports are consecutive.
async fn http(node: &Node, request: &str) -> Result<String> {
    http_with(node, request, "").await
}

/// The same with header lines.
async fn http_with(node: &Node, request: &str, headers: &str) -> Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", node.sql_port + 2)).await?;
    stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n").as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

/// The value of a series, named without the prefix.
pub async fn metric(node: &Node, series: &str) -> Result<f64> {
    let (text, prefix) = (http(node, "GET /metrics").await?, format!("meridian_{series} "));
    Ok(text.lines().find_map(|line| line.strip_prefix(&prefix)).context(prefix.clone())?.parse()?)
}

/// Polls `/health` until the response contains `expected`.
async fn await_health(node: &Node, expected: &str) -> Result<String> {
    for _ in 0..600 {
        let response = http(node, "GET /health").await?;
        if response.contains(expected) {
            return Ok(response);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    anyhow::bail!("/health never said {expected}:\n{}", node.log())
}

#[tokio::test]
async fn a_stalled_log_is_reported_until_it_recovers() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start_with(data.path(), &SINGLE_NODE).await?;

    http(&node, "POST /faults/disk?sync_delay_us=600000000").await?;
    let health = await_health(&node, "disk stalled").await?;
    assert!(health.contains(" 503 ") && health.contains("\"node_id\":1"), "{health}");
    assert!(http(&node, "GET /metrics").await?.contains("\nmeridian_disk_stalled 1\n"));

    http(&node, "POST /faults/disk?sync_delay_us=0").await?;
    await_health(&node, "200 OK").await?;
    node.connect().await?.batch_execute("CREATE TABLE t (id int)").await.context("after the stall")?;
    node.stop().await
}

#[tokio::test]
async fn a_stalled_engine_ends_the_process_at_the_limit() -> Result<()> {
    let data = TempDir::new()?;
    let mut node = Node::start_with(data.path(), &[&SINGLE_NODE[..], &["--max-disk-stall=5s"]].concat()).await?;

    http(&node, "POST /faults/engine?stalled=true").await?;
    assert_eq!(node.exit_code().await?, Some(1));
    assert!(node.log().contains("disk stalled: a storage engine"), "{}", node.log());
    Ok(())
}

#[tokio::test]
async fn a_node_without_a_quorum_is_alive_but_not_ready() -> Result<()> {
    let (first_data, second_data) = (TempDir::new()?, TempDir::new()?);
    let first = Node::start(first_data.path()).await?;
    let join = format!("--join=127.0.0.1:{}", first.sql_port + 1);
    let second = Node::start_with(second_data.path(), &["start", "--insecure", &join]).await?;
    await_health(&second, "200 OK").await?;

    first.kill().await?;
    let health = await_health(&second, "\"unavailable\"").await?;
    assert!(health.contains(" 503 "), "{health}");
    assert!(http(&second, "GET /health/live").await?.contains("200 OK"));
    Ok(())
}

#[tokio::test]
async fn a_cut_off_region_is_ready_only_for_stale_reads() -> Result<()> {
    let (first_data, second_data) = (TempDir::new()?, TempDir::new()?);
    let first = Node::start_with(first_data.path(), &[&SINGLE_NODE[..], &["--locality=region=us"]].concat()).await?;
    let join = format!("--join=127.0.0.1:{}", first.sql_port + 1);
    let second = Node::start_with(second_data.path(), &["start", "--insecure", "--locality=region=eu", &join]).await?;
    await_health(&second, "200 OK").await?;

    first.kill().await?;
    let health = await_health(&second, "cut off from region").await?;
    assert!(health.contains(" 503 "), "{health}");
    assert!(http(&second, "GET /health/stale-reads").await?.contains("200 OK"));
    second.connect().await?.batch_execute("SELECT 1").await?;
    Ok(())
}

#[tokio::test]
async fn metrics_show_memory_disk_and_slow_syncs() -> Result<()> {
    let data = TempDir::new()?;
    let node = Node::start_with(data.path(), &[&SINGLE_NODE[..], &["--memory-mib=1024"]].concat()).await?;
    assert_eq!(metric(&node, "memory_limit_bytes").await? as u64, 1 << 30);
    assert_eq!(metric(&node, "sql_memory_limit_bytes").await? as u64, 64 << 20);
    assert!(metric(&node, "memory_resident_bytes").await? > 1e6 || !cfg!(target_os = "linux"));
    assert!(metric(&node, "disk_capacity_bytes").await? >= metric(&node, "disk_free_bytes").await?);

    let before = metric(&node, "raft_log_sync_seconds_sum").await?;
    http(&node, "POST /faults/disk?sync_delay_us=50000").await?;
    node.connect().await?.batch_execute("CREATE TABLE t (id int)").await?;
    assert!(metric(&node, "raft_log_sync_seconds_sum").await? >= before + 0.05);
    Ok(())
}

#[tokio::test]
async fn the_last_of_three_nodes_reports_unavailable_ranges() -> Result<()> {
    let home = TempDir::new()?;
    let first = Node::start(&home.path().join("1")).await?;
    let join = ["start", "--insecure", "--join", &first.rpc_address()];
    let second = Node::start_with(&home.path().join("2"), &join).await?;
    let third = Node::start_with(&home.path().join("3"), &join).await?;
    let reads = async |node: &Node, series: &str, wanted: u64| {
        metric(node, series).await.is_ok_and(|value| value as u64 == wanted)
    };
    eventually(async || reads(&third, "replicas", 2).await && reads(&first, "ranges_underreplicated", 0).await).await?;
    eventually(async || reads(&third, "ranges_unavailable", 0).await && reads(&third, "nodes", 3).await).await?;

    first.kill().await?;
    second.kill().await?;
    eventually(async || metric(&third, "ranges_unavailable").await.is_ok_and(|ranges| ranges > 0.0)).await
}

#[tokio::test]
async fn the_fault_hooks_of_a_secure_node_need_a_token() -> Result<()> {
    let home = TempDir::new()?;
    let certs = create_certificates(&home.path().join("certs")).await?;
    let flags = ["start-single-node", &certs, "--fault-hooks"];

    let mut refused = Node::launch(meridian(), &home.path().join("refused"), &flags)?;
    assert_ne!(refused.exit_code().await?, Some(0));
    assert!(refused.log().contains("MERIDIAN_FAULT_HOOKS_TOKEN"), "{}", refused.log());

    let mut command = meridian();
    command.env("MERIDIAN_FAULT_HOOKS_TOKEN", "secret");
    let node = Node::launch(command, &home.path().join("data"), &flags)?;
    node.logged("ready: psql").await?;
    for (headers, status) in
        [("", "401"), ("Authorization: Bearer secre\r\n", "401"), ("Authorization: Bearer secret\r\n", "200")]
    {
        let response = http_with(&node, "POST /faults/clock?offset_us=0", headers).await?;
        assert!(response.starts_with(&format!("HTTP/1.0 {status}")), "{response}");
    }
    await_health(&node, r#""status":"ok""#).await.map(drop)
}
