//! Runs pgbench: its initialization, and its built-in scripts.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use jepsen_harness::cluster::connect;
use tokio::process::Command;

use super::arguments::BenchArguments;
use super::report::{Report, System};
use super::samples::alternate;
use super::subject::{Subject, all_routes};

const SCRIPTS: [&str; 3] = ["select-only", "simple-update", "tpcb-like"];
/// pgbench connects to a single port, so there is one process for each node.
const PROCESSES: usize = 3;
const CLIENTS_PER_PROCESS: usize = 5;

pub(super) fn command(port: u16) -> Command {
    let mut command = Command::new("pgbench");
    command.args(["-h", "127.0.0.1", "-U", "postgres", "-p", &port.to_string()]).kill_on_drop(true);
    command
}

/// Runs `pgbench -i -s 10` without vacuuming, and prints how long it took. Answers whether pgbench is installed.
pub(super) async fn initialize(port: u16, system: System, report: &mut Report) -> Result<bool> {
    let begun = Instant::now();
    let output = command(port).args(["-i", "-q", "-I", "dtgp", "-s", "10", "postgres"]).output().await;
    let Ok(output) = output else {
        println!("pgbench is not installed here: it is not measured");
        return Ok(false);
    };
    if !output.status.success() {
        bail!("pgbench -i: {}", String::from_utf8_lossy(&output.stderr));
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let parts = said
        .lines()
        .rev()
        .find_map(|line| line.split_once('('))
        .map_or("", |(_, parts)| parts.trim_end_matches([')', '.']));
    report.add_time("pgbench -i -s 10 -I dtgp", system, begun);
    println!("    {parts}");
    Ok(true)
}

/// Runs each script on all routes, in alternating bursts.
pub(super) async fn measure(subjects: &[&Subject], arguments: &BenchArguments, report: &mut Report) -> Result<()> {
    for subject in subjects {
        if !initialize(subject.port(), subject.system(), report).await? {
            return Ok(());
        }
        connect(subject.port()).await?.batch_execute("VACUUM ANALYZE").await?;
        subject.wait_until_idle().await?;
    }

    let routes = all_routes(subjects, "pgbench_branches").await?;
    for script in SCRIPTS {
        let name = format!("pgbench {script}, {} clients, per second", PROCESSES * CLIENTS_PER_PROCESS);
        for (_, (subject, system, target)) in alternate(&routes, arguments.runs) {
            let ports = target.ports.iter().cycle().take(PROCESSES);
            let rate: f64 = try_join_all(ports.map(|port| burst(*port, script, arguments.burst()))).await?.iter().sum();

            println!("  {}: {name}: {rate:.0}", system.name());
            report.add_single(name.clone(), *system, rate);
            subjects[*subject].wait_until_idle().await?;
        }
    }
    Ok(())
}

/// Returns the transactions per second of one process.
async fn burst(port: u16, script: &str, time: Duration) -> Result<f64> {
    let output = command(port)
        .args(["-n", "-M", "prepared", "--max-tries=20", "-b", script])
        .args(["-c", &CLIENTS_PER_PROCESS.to_string(), "-T", &time.as_secs().max(1).to_string(), "postgres"])
        .env("PGOPTIONS", r"-c default_transaction_isolation=read\ committed")
        .output()
        .await?;
    ensure!(output.status.success(), "pgbench: {}", String::from_utf8_lossy(&output.stderr));

    let printed = String::from_utf8_lossy(&output.stdout);
    let rate = printed.lines().find_map(|line| line.strip_prefix("tps = ")?.split(' ').next());
    Ok(rate.context("pgbench printed no rate")?.parse()?)
}
