//! sysbench's loads, from outside: a transaction of ten reads by key and four over a hundred keys; and the same with four writes.

use std::io;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::usage::Usage;

use super::arguments::BenchArguments;
use super::closed_loop::Target;
use super::report::{Report, System};
use super::samples::alternate;
use super::subject::{Subject, all_routes};

const LOADS: [&str; 2] = ["oltp_read_only", "oltp_read_write"];
/// Meridian's default, and PostgreSQL's.
const LEVELS: [&str; 2] = ["serializable", "read committed"];
const THREADS: usize = 4;
const ROWS: usize = 10_000;

/// The table that it reads.
const TABLE: &str = "sbtest1";

/// Runs both workloads at both isolation levels, in alternating bursts.
pub(super) async fn measure(subjects: &[&Subject], arguments: &BenchArguments, report: &mut Report) -> Result<()> {
    for subject in subjects {
        if !prepare(subject.port()).await? {
            return Ok(());
        }
    }

    // sysbench connects to a single port.
    let mut routes = all_routes(subjects, TABLE).await?;
    routes.retain(|(_, _, target)| target.ports.len() == 1);
    for workload in LOADS.into_iter().flat_map(|load| LEVELS.map(|level| (load, level))) {
        for (_, (subject, system, target)) in alternate(&routes, arguments.runs) {
            burst(workload, target, arguments.burst(), *system, report).await?;
            subjects[*subject].wait_until_idle().await?;
        }
    }
    Ok(())
}

/// Makes its table. Answers whether sysbench is installed.
async fn prepare(port: u16) -> Result<bool> {
    match sysbench(port, LOADS[0], LEVELS[0], &["prepare"]).await {
        Err(error)
            if error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::NotFound) =>
        {
            println!("sysbench is not installed here: its load is not measured");
            Ok(false)
        }
        prepared => prepared.map(|_| true),
    }
}

async fn burst(
    (load, level): (&str, &str),
    target: &Target,
    time: Duration,
    system: System,
    report: &mut Report,
) -> Result<()> {
    let before = Usage::of(&target.processes);
    let said = sysbench(target.ports[0], load, level, &[&format!("--time={}", time.as_secs().max(1)), "run"]).await?;
    let told = |what: &str| -> Result<(u64, f64)> {
        let line = said.lines().find_map(|line| line.trim().strip_prefix(what)?.split_once('('));
        let (count, rate) = line.with_context(|| format!("sysbench does not tell of {what}"))?;
        Ok((count.trim().parse()?, rate.trim_end_matches(" per sec.)").parse()?))
    };
    let ((count, rate), (errors, _)) = (told("transactions:")?, told("ignored errors:")?);
    let each = Usage::of(&target.processes).each_since(&before, count).processor_us;
    let (who, name) = (system.name(), format!("sysbench {load}, {level}, {THREADS} threads, {ROWS} rows"));
    println!("  {who}: {name}: {rate}/s, {errors} errors beside {count} commits, {each:.0} µs of processor time each");
    report.add_single(format!("{name}, per second"), system, rate);
    Ok(())
}

/// What it prints.
async fn sysbench(port: u16, load: &str, level: &str, arguments: &[&str]) -> Result<String> {
    let output = tokio::process::Command::new("sysbench")
        .args([load, "--db-driver=pgsql", "--pgsql-host=127.0.0.1", "--pgsql-user=postgres"])
        .args(["--pgsql-db=postgres", &format!("--pgsql-port={port}"), &format!("--table-size={ROWS}")])
        .arg(format!("--threads={THREADS}"))
        .args(arguments)
        .env("PGOPTIONS", format!("-c default_transaction_isolation={}", level.replace(' ', "\\ ")))
        .kill_on_drop(true)
        .output()
        .await?;
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    ensure!(output.status.success(), "sysbench: {said}");
    Ok(said)
}
