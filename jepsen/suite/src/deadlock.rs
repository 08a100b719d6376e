//! Clients of two nodes wait for each other: the one that yields is told the row, and the other's statement and node.

use anyhow::{Context, Result, bail, ensure};
use jepsen_harness::cluster::Cluster;
use tokio_postgres::error::SqlState;

const UPDATES: [&str; 2] = ["UPDATE crossed SET n = 1 WHERE id = 0", "UPDATE crossed SET n = 1 WHERE id = 1"];

/// See the module.
pub(super) async fn check(cluster: &mut Cluster) -> Result<String> {
    let clients = [cluster.connect(0).await?, cluster.connect(1).await?];
    clients[0].batch_execute("CREATE TABLE crossed (id int PRIMARY KEY, n int)").await?;
    clients[0].batch_execute("INSERT INTO crossed VALUES (0, 0), (1, 0)").await?;
    for (client, update) in clients.iter().zip(UPDATES) {
        client.batch_execute(&format!("BEGIN; {update}")).await?;
    }
    let (error, winner) = match tokio::join!(clients[0].batch_execute(UPDATES[1]), clients[1].batch_execute(UPDATES[0]))
    {
        (Ok(()), Err(error)) => (error, 0),
        (Err(error), Ok(())) => (error, 1),
        both => bail!("exactly one should yield: {both:?}"),
    };
    ensure!(error.code() == Some(&SqlState::T_R_DEADLOCK_DETECTED), "{error:?}");
    let detail = error.as_db_error().and_then(|error| error.detail()).context("the error has no detail")?;
    let other = format!("\"{}\" on node {}", UPDATES[1 - winner], cluster.node(winner).node_id().await?);
    ensure!(detail.contains(&format!("(id)=({winner})")) && detail.contains(&other), "{detail}");
    Ok(detail.to_owned())
}
