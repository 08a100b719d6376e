//! Runs `sql/tests/corpus` on Meridian. `jepsen suite --only corpus` also checks the expected results on PostgreSQL.

use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use shortcuts::Shortcut;

use crate::support::{Node, meridian};

/// Turns a hang into a failure.
const TIMEOUT: Duration = Duration::from_secs(2_400);

/// Files create roles and change their defaults, so each part that runs in parallel has its own node.
const PARTS: usize = 4;

/// If this variable is set, only one part runs: its value modulo `PARTS`.
const PART_VARIABLE: &str = "MERIDIAN_CORPUS_PART";

#[tokio::test]
async fn every_record_passes() -> Result<()> {
    run_with_shortcuts("default", &[]).await
}

#[tokio::test]
#[ignore = "slow"]
async fn every_record_passes_with_shortcuts_forced() -> Result<()> {
    run_with_shortcuts("forced", &[]).await
}

#[tokio::test]
#[ignore = "slow"]
async fn every_record_passes_with_shortcuts_off() -> Result<()> {
    // Some records assert that an index is used.
    let disabled = Vec::from_iter(Shortcut::ALL.iter().copied().filter(|own| *own != Shortcut::SecondaryIndexes));
    run_with_shortcuts("off,secondary-indexes=default", &disabled).await
}

async fn run_with_shortcuts(selection: &str, disabled: &[Shortcut]) -> Result<()> {
    let parts = match std::env::var(PART_VARIABLE) {
        Ok(number) => vec![number.parse::<usize>().context(PART_VARIABLE)? % PARTS],
        Err(_) => Vec::from_iter(0..PARTS),
    };
    try_join_all(parts.into_iter().map(|part| run_part(selection, disabled, part))).await.map(drop)
}

async fn run_part(selection: &str, disabled: &[Shortcut], part: usize) -> Result<()> {
    let data = tempfile::tempdir()?;
    let mut command = meridian();
    command.env(shortcuts::VARIABLE, selection);
    let node = Node::launch(command, data.path(), &["start-single-node", "--insecure"])?.ready().await?;

    let corpus = jepsen_suite::corpus::run_part(node.sql_port, disabled, part, PARTS);
    let records = tokio::time::timeout(TIMEOUT, corpus).await.context("the corpus timed out")??;
    assert!(records > 0, "the corpus is empty");
    println!("{records} records passed");

    node.stop().await
}
