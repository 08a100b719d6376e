//! What a newcomer waits for: the demo's first row.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use jepsen_harness::cluster::{connect, find_binary, free_port_run, usage};

use super::counters::metrics;

/// How long the demo may take to get there.
const DEMO_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts `meridian demo` and prints when it acknowledged its first row, and the first that three voters have.
pub(super) async fn demo(directory: &Path) -> Result<()> {
    let (sql_port, http_port) = (free_port_run(3)?, free_port_run(3)?);
    let begun = Instant::now();
    let demo = tokio::process::Command::new(find_binary()?)
        .args(["demo", "--sql-port", &sql_port.to_string(), "--http-port", &http_port.to_string(), "--log", "warn"])
        .args(["--data", &directory.join("demo").to_string_lossy()])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .context("meridian demo did not start")?;
    let client = loop {
        match connect(sql_port).await {
            Ok(client) => break client,
            Err(_) if begun.elapsed() < DEMO_TIMEOUT => tokio::time::sleep(Duration::from_millis(2)).await,
            Err(error) => return Err(error.context("the demo does not answer")),
        }
    };
    client.batch_execute("CREATE TABLE first (k int PRIMARY KEY); INSERT INTO first VALUES (0)").await?;
    let first = begun.elapsed();
    let mut row = 0;
    let on_three = loop {
        row += 1;
        let replicated = is_replicated(http_port).await;
        client.batch_execute(&format!("INSERT INTO first VALUES ({row})")).await?;
        if replicated {
            break begun.elapsed();
        }
        if begun.elapsed() > DEMO_TIMEOUT {
            bail!("the demo's ranges have not got three voters within {} s", DEMO_TIMEOUT.as_secs());
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    };
    println!(
        "meridian demo: first row acknowledged {} ms after exec, first row acknowledged by ranges of three voters {} ms after exec",
        first.as_millis(),
        on_three.as_millis()
    );
    tokio::time::sleep(Duration::from_secs(2)).await;
    if let Some(id) = demo.id() {
        let mebibytes = usage::resident_bytes(id).unwrap_or(0) >> 20;
        println!("meridian demo: {mebibytes} MiB resident (three nodes in one process)");
        let used = || usage::processor_time(id).context("the demo has ended");
        let (before, wait) = (used()?, Duration::from_secs(5));
        tokio::time::sleep(wait).await;
        let share = 100.0 * (used()? - before).div_duration_f64(wait);
        println!("meridian demo: {share:.1} % of one processor while idle");
    }
    Ok(())
}

/// Whether the nodes hold replicas of every range, and no leader misses a voter.
async fn is_replicated(http_port: u16) -> bool {
    let mut replicas = Vec::new();
    for node in 0..3 {
        let Ok([0, held]) = metrics(http_port + node, ["ranges_underreplicated", "replicas"]).await else {
            return false;
        };
        replicas.push(held);
    }
    replicas[0] > 0 && replicas.iter().all(|count| *count == replicas[0])
}
