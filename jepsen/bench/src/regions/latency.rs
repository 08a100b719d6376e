//! The latency of single-row statements by locality, survival goal and gateway region, as a Markdown table.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::{Args, value_parser};
use futures::future::try_join_all;
use jepsen_harness::cluster::{Cluster, ClusterConfig};
use jepsen_harness::figures::FigureTable;
use tokio_postgres::Client;

use super::setup::{Goal, regions, wait_for_placement};
use crate::samples::Summary;

/// Executions that fill the caches and are not measured.
const WARM_UP: u16 = 2;

/// The fixed parts of a GLOBAL range's lead time and of a commit's travel time.
const GLOBAL_MARGINS: Duration = Duration::from_millis(320);

#[derive(Clone, Debug, Args)]
pub(super) struct LatencyArguments {
    /// The number of executions that each median is taken from.
    #[arg(long, default_value_t = 9, value_parser = value_parser!(u16).range(1..))]
    samples: u16,
}

/// What a statement waits for in theory.
#[derive(Clone, Copy)]
enum Cost {
    Nothing,
    /// A round trip to the primary region.
    PrimaryRead,
    /// Replication in the primary region, and a round trip there for the commit, which also checks the key.
    PrimaryWrite,
    /// Replication at home.
    HomeWrite,
    /// Replication at home, and a round trip to all regions at once.
    UniqueWrite,
    /// The range's lead time, round trips to the primary region to refresh and to commit, and commit wait.
    Lead,
}

/// `{own}` is a key that the gateway's region inserted, and `{new}` an unused one. The primary region inserted key 0.
const STATEMENTS: [(&str, &str, Cost); 10] = [
    ("BY TABLE: read", "SELECT n FROM by_table WHERE id = {own}", Cost::PrimaryRead),
    (
        "BY TABLE: stale read",
        "SELECT n FROM by_table AS OF SYSTEM TIME follower_read_timestamp() WHERE id = {own}",
        Cost::Nothing,
    ),
    ("BY TABLE: insert", "INSERT INTO by_table VALUES ({new}, 0)", Cost::PrimaryWrite),
    ("BY ROW: read a local row", "SELECT n FROM by_row WHERE id = {own}", Cost::Nothing),
    ("BY ROW: read a row of the primary region", "SELECT n FROM by_row WHERE id = 0", Cost::PrimaryRead),
    ("BY ROW: update a local row", "UPDATE by_row SET n = n + 1 WHERE id = {own}", Cost::HomeWrite),
    ("BY ROW: insert with a generated UUID", "INSERT INTO by_uuid (parent) VALUES ({own})", Cost::HomeWrite),
    ("BY ROW: insert with a given key", "INSERT INTO by_row VALUES ({new}, 0)", Cost::UniqueWrite),
    ("GLOBAL: read", "SELECT n FROM everywhere WHERE id = {own}", Cost::Nothing),
    ("GLOBAL: insert", "INSERT INTO everywhere VALUES ({new}, 0)", Cost::Lead),
];

const SCHEMA: &str = "
    CREATE TABLE by_table (id int PRIMARY KEY, n int) LOCALITY REGIONAL BY TABLE;
    CREATE TABLE by_row (id int PRIMARY KEY, n int) LOCALITY REGIONAL BY ROW;
    CREATE TABLE everywhere (id int PRIMARY KEY, n int) LOCALITY GLOBAL;
    CREATE TABLE by_uuid (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), parent int REFERENCES everywhere)
        LOCALITY REGIONAL BY ROW";

pub(super) async fn run(cluster: &Cluster, arguments: &LatencyArguments, figures: &mut FigureTable) -> Result<()> {
    let mut sessions = Vec::new();
    for goal in [Goal::Zone, Goal::Region] {
        goal.create(cluster).await?.batch_execute(SCHEMA).await?;
        for region in 0..cluster.config().regions {
            let client = goal.connect(cluster, region).await?;
            for table in ["by_table", "by_row", "everywhere"] {
                client.batch_execute(&format!("INSERT INTO {table} VALUES ({region}, 0)")).await?;
            }
            sessions.push((goal, region, client));
        }
    }
    wait_for_placement(cluster).await?;
    // Stale reads must find the rows.
    tokio::time::sleep(Duration::from_secs(10)).await;

    let names = regions(cluster);
    let columns = Vec::from_iter(sessions.iter().map(|(goal, region, _)| format!("{goal:?}: {}", names[*region])));
    let header = String::from_iter(columns.iter().map(|column| format!(" {column} |")));
    println!(
        "Medians in ms, with the theory in parentheses.\n\n| Statement |{header}\n|---|{}",
        "--:|".repeat(sessions.len())
    );
    for (name, sql, cost) in STATEMENTS {
        let cells = sessions.iter().enumerate().map(async |(index, (goal, region, client))| {
            // Staggered, so that short statements do not compete for the processors.
            tokio::time::sleep(Duration::from_millis(150) * index as u32).await;
            let measured = median_ms(client, sql, *region, arguments.samples).await.context(sql)?;
            let theory = cost.theory(cluster.config(), *goal, *region).as_millis();
            anyhow::Ok((measured, theory))
        });

        let mut line = format!("| {name} |");
        for (column, (measured, theory)) in columns.iter().zip(try_join_all(cells).await?) {
            line += &format!(" {measured:.0} ({theory}) |");
            figures.add(name, column, measured);
            figures.add(name, &format!("{column}, theory"), theory as f64);
        }
        println!("{line}");
    }
    Ok(())
}

async fn median_ms(client: &Client, sql: &str, region: usize, samples: u16) -> Result<f64> {
    let mut times = Vec::new();
    for sample in 0..usize::from(WARM_UP) + usize::from(samples) {
        let new = 100_000 * (region + 1) + sample;
        let sql = sql.replace("{own}", &region.to_string()).replace("{new}", &new.to_string());
        let begun = Instant::now();
        let rows = client.execute(&sql, &[]).await?;
        times.push(1e3 * begun.elapsed().as_secs_f64());
        ensure!(rows == 1, "expected one row, found {rows}");
    }
    Ok(Summary::of(&times[WARM_UP.into()..]).context("no samples")?.median)
}

impl Cost {
    fn theory(self, config: &ClusterConfig, goal: Goal, gateway: usize) -> Duration {
        let trips =
            |from| (0..config.regions).filter(move |to| *to != from).map(move |to| config.latency.round_trip(from, to));
        let replication = |home| trips(home).min().filter(|_| goal == Goal::Region).unwrap_or_default();
        let (primary, farthest) = (config.latency.round_trip(gateway, 0), trips(gateway).max().unwrap_or_default());
        // Commit wait runs beside the round trips.
        let write = |time: Duration| time.max(2 * config.clock_error);

        match self {
            Cost::Nothing => Duration::ZERO,
            Cost::PrimaryRead => primary,
            Cost::PrimaryWrite => write(primary + replication(0)),
            Cost::HomeWrite => write(replication(gateway)),
            Cost::UniqueWrite => write(farthest + replication(gateway)),
            Cost::Lead => {
                let delivery = trips(0).max().unwrap_or_default() / 2;
                GLOBAL_MARGINS + replication(0) + delivery + 2 * primary + 4 * config.clock_error
            }
        }
    }
}
