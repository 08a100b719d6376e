//! `jepsen scale`: whether a transaction costs more as the cluster grows, and whether the nodes share the work.
//!
//! ```text
//!   for each size:  start ─▶ count while idle ─▶ load TPC-C ─▶ run while ranges split and move ─▶ run and count ─▶ audit
//! ```
//!
//! One machine cannot show throughput growing, so every node gets the same load, and work is counted instead: messages and
//! requests in the simulator, CPU time with real processes. The load is far below what a real node serves, and the thresholds for
//! splitting and balancing by load are lowered in proportion. Placement is otherwise automatic.

mod breakdown;
mod chart;
mod load;
mod processes;
mod simulated;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use topology::parse_duration;

use load::Plan;

/// `jepsen scale`.
#[derive(Clone, Debug, Args)]
pub struct ScaleArguments {
    /// The sizes of the clusters. [default: 3,9,27,81, or 3,9 with --processes]
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u8).range(1..))]
    nodes: Vec<u8>,
    /// Run real processes and measure their CPU time, instead of the simulator.
    #[arg(long)]
    processes: bool,
    /// Warehouses for each node. Each has one client, which stays with one node.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..))]
    warehouses: u8,
    /// The time from the start of one of a client's transactions to the next.
    #[arg(long, default_value = "1s", value_parser = parse_duration)]
    pace: Duration,
    /// How long the load runs before it is measured. Request counts are moving averages, and need two minutes.
    #[arg(long, default_value = "4m", value_parser = parse_duration)]
    warmup: Duration,
    /// How long it is measured. Tables are analyzed once a minute, so a shorter time counts that by chance.
    #[arg(long, default_value = "1m", value_parser = parse_duration)]
    time: Duration,
    /// What the clients and the simulator draw from.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Also list the commonest kinds of messages and the busiest ranges of each size.
    #[arg(long, conflicts_with = "processes")]
    breakdown: bool,
    /// Write a plot of the simulation into this SVG file.
    #[arg(long, conflicts_with = "processes")]
    output: Option<PathBuf>,
}

/// Runs what was asked for, and prints a line for each size.
///
/// # Errors
/// When a cluster does not start, a transaction fails for another reason than a conflict, or the data is inconsistent in the end.
pub fn run(arguments: &ScaleArguments) -> Result<()> {
    let usual: &[u8] = if arguments.processes { &[3, 9] } else { &[3, 9, 27, 81] };
    let sizes = if arguments.nodes.is_empty() { usual } else { &arguments.nodes };
    let plans = sizes.iter().map(|nodes| Plan {
        nodes: usize::from(*nodes),
        warehouses: i32::from(*nodes) * i32::from(arguments.warehouses),
        pace: arguments.pace,
        warmup: arguments.warmup,
        time: arguments.time,
        seed: arguments.seed,
    });

    if arguments.processes {
        println!("{}", processes::HEADING);
        for plan in plans {
            println!("{}", processes::run(plan)?);
        }
        return Ok(());
    }

    println!("{}", simulated::HEADING);
    let mut results = Vec::new();
    for plan in plans {
        let figures = simulated::run(plan)?;
        println!("{figures}");
        if arguments.breakdown {
            println!("{}", figures.breakdown);
        }
        results.push(figures);
    }
    if let Some(path) = &arguments.output {
        std::fs::write(path, chart::draw(&results))?;
    }
    Ok(())
}
