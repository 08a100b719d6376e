//! A multi-region database for each survival goal.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use jepsen_harness::cluster::{Cluster, connect_to_database};
use tokio_postgres::Client;

const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    Zone,
    Region,
}

impl Goal {
    fn database(self) -> String {
        format!("survives_{self:?}").to_lowercase()
    }

    /// Creates its database, with the first region as the primary one, and opens a session there.
    pub async fn create(self, cluster: &Cluster) -> Result<Client> {
        let names = Vec::from_iter(regions(cluster).iter().map(|region| format!("\"{region}\"")));
        let (database, primary, all) = (self.database(), &names[0], names.join(", "));
        let create =
            format!("CREATE DATABASE {database} PRIMARY REGION {primary} REGIONS {all} SURVIVE {self:?} FAILURE");
        cluster.connect(0).await?.batch_execute(&create).await?;
        self.connect(cluster, 0).await
    }

    pub async fn connect(self, cluster: &Cluster, node: usize) -> Result<Client> {
        connect_to_database(cluster.sql_address(node), &self.database()).await
    }
}

/// The names of the regions. A region's number is also that of its first node.
pub(super) fn regions(cluster: &Cluster) -> Vec<&str> {
    (0..cluster.config().regions).map(|node| cluster.node(node).region()).collect()
}

/// Waits until all replicas and leases are where their zones want them.
pub(super) async fn wait_for_placement(cluster: &Cluster) -> Result<()> {
    let (client, begun) = (cluster.connect(0).await?, Instant::now());
    loop {
        let violations = client.query("SHOW ZONE VIOLATIONS", &[]).await.map(|rows| rows.len());
        if matches!(violations, Ok(0)) {
            return Ok(());
        }
        ensure!(begun.elapsed() < PLACEMENT_TIMEOUT, "zone violations after {PLACEMENT_TIMEOUT:?}: {violations:?}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
