//! A node without the lease has a table summed at its leaseholder while money moves, and that is killed: every sum is whole, no query
//! fails, and the next leaseholder takes the work over.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tokio_postgres::Client;

use super::{PATIENCE, on_own_cluster};
use crate::cluster::{Cluster, Signal};

const ACCOUNTS: i64 = 20_000;
const SUM: &str = "SELECT sum(n), count(*) FROM money";

/// So many sums by another node are waited for, before the kill and after it.
const SUMS: usize = 5;

/// See the module.
pub(super) async fn check() -> Result<String> {
    on_own_cluster("distributed", Cluster::start, judge).await
}

async fn judge(cluster: &mut Cluster) -> Result<String> {
    cluster.wait_until_replicated(PATIENCE).await?;
    let table = format!(
        "CREATE TABLE money (id int PRIMARY KEY, n int); INSERT INTO money SELECT generate_series(1, {ACCOUNTS}), 1"
    );
    cluster.connect(0).await?.batch_execute(&table).await?;
    let holder = cluster.leaseholder("money").await?;
    let others = [cluster.connect((holder + 1) % 3).await?, cluster.connect((holder + 2) % 3).await?];
    for client in &others {
        client.batch_execute("ANALYZE money; SET min_parallel_table_scan_size = 0").await?;
    }
    sum_elsewhere(&others).await?;
    let kill = async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        cluster.node_mut(holder).signal(Signal::Kill).await
    };
    tokio::try_join!(check_sum(&others[0]), check_sum(&others[1]), kill)?;
    let bytes = sum_elsewhere(&others).await?;
    Ok(format!("{bytes} bytes have travelled for {ACCOUNTS} rows"))
}

async fn check_sum(client: &Client) -> Result<()> {
    let row = client.query_one(SUM, &[]).await?;
    let found: [i64; 2] = [row.get(0), row.get(1)];
    ensure!(found == [ACCOUNTS; 2], "{SUM} gives {found:?}");
    Ok(())
}

/// The two take turns to sum and to transfer. Returns how many bytes another node has last sent for a sum.
async fn sum_elsewhere([one, other]: &[Client; 2]) -> Result<u64> {
    let transfer = format!("UPDATE money SET n = n + CASE id WHEN 1 THEN -1 ELSE 1 END WHERE id IN (1, {ACCOUNTS})");
    let (begun, mut received, mut reader, mut writer) = (Instant::now(), Vec::new(), one, other);
    while received.len() < SUMS {
        ensure!(begun.elapsed() < PATIENCE, "other nodes have made {} sums", received.len());
        let (summed, moved) = tokio::join!(check_sum(reader), writer.batch_execute(&transfer));
        summed.and(Ok(moved?))?;
        let report: serde_json::Value =
            reader.query_one(&format!("EXPLAIN (ANALYZE, FORMAT JSON) {SUM}"), &[]).await?.get(0);
        received.extend(report[0]["Plan"]["Plans"][0]["Bytes Received"].as_u64().filter(|bytes| *bytes > 0));
        (reader, writer) = (writer, reader);
    }
    Ok(received[SUMS - 1])
}
