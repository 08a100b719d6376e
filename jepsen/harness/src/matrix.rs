//! `jepsen matrix`: workloads × isolation levels × nemeses, each on a fresh cluster of processes, and a table of the verdicts.
//!
//! ```text
//!   cargo run -p jepsen -- matrix                                                      all of it: hours
//!   cargo run -p jepsen -- matrix --workload append,bank --nemesis kill,partition      twelve cells
//! ```
//!
//! A cell is a [`crate::run`], judged at its level. One that is not valid, or cannot be run, stops no other; it decides the exit status.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use jepsen_workloads::checker::Verdict;
use jepsen_workloads::client::Isolation;
use jepsen_workloads::workload;

use crate::nemesis::Fault;
use crate::run::{self, RunArguments, parse_time};

/// `jepsen matrix`
#[derive(Clone, Debug, Args)]
pub struct MatrixArguments {
    /// Only these workloads, with commas between them; all if none is given.
    #[arg(long, value_delimiter = ',', value_parser = clap::builder::PossibleValuesParser::new(workload::names_with_regional()))]
    workload: Vec<String>,
    /// Only these levels, likewise.
    #[arg(long, value_enum, value_delimiter = ',')]
    isolation: Vec<Isolation>,
    /// Only these faults, likewise.
    #[arg(long, value_enum, value_delimiter = ',')]
    nemesis: Vec<Fault>,
    /// How many nodes.
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// For how long, each.
    #[arg(long, default_value = "10s", value_parser = parse_time)]
    time: Duration,
    /// How long each fault is held.
    #[arg(long, default_value = "2s", value_parser = parse_time)]
    hold: Duration,
    /// How many clients.
    #[arg(long, default_value_t = 10)]
    clients: usize,
    /// What all choices follow from; a fresh one each time if it is not given.
    #[arg(long)]
    seed: Option<u64>,
    /// Leave a folder for each cell in this directory, and the table so far as matrix.md.
    #[arg(long)]
    output: Option<PathBuf>,
}

const HEAD: [&str; 9] =
    ["workload", "level", "nemesis", "ok", "failed", "unknown", "faults", "verdict", "permitted anomalies found"];

type Row = [String; HEAD.len()];

/// Runs the cells one after the other, and prints the table.
///
/// # Errors
/// When any cell is not *valid*, or could not be run.
pub async fn run(arguments: &MatrixArguments) -> Result<()> {
    let seed = arguments.seed.unwrap_or_else(|| clock::Random::from_entropy().seed());
    let cells = cells(arguments, seed);
    println!("seed {seed}, {} cells", cells.len());
    let (mut rows, mut again) = (Vec::new(), Vec::new());
    for (number, cell) in cells.iter().enumerate() {
        let result = run::verdict(cell, seed).await;
        let told = result.as_ref().map_or_else(|error| format!("NOT RUN: {error:#}"), Verdict::to_string);
        println!("{}/{} {}: {told}", number + 1, cells.len(), cell.title());
        if !result.as_ref().is_ok_and(Verdict::is_valid) {
            again.push(cell.command(seed));
        }
        rows.push(row(cell, result.as_ref().ok()));
        if let Some(output) = &arguments.output {
            std::fs::create_dir_all(output)?;
            std::fs::write(output.join("matrix.md"), table(&rows))?;
        }
    }
    print!("\n{}", table(&rows));
    ensure!(again.is_empty(), "{} of {} are not valid; again with:\n  {}", again.len(), rows.len(), again.join("\n  "));
    Ok(())
}

fn cells(arguments: &MatrixArguments, seed: u64) -> Vec<RunArguments> {
    let workloads: Vec<String> = workload::names().into_iter().map(str::to_owned).collect();
    // Three nodes cannot spare one, and a cell is too short for every fault.
    let mut faults = Fault::value_variants().to_vec();
    faults.retain(|fault| *fault != Fault::Every && (*fault != Fault::Decommission || arguments.nodes > 3));

    let mut cells = Vec::new();
    for workload in chosen(&arguments.workload, &workloads) {
        for &isolation in chosen(&arguments.isolation, Isolation::value_variants()) {
            for &nemesis in chosen(&arguments.nemesis, &faults) {
                let folder = format!("{workload}-{}-{}", isolation.name(), nemesis.name());
                cells.push(RunArguments {
                    workload: workload.clone(),
                    nemesis,
                    isolation,
                    nodes: arguments.nodes,
                    time: arguments.time,
                    hold: arguments.hold,
                    clients: arguments.clients,
                    pause: Duration::ZERO,
                    seed: Some(seed),
                    no_namespaces: false,
                    containers: false,
                    faketime: false,
                    url: None,
                    output: arguments.output.as_ref().map(|output| output.join(folder)),
                    directory: None,
                });
            }
        }
    }
    cells
}

fn chosen<'a, T>(given: &'a [T], all: &'a [T]) -> &'a [T] {
    if given.is_empty() { all } else { given }
}

fn row(cell: &RunArguments, verdict: Option<&Verdict>) -> Row {
    let counts = verdict.map(|Verdict { counts, .. }| [counts.ok, counts.failed, counts.unknown, counts.faults]);
    let [ok, failed, unknown, faults] = counts.map(|counts| counts.map(|count| count.to_string())).unwrap_or_default();
    let word = verdict.map_or_else(|| "NOT RUN".to_owned(), Verdict::in_brief);
    let permitted = verdict.map(Verdict::permitted_in_brief).unwrap_or_default();
    let level = cell.isolation.sql().to_owned();
    [cell.workload.clone(), level, cell.nemesis.name(), ok, failed, unknown, faults, word, permitted]
}

/// In Markdown, with its columns aligned.
fn table(rows: &[Row]) -> String {
    let width = |column: usize| rows.iter().map(|row| row[column].len()).fold(HEAD[column].len(), usize::max);
    let widths: [usize; HEAD.len()] = std::array::from_fn(width);
    let line = |row: &Row| {
        let padded: Vec<String> = row.iter().zip(widths).map(|(text, width)| format!("{text:width$}")).collect();
        format!("| {} |\n", padded.join(" | "))
    };
    [HEAD.map(str::to_owned), widths.map(|width| "-".repeat(width))].iter().chain(rows).map(line).collect()
}
