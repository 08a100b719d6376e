//! sysbench's loads, from outside: a transaction of ten reads by key and four over a hundred keys; and the same with four writes.

use std::io;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::closed_loop::Target;
use super::report::System;
use crate::cluster::usage::Usage;

const LOADS: [&str; 2] = ["oltp_read_only", "oltp_read_write"];
const THREADS: usize = 4;
const ROWS: usize = 10_000;

/// The table that it reads.
pub(super) const TABLE: &str = "sbtest1";

/// Makes its table. Answers whether sysbench is installed.
pub(super) async fn prepare(port: u16) -> Result<bool> {
    match sysbench(port, LOADS[0], &["prepare"]).await {
        Err(error)
            if error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::NotFound) =>
        {
            println!("sysbench is not installed here: its load is not measured");
            Ok(false)
        }
        prepared => prepared.map(|_| true),
    }
}

/// Runs both at the system's default level of isolation, and prints what came of that.
pub(super) async fn run(system: System, target: &Target, time: Duration) -> Result<()> {
    for load in LOADS {
        let before = Usage::of(&target.processes);
        let said = sysbench(target.port, load, &[&format!("--time={}", time.as_secs().max(1)), "run"]).await?;
        let told = |what: &str| -> Result<(u64, &str)> {
            let line = said.lines().find_map(|line| line.trim().strip_prefix(what)?.split_once('('));
            let (count, rate) = line.with_context(|| format!("sysbench does not tell of {what}"))?;
            Ok((count.trim().parse()?, rate.trim_end_matches(['.', ')'])))
        };
        let ((count, rate), (errors, _)) = (told("transactions:")?, told("ignored errors:")?);
        let each = Usage::of(&target.processes).each_since(&before, count).processor_us;
        let conditions = format!("{}: sysbench {load}, {THREADS} threads, {ROWS} rows", system.name());
        println!("  {conditions}: {rate}, {errors} errors beside {count} commits, {each:.0} µs of processor time each");
    }
    Ok(())
}

/// What it prints.
async fn sysbench(port: u16, load: &str, arguments: &[&str]) -> Result<String> {
    let output = tokio::process::Command::new("sysbench")
        .args([load, "--db-driver=pgsql", "--pgsql-host=127.0.0.1", "--pgsql-user=postgres"])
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
