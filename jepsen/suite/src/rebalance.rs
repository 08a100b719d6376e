//! Five nodes under pgbench and the bank: two are added, two die for good, one is decommissioned. Clients of the nodes that stay meet
//! nothing but 40001, and in the end the nodes carry alike.

use std::cell::Cell;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use jepsen_harness::cluster::{Cluster, ClusterConfig, Signal};
use jepsen_harness::database::ProcessDatabase;
use jepsen_harness::pgbench;
use jepsen_workloads::history::{Kind, Recorder};
use jepsen_workloads::workload::bank::Bank;
use jepsen_workloads::workload::{Load, Workload};
use tokio_postgres::{Client, Row};

use super::{on_own_cluster, until};

/// Clients use the first nodes, which stay.
const GATEWAYS: usize = 3;
/// Into how many ranges pgbench's accounts are split.
const RANGES: u32 = 48;
const SCALE: u32 = 2;
/// How far from the mean a node may be.
const DEVIATION_MAX: f64 = 0.1;

/// See the module.
pub(super) async fn check() -> Result<String> {
    let arguments = ["--node-dead-after", "10s", "--range-split-mib", "1"].map(str::to_owned).into();
    let start =
        async |config| Cluster::start(ClusterConfig { nodes: 7, later: 2, regions: 1, arguments, ..config }).await;
    on_own_cluster("rebalance", start, judge).await
}

async fn judge(cluster: &mut Cluster) -> Result<String> {
    // Or the table that pgbench fills before it gives it a key would stay for hours.
    cluster.connect(0).await?.batch_execute("ALTER RANGE default CONFIGURE ZONE USING gc.ttlseconds = 20").await?;
    pgbench::initialise(cluster, SCALE).await?;
    let keys: Vec<_> = (1..RANGES).map(|part| format!("({})", part * SCALE * 100_000 / RANGES)).collect();
    cluster
        .connect(0)
        .await?
        .batch_execute(&format!("ALTER TABLE pgbench_accounts SPLIT AT VALUES {}", keys.join(", ")))
        .await?;
    let (bank, mut database, recorder) = (Bank::default(), ProcessDatabase::of(cluster), Recorder::new());
    database.addresses.truncate(GATEWAYS);
    bank.set_up(&database).await.map_err(|failure| anyhow!("{failure}"))?;
    let is_done = Cell::new(false);
    let banking = async {
        for seed in (0..).take_while(|_| !is_done.get()) {
            let load = Load { clients: 4, duration: Duration::from_secs(5), seed, pause: Duration::from_millis(100) };
            bank.run(&database, load, &recorder).await;
        }
        Ok(())
    };
    let changing = async { pgbench::beside(cluster, GATEWAYS, change_nodes).await.inspect(|_| is_done.set(true)) };
    let ((changes, figures), ()) = tokio::try_join!(changing, banking)?;
    bank.finish(&database, &recorder).await;
    let history = recorder.history();
    for event in history.events() {
        let is_expected =
            |error: &String| error.contains("40001") || error.contains("40P01") || error.contains("too poor");
        ensure!(event.kind != Kind::Info && event.error.iter().all(is_expected), "a client of the bank met {event:?}");
    }
    let verdict = bank.check(&history);
    ensure!(verdict.is_valid(), "{verdict}");
    Ok(format!("{changes}\n        pgbench: {figures}\n        bank: {verdict}"))
}

async fn change_nodes(cluster: &mut Cluster) -> Result<String> {
    let client = cluster.connect(0).await?;
    cluster.add_node().await?;
    cluster.add_node().await?;
    let mut said = format!("two nodes added: {}", balanced(&client, 7, 1).await?);
    for index in [3, 4] {
        let id = cluster.node(index).node_id().await?.to_string();
        cluster.node_mut(index).signal(Signal::Kill).await?;
        let took = until("its replicas are replaced", async || is_replaced(&client, &id).await).await?;
        said += &format!("\n        n{id} killed: replaced after {took:.0?}");
    }
    let (id, begun) = (cluster.node(5).node_id().await?.to_string(), Instant::now());
    cluster.node_command(0, &["decommission", &id]).await?;
    Ok(format!("{said}\n        n{id} decommissioned in {:.0?}: {}", begun.elapsed(), balanced(&client, 4, 3).await?))
}

async fn is_replaced(client: &Client, id: &str) -> Result<bool> {
    // Asking is work for the nodes, too.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let is_there =
        |range: &Row| range.get::<_, &str>("replicas").trim_matches(['{', '}']).split(',').any(|node| node == id);
    Ok(!client.query("SHOW RANGES", &[]).await?.iter().any(is_there))
}

/// Replicas, bytes and leases of each node that lives.
async fn carried(client: &Client) -> Result<Vec<[f64; 3]>> {
    let of = |node: &Row| {
        ["replicas", "bytes", "leases"].map(|column| node.get::<_, Option<i64>>(column).unwrap_or(0) as f64)
    };
    Ok(client.query("SHOW NODES", &[]).await?.iter().filter(|node| node.get("is_live")).map(of).collect())
}

/// Waits until so many nodes carry alike, by the first so many of replicas, bytes and leases.
async fn balanced(client: &Client, nodes: usize, measures: usize) -> Result<String> {
    let words = Cell::new(String::new());
    let took = until("the nodes carry alike", async || {
        let carried = carried(client).await?;
        let deviations = [0, 1, 2].map(|what| {
            let mean = carried.iter().map(|node| node[what]).sum::<f64>() / nodes as f64;
            carried.iter().map(|node| (node[what] / mean - 1.0).abs()).fold(0.0, f64::max)
        });
        let [replicas, bytes, leases] = deviations.map(|part| (100.0 * part).round());
        words.set(format!(
            "replicas within {replicas} % of the mean, bytes {bytes} %, leases {leases} % ({carried:.0?})"
        ));
        Ok(carried.len() == nodes && deviations[..measures].iter().all(|part| *part <= DEVIATION_MAX))
    })
    .await;
    let words = words.take();
    Ok(format!("after {:.0?} {words}", took.context(words.clone())?))
}
