//! Checks of elections and leases.

use anyhow::{Result, ensure};

use crate::cluster::SimCluster;

/// Fewer elections say too little about how often they split.
const ELECTIONS_MIN: usize = 20;

/// Of the ranges whose lease is still that of a stopped node, 95% have a leader in the very next term.
pub(super) fn elected_at_once(cluster: &SimCluster) -> Result<()> {
    let running = Vec::from_iter((0..cluster.len()).filter_map(|index| Some(cluster.node(index)?.node_id())));
    let mut sample = cluster.sample();
    sample.nodes.retain(|node| node.node_id.is_some_and(|id| running.contains(&id)));

    let mut orphans = sample.newest_states();
    orphans.retain(|range| range.lease.term > 0 && !running.contains(&range.lease.node));
    let elections = orphans.len();
    ensure!(elections >= ELECTIONS_MIN, "only {elections} ranges have lost their leaseholder");

    orphans.retain(|range| range.applied.last_applied.is_none_or(|last| last.term != range.lease.term + 1));
    let split = orphans.len();
    ensure!(20 * split <= elections, "ties_are_broken: {split} of {elections} elections were not won in one term");
    Ok(())
}

/// Some range has a short leader lease.
pub(super) fn short_leases(cluster: &SimCluster) -> Result<()> {
    let sample = cluster.sample();
    ensure!(sample.newest_states().iter().any(|range| range.lease.is_short), "no range has a short leader lease");
    Ok(())
}
