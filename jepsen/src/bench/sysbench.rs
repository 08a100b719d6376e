//! sysbench's read-only load, from outside: a transaction of ten reads by key and four over a hundred keys.

use std::io;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::load::Target;
use super::report::System;

const THREADS: usize = 4;
const ROWS: usize = 10_000;

/// The table that it reads.
pub(super) const TABLE: &str = "sbtest1";

/// Makes its table. Answers whether sysbench is installed.
pub(super) async fn prepare(port: u16) -> Result<bool> {
    match sysbench(port, &["prepare"]).await {
        Err(error)
            if error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::NotFound) =>
        {
            println!("sysbench is not installed here: its load is not measured");
            Ok(false)
        }
        prepared => prepared.map(|_| true),
    }
}

/// Runs it, and prints what came of that.
pub(super) async fn read_only(system: System, target: &Target, time: Duration) -> Result<()> {
    let (used, system) = (target.processor_time(), system.name());
    let said = sysbench(target.port, &[&format!("--time={}", time.as_secs().max(1)), "run"]).await?;
    let used = target.processor_time().saturating_sub(used);
    let line = said.lines().find_map(|line| line.trim().strip_prefix("transactions:"));
    let (count, rate) = line.and_then(|line| line.split_once('(')).context("sysbench tells of no transactions")?;
    println!(
        "{system}: sysbench oltp_read_only, {THREADS} threads, {ROWS} rows: {}, {:.0} µs of processor time each",
        rate.trim_end_matches(['.', ')']),
        used.as_secs_f64() * 1e6 / count.trim().parse::<f64>()?,
    );
    Ok(())
}

/// What it prints.
async fn sysbench(port: u16, arguments: &[&str]) -> Result<String> {
    let output = tokio::process::Command::new("sysbench")
        .args(["oltp_read_only", "--db-driver=pgsql", "--pgsql-host=127.0.0.1", "--pgsql-user=postgres"])
        .args(["--pgsql-db=postgres", &format!("--pgsql-port={port}"), &format!("--table-size={ROWS}")])
        .arg(format!("--threads={THREADS}"))
        .args(arguments)
        .kill_on_drop(true)
        .output()
        .await?;
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(output.status.success(), "sysbench: {said}");
    Ok(said)
}
