//! What the HTTP port and the exit status say about a node that cannot serve.

use std::time::Duration;

use anyhow::{Context, Result};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::support::Node;

const SINGLE_NODE: [&str; 3] = ["start-single-node", "--insecure", "--fault-hooks"];

/// The whole response to a request such as `GET /health`. A node's SQL, RPC and HTTP ports are consecutive.
async fn http(node: &Node, request: &str) -> Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", node.sql_port + 2)).await?;
    stream.write_all(format!("{request} HTTP/1.0\r\n\r\n").as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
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
