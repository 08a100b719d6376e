//! The time to load a schema of 600 statements, each in its own transaction.
//!
//! All systems run at once and take turns, so a change in the machine's load affects them alike. Each run loads into a
//! new schema of the same database, first with no other tables and then beside 5,000.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use jepsen_harness::cluster::usage::Usage;
use jepsen_harness::cluster::{Cluster, ClusterConfig, connect, find_binary};
use jepsen_harness::postgres::{self, Server};

use super::BenchArguments;
use super::closed_loop::Target;
use super::counters::log_writes;
use super::definitions::{MANY_TABLES, create_many_tables};
use super::report::System;

/// 30 statements.
const MODULE: &str = include_str!("schema_load.sql");
const MODULES: usize = 20;

/// Starts the systems, and prints each run and the medians.
pub(super) async fn compare(arguments: &BenchArguments, directory: &Path) -> Result<()> {
    let mut targets = Vec::new();
    let mut clusters = Vec::new();
    let baseline = arguments.baseline.clone().map(|binary| ("Baseline", binary));
    for (name, binary) in [("Meridian", find_binary()?)].into_iter().chain(baseline) {
        let config = ClusterConfig::in_directory(directory.join(format!("schema-{name}")))?;
        let cluster = Cluster::start(ClusterConfig { binary, fault_hooks: false, ..config }).await?;
        let processes = (0..cluster.len()).filter_map(|index| cluster.node(index).id()).collect();
        let http_ports = (0..cluster.len()).map(|index| cluster.node(index).ports().http).collect();
        targets.push((name, Target { port: cluster.node(0).ports().sql, processes, http_ports }));
        clusters.push(cluster);
    }

    let mut server = None;
    if let Some(binaries) = postgres::find().filter(|_| !arguments.no_postgres) {
        let server = server.insert(Server::start(&binaries, &directory.join("schema-pg"), 2).await?);
        let target = Target { port: server.port(), processes: server.processes(), http_ports: Vec::new() };
        targets.push((System::PostgresStandbys.name(), target));
    }

    println!("Schema load into an empty database");
    alternate(&targets, arguments.runs).await?;

    for (_, target) in &targets {
        create_many_tables(&connect(target.port).await?).await?;
    }
    println!("Schema load beside {MANY_TABLES} tables");
    alternate(&targets, arguments.runs).await?;

    if let Some(server) = server {
        server.stop().await;
    }
    drop(clusters);
    Ok(())
}

/// Loads the schema on each system in turn, and compares the medians with that of the last system.
async fn alternate(targets: &[(&str, Target)], runs: u16) -> Result<()> {
    let mut times = vec![Vec::new(); targets.len()];
    for _ in 0..runs {
        for ((name, target), times) in targets.iter().zip(&mut times) {
            times.push(load(name, target).await?);
        }
    }

    let medians: Vec<Duration> = times.iter_mut().map(|times| median(times)).collect();
    let last = targets.len() - 1;
    for ((name, _), time) in targets.iter().zip(&medians) {
        let ratio = time.div_duration_f64(medians[last]);
        println!("  {name}: median {time:.2?}, {ratio:.2} times that of {}", targets[last].0);
    }
    Ok(())
}

/// Loads the schema once, prints the cost, and drops it again. Returns the time of the load.
async fn load(name: &str, target: &Target) -> Result<Duration> {
    let lines = || MODULE.lines().filter(|line| !line.starts_with("--"));
    let module = |number: usize| lines().map(move |line| line.replace('@', &format!("m{number}_")));
    let statements: Vec<String> = (0..MODULES).flat_map(module).collect();
    let client = connect(target.port).await?;
    client.batch_execute("CREATE SCHEMA application; SET search_path = application").await?;

    let log_before = log_writes(&target.http_ports).await;
    let usage_before = Usage::of(&target.processes);
    let mut by_command = BTreeMap::<String, Vec<Duration>>::new();
    for statement in &statements {
        let start = Instant::now();
        client.batch_execute(statement).await.with_context(|| format!("{name}: {statement}"))?;
        let elapsed = start.elapsed();

        let command = Vec::from_iter(statement.split(' ').filter(|word| *word != "UNIQUE").take(2)).join(" ");
        by_command.entry(command).or_default().push(elapsed);
    }

    let total: Duration = by_command.values().flatten().sum();
    let cpu_us = Usage::of(&target.processes).each_since(&usage_before, statements.len() as u64).processor_us;
    print!("  {name}: {} statements in {total:.2?}; each {cpu_us:.0} µs of CPU time", statements.len());
    if let Some((before, after)) = log_before.zip(log_writes(&target.http_ports).await)
        && !target.http_ports.is_empty()
    {
        // Every node appends every entry.
        let entries = (after[1] - before[1]) as f64 / (statements.len() * target.http_ports.len()) as f64;
        print!(" and {entries:.2} Raft entries");
    }
    let medians = by_command.iter_mut().map(|(command, times)| format!("{command} {:.1?}", median(times)));
    println!("\n    medians: {}", Vec::from_iter(medians).join(", "));

    client.batch_execute("DROP SCHEMA application CASCADE").await?;
    Ok(total)
}

fn median(times: &mut [Duration]) -> Duration {
    *times.select_nth_unstable(times.len() / 2).1
}
