//! The sample database of `meridian demo --global`, which has tables of each locality.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio_postgres::{Client, Config, NoTls};

/// The sample's name.
pub(super) const DATABASE: &str = "shop";

/// Its name until it is complete, so that a demo that was interrupted starts over.
const UNFINISHED: &str = "meridian_demo_unfinished";

/// After this long the demo starts anyway. With too few nodes, some replicas can never be placed.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Creates the sample unless it exists, and waits for its replicas to move. The first region is the primary one.
pub(super) async fn load(node: SocketAddr, regions: &[String]) -> Result<()> {
    with_session(node, "postgres", async |admin| {
        if admin.query_opt("SELECT FROM pg_database WHERE datname = $1", &[&DATABASE]).await?.is_some() {
            return Ok(());
        }

        let regions = Vec::from_iter(regions.iter().map(|region| format!("\"{}\"", region.replace('"', "\"\""))));
        let (primary, all) = (&regions[0], regions.join(", "));
        admin.batch_execute(&format!("DROP DATABASE IF EXISTS {UNFINISHED}")).await?;
        admin.batch_execute(&format!("CREATE DATABASE {UNFINISHED} PRIMARY REGION {primary} REGIONS {all}")).await?;
        with_session(node, UNFINISHED, fill).await?;
        admin.batch_execute(&format!("ALTER DATABASE {UNFINISHED} RENAME TO {DATABASE}")).await?;

        tokio::time::timeout(PLACEMENT_TIMEOUT, wait_for_placement(admin)).await.unwrap_or_else(|_| {
            println!("Some replicas are not in place yet. SHOW ZONE VIOLATIONS lists them.");
            Ok(())
        })
    })
    .await
}

async fn fill(client: &Client) -> Result<()> {
    for statement in include_str!("sample.sql").split("\n\n") {
        client.batch_execute(statement).await.context(statement)?;
    }
    Ok(())
}

async fn wait_for_placement(client: &Client) -> Result<()> {
    while !client.query("SHOW ZONE VIOLATIONS", &[]).await?.is_empty() {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

async fn with_session(node: SocketAddr, database: &str, work: impl AsyncFnOnce(&Client) -> Result<()>) -> Result<()> {
    let (client, connection) =
        Config::new().hostaddr(node.ip()).port(node.port()).user("postgres").dbname(database).connect(NoTls).await?;
    // The connection ends once its client is dropped.
    let (worked, closed) = tokio::join!(async move { work(&client).await }, connection);
    worked.and(closed.map_err(Into::into))
}
