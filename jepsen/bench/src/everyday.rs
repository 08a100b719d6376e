//! Times ordinary statements from one client at the leaseholder. Each run gets a new database, and answers must be equal.

mod cases;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::{connect, connect_to_database};
use tokio_postgres::SimpleQueryMessage;

use super::arguments::BenchArguments;
use super::report::{Report, Samples, System};
use super::samples::{Summary, alternate};
use super::subject::Subject;
use cases::Case;

/// The multiple of PostgreSQL's time above which a case is listed as slow.
const SLOW_RATIO: f64 = 3.0;

/// Runs the chosen cases at each size, and prints the geometric mean of their median ratios.
pub(super) async fn measure(subjects: &[&Subject], arguments: &BenchArguments, report: &mut Report) -> Result<()> {
    for &rows in &arguments.rows {
        let mut ratios = Vec::new();
        for case in cases::named(&arguments.cases, rows)? {
            let name = format!("{}, {rows} rows", case.name);
            let times = compare(&case, subjects, arguments.runs).await.with_context(|| name.clone())?;
            for (system, times) in &times {
                times.iter().for_each(|time| report.add_single(format!("{name}, ms"), *system, *time));
            }

            let theirs = times.get(&System::PostgresStandbys);
            if let Some(ratio) =
                theirs.and_then(|theirs| Summary::of_ratios(&times[&System::LeaseholderGateway], theirs))
            {
                println!("  {name}: {ratio} times PostgreSQL's time");
                ratios.push((case.name, ratio.median));
            }
        }

        if !ratios.is_empty() {
            let mean = (ratios.iter().map(|(_, ratio)| ratio.ln()).sum::<f64>() / ratios.len() as f64).exp();
            let slow = Vec::from_iter(ratios.iter().filter(|(_, ratio)| *ratio > SLOW_RATIO).map(|(name, _)| name));
            println!("Everyday cases at {rows} rows: geometric mean {mean:.2}; over {SLOW_RATIO}: {slow:?}");
        }
    }
    Ok(())
}

/// Returns the times in milliseconds.
async fn compare(case: &Case, subjects: &[&Subject], runs: u16) -> Result<Samples> {
    let (mut times, mut expected) = (Samples::new(), None);
    for (_, subject) in alternate(subjects, runs) {
        let admin = connect(subject.port()).await?;
        admin.batch_execute("CREATE DATABASE everyday").await?;
        let (time, answers) = run(case, subject).await.context(subject.system().name())?;
        admin.batch_execute("DROP DATABASE everyday WITH (FORCE)").await?;
        subject.wait_until_idle().await?;

        ensure!(
            *expected.get_or_insert_with(|| answers.clone()) == answers,
            "answers differ on {}",
            subject.system().name()
        );
        times.entry(subject.system()).or_default().push(time.as_secs_f64() * 1e3);
    }
    Ok(times)
}

/// Returns the duration of the timed statements, and their rows and row counts.
async fn run(case: &Case, subject: &Subject) -> Result<(Duration, Vec<String>)> {
    let client = connect_to_database(SocketAddr::from(([127, 0, 0, 1], subject.port())), "everyday").await?;
    for statement in &case.setup {
        client.batch_execute(statement).await?;
    }
    subject.wait_until_idle().await?;

    let (start, mut messages) = (Instant::now(), Vec::new());
    for statement in &case.timed {
        messages.extend(client.simple_query(statement).await?);
    }
    let elapsed = start.elapsed();

    let answers = messages.iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => Some(format!("{:?}", Vec::from_iter((0..row.len()).map(|at| row.get(at))))),
        SimpleQueryMessage::CommandComplete(count) => Some(count.to_string()),
        _ => None,
    });
    Ok((elapsed, answers.collect()))
}
