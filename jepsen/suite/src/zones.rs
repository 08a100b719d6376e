//! A table is moved to one region, split, merged again, and partitioned by SQL, while a client writes to it and meets no error.

use std::cell::Cell;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use jepsen_harness::cluster::{Cluster, ClusterConfig};
use tokio_postgres::Client;

use super::{on_own_cluster, until};

/// See the module.
pub(super) async fn check() -> Result<String> {
    let start = async |config| Cluster::start(ClusterConfig { nodes: 5, regions: 2, ..config }).await;
    on_own_cluster("zones", start, async |cluster| judge(cluster).await).await
}

async fn judge(cluster: &Cluster) -> Result<String> {
    let (operator, writer) = (cluster.connect(0).await?, cluster.connect(1).await?);
    operator.batch_execute("CREATE TABLE placed (id int PRIMARY KEY, n int); CREATE INDEX ON placed (n)").await?;
    operator.batch_execute("INSERT INTO placed SELECT g, 0 FROM generate_series(0, 99) g").await?;
    let is_done = Cell::new(false);
    let writing = async {
        let (mut updates, mut slowest) = (0_i64, Duration::ZERO);
        while !is_done.get() {
            let begun = Instant::now();
            writer.batch_execute(&format!("UPDATE placed SET n = n + 1 WHERE id = {}", updates * 37 % 100)).await?;
            (updates, slowest) = (updates + 1, slowest.max(begun.elapsed()));
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok((updates, slowest))
    };
    let operating = async { operate(cluster, &operator).await.inspect(|_| is_done.set(true)) };
    let (said, (updates, slowest)) = tokio::try_join!(operating, writing)?;
    let sum: i64 = operator.query_one("SELECT sum(n) FROM placed", &[]).await?.get(0);
    ensure!(sum == updates, "{sum} of {updates} updates are there");
    ensure!(operator.query("CHECK TABLE placed", &[]).await?.is_empty(), "the table and its index differ");
    Ok(format!("{said}; the slowest of {updates} updates took {slowest:.0?}"))
}

async fn operate(cluster: &Cluster, client: &Client) -> Result<String> {
    let (home, abroad) = (cluster.node(0).region(), cluster.node(1).region());
    let has_rows = async |query: &str, count: usize| Ok(client.query(query, &[]).await?.len() == count);
    client.batch_execute("ALTER TABLE placed SPLIT AT VALUES (20), (40), (60), (80)").await?;
    client.batch_execute(&format!("ALTER TABLE placed CONFIGURE ZONE USING constraints = '[+region={home}]'")).await?;
    let moved = until("no zone is violated", async || has_rows("SHOW ZONE VIOLATIONS", 0).await).await?;
    let ranges_abroad = format!("SHOW RANGES FROM TABLE placed IN LOCALITY 'region={abroad}'");
    ensure!(has_rows(&ranges_abroad, 0).await?, "replicas are left in {abroad}");
    client.batch_execute("SET CLUSTER SETTING kv.range_merge.cold_after = '1s'").await?;
    client.batch_execute("ALTER TABLE placed UNSPLIT ALL").await?;
    let merged = until("the table is one range", async || has_rows("SHOW RANGES FROM TABLE placed", 1).await).await?;
    let partitioned = format!(
        "ALTER TABLE placed PARTITION BY RANGE (id) (PARTITION far VALUES FROM (10) TO (30));
         ALTER PARTITION far OF TABLE placed CONFIGURE ZONE
         USING num_replicas = 4, num_voters = 3, constraints = '[]', voter_constraints = '[+region={home}]'"
    );
    client.batch_execute(&partitioned).await?;
    until("the partition has its non-voter", async || has_rows("SHOW ZONE VIOLATIONS", 0).await).await?;
    let far = client.query(&ranges_abroad, &[]).await?;
    ensure!(far.len() == 2, "{} ranges are in {abroad}, not those of the rows and their large values", far.len());
    for range in far {
        let (start, end): (&str, &str) = (range.get("start_key"), range.get("end_key"));
        ensure!(start.ends_with("/10") && end.ends_with("/30"), "a replica in {abroad} is of {start} to {end}");
    }
    Ok(format!("five ranges moved in {moved:.1?}, and merged in {merged:.1?}"))
}
