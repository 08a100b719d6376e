//! A client of one node waits for a row that a client of another has locked: the third node shows both, and stops the one that waits.

use anyhow::{Result, ensure};
use jepsen_harness::cluster::Cluster;
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use super::until;

const LOCK: &str = "SELECT FROM contended WHERE id = 7 FOR UPDATE";

/// See the module.
pub(super) async fn check(cluster: &mut Cluster) -> Result<String> {
    let (holder, waiter, observer) = (cluster.connect(0).await?, cluster.connect(1).await?, cluster.connect(2).await?);
    holder.batch_execute("CREATE TABLE contended (id int PRIMARY KEY); INSERT INTO contended VALUES (7)").await?;
    let (holds, waits) = (backend_pid(&holder).await?, backend_pid(&waiter).await?);
    holder.batch_execute(&format!("BEGIN; {LOCK}")).await?;
    let observe_and_cancel = async {
        let seen = observe(&observer, holds, waits).await;
        observer.batch_execute(&format!("CANCEL QUERY {waits}")).await?;
        seen
    };
    let (waited, seen) = tokio::join!(waiter.batch_execute(LOCK), observe_and_cancel);
    seen?;
    ensure!(waited.as_ref().is_err_and(|error| error.code() == Some(&SqlState::QUERY_CANCELED)), "{waited:?}");
    Ok(String::new())
}

async fn backend_pid(client: &Client) -> Result<i32> {
    Ok(client.query_one("SELECT pg_backend_pid()", &[]).await?.get(0))
}

async fn observe(observer: &Client, holds: i32, waits: i32) -> Result<()> {
    let is_blocked = async || {
        let row = observer.query_one("SELECT pg_blocking_pids($1)", &[&waits]).await?;
        anyhow::Ok(row.get::<_, Vec<i32>>(0) == [holds])
    };
    until("the waiter is shown as blocked by the holder", is_blocked).await?;
    let of_rows = "SELECT pid, granted FROM pg_locks WHERE locktype = 'tuple' AND relation = 'contended'::regclass";
    let rows = observer.query(of_rows, &[]).await?;
    let listed: Vec<(i32, bool)> = rows.iter().map(|row| (row.get(0), row.get(1))).collect();
    ensure!(listed == [(holds, true), (waits, false)], "pg_locks has {listed:?}");
    let rows = observer.query("SHOW LOCKS", &[]).await?;
    let of_table = rows.iter().filter(|row| row.get::<_, Option<&str>>("table_name") == Some("contended"));
    let shown: Vec<(String, Vec<i32>)> = of_table.map(|row| (row.get("key"), row.get("waiters"))).collect();
    let key = "key (id)=(7) of table \"contended\"".to_owned();
    ensure!(shown == [(key.clone(), vec![waits]), (key, Vec::new())], "SHOW LOCKS has {shown:?}");
    Ok(())
}
