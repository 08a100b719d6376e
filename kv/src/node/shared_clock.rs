//! No commit wait while all nodes read one clock, as those of one host do.
//!
//! Whoever begins a transaction by the same clock begins above a commit that is already below this clock's `latest`. A node relies on
//! that for [`SHARED_FOR`] from each time that it begins to read the nodes' descriptors and finds its own clock in all of them. A node
//! of another clock writes its descriptor, and then waits that long before it begins a transaction:
//!
//! ```text
//!   n1, ahead:   reads the descriptors ├──────── commits at 100, answers at once ────────┤ waits for each commit again
//!   n2, behind:                           writes its own ├─────────────── waits ────────────────┤ begins above 100
//!                                                           └ without that: begins at 90, and misses what was acknowledged
//! ```
//!
//! So a node that is cut off, and hears of no newcomer, only loses the right not to wait.

use std::time::Duration;

use clock::Timestamp;

use super::{Node, Shared};
use crate::api::KvError;
use crate::clock_error::clock_error;
use crate::liveness::{self, Membership};

/// For how long one reading of the descriptors counts: some heartbeats. Must be the same on all nodes.
const SHARED_FOR: Duration = Duration::from_secs(3);

/// How often a descriptor is written whose answer is lost.
const ATTEMPTS: u32 = 5;

impl Node {
    /// Tells the cluster which clock this node reads, and returns once nobody counts on its being another. REQUIRES: to have returned
    /// before the node begins a transaction, in a cluster whose clocks may have an [identity](clock::TimeSource::identity).
    ///
    /// # Errors
    /// As any write.
    pub async fn register_clock(&self) -> Result<(), KvError> {
        let shared = &self.shared;
        let mut attempts = 1;
        while let Err(error) = liveness::write_descriptor(&*shared.router, &shared.descriptor, 0).await {
            if attempts == ATTEMPTS || !matches!(error, KvError::Ambiguous(_)) {
                return Err(error);
            }
            attempts += 1;
        }
        // Whoever has missed the descriptor began to read before now, by a clock that may be two errors ahead of true time.
        let until = shared.wall_now().plus(SHARED_FOR + 2 * shared.hlc.max_clock_error());
        shared.read_and_share_clock(0).await?;
        if shared.clock_identities().any(|other| !other.is_empty() && other != shared.descriptor.clock_identity) {
            tracing::info!(
                "waiting for the other nodes to enable commit wait, because this node uses a different clock"
            );
            shared.hlc.wait_until_past(until).await.map_err(|error| clock_error(0, &error))?;
        }
        Ok(())
    }
}

impl Shared {
    /// Reads what the nodes say of themselves, and goes by their having one clock, if they have. REQUIRES: this node's descriptor is
    /// written, so that a newcomer finds it.
    pub(super) async fn read_and_share_clock(&self, timeout_ms: u64) -> Result<(), KvError> {
        let begun = self.wall_now();
        self.read_records(timeout_ms).await?;
        self.share_clock(begun);
        Ok(())
    }

    /// Skips commit wait for a while, if all descriptors that a read which began then has found name this node's clock.
    pub(super) fn share_clock(&self, begun: Timestamp) {
        let own = &self.descriptor.clock_identity;
        if !own.is_empty() && self.clock_identities().all(|other| other == *own) {
            self.hlc.share_until(begun.plus(SHARED_FOR).wall_ns);
        }
    }

    /// Those of all nodes that have not left for good.
    fn clock_identities(&self) -> impl Iterator<Item = String> {
        let members = self.registry.members().into_iter();
        members.filter(|it| it.membership != Membership::Decommissioned).map(|it| it.descriptor.clock_identity)
    }
}
