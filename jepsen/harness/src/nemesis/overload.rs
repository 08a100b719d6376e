//! The `overload` fault: other clients offer four times the cluster's capacity, beside a bulk load.

use std::time::Duration;

use anyhow::{Result, ensure};

use crate::cluster::Cluster;
use crate::offered_load::{Arrivals, OfferedLoad};

const CONNECTIONS: usize = 600;
const MAX_WAIT: Duration = Duration::from_millis(250);

/// Measures the capacity, then overloads the cluster for `time`. Requests may be refused, but must not fail otherwise.
pub(super) async fn hold(cluster: &Cluster, time: Duration) -> Result<()> {
    let mut load = OfferedLoad::connect(cluster, CONNECTIONS, 1, MAX_WAIT).await?;
    let capacity = load.burst(Arrivals::Closed(64), Duration::from_secs(1), false).await?.latencies.len();

    let rate = 4.0 * capacity.max(1) as f64;
    let burst = load.burst(Arrivals::Open(rate), time, true).await?;
    tracing::info!(rate, served = burst.latencies.len(), refused = burst.refused, unsent = burst.unsent, "overloaded");

    ensure!(burst.errors.is_empty(), "{} requests failed under overload: {}", burst.errors.len(), burst.errors[0]);
    ensure!(!burst.latencies.is_empty(), "no request was served under overload");
    Ok(())
}
