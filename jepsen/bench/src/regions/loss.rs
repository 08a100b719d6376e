//! The loss of each region in turn, in a cluster with many ranges.
//!
//! Each region is the home of a table that is split into an equal share of the ranges, one for each *slot*. Before a
//! fault, three quarters of the lost region's ranges are in use, and all others hibernate. Writers in the other regions
//! then insert into a sample of each kind, and into a GLOBAL table. A writer's *gap* lasts from the fault until a write
//! that began after it is acknowledged.

use std::cell::Cell;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, ValueEnum, value_parser};
use futures::future::try_join_all;
use jepsen_harness::Latency;
use jepsen_harness::cluster::{Cluster, Signal};
use jepsen_harness::figures::FigureTable;
use tokio::time::{sleep, timeout};
use tokio_postgres::Client;
use topology::parse_duration;

use super::setup::{Goal, regions, wait_for_placement};
use crate::samples::Summary;

/// Bounds each wait, so that a range that never recovers fails the run.
const TIMEOUT: Duration = Duration::from_secs(90);

/// Tables are first split into pieces of this many slots. Balancing those takes far fewer moves than balancing all ranges.
const PIECE_SLOTS: usize = 24;

#[derive(Clone, Debug, Args)]
pub(super) struct LossArguments {
    /// The number of ranges under SURVIVE REGION FAILURE.
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u16).range(300..))]
    ranges: u16,
    /// How many of the lost region's ranges get a writer.
    #[arg(long, default_value_t = 40, value_parser = value_parser!(u16).range(1..))]
    writers: u16,
    /// How a region is lost.
    #[arg(long, value_delimiter = ',', default_value = "kill,freeze,cut")]
    faults: Vec<Fault>,
    /// Fail if a gap is longer.
    #[arg(long, value_parser = parse_duration)]
    max_gap: Option<Duration>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Fault {
    Kill,
    Freeze,
    Cut,
}

impl Fault {
    async fn set(self, cluster: &mut Cluster, region: usize, is_lost: bool) -> Result<()> {
        let (inside, outside): (Vec<_>, Vec<_>) =
            (0..cluster.len()).partition(|node| cluster.config().region_of(*node) == region);
        for node in inside {
            match (self, is_lost) {
                (Fault::Kill, true) => cluster.node_mut(node).signal(Signal::Kill).await?,
                (Fault::Kill, false) => cluster.restart(node).await?,
                (Fault::Freeze, true) => cluster.node_mut(node).signal(Signal::Stop).await?,
                (Fault::Freeze, false) => cluster.node_mut(node).signal(Signal::Continue).await?,
                (Fault::Cut, _) => {
                    for other in &outside {
                        cluster.set_cut(node, *other, is_lost).await?;
                        cluster.set_cut(*other, node, is_lost).await?;
                    }
                }
            }
        }
        Ok(())
    }
}

pub(super) async fn run(cluster: &mut Cluster, arguments: &LossArguments, figures: &mut FigureTable) -> Result<()> {
    let slots = usize::from(arguments.ranges).div_ceil(cluster.config().regions);
    let begun = Instant::now();
    let latency = cluster.config().latency.clone();
    create(cluster).await?;
    split(cluster, (PIECE_SLOTS..slots).step_by(PIECE_SLOTS)).await?;
    wait_for_balance(cluster).await?;

    cluster.set_latency(Latency::NONE).await?;
    for offset in (1..PIECE_SLOTS).rev() {
        split(cluster, (offset..slots).step_by(PIECE_SLOTS)).await?;
    }
    cluster.set_latency(latency).await?;
    wait_for_balance(cluster).await?;
    println!("{slots} ranges for each region were placed in {:.0?}", begun.elapsed());

    let mut longest: f64 = 0.0;
    for fault in &arguments.faults {
        for region in 0..cluster.config().regions {
            let name = format!("{fault:?} {}", cluster.node(region).region());
            println!("{name}");
            let gaps = lose(cluster, *fault, region, slots, arguments.writers.into()).await.context(name)?;
            longest = longest.max(gaps.max);
            figures.add(cluster.node(region).region(), &format!("{fault:?}, median"), gaps.median);
            figures.add(cluster.node(region).region(), &format!("{fault:?}, longest"), gaps.max);
        }
    }

    println!("no acknowledged write was lost; the longest gap was {longest:.2} s");
    ensure!(arguments.max_gap.is_none_or(|max| longest <= max.as_secs_f64()), "a gap exceeds --max-gap");
    Ok(())
}

async fn create(cluster: &Cluster) -> Result<()> {
    const COLUMNS: &str = "(slot int, id uuid DEFAULT gen_random_uuid(), PRIMARY KEY (slot, id))";
    let homes = regions(cluster).into_iter().enumerate();
    let tables: String = homes
        .map(|(number, name)| format!("CREATE TABLE home_{number} {COLUMNS} LOCALITY REGIONAL IN \"{name}\";"))
        .collect();
    Goal::Zone.create(cluster).await?.batch_execute(&tables).await?;
    Goal::Region
        .create(cluster)
        .await?
        .batch_execute(&format!("{tables} CREATE TABLE everywhere {COLUMNS} LOCALITY GLOBAL"))
        .await?;
    wait_for_placement(cluster).await
}

async fn split(cluster: &Cluster, slots: impl Iterator<Item = usize>) -> Result<()> {
    let keys = Vec::from_iter(slots.map(|slot| format!("({slot})"))).join(", ");
    let split = async |region| {
        let client = Goal::Region.connect(cluster, region).await?;
        anyhow::Ok(client.batch_execute(&format!("ALTER TABLE home_{region} SPLIT AT VALUES {keys}")).await?)
    };
    try_join_all((0..cluster.config().regions).map(split)).await.map(drop)
}

/// Waits for a while until no replica moves, and then until all zones are met.
async fn wait_for_balance(cluster: &Cluster) -> Result<()> {
    let (client, begun) = (cluster.connect(0).await?, Instant::now());
    let mut before = Vec::new();
    while begun.elapsed() < TIMEOUT / 2 {
        let ranges = client.query("SHOW RANGES", &[]).await?;
        let voters: Vec<String> = ranges.iter().map(|range| range.get("voting_replicas")).collect();
        if voters == before {
            break;
        }
        before = voters;
        sleep(Duration::from_secs(5)).await;
    }
    wait_for_placement(cluster).await
}

/// Returns the gaps in the lost region's ranges and in the others, in seconds.
async fn lose(cluster: &mut Cluster, fault: Fault, region: usize, slots: usize, sample: usize) -> Result<Summary> {
    let survivors = Vec::from_iter((0..cluster.len()).filter(|node| cluster.config().region_of(*node) != region));
    let used = slots * 3 / 4;
    let mut targets = vec![("everywhere".to_owned(), 0)];
    targets.extend((0..sample).map(|index| (format!("home_{region}"), index * slots / sample)));
    for other in (0..cluster.config().regions).filter(|other| *other != region) {
        targets.extend([0, slots - 1].map(|slot| (format!("home_{other}"), slot)));
    }

    let mut writers = Vec::new();
    for ((table, slot), node) in targets.into_iter().zip(survivors.iter().cycle()) {
        let client = Goal::Region.connect(cluster, *node).await?;
        writers.push(Writer { client, table, slot, starts_early: slot < used, acknowledged: Vec::new() });
    }
    use_only(cluster, region, used).await?;

    let lost_at = Cell::new(None);
    let inject = async {
        sleep(Duration::from_secs(3)).await;
        fault.set(cluster, region, true).await.map(|()| lost_at.set(Some(Instant::now())))
    };
    let write = try_join_all(writers.iter_mut().map(|writer| writer.write_through(&lost_at)));
    let ((), gaps) =
        timeout(TIMEOUT, async { tokio::try_join!(inject, write) }).await.context("a range did not recover")??;
    let summary = Summary::of(&gaps).context("no writers")?;
    let slowest = writers.iter().zip(&gaps).find(|(_, gap)| **gap >= summary.max).context("no writers")?.0;
    println!("  gaps: {summary} s; longest in {} slot {}; GLOBAL {:.2} s", slowest.table, slowest.slot, gaps[0]);

    try_join_all(writers.iter().map(Writer::verify)).await?;
    check_zone_goal(cluster, survivors[0], region).await?;
    fault.set(cluster, region, false).await?;
    wait_for_placement(cluster).await?;
    try_join_all(writers.iter().map(Writer::verify)).await?;
    Ok(summary)
}

/// Lets the ranges hibernate, and then reads the first slots of one region's table until they have leader leases.
async fn use_only(cluster: &Cluster, region: usize, slots: usize) -> Result<()> {
    let client = Goal::Region.connect(cluster, region).await?;
    client.batch_execute("SET CLUSTER SETTING kv.range_hibernation.idle_after = '1s'").await?;
    let begun = Instant::now();
    while hibernating_percent(cluster).await? < 85 && begun.elapsed() < TIMEOUT / 6 {
        sleep(Duration::from_secs(1)).await;
    }
    client.batch_execute("SET CLUSTER SETTING kv.range_hibernation.idle_after = '5m'").await?;

    let slots = Vec::from_iter((0..slots).map(|slot| slot.to_string()));
    for _ in 0..3 {
        sleep(Duration::from_millis(1_200)).await;
        for some in slots.chunks(64) {
            let key = format!("slot IN ({}) AND id = '{:032}'", some.join(", "), 0);
            client.batch_execute(&format!("SELECT FROM home_{region} WHERE {key}")).await?;
        }
    }
    println!("  {} % of the replicas hibernate", hibernating_percent(cluster).await?);
    Ok(())
}

async fn hibernating_percent(cluster: &Cluster) -> Result<u64> {
    let (mut all, mut hibernating) = (0, 0);
    for node in 0..cluster.len() {
        let metrics = cluster.node(node).http("GET", "/metrics").await?;
        let gauge = |name| metrics.lines().find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok()).context(name);
        all += gauge("meridian_replicas ")?;
        hibernating += gauge("meridian_replicas_hibernating ")?;
    }
    Ok(100 * hibernating / all.max(1))
}

/// Under SURVIVE ZONE FAILURE the gateway's own table stays available, and the error for the lost one names it.
async fn check_zone_goal(cluster: &Cluster, gateway: usize, lost: usize) -> Result<()> {
    let client = Goal::Zone.connect(cluster, gateway).await?;
    client.batch_execute(&format!("INSERT INTO home_{} VALUES (0)", cluster.config().region_of(gateway))).await?;

    let table = format!("home_{lost}");
    let Err(error) = timeout(TIMEOUT, client.batch_execute(&format!("SELECT FROM {table}"))).await? else {
        bail!("{table} was read although all its voters are lost");
    };
    let message = error.as_db_error().context("the connection broke")?.message();
    ensure!(message.contains(&table) && message.contains(cluster.node(lost).region()), "unclear error: {message}");
    println!("  under SURVIVE ZONE FAILURE: {message}");
    Ok(())
}

/// Inserts rows into one range.
struct Writer {
    client: Client,
    table: String,
    slot: usize,
    /// Otherwise it waits for the fault, so that its range hibernates until then.
    starts_early: bool,
    acknowledged: Vec<String>,
}

impl Writer {
    /// Returns its gap in seconds.
    async fn write_through(&mut self, lost_at: &Cell<Option<Instant>>) -> Result<f64> {
        let insert = format!("INSERT INTO {} VALUES ({}) RETURNING id::text", self.table, self.slot);
        let insert = self.client.prepare(&insert).await?;
        loop {
            let lost_before = lost_at.get();
            if (self.starts_early || lost_before.is_some())
                && let Ok(row) = self.client.query_one(&insert, &[]).await
            {
                self.acknowledged.push(row.get(0));
                if let Some(lost_at) = lost_before {
                    return Ok(lost_at.elapsed().as_secs_f64());
                }
            }
            sleep(Duration::from_millis(if lost_at.get().is_some() { 5 } else { 300 })).await;
        }
    }

    async fn verify(&self) -> Result<()> {
        let Writer { client, table, slot, acknowledged, .. } = self;
        let query = format!("SELECT FROM {table} WHERE slot = {slot} AND id::text = ANY($1)");
        let found = client.query(&query, &[acknowledged]).await?.len();
        ensure!(
            found == acknowledged.len(),
            "{table} has {found} of {} acknowledged rows in slot {slot}",
            acknowledged.len()
        );
        Ok(())
    }
}
