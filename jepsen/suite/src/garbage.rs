//! Old versions stay for a transaction on another node that reads them; a dropped table stays for its time, and then goes whatever has
//! become of the node that dropped it.

use std::time::Duration;

use anyhow::{Result, ensure};
use jepsen_harness::cluster::{Cluster, Signal};

use super::{on_own_cluster, until};

/// Longer than a table that is kept for a second takes to be cleared.
const LONG: Duration = Duration::from_secs(15);

/// See the module.
pub(super) async fn check() -> Result<String> {
    on_own_cluster("garbage", Cluster::start, judge).await
}

async fn judge(cluster: &mut Cluster) -> Result<String> {
    let (owner, reader) = (cluster.connect(0).await?, cluster.connect(1).await?);
    owner.batch_execute("CREATE TABLE brief (id int PRIMARY KEY, filler text); CREATE TABLE other (id int)").await?;
    owner.batch_execute("ALTER TABLE brief CONFIGURE ZONE USING gc.ttlseconds = 1").await?;
    owner.batch_execute("INSERT INTO brief SELECT g, repeat('x', 1000) FROM generate_series(1, 5000) g").await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let then: String = reader.query_one("SELECT now()::text", &[]).await?.get(0);
    reader.batch_execute(&format!("BEGIN AS OF SYSTEM TIME '{then}'; SELECT * FROM other")).await?;
    owner.batch_execute("DROP TABLE brief").await?;
    cluster.node_mut(0).signal(Signal::Kill).await?;
    cluster.restart(0).await?;
    tokio::time::sleep(LONG).await;
    let rows: i64 = reader.query_one("SELECT count(*) FROM brief", &[]).await?.get(0);
    ensure!(rows == 5_000, "{rows} rows are left for the reader");
    reader.batch_execute("COMMIT").await?;
    let is_gone = async || Ok(reader.query_one("SHOW CLUSTER", &[]).await?.get::<_, i64>("bytes") < 1 << 20);
    let took = until("the table is cleared", is_gone).await?;
    let late = reader.batch_execute(&format!("SELECT * FROM brief AS OF SYSTEM TIME '{then}'")).await;
    ensure!(late.as_ref().is_err_and(|error| error.code().is_some_and(|code| code.code() == "55000")), "{late:?}");
    reader.batch_execute(&format!("SELECT * FROM other AS OF SYSTEM TIME '{then}'")).await?;
    Ok(format!("kept for its reader, and cleared {took:.0?} after that had ended"))
}
