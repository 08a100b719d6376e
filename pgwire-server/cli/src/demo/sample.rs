//! The demo's sample databases.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio_postgres::{Client, Config, NoTls};

pub(super) struct Sample {
    pub database: &'static str,
    is_multi_region: bool,
    /// Statements that are separated by blank lines.
    script: &'static str,
    /// The statements of `--with-load`. Their parameter is a random integer below 1,000.
    pub load: &'static [&'static str],
}

/// The sample of `--global`, which has tables of each locality.
pub(super) const SHOP: Sample = Sample {
    database: "shop",
    is_multi_region: true,
    script: include_str!("shop.sql"),
    load: &[
        "SELECT name, price FROM products WHERE id = 1 + $1 % 20",
        "SELECT id FROM customers WHERE email = 'customer' || 1 + $1 % 20 || '@' || gateway_region() || '.example'",
        "INSERT INTO orders (customer_id, product_id, quantity) SELECT id, 1 + $1 / 50, 1 FROM customers \
         WHERE email = 'customer' || 1 + $1 % 20 || '@' || gateway_region() || '.example'",
        "SELECT quantity FROM restocks AS OF SYSTEM TIME with_max_staleness('1h') WHERE id = 1 + $1 % 20",
    ],
};

pub(super) const BANK: Sample = Sample {
    database: "bank",
    is_multi_region: false,
    script: include_str!("bank.sql"),
    load: &[
        "SELECT balance FROM accounts WHERE id = $1",
        "UPDATE accounts SET balance = balance + CASE id WHEN $1 THEN -1 ELSE 1 END WHERE id IN ($1, 999 - $1)",
    ],
};

/// With fewer regions, the loss of one can take the quorum with it.
pub(super) const REGIONS_TO_SURVIVE: usize = 3;

/// Its name until it is complete, so that a demo that was interrupted starts over.
const UNFINISHED: &str = "meridian_demo_unfinished";

/// After this long the demo starts anyway. With too few nodes, some replicas can never be placed.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(30);

/// Creates the sample unless it exists, and waits for its replicas to move. The first region is the primary one.
pub(super) async fn create(node: SocketAddr, sample: &Sample, regions: &[&str]) -> Result<()> {
    let database = sample.database;
    with_session(node, "postgres", async |admin| {
        if admin.query_opt("SELECT FROM pg_database WHERE datname = $1", &[&database]).await?.is_some() {
            return Ok(());
        }

        let regions = Vec::from_iter(regions.iter().map(|region| format!("\"{}\"", region.replace('"', "\"\""))));
        let (primary, all) = (&regions[0], regions.join(", "));
        let goal = if regions.len() >= REGIONS_TO_SURVIVE { "REGION" } else { "ZONE" };
        let options = match sample.is_multi_region {
            true => format!("PRIMARY REGION {primary} REGIONS {all} SURVIVE {goal} FAILURE"),
            false => String::new(),
        };

        admin.batch_execute(&format!("DROP DATABASE IF EXISTS {UNFINISHED}")).await?;
        admin.batch_execute(&format!("CREATE DATABASE {UNFINISHED} {options}")).await?;
        with_session(node, UNFINISHED, async |client| fill(client, sample.script).await).await?;
        admin.batch_execute(&format!("ALTER DATABASE {UNFINISHED} RENAME TO {database}")).await?;

        tokio::time::timeout(PLACEMENT_TIMEOUT, wait_for_placement(admin)).await.unwrap_or_else(|_| {
            println!("Some replicas are not in place yet. SHOW ZONE VIOLATIONS lists them.");
            Ok(())
        })
    })
    .await
}

async fn fill(client: &Client, script: &'static str) -> Result<()> {
    for statement in script.split("\n\n") {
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

pub(super) async fn with_session(
    node: SocketAddr,
    database: &str,
    work: impl AsyncFnOnce(&Client) -> Result<()>,
) -> Result<()> {
    let (client, connection) =
        Config::new().hostaddr(node.ip()).port(node.port()).user("postgres").dbname(database).connect(NoTls).await?;
    // The connection ends once its client is dropped.
    let (worked, closed) = tokio::join!(async move { work(&client).await }, connection);
    worked.and(closed.map_err(Into::into))
}
