//! Which node polls for due work, and how often.

use std::time::Duration;

use sql_backup::Node;

/// The time between polls while a schedule is due or running, and while none is.
pub(crate) const POLL_MIN: Duration = Duration::from_secs(1);
pub(crate) const POLL_MAX: Duration = Duration::from_secs(10);

/// Whether this is the live node with the lowest ID.
pub(crate) fn is_in_charge(node: &Node) -> bool {
    !node.cluster.peers().iter().any(|peer| peer.is_live && peer.node_id < node.database.gateway())
}
