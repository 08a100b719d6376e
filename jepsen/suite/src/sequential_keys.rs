//! Many clients insert rising keys: into a plain table, and into a hash-sharded one. Then they read the plain one all over, until it is
//! split for the time that takes. Rows and ranges are judged, rates only printed.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use jepsen_harness::cluster::Cluster;

use super::{on_own_cluster, until};

const CLIENTS: usize = 32;
const BUCKETS: usize = 6;
const TIME: Duration = Duration::from_secs(10);

/// See the module.
pub(super) async fn check() -> Result<String> {
    on_own_cluster("sequential", Cluster::start, async |cluster| {
        let plain = insert(cluster, "plain", "", 1).await?;
        let sharded =
            insert(cluster, "sharded", &format!("USING HASH WITH (bucket_count = {BUCKETS})"), BUCKETS).await?;
        Ok(format!("{CLIENTS} clients, 3 synced replicas: {plain}; {sharded}; {}", split_by_load(cluster).await?))
    })
    .await
}

async fn insert(cluster: &Cluster, table: &str, sharding: &str, least_ranges: usize) -> Result<String> {
    let client = cluster.connect(0).await?;
    client.batch_execute(&format!("CREATE TABLE {table} (id bigint PRIMARY KEY {sharding})")).await?;
    let (next, begun) = (AtomicI64::new(0), Instant::now());
    let work = async |number: usize| {
        let client = cluster.connect(number % cluster.len()).await?;
        let insert = client.prepare(&format!("INSERT INTO {table} VALUES ($1)")).await?;
        while begun.elapsed() < TIME {
            client.execute(&insert, &[&next.fetch_add(1, Ordering::Relaxed)]).await?;
        }
        anyhow::Ok(())
    };
    futures::future::try_join_all((0..CLIENTS).map(&work)).await?;
    let (count, took) = (next.load(Ordering::Relaxed), begun.elapsed());
    let rows = client.query(&format!("SELECT id FROM {table} ORDER BY id"), &[]).await?;
    ensure!(rows.iter().map(|row| row.get::<_, i64>(0)).eq(0..count), "{table} lacks its {count} rows in order");
    let ranges = client.query(&format!("SHOW RANGES FROM TABLE {table}"), &[]).await?.len();
    ensure!(ranges >= least_ranges, "{table} is in {ranges} ranges");
    Ok(format!("{table} {:.0} inserts a second in {ranges} ranges", count as f64 / took.as_secs_f64()))
}

async fn split_by_load(cluster: &Cluster) -> Result<String> {
    let client = cluster.connect(0).await?;
    let rows: i64 = client.query_one("SELECT count(*) FROM plain", &[]).await?.get(0);
    client.batch_execute("SET CLUSTER SETTING kv.range_split.load_qps_threshold = 0").await?;
    let reads = AtomicI64::new(0);
    let work = async |number: usize| -> Result<()> {
        let client = cluster.connect(number % cluster.len()).await?;
        let read = client.prepare("SELECT id FROM plain WHERE id = $1").await?;
        loop {
            client.query_one(&read, &[&(reads.fetch_add(1, Ordering::Relaxed) * 7_919 % rows)]).await?;
        }
    };
    let ranges = async || anyhow::Ok(client.query("SHOW RANGES FROM TABLE plain", &[]).await?.len());
    let rate = async || {
        let (before, ranges) = (reads.load(Ordering::Relaxed), ranges().await?);
        tokio::time::sleep(TIME / 2).await;
        let rate = (reads.load(Ordering::Relaxed) - before) as f64 / (TIME / 2).as_secs_f64();
        anyhow::Ok(format!("{rate:.0} reads a second in {ranges} ranges"))
    };
    let watch = async {
        let before = rate().await?;
        client.batch_execute("SET CLUSTER SETTING kv.range_split.load_cpu_threshold = '2ms'").await?;
        let took = until("it is split by load", async || Ok(ranges().await? >= 4)).await?;
        Ok(format!("plain {before}, and {took:.0?} later {}", rate().await?))
    };
    tokio::select! {
        Err(error) = futures::future::try_join_all((0..CLIENTS).map(&work)) => Err(error),
        said = watch => said,
    }
}
