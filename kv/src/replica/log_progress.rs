//! Tells a log that is slow from one that is stuck.
//!
//! Commands and lease extensions queue behind the large entries of their range. A request that waits for them does not
//! time out while those entries are reaching a voter.

use std::time::Duration;

use raft_groups::{GroupStatus, LogPosition};

/// A transfer that made progress this recently is still moving.
const MOVED_WITHIN: Duration = Duration::from_millis(250);

/// One waiting request's view of its range's log.
#[derive(Default)]
pub(super) struct LogProgress {
    applied: Option<LogPosition>,
}

impl LogProgress {
    /// Whether the log has waited since the previous call for an entry that is being transferred.
    pub fn is_transferring(&mut self, status: &GroupStatus) -> bool {
        let previous = std::mem::replace(&mut self.applied, status.last_applied);
        let is_waiting = previous == self.applied && self.applied.map(|last| last.index) < status.last_log;

        let mut transfers = status.voters.keys().filter_map(|voter| status.peers.get(voter)?.transferred_ago);
        is_waiting && transfers.any(|ago| ago < MOVED_WITHIN)
    }
}
