//! Closed-loop load, with figures that say what they were measured on.
//!
//! ```text
//!   Meridian (three processes) ─┐                      ┌─ leaseholder's gateway ─┐
//!   PostgreSQL alone ───────────┼─▶ the same load on ──┤  another gateway        ├─▶ one table, side by side
//!   PostgreSQL + 2 standbys ────┘                      └─ PostgreSQL ────────────┘
//! ```
//!
//! The systems take turns in short bursts, because a machine's speed drifts. Each burst is printed as it ends, and the
//! final table has medians with their ranges. Load-based splitting is off, and leases move only among several ranges of accounts.
//!
//! Knows nothing of why a figure is what it is.
#![allow(clippy::disallowed_methods, reason = "tests of real processes use the real world")]

mod access_paths;
mod arguments;
mod backup;
mod bulk;
mod closed_loop;
mod counters;
mod definitions;
mod everyday;
mod large;
mod load;
pub mod overload;
mod pgbench;
mod plot;
mod queries;
mod queue;
pub mod regions;
mod report;
mod samples;
mod schema_load;
mod start;
mod subject;
mod sysbench;
mod throughput;
mod tpcc;
pub mod tpch;
mod ycsb;

use anyhow::Result;
use jepsen_harness::cluster::find_binary;

pub use arguments::BenchArguments;
use arguments::Piece;
use report::{Report, System};
use samples::alternate;
use subject::Subject;

/// Runs what was asked for and prints the figures.
///
/// # Errors
/// When a cluster or a load does not come up, or an answer is wrong.
pub async fn run(arguments: &BenchArguments) -> Result<()> {
    let directory = tempfile::TempDir::with_prefix("meridian-bench-")?;
    let conditions = format!(
        "closed loop over loopback, {:?} rows, {} alternating runs, {:?} a line after {:?} to warm up, {} processors, {}{}; the load runs on the same machine",
        arguments.rows,
        arguments.runs,
        arguments.time,
        arguments.warmup,
        std::thread::available_parallelism().map_or(0, usize::from),
        find_binary()?.display(),
        arguments.baseline.as_ref().map_or(String::new(), |baseline| format!(" against {}", baseline.display())),
    );
    println!("{conditions}");
    if arguments.includes(Piece::Demo) {
        start::demo(directory.path()).await?;
    }
    let mut report = Report::default();
    if arguments.includes(Piece::SchemaLoad) {
        // It has servers of its own, because it starts from an empty catalog and leaves a large one.
        let directory = tempfile::TempDir::with_prefix("meridian-bench-")?;
        let subjects = Subject::start_all(arguments, directory.path()).await?;
        schema_load::compare(&without(&subjects, System::PostgresAlone), arguments.runs, &mut report).await?;
    }
    if arguments.only.is_empty()
        || arguments.only.iter().any(|piece| !matches!(piece, Piece::Demo | Piece::SchemaLoad | Piece::Vectors))
    {
        let subjects = Subject::start_all(arguments, directory.path()).await?;
        subjects.iter().for_each(|subject| subject.print_resident("at the start"));
        measure(&subjects, arguments, &mut report).await?;
        subjects.iter().for_each(|subject| subject.print_resident("at the end"));
    }

    println!("{report}");
    arguments.report.iter().try_for_each(|directory| report.write(directory, &conditions))?;
    report.compare_answers()
}

fn without(subjects: &[Subject], system: System) -> Vec<&Subject> {
    subjects.iter().filter(|subject| subject.system() != system).collect()
}

async fn measure(subjects: &[Subject], arguments: &BenchArguments, report: &mut Report) -> Result<()> {
    let all = &Vec::from_iter(subjects);
    let replicated = &without(subjects, System::PostgresAlone);
    // Standbys make no difference to a query.
    let readers = &without(subjects, System::PostgresStandbys);

    if arguments.includes(Piece::Init) {
        bulk::pgbench_accounts(all, arguments.runs, report).await?;
    }
    if arguments.includes(Piece::Backup) {
        backup::measure(replicated, arguments.backup_mib, report).await?;
    }
    throughput::measure(all, arguments, report).await?;

    for subject in subjects {
        subject.pin_leases().await?;
    }
    if arguments.includes(Piece::Pgbench) {
        pgbench::measure(replicated, arguments, report).await?;
    }
    if arguments.only.contains(&Piece::Large) {
        large::measure(replicated, arguments.large_scale, report).await?;
    }
    if arguments.includes(Piece::Everyday) || arguments.includes(Piece::Applications) {
        everyday::measure(replicated, arguments, report).await?;
    }
    if arguments.includes(Piece::Queue) {
        queue::measure(replicated, arguments.queue_time, report).await?;
    }

    let systems = || readers.iter().map(|subject| subject.system());
    let ports = Vec::from_iter(readers.iter().map(|subject| subject.port()));
    if arguments.includes(Piece::AccessPaths) {
        report.add_answers(access_paths::TITLE, systems(), access_paths::measure(&ports, arguments.runs).await?);
    }
    if arguments.includes(Piece::TpcH) || arguments.includes(Piece::TpcHOverNodes) {
        let title = format!("The queries of TPC-H at scale factor {}", arguments.tpch_scale);
        report.add_answers(&title, systems(), tpch::measure(readers, arguments.tpch_scale, arguments.runs).await?);
    }
    for subject in subjects {
        let (name, port) = (subject.system().name(), subject.port());
        if let Some(cluster) = subject.cluster().filter(|_| arguments.includes(Piece::TpcHOverNodes)) {
            let regions = [0, 1, 2].map(|index| cluster.node(index).region());
            tpch::over_nodes(port, arguments.tpch_scale, regions, arguments.runs).await?;
        }
        if arguments.includes(Piece::Definitions) {
            definitions::load_schemas(name, port, &arguments.schemas).await?;
            definitions::measure(name, port).await?;
        }
    }
    if arguments.includes(Piece::Copy) {
        for (_, subject) in alternate(subjects, arguments.runs) {
            bulk::copy_csv(subject, arguments.copy_mib, report).await?;
        }
    }
    Ok(())
}
