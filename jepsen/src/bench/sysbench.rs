//! sysbench's read-only load, from outside: a transaction of ten reads by key and four over a hundred keys.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::load::Target;

const THREADS: usize = 4;
const ROWS: usize = 10_000;

/// Makes its table, runs it, and prints what came of that.
pub(super) async fn read_only(system: &str, target: &Target, time: Duration) -> Result<()> {
    let run = async |command: &str| {
        tokio::process::Command::new("sysbench")
            .args(["oltp_read_only", "--db-driver=pgsql", "--pgsql-host=127.0.0.1", "--pgsql-user=postgres"])
            .args(["--pgsql-db=postgres", &format!("--pgsql-port={}", target.port), &format!("--table-size={ROWS}")])
            .args([&format!("--threads={THREADS}"), &format!("--time={}", time.as_secs().max(1)), command])
            .kill_on_drop(true)
            .output()
            .await
    };
    let Ok(prepared) = run("prepare").await else {
        println!("sysbench is not installed here: its load is not measured");
        return Ok(());
    };
    let (used, ran) = (target.processor_time(), run("run").await?);
    let used = target.processor_time().saturating_sub(used);
    for output in [&prepared, &ran, &run("cleanup").await?] {
        ensure!(output.status.success(), "sysbench on {system}: {}", String::from_utf8_lossy(&output.stdout));
    }
    let said = String::from_utf8_lossy(&ran.stdout);
    let line = said.lines().find_map(|line| line.trim().strip_prefix("transactions:"));
    let (count, rate) = line.and_then(|line| line.split_once('(')).context("sysbench tells of no transactions")?;
    println!(
        "{system}: sysbench oltp_read_only, {THREADS} threads, {ROWS} rows: {}, {:.0} µs of processor time each",
        rate.trim_end_matches(['.', ')']),
        used.as_secs_f64() * 1e6 / count.trim().parse::<f64>()?,
    );
    Ok(())
}
