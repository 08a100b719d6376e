//! Closes timestamps without renewing the lease, so that an idle range needs no log entry and may hibernate.
//!
//! ```text
//!   last leaseholder   places its later writes above C ─▶ those under way have applied, up to index i
//!   then a quorum      confirms that its logs end at i ─▶ C is closed
//! ```
//!
//! This keeps `closed_ts_final`. Only its holder writes under the lease at index i. Any later lease commits after the
//! confirmation, and its holder writes above whatever was closable by then ([`Replica::idle_closed_bound`]).

use std::time::Duration;

use clock::Timestamp;

use super::{ClosedTimestamp, Replica};
use crate::mutation::{self, Mutant};

impl Replica {
    /// Closes `target` if the lease covers it. Otherwise returns the promise that a quorum has to confirm, if this
    /// replica can make one. REQUIRES: `target` is closable.
    pub(crate) async fn close_idle(
        &self,
        target: Timestamp,
        is_hibernating: impl Fn() -> bool,
    ) -> Option<ClosedTimestamp> {
        self.concurrency.close_writes_until(target).await;
        let (position, lease) = {
            let state = self.applied.lock();
            // The keys of a frozen range may already be written in the merged one.
            (state.applied.last_applied.filter(|_| state.descriptor.freeze.is_none())?, state.lease)
        };

        let held = self.lease.lock().held().filter(|held| held.sequence == lease.sequence);
        let is_covered = held.is_some_and(|held| target < held.limit);
        if is_covered || mutation::is(Mutant::IdleClosedUnconfirmed) {
            self.advance_closed(target);
            return None;
        }

        // A write from before a restart may still commit, unless a later term has begun or the log was at rest.
        let knows_all_writes = held.is_some() || lease.term == 0 || lease.term < position.term || is_hibernating();
        let promise = ClosedTimestamp { range_id: self.range_id, index: position.index, timestamp: target };
        (lease.holder == self.replica_id && knows_all_writes).then_some(promise)
    }

    /// An upper bound of what any node has closed this way so far.
    pub(super) fn idle_closed_bound(&self) -> Timestamp {
        let lag = Duration::from_millis(self.settings.closed_timestamp_lag_ms);
        Timestamp::new(self.hlc.interval().latest_ns, 0).minus(lag)
    }

    /// Renews the lease in the background, if this replica holds it and half of it is over.
    pub(crate) fn renew_lease_if_due(&self) {
        let _ = self.lease_at_once(Timestamp::MIN);
    }
}
