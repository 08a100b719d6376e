//! The leases of new ranges are spread on request.

use super::cluster::{Cluster, pass, row, simulate};
use crate::api::Span;

/// Scatters six new ranges on three nodes, and returns their leaseholders in order.
async fn scattered(seed: u64, options: &[(&str, &str)]) -> Vec<Option<u64>> {
    let mut cluster = Cluster::new(seed);
    cluster.settings.lease_rebalancing = false;
    for locality in ["region=eu", "region=eu", "region=us"] {
        cluster.add(locality).await;
    }
    cluster.replicated(3).await;
    cluster.configure("a", "g", options).await;
    pass(10).await;

    let (admin, keys) = (cluster.node(1).admin(), ["a", "b", "c", "d", "e", "f", "g"]);
    for key in keys.into_iter().rev() {
        admin.split_at(row(key)).await.expect("split");
    }
    admin.scatter(Span { start: row("a"), end: row("g") }).await.expect("scattered");

    let mut holders = Vec::new();
    for key in &keys[..6] {
        cluster.put(1, key, "1").await.expect("written");
        holders.push(cluster.leaseholder(key));
    }
    holders.sort_unstable();
    holders
}

#[test]
fn every_voter_gets_as_many_leases() {
    assert_eq!(simulate(1, scattered(1, &[])), [1, 1, 2, 2, 3, 3].map(Some));
}

#[test]
fn leases_stay_where_the_zone_prefers_them() {
    let options = [("lease_preferences", "[[+region=eu]]")];
    assert_eq!(simulate(2, scattered(2, &options)), [1, 1, 1, 2, 2, 2].map(Some));
}
