//! A million rows in a hundred ranges: what each node holds in memory after they are loaded, and after all were read. That is printed,
//! not judged.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jepsen_harness::cluster::Cluster;

use super::on_own_cluster;

const ROWS: i64 = 1_000_000;
const RANGES: i64 = 100;

/// Until flushes are over, and the allocator has given back what was freed.
const REST: Duration = Duration::from_secs(15);

/// See the module.
pub(super) async fn check() -> Result<String> {
    on_own_cluster("footprint", Cluster::start, async |cluster| {
        let (client, part) = (cluster.connect(0).await?, ROWS / RANGES);
        client.batch_execute("CREATE TABLE t (id int PRIMARY KEY, n int, filler text)").await?;
        let keys: Vec<_> = (1..RANGES).map(|range| format!("({})", range * part)).collect();
        client.batch_execute(&format!("ALTER TABLE t SPLIT AT VALUES {}", keys.join(", "))).await?;
        for first in (0..RANGES).map(|range| range * part) {
            let ids = format!("generate_series({first}, {}) g", first + part - 1);
            client
                .batch_execute(&format!("INSERT INTO t SELECT g, g % 1000, md5(g::text) || md5(g || '.') FROM {ids}"))
                .await?;
        }
        let loaded = resident(cluster).await?;
        let count: i64 = client.query_one("SELECT count(filler) FROM t", &[]).await?.get(0);
        ensure!(count == ROWS, "the table has {count} rows");
        Ok(format!(
            "{ROWS} rows in {RANGES} ranges: {loaded:?} MiB when loaded, {:?} when read",
            resident(cluster).await?
        ))
    })
    .await
}

async fn resident(cluster: &Cluster) -> Result<Vec<u64>> {
    tokio::time::sleep(REST).await;
    (0..cluster.len()).map(|index| Ok(cluster.node(index).resident_bytes().context("the node runs")? >> 20)).collect()
}
