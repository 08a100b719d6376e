//! Runs `sql/tests/corpus` on Meridian. `jepsen suite --only corpus` also checks the expected results on PostgreSQL.

use std::time::Duration;

use anyhow::{Context, Result};

use crate::support::Node;

/// Turns a hang into a failure.
const TIMEOUT: Duration = Duration::from_secs(1_200);

#[tokio::test]
async fn every_record_passes() -> Result<()> {
    let data = tempfile::tempdir()?;
    let node = Node::start(data.path()).await?;

    let corpus = jepsen_suite::corpus::run("meridian", node.sql_port);
    let records = tokio::time::timeout(TIMEOUT, corpus).await.context("the corpus timed out")??;
    assert!(records > 0, "the corpus is empty");
    println!("{records} records passed");

    node.stop().await
}
