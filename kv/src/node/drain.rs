//! Prepares a node to stop: its clients and leases go to other nodes, its replicas stay.
//!
//! ```text
//!   meridian node drain ─▶ quorum check ─▶ announce ─▶ transfer leases, wait for clients ─▶ quorum check ─▶ drained
//!   SIGTERM ─────────────────────────────▶ announce ─▶ transfer leases
//! ```
//!
//! Only a restart ends a drain, so the first check comes before any change. The last comes after the announcement, so
//! of two nodes that drain at once, at least one sees the other.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::{Shared, heartbeat};
use crate::api::KvError;
use crate::message::{Drained, NodeRequestKind, Ping};
use crate::placement::NodeHealth;

/// How long a stopping node waits for its announcement. Its next heartbeat repeats it.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);

/// A stopping node gives up when no range has moved for this long.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// How long the quorum check waits for the nodes' records, and then for the nodes.
const CHECK_TIMEOUT_MS: u64 = 2_000;

/// How many IDs a message lists.
const LISTED_MAX: usize = 10;

/// Advances a drain that an operator asked for. The command repeats this until nothing is left.
///
/// # Errors
/// `Invalid` if stopping the node would lose a quorum, unless `force` is set or the cluster has no other node.
pub(super) async fn step(node: &Shared, force: bool) -> Result<Drained, KvError> {
    let accepts_outage = force || node.registry.is_alone();
    let refusal = |outage: &str, state: &str| {
        KvError::invalid(format!("{outage}. {state}. Restore or add nodes first, or pass --force to accept the outage"))
    };
    if !accepts_outage
        && !node.draining.load(Ordering::SeqCst)
        && let Some(outage) = outage_if_stopped(node).await
    {
        return Err(refusal(&outage, "The node was not drained"));
    }

    if !node.draining.swap(true, Ordering::SeqCst) {
        tracing::info!("draining: clients and leases go to other nodes");
    }
    node.drain_asked.send_replace(true);
    if let Err(error) = heartbeat::say(node).await {
        tracing::info!(%error, "failed to announce the drain");
    }
    node.shed_leases().await;

    let outage = outage_if_stopped(node).await;
    let leases = match &outage {
        Some(outage) if !accepts_outage => return Err(refusal(outage, "The node is draining, but must keep running")),
        // Some leases may have nowhere to go.
        Some(_) => node.leases().min(node.transferable_ranges()),
        None => node.leases(),
    };
    Ok(Drained { leases: leases as u64, has_clients: node.drain_asked.receiver_count() > 0, outage })
}

/// Transfers every range that another node can take.
///
/// It waits for leadership to follow each lease. Otherwise a third replica could win the election, and the locks that
/// went with the lease would be lost.
pub(super) async fn before_stop(node: &Shared) {
    node.draining.store(true, Ordering::SeqCst);
    if node.hlc.fault().is_some() || node.stalls.check().is_err() {
        return;
    }
    let announce = async {
        heartbeat::say(node).await?;
        // Other nodes may be stopping too.
        node.read_records(node.settings.liveness_interval_ms).await
    };
    let _ = timeout(ANNOUNCE_TIMEOUT, announce).await;

    let mut fewest = usize::MAX;
    let mut progressed = Instant::now();
    while let left @ 1.. = node.transferable_ranges() {
        if left < fewest {
            fewest = left;
            progressed = Instant::now();
        } else if progressed.elapsed() > PROGRESS_TIMEOUT {
            tracing::warn!(ranges = left, "stopping without having transferred all leases");
            return;
        }
        node.shed_leases().await;
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

/// Describes the ranges that have no quorum without this node, if there are any.
async fn outage_if_stopped(node: &Shared) -> Option<String> {
    let own = node.identity.node_id;
    if node.registry.is_alone() {
        return Some(format!("n{own} is the only node, so stopping it stops the database"));
    }
    let available = available_peers(node).await;

    let mut ranges = BTreeSet::new();
    let mut missing = BTreeSet::new();
    for (range_id, held) in node.store.all() {
        let voters: BTreeSet<u64> = held.replica.descriptor().voters().map(|voter| voter.node_id).collect();
        if voters.contains(&own) && voters.intersection(&available).count() <= voters.len() / 2 {
            ranges.insert(range_id);
            missing.extend(voters.difference(&available).copied().filter(|voter| *voter != own));
        }
    }

    let cause = match missing.len() {
        0 => "too few voting replicas are on other nodes".to_owned(),
        1 => format!("{} is down or draining", list("n", &missing)),
        _ => format!("{} are down or draining", list("n", &missing)),
    };
    let noun = if ranges.len() == 1 { "range" } else { "ranges" };
    (!ranges.is_empty())
        .then(|| format!("stopping n{own} leaves {noun} {} without a quorum: {cause}", list("", &ranges)))
}

/// The other nodes that are live and not draining. Each is pinged, since a heartbeat outlives its node by seconds.
async fn available_peers(node: &Shared) -> BTreeSet<u64> {
    if let Err(error) = node.read_records(CHECK_TIMEOUT_MS).await {
        tracing::debug!(%error, "failed to refresh node statuses for a quorum check");
    }
    let mut peers = node.registry.peers();
    peers.retain(|peer| node.registry.health(*peer) == NodeHealth::Live);

    let pings = peers.into_iter().map(|peer| async move {
        let answer = node.ask_node(peer, NodeRequestKind::Ping(Ping {}), Duration::from_millis(CHECK_TIMEOUT_MS)).await;
        answer.is_ok().then_some(peer)
    });
    futures::future::join_all(pings).await.into_iter().flatten().collect()
}

fn list(prefix: &str, ids: &BTreeSet<u64>) -> String {
    let listed = ids.iter().take(LISTED_MAX).map(|id| format!("{prefix}{id}")).collect::<Vec<_>>().join(", ");
    match ids.len().saturating_sub(LISTED_MAX) {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}
