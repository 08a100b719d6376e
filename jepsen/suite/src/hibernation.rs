//! A table of many ranges that nobody uses: all of them hibernate, over a kill too, and still answer. What they cost is printed, not
//! judged.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::{Cluster, Signal};
use tokio_postgres::Client;

use super::{on_own_cluster, until};

/// For how long processor time is counted.
const IDLE: Duration = Duration::from_secs(10);
/// Of how many updates the median is taken.
const UPDATES: usize = 100;

/// How many ranges the scan at the end wakes, at most.
const SCANNED_MAX: usize = 1_000;

/// See the module.
pub(super) async fn check(ranges: usize) -> Result<String> {
    on_own_cluster("hibernation", Cluster::start, async |cluster| judge(cluster, ranges).await).await
}

async fn judge(cluster: &mut Cluster, ranges: usize) -> Result<String> {
    let client = cluster.connect(0).await?;
    client.batch_execute("SET CLUSTER SETTING kv.range_hibernation.idle_after = '1s'").await?;
    client.batch_execute("CREATE TABLE idle (id int PRIMARY KEY, n int)").await?;
    client.batch_execute(&format!("INSERT INTO idle SELECT g, 0 FROM generate_series(0, {ranges}) g")).await?;
    let before = costs(cluster, &client).await?;
    let (begun, keys) = (Instant::now(), (1..ranges).map(|key| format!("({key})")).collect::<Vec<_>>());
    client.batch_execute(&format!("ALTER TABLE idle SPLIT AT VALUES {}", keys.join(", "))).await?;
    let rate = keys.len() as f64 / begun.elapsed().as_secs_f64();
    let after = costs(cluster, &client).await?;
    cluster.node_mut(2).signal(Signal::Kill).await?;
    let begun = Instant::now();
    cluster.restart(2).await?;
    let start_ms = begun.elapsed().as_millis();
    all_hibernate(cluster).await?;
    let (begun, client) = (Instant::now(), cluster.connect(2).await?);
    let scanned = ranges.min(SCANNED_MAX);
    let row = client.query_one(&format!("SELECT count(*), sum(n) FROM idle WHERE id <= {scanned}"), &[]).await?;
    let found: (i64, i64) = (row.get(0), row.get(1));
    ensure!(found == (scanned as i64 + 1, 2 * UPDATES as i64), "the table has {found:?} rows and updates");
    Ok(format!(
        "1 range: {before}; {rate:.0} splits a second; {ranges} ranges: {after}; a start after kill -9 takes {start_ms} ms, a scan \
         that wakes {scanned} of them {} ms",
        begun.elapsed().as_millis()
    ))
}

/// What the first node costs while nothing happens, and what an update takes then.
async fn costs(cluster: &Cluster, client: &Client) -> Result<String> {
    all_hibernate(cluster).await?;
    // Until the allocator has given back what was freed.
    tokio::time::sleep(IDLE).await;
    let used = || cluster.node(0).processor_time().context("the node runs");
    let before = used()?;
    tokio::time::sleep(IDLE).await;
    let percent = 100.0 * (used()? - before).as_secs_f64() / IDLE.as_secs_f64();
    let mebibytes = cluster.node(0).resident_bytes().context("the node runs")? >> 20;
    let mut took = Vec::new();
    for _ in 0..UPDATES {
        let begun = Instant::now();
        client.batch_execute("UPDATE idle SET n = n + 1 WHERE id = 1").await?;
        took.push(begun.elapsed());
    }
    let first = took[0];
    took.sort();
    Ok(format!(
        "{mebibytes} MiB, {percent:.1} % of a core, an update {:.2?} (the first {first:.2?})",
        took[UPDATES / 2]
    ))
}

async fn all_hibernate(cluster: &Cluster) -> Result<()> {
    for index in 0..cluster.len() {
        until("all ranges but the first hibernate", async || {
            let metrics = cluster.node(index).http("GET", "/metrics").await?;
            let gauge =
                |name| metrics.lines().find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok()).context(name);
            Ok(gauge("meridian_replicas ")? == gauge("meridian_replicas_hibernating ")? + 1)
        })
        .await?;
    }
    Ok(())
}
