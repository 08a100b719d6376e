//! Measures vector search beside pgvector. The driver `vector_bench.py` describes the method, and has more options.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::find_binary;

use super::drivers;

/// Prints the figures, and writes plots of recall against throughput into `report`.
///
/// # Errors
/// If a server does not start, or `.ci/tools vectors` has not been run.
pub async fn run(report: Option<&Path>) -> Result<()> {
    let mut command = drivers::command("vector_bench.py");
    command.arg(find_binary()?).stdout(Stdio::inherit()).stderr(Stdio::inherit());
    if let Some(directory) = report {
        command.arg("--report").arg(directory);
    }

    let status = command.status().await.with_context(drivers::cannot_run)?;
    ensure!(status.success(), "the vector benchmark failed; the reason is printed above");
    Ok(())
}
