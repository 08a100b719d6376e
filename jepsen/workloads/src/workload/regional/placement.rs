//! Waits until the localities have taken effect. Otherwise a run would only test ordinary ranges.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::layout::Layout;
use crate::client::{Client, Database, Failure, Rows};

const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Waits until each region reads the GLOBAL table and its own rows without a round trip to another region.
pub(super) async fn wait_for_local_reads(layout: &Layout, database: &dyn Database) -> Result<(), Failure> {
    let is_local = |plan: &Rows| plan.iter().flatten().flatten().any(|line| line.contains("Region Round Trips: 0"));

    for region in &layout.regions {
        let mut sources =
            vec![format!("{} WHERE crdb_region = '{region}'", layout.by_row_table), layout.global_table.clone()];
        if *region == layout.home {
            sources.push(layout.homed_table.clone());
        }

        let node = layout.node_regions.iter().position(|own| own == region).expect("every region has a node");
        let mut client = database.connect(node).await?;
        for source in sources {
            poll(client.as_mut(), &format!("EXPLAIN ANALYZE SELECT * FROM {source} -- from {region}"), is_local)
                .await?;
        }
    }
    Ok(())
}

/// Waits until all replicas are where their zones put them.
///
/// # Errors
/// When a violation remains after two minutes.
pub async fn wait_for_zones(database: &dyn Database) -> Result<(), Failure> {
    poll(database.connect(0).await?.as_mut(), "SHOW ZONE VIOLATIONS", Rows::is_empty).await
}

async fn poll(client: &mut dyn Client, sql: &str, is_placed: fn(&Rows) -> bool) -> Result<(), Failure> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let answer = client.run(sql).await;
        if answer.as_ref().is_ok_and(is_placed) {
            return Ok(());
        }
        if Instant::now() > deadline || answer.as_ref().is_err_and(Failure::is_hopeless) {
            return Err(Failure { code: None, message: format!("placement did not take effect: {sql}: {answer:?}") });
        }
        sleep(POLL_INTERVAL).await;
    }
}
