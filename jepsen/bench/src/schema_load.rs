//! The time to load a schema of 600 statements, each in its own transaction.
//!
//! All systems run at once and take turns, so a change in the machine's load affects them alike. Each run loads into a
//! new schema of the same database, first with no other tables and then beside 5,000.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use jepsen_harness::cluster::connect;
use jepsen_harness::cluster::usage::Usage;

use super::closed_loop::Target;
use super::counters::log_writes;
use super::definitions::{MANY_TABLES, create_many_tables};
use super::report::Report;
use super::samples::alternate;
use super::subject::Subject;

/// 30 statements.
const MODULE: &str = include_str!("schema_load.sql");
const MODULES: usize = 20;

/// Prints each run, and adds it to the report.
pub(super) async fn compare(subjects: &[&Subject], runs: u16, report: &mut Report) -> Result<()> {
    println!("Schema load into an empty database");
    load_in_turns("schema load, s", subjects, runs, report).await?;

    for subject in subjects {
        create_many_tables(&connect(subject.port()).await?).await?;
    }
    println!("Schema load beside {MANY_TABLES} tables");
    load_in_turns(&format!("schema load beside {MANY_TABLES} tables, s"), subjects, runs, report).await
}

async fn load_in_turns(name: &str, subjects: &[&Subject], runs: u16, report: &mut Report) -> Result<()> {
    for (_, subject) in alternate(subjects, runs) {
        let time = load(subject.system().name(), &subject.target()).await?;
        report.add_single(name.to_owned(), subject.system(), time.as_secs_f64());
        subject.wait_until_idle().await?;
    }
    Ok(())
}

/// Loads the schema once, prints the cost, and drops it again. Returns the time of the load.
async fn load(name: &str, target: &Target) -> Result<Duration> {
    let lines = || MODULE.lines().filter(|line| !line.starts_with("--"));
    let module = |number: usize| lines().map(move |line| line.replace('@', &format!("m{number}_")));
    let statements: Vec<String> = (0..MODULES).flat_map(module).collect();
    let client = connect(target.ports[0]).await?;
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
