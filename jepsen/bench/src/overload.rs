//! `jepsen overload`: goodput at a multiple of the cluster's capacity, in an open loop.
//!
//! *Goodput* counts the requests that succeed within a deadline from their scheduled arrival. The peak is the best goodput
//! of several closed loops. Each round runs the peak, the overload, and the overload beside a COPY, and compares them with
//! each other, so that drift in the machine's speed cancels out.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::{Args, value_parser};
use jepsen_harness::cluster::{Cluster, ClusterConfig};
use jepsen_harness::figures::FigureTable;
use jepsen_harness::offered_load::{Arrivals, Burst, OfferedLoad};
use topology::parse_duration;

const WARM_UP: Duration = Duration::from_secs(8);
/// How long each number of clients is tried in the search for the peak.
const SEARCH_TIME: Duration = Duration::from_secs(2);

/// `jepsen overload`
#[derive(Clone, Debug, Args)]
pub struct OverloadArguments {
    /// The offered load, as a multiple of the peak.
    #[arg(long, default_value_t = 4, value_parser = value_parser!(u16).range(1..=100))]
    factor: u16,
    /// A later answer does not count as goodput.
    #[arg(long, default_value = "500ms", value_parser = parse_duration)]
    deadline: Duration,
    /// The sessions' admission.max_wait. With 0, nothing is refused.
    #[arg(long, default_value = "0ms", value_parser = parse_duration)]
    max_wait: Duration,
    /// Connections to the three nodes together.
    #[arg(long, default_value_t = 2_400)]
    connections: usize,
    /// Rows that each request updates.
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u16).range(1..))]
    rows: u16,
    /// How many rounds are run.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u16).range(1..))]
    rounds: u16,
    /// How long each burst is measured, after a second of warm-up. Less than admission.max_bypass would hide late answers.
    #[arg(long, default_value = "20s", value_parser = parse_duration)]
    time: Duration,
    /// SQL port of the first node; free ports are used if it is not given.
    #[arg(long)]
    sql_port: Option<u16>,
    /// Write the figures into this directory, as JSON.
    #[arg(long)]
    report: Option<PathBuf>,
}

/// Runs the benchmark on a fresh cluster, and prints each burst and a summary.
///
/// # Errors
/// When the cluster does not start, serves nothing within the deadline even in a closed loop, or fails the COPY.
pub async fn run(arguments: &OverloadArguments) -> Result<()> {
    let OverloadArguments { factor, deadline, max_wait, connections, rows, rounds, time, sql_port, .. } = *arguments;
    let directory = tempfile::TempDir::with_prefix("meridian-overload-")?;
    let cluster = Cluster::start(ClusterConfig {
        first_sql_port: sql_port,
        fault_hooks: false,
        arguments: vec!["--log=warn,kv::replica::lease=debug".to_owned()],
        ..ClusterConfig::in_directory(directory.path())?
    })
    .await?;

    // Deliberate transfers would look like lost leases.
    let admin = cluster.connect(0).await?;
    admin.batch_execute("SET CLUSTER SETTING kv.allocator.lease_rebalancing.enabled = false").await?;
    let mut load = OfferedLoad::connect(&cluster, connections, rows, max_wait).await?;

    println!(
        "{connections} connections, {rows} rows a request, deadline {deadline:?}, admission.max_wait {max_wait:?}"
    );
    println!("{:<24} goodput/s    late/s refused/s  unsent/s    p50 ms    p99 ms COPY MB/s", "");
    // The initial load is still being resolved and compacted, which would make the peak look lower.
    load.burst(Arrivals::Closed(12), WARM_UP, false).await?;
    let (mut peak_clients, mut best) = (0, 0.0);
    for clients in [12, 48, 192] {
        let burst = load.burst(Arrivals::Closed(clients), SEARCH_TIME, false).await?;
        let is_overload = burst.refused > 0;
        let goodput = report(&format!("{clients} clients"), burst, SEARCH_TIME, deadline);
        if goodput > best && !is_overload {
            (peak_clients, best) = (clients, goodput);
        }
    }

    let changes_before = lease_changes(&cluster)?;
    let mut variants = [("", false, Vec::new()), (" with COPY", true, Vec::new())];
    for _ in 0..rounds {
        let burst = load.burst(Arrivals::Closed(peak_clients), time, false).await?;
        // Late answers count here, so that a slow burst does not flatter the comparison.
        let peak = burst.latencies.len() as f64 / time.as_secs_f64();
        report(&format!("peak, {peak_clients} clients"), burst, time, deadline);
        ensure!(peak > 0.0, "no closed loop was served within the deadline and without refusals");

        let rate = peak * f64::from(factor);
        for (name, with_copy, shares) in &mut variants {
            let burst = load.burst(Arrivals::Open(rate), time, *with_copy).await?;
            shares.push(100.0 * report(&format!("  {rate:.0}/s{name}"), burst, time, deadline) / peak);
        }
    }

    let mut figures = FigureTable::default();
    for (name, _, mut shares) in variants {
        shares.iter().for_each(|share| figures.add(&format!("goodput{name}"), "percent", *share));
        shares.sort_by(f64::total_cmp);
        let median = shares[(shares.len() - 1) / 2];
        println!("goodput at {factor} times the peak{name}: median {median:.0} % of the peak, rounds {shares:.0?}");
    }

    let leases_lost = lease_changes(&cluster)? - changes_before;
    println!("leases lost: {leases_lost}");
    figures.add("leases lost", "count", leases_lost as f64);
    figures.write(arguments.report.as_deref())
}

/// Prints a burst, and returns its goodput per second.
fn report(name: &str, mut burst: Burst, time: Duration, deadline: Duration) -> f64 {
    burst.latencies.sort();
    let served = burst.latencies.len();
    let timely = burst.latencies.partition_point(|latency| *latency <= deadline);
    let counts = [timely as u64, (served - timely) as u64, burst.refused, burst.unsent];
    let [goodput, late, refused, unsent] = counts.map(|count| count as f64 / time.as_secs_f64());
    let [p50, p99] = [50, 99].map(|rank| burst.latencies.get(served * rank / 100).map_or(0, Duration::as_millis));
    let copied = burst.copied_bytes as f64 / 1e6 / time.as_secs_f64();

    println!("{name:<24}{goodput:>10.0}{late:>10.0}{refused:>10.0}{unsent:>10.0}{p50:>10}{p99:>10}{copied:>10.1}");
    if let Some(first) = burst.errors.first() {
        println!("    {} requests failed, the first with: {first}", burst.errors.len());
    }
    goodput
}

/// How often a range has needed a new lease after its first, even on the same node. Read from the logs, which unlike
/// polling miss no change, and which older releases also have.
fn lease_changes(cluster: &Cluster) -> Result<usize> {
    let mut sequences: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    for index in 0..cluster.len() {
        let log = std::fs::read_to_string(cluster.node(index).log_path())?;
        for line in log.lines().filter(|line| line.contains("lease change proposed")) {
            let field = |name: &str| line.split(' ').find_map(|word| word.strip_prefix(name)?.parse::<u64>().ok());
            if let (Some(range), Some(sequence)) = (field("range="), field("sequence=")) {
                sequences.entry(range).or_default().insert(sequence);
            }
        }
    }

    ensure!(!sequences.is_empty(), "the nodes' logs do not record lease changes");
    Ok(sequences.values().map(|of_range| of_range.len() - 1).sum())
}
