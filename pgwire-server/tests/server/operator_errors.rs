//! What an operator sees when a node starts too early, cannot join, or is removed.

use anyhow::Result;
use tempfile::TempDir;
use tokio_postgres::error::SqlState;

use crate::support::{Node, eventually, free_ports, meridian, run};

#[tokio::test]
async fn a_start_waits_for_the_previous_process_to_release_the_directory() -> Result<()> {
    let data = TempDir::new()?;
    let old = Node::start(data.path()).await?;
    let new = Node::launch(meridian(), data.path(), &["start-single-node", "--insecure"])?;
    new.logged("waiting for another process").await?;

    new.signal(libc::SIGHUP)?;
    old.kill().await?;
    new.ready().await?.stop().await
}

#[tokio::test]
async fn clients_are_refused_before_init_and_wait_right_after_it() -> Result<()> {
    let data = TempDir::new()?;
    let join = format!("--join=127.0.0.1:{}", free_ports::<1>()[0]);
    let node = Node::launch(meridian(), data.path(), &["start", "--insecure", "--log=info", &join])?;
    node.logged("waiting to join the cluster").await?;

    let error = node.log_in("postgres", "postgres").await.expect_err("there is no cluster");
    assert_eq!(error.code(), Some(&SqlState::CANNOT_CONNECT_NOW), "{error:?}");
    assert!(error.as_db_error().and_then(|error| error.hint()).is_some_and(|hint| hint.contains("meridian init")));

    run(&["init", "--host", &node.rpc_address()]).await?;
    node.log_in("postgres", "postgres").await?;
    assert!(!node.log().contains("openraft"), "{}", node.log());
    Ok(())
}

#[tokio::test]
async fn node_commands_work_right_after_init() -> Result<()> {
    let data = TempDir::new()?;
    let join = format!("--join=127.0.0.1:{}", free_ports::<1>()[0]);
    let node = Node::launch(meridian(), data.path(), &["start", "--insecure", "--log=info", &join])?;
    node.logged("waiting to join the cluster").await?;

    let host = node.rpc_address();
    run(&["init", "--host", &host]).await?;
    run(&["node", "status", "--host", &host]).await
}

#[tokio::test]
async fn a_differing_clock_error_is_named() -> Result<()> {
    for [ours, theirs] in [["0", "250ms"], ["250ms", "0"]] {
        let home = TempDir::new()?;
        let flags = ["start-single-node", "--insecure", "--clock-error", theirs];
        let first = Node::start_with(&home.path().join("n1"), &flags).await?;
        let join = first.rpc_address();
        let flags = ["start", "--insecure", "--clock-error", ours, "--join", &join];
        let second = Node::launch(meridian(), &home.path().join("n2"), &flags)?;

        second.logged("--clock-error").await?;
        assert!(second.log().contains("250ms") && !second.log().contains("is wrong"), "{}", second.log());
    }
    Ok(())
}

#[tokio::test]
async fn a_decommissioned_node_exits_with_success() -> Result<()> {
    let home = TempDir::new()?;
    let flags = ["start-single-node", "--insecure", "--clock-error=0", "--replication-factor=1"];
    let first = Node::start_with(&home.path().join("n1"), &flags).await?;
    let host = first.rpc_address();
    let flags = ["start", "--insecure", "--clock-error=0", "--join", &host];
    let mut second = Node::start_with(&home.path().join("n2"), &flags).await?;

    eventually(async || run(&["node", "decommission", "2", "--host", &host]).await.is_ok()).await?;
    assert_eq!(second.exit_code().await?, Some(0), "{}", second.log());
    Ok(())
}

#[tokio::test]
async fn a_node_that_starts_without_a_quorum_waits_for_one() -> Result<()> {
    let home = TempDir::new()?;
    let first = Node::start_with(&home.path().join("n1"), &["start-single-node", "--insecure"]).await?;
    let join = first.rpc_address();
    let flags = ["start", "--insecure", "--join", &join];
    Node::start_with(&home.path().join("n2"), &flags).await?.kill().await?;

    first.signal(libc::SIGSTOP)?;
    let second = Node::launch(meridian(), &home.path().join("n2"), &flags)?;
    second.logged("waiting for a quorum").await?;
    first.signal(libc::SIGCONT)?;
    second.ready().await?.kill().await
}
