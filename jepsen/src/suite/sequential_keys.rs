//! Many clients insert rising keys: into a plain table, and into a hash-sharded one. Rows and ranges are judged, rates only printed.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::on_own_cluster;
use crate::cluster::Cluster;

const CLIENTS: usize = 32;
const BUCKETS: usize = 6;
const TIME: Duration = Duration::from_secs(10);

/// See the module.
pub(super) async fn check() -> Result<String> {
    on_own_cluster("sequential", Cluster::start, async |cluster| {
        let plain = insert(cluster, "plain", "", 1).await?;
        let sharded =
            insert(cluster, "sharded", &format!("USING HASH WITH (bucket_count = {BUCKETS})"), BUCKETS).await?;
        Ok(format!("{CLIENTS} clients, 3 synced replicas: {plain}; {sharded}"))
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
