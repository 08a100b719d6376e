//! A loaded node gets two others, and sends them all that it has while a client writes; then the table is dropped. The replicas are
//! judged, times and sizes only printed.

use std::cell::Cell;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use jepsen_harness::cluster::{Cluster, ClusterConfig, Signal};

use super::{PATIENCE, on_own_cluster, until};

/// Rows of about 250 bytes in a mebibyte.
const ROWS_A_MIB: u64 = 4_096;

/// See the module.
pub(super) async fn check(mebibytes: u64) -> Result<String> {
    let start = async |config| Cluster::start(ClusterConfig { later: 2, ..config }).await;
    on_own_cluster("snapshots", start, async |cluster| judge(cluster, mebibytes).await).await
}

async fn judge(cluster: &mut Cluster, mebibytes: u64) -> Result<String> {
    let client = cluster.connect(0).await?;
    client
        .batch_execute("CREATE TABLE beside (id int); CREATE TABLE sent (id bigint PRIMARY KEY, filler text)")
        .await?;
    client.batch_execute("ALTER TABLE sent CONFIGURE ZONE USING gc.ttlseconds = 1").await?;
    for first in (0..mebibytes).map(|at| at * ROWS_A_MIB) {
        let rows = format!("SELECT {first} + g, repeat('x', 220) FROM generate_series(1, {ROWS_A_MIB}) g");
        client.batch_execute(&format!("INSERT INTO sent {rows}")).await?;
    }
    let (is_done, begun) = (Cell::new(false), Instant::now());
    let writing = async {
        let mut slowest = Duration::ZERO;
        while !is_done.get() {
            let begun = Instant::now();
            client.batch_execute("INSERT INTO beside VALUES (1)").await?;
            slowest = slowest.max(begun.elapsed());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        anyhow::Ok(slowest)
    };
    let joining = async {
        cluster.add_node().await?;
        cluster.add_node().await?;
        cluster.wait_until_replicated(PATIENCE).await.map(|()| is_done.set(true))
    };
    let (slowest, ()) = tokio::try_join!(writing, joining)?;
    let (took, used) = (begun.elapsed(), cluster.node(2).processor_time().unwrap_or_default());
    client.batch_execute("SET CLUSTER SETTING server.consistency_check.max_rate = '1GiB'").await?;
    kill_and_compare(cluster).await?;
    let (before, begun) = (cluster.node(0).data_bytes("engine")? >> 20, Instant::now());
    client.batch_execute("DROP TABLE sent").await?;
    until("the table is cleared", async || {
        Ok(client.query_one("SHOW CLUSTER", &[]).await?.get::<_, i64>("bytes") < 1 << 20)
    })
    .await?;
    let (cleared, after) = (begun.elapsed(), cluster.node(0).data_bytes("engine")? >> 20);
    kill_and_compare(cluster).await?;
    Ok(format!(
        "{mebibytes} MiB to two nodes in {took:.1?}, for {used:.1?} of a receiver's processor; the slowest write beside took \
         {slowest:.0?}; cleared {cleared:.1?} after its drop, the sender's engine from {before} to {after} MiB"
    ))
}

async fn kill_and_compare(cluster: &mut Cluster) -> Result<()> {
    cluster.node_mut(2).signal(Signal::Kill).await?;
    cluster.restart(2).await?;
    for range in cluster.connect(0).await?.query("CHECK REPLICAS", &[]).await? {
        ensure!(range.get::<_, &str>("status") == "consistent", "{}", range.get::<_, &str>("detail"));
    }
    Ok(())
}
