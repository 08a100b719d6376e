//! A driver reads the past on a node without the lease, with the time as a parameter, while another node moves money between ranges:
//! every sum is whole, and in the end no message leaves the node for it.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use jepsen_harness::cluster::Cluster;
use tokio_postgres::Client;

use super::{PATIENCE, on_own_cluster};

/// So many follower reads of each kind are waited for.
const READS: usize = 10;

/// See the module.
pub(super) async fn check() -> Result<String> {
    on_own_cluster("follower-reads", Cluster::start, judge).await
}

async fn judge(cluster: &mut Cluster) -> Result<String> {
    cluster.wait_until_replicated(PATIENCE).await?;
    let writer = cluster.connect(0).await?;
    writer
        .batch_execute("CREATE TABLE money (id int PRIMARY KEY, n int); INSERT INTO money VALUES (1, 100), (2, 0)")
        .await?;
    writer.batch_execute("ALTER TABLE money SPLIT AT VALUES (2)").await?;
    // Until the table is older than the reads.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let readers = [cluster.connect(0).await?, cluster.connect(1).await?, cluster.connect(2).await?];
    let (begun, mut served, mut transfers) = (Instant::now(), [0, 0], 0);
    while served.iter().any(|served| *served < READS) {
        ensure!(begun.elapsed() < PATIENCE, "followers have served {served:?} reads");
        writer.batch_execute("UPDATE money SET n = n + CASE id WHEN 1 THEN -1 ELSE 1 END").await?;
        transfers += 1;
        // One of the three holds neither lease.
        for reader in &readers {
            served[0] += usize::from(is_local(reader, "$1", "-4s").await?);
            served[1] += usize::from(is_local(reader, "with_max_staleness($1::text::interval)", "10s").await?);
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(format!("{served:?} reads of exact and of bounded staleness sent no message, beside {transfers} transfers"))
}

/// Checks the sum as of a time, and answers whether followers on the reader's own node serve it.
async fn is_local(reader: &Client, time: &str, parameter: &str) -> Result<bool> {
    let query = format!("SELECT sum(n) FROM money AS OF SYSTEM TIME {time}");
    let sum: i64 = reader.query_one(&query, &[&parameter]).await?.get(0);
    ensure!(sum == 100, "{query} with {parameter} gives {sum}");
    let report: serde_json::Value =
        reader.query_one(&format!("EXPLAIN (ANALYZE, FORMAT JSON) {query}"), &[&parameter]).await?.get(0);
    Ok(report[0]["Follower Reads"] == 2 && report[0]["Network Rounds"] == 0)
}
