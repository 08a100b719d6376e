//! A node without the lease has a table summed, and joined with itself, at its leaseholder while money moves, and that is killed: every sum is whole, no query
//! fails, and the next leaseholder takes the work over.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use jepsen_harness::cluster::{Cluster, Signal};
use tokio_postgres::Client;

use super::{PATIENCE, on_own_cluster};

const ACCOUNTS: i64 = 20_000;
const SUM: &str = "SELECT sum(n), count(*) FROM money";
const JOIN: &str = "SELECT sum(b.n), count(*) FROM money a JOIN money b ON a.id + 0 = b.id + 0";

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
    sum_both_ways(&others).await?;
    let kill = async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        cluster.node_mut(holder).signal(Signal::Kill).await
    };
    tokio::try_join!(check_sum(&others[0], SUM), check_sum(&others[1], JOIN), kill)?;
    let [summed, joined] = sum_both_ways(&others).await?;
    Ok(format!("{summed} bytes have travelled for a sum of {ACCOUNTS} rows, and {joined} for their join"))
}

async fn check_sum(client: &Client, query: &str) -> Result<()> {
    let row = client.query_one(query, &[]).await?;
    let found: [i64; 2] = [row.get(0), row.get(1)];
    ensure!(found == [ACCOUNTS; 2], "{query} gives {found:?}");
    Ok(())
}

async fn sum_both_ways(clients: &[Client; 2]) -> Result<[u64; 2]> {
    let summed = sum_elsewhere(clients, SUM, "/0/Plan/Plans/0/Bytes Received").await?;
    Ok([summed, sum_elsewhere(clients, JOIN, "/0/Plan/Bytes Exchanged").await?])
}

/// The two take turns to sum and to transfer. Returns how many bytes have last travelled for a sum, which its plan tells in this place.
async fn sum_elsewhere([one, other]: &[Client; 2], query: &str, place: &str) -> Result<u64> {
    let transfer = format!("UPDATE money SET n = n + CASE id WHEN 1 THEN -1 ELSE 1 END WHERE id IN (1, {ACCOUNTS})");
    let (begun, mut received, mut reader, mut writer) = (Instant::now(), Vec::new(), one, other);
    while received.len() < SUMS {
        ensure!(begun.elapsed() < PATIENCE, "other nodes have made {} sums", received.len());
        let (summed, moved) = tokio::join!(check_sum(reader, query), writer.batch_execute(&transfer));
        summed.and(Ok(moved?))?;
        let report: serde_json::Value =
            reader.query_one(&format!("EXPLAIN (ANALYZE, FORMAT JSON) {query}"), &[]).await?.get(0);
        received.extend(report.pointer(place).and_then(serde_json::Value::as_u64).filter(|bytes| *bytes > 0));
        (reader, writer) = (writer, reader);
    }
    Ok(received[SUMS - 1])
}
