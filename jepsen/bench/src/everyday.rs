//! Times ordinary statements from one client at the leaseholder. Each run gets a new database, and answers must be equal.

mod applications;
mod cases;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::{connect, connect_to_database};
use tokio_postgres::SimpleQueryMessage;

use super::arguments::{BenchArguments, Piece};
use super::report::{Report, Samples, System};
use super::samples::{Summary, alternate};
use super::subject::Subject;
use cases::Case;

/// The multiple of PostgreSQL's time above which a case is listed as slow.
const SLOW_RATIO: f64 = 3.0;

/// Cases that are summarized by one geometric mean.
struct CaseSet {
    title: &'static str,
    cases: Vec<Case>,
}

/// Runs the chosen sets of cases at each size.
pub(super) async fn measure(subjects: &[&Subject], arguments: &BenchArguments, report: &mut Report) -> Result<()> {
    for &rows in &arguments.rows {
        for set in chosen_sets(arguments, rows)? {
            measure_set(set, rows, subjects, arguments.runs, report).await?;
        }
    }
    Ok(())
}

/// The sets that `--only` includes, with the cases that `--cases` names, or with all cases if it names none.
fn chosen_sets(arguments: &BenchArguments, rows: u64) -> Result<Vec<CaseSet>> {
    let mut sets = Vec::new();
    if arguments.includes(Piece::Everyday) {
        sets.push(CaseSet { title: "Everyday", cases: cases::all(rows) });
    }
    if arguments.includes(Piece::Applications) {
        sets.push(CaseSet { title: "Application", cases: applications::all(rows) });
    }

    let names = &arguments.cases;
    let known = Vec::from_iter(sets.iter().flat_map(|set| &set.cases).map(|case| case.name));
    for name in names {
        ensure!(known.contains(&name.as_str()), "unknown case {name:?}; the cases are {}", known.join(", "));
    }

    for set in &mut sets {
        set.cases.retain(|case| names.is_empty() || names.iter().any(|name| name == case.name));
    }
    Ok(sets)
}

/// Runs the cases, and prints the geometric mean of their median ratios.
async fn measure_set(set: CaseSet, rows: u64, subjects: &[&Subject], runs: u16, report: &mut Report) -> Result<()> {
    let title = set.title;
    let mut ratios = Vec::new();
    for case in set.cases {
        let name = format!("{}, {rows} rows", case.name);
        let times = compare(&case, subjects, runs).await.with_context(|| name.clone())?;
        for (system, times) in &times {
            times.iter().for_each(|time| report.add_single(format!("{name}, ms"), *system, *time));
        }

        let theirs = times.get(&System::PostgresStandbys);
        if let Some(ratio) = theirs.and_then(|theirs| Summary::of_ratios(&times[&System::LeaseholderGateway], theirs)) {
            println!("  {name}: {ratio} times PostgreSQL's time");
            ratios.push((case.name, ratio.median));
        }
    }

    if !ratios.is_empty() {
        let mean = (ratios.iter().map(|(_, ratio)| ratio.ln()).sum::<f64>() / ratios.len() as f64).exp();
        let slow = Vec::from_iter(ratios.iter().filter(|(_, ratio)| *ratio > SLOW_RATIO).map(|(name, _)| name));
        println!("{title} cases at {rows} rows: geometric mean {mean:.2}; over {SLOW_RATIO}: {slow:?}");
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
