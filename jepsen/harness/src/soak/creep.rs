//! Measures memory, files and latency while no fault is held, and checks that they do not grow.
//!
//! The figures of a process are those of the [survivor](SURVIVOR), which runs for the whole soak.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep, sleep_until};

use super::activities::Activities;
use super::histories::Recorded;
use crate::cluster::Cluster;
use crate::nemesis::SURVIVOR;

/// Each node's `--memory-mib`. It is small, so that the caches fill early.
pub(super) const MEMORY_MIB: u64 = 1_024;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
const MIB: f64 = (1 << 20) as f64;

/// A figure may grow from the middle of the run to its end by `factor`, plus `slack`.
struct Figure {
    name: &'static str,
    factor: f64,
    slack: f64,
}

/// TPC-C's tables grow with time, and with them the stores.
const FIGURES: [Figure; 7] = [
    Figure { name: "resident MiB", factor: 1.2, slack: 32.0 },
    Figure { name: "file descriptors", factor: 1.2, slack: 16.0 },
    Figure { name: "threads", factor: 1.2, slack: 8.0 },
    Figure { name: "files in all stores", factor: 2.0, slack: 50.0 },
    Figure { name: "MiB in all stores", factor: 2.0, slack: 256.0 },
    Figure { name: "median latency of TPC-C in ms", factor: 1.5, slack: 20.0 },
    Figure { name: "its 90th percentile", factor: 1.5, slack: 100.0 },
];

/// The [`FIGURES`] of one period without faults.
pub(super) struct Calm {
    figures: [f64; FIGURES.len()],
    /// The most memory that the survivor has had since its start.
    peak_mib: f64,
    /// How the load has failed.
    problem: Option<String>,
}

impl Calm {
    /// Lets the cluster settle for half of the time until `end`, and then takes the medians of its samples.
    pub async fn observe(
        cluster: &Cluster,
        activities: &Activities,
        recorded: &[Recorded],
        end: Instant,
    ) -> Result<Calm> {
        let process = format!("/proc/{}", cluster.node(SURVIVOR).id().context("the first node has ended")?);
        let process = Path::new(&process);
        sleep_until(Instant::now() + end.saturating_duration_since(Instant::now()) / 2).await;
        activities.take_period();
        let positions = Vec::from_iter(recorded.iter().map(Recorded::position));

        let mut samples = Vec::new();
        while Instant::now() < end {
            let stored = Vec::from_iter((0..cluster.len()).flat_map(|node| file_sizes(&cluster.node(node).data())));
            samples.push([
                status_mib(process, "VmRSS:")?,
                std::fs::read_dir(process.join("fd"))?.count() as f64,
                std::fs::read_dir(process.join("task"))?.count() as f64,
                stored.len() as f64,
                stored.iter().sum::<u64>() as f64 / MIB,
            ]);
            sleep(SAMPLE_INTERVAL).await;
        }

        let period = activities.take_period();
        let latencies = Vec::from_iter(period.latencies.iter().map(|latency| latency.as_secs_f64() * 1e3));
        ensure!(!samples.is_empty(), "the faults have left no time for a calm; use a longer --time");
        ensure!(!latencies.is_empty(), "no transaction has committed while no fault was held");
        let [memory, descriptors, threads, files, stored] =
            std::array::from_fn(|at| percentile(samples.iter().map(|sample| sample[at]).collect(), 50));
        let [median, high] = [50, 90].map(|rank| percentile(latencies.clone(), rank));

        let figures = [memory, descriptors, threads, files, stored, median, high];
        tracing::info!(?figures, "a calm has ended");
        let of_histories = || recorded.iter().zip(positions).find_map(|(own, position)| own.problem_since(position));
        Ok(Calm { figures, peak_mib: status_mib(process, "VmHWM:")?, problem: period.problem().or_else(of_histories) })
    }
}

/// Prints the figures of all calms. The first is not compared, because its caches are cold.
pub(super) fn check(calms: &[Calm]) -> Result<String> {
    let [.., middle, last] = calms else { anyhow::bail!("a comparison needs two calms") };
    let mut grown = Vec::new();
    for (at, Figure { name, factor, slack }) in FIGURES.iter().enumerate() {
        let values = String::from_iter(calms.iter().map(|calm| format!("{:8.0}", calm.figures[at])));
        println!("  {name:32}{values}");
        grown.extend((last.figures[at] > factor * middle.figures[at] + slack).then_some(*name));
    }

    if let Some(problem) = calms.iter().find_map(|calm| calm.problem.as_ref()) {
        anyhow::bail!("while no fault was held, {problem}");
    }
    ensure!(grown.is_empty(), "these have grown: {}", grown.join(", "));
    Ok(format!("none; the first node, sized for {MEMORY_MIB} MiB, has used at most {:.0}", last.peak_mib))
}

fn percentile(mut values: Vec<f64>, rank: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() * rank / 100]
}

fn status_mib(process: &Path, field: &str) -> Result<f64> {
    let status = std::fs::read_to_string(process.join("status"))?;
    let kib = status.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().next()?.parse::<f64>().ok());
    Ok(kib.context("the first node has ended")? / 1024.0)
}

/// Of all files below a directory. Those that are removed meanwhile are left out.
fn file_sizes(directory: &Path) -> Vec<u64> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let sizes = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => file_sizes(&entry.path()),
        metadata => Vec::from_iter(metadata.map(|metadata| metadata.len())),
    };
    entries.flat_map(sizes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn growth_counts_from_the_middle_of_the_run() {
        let calm =
            |memory| Calm { figures: [memory, 100.0, 20.0, 50.0, 300.0, 80.0, 200.0], peak_mib: memory, problem: None };
        assert!(check(&[100.0, 400.0, 450.0].map(calm)).is_ok());
        assert!(check(&[100.0, 400.0, 600.0].map(calm)).is_err());
    }
}
