//! What a gateway counts of its transactions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

/// What the transactions of a gateway have met since it started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Statements that were undone to be executed again, by [reason](crate::RetryReason::word).
    pub statement_retries: BTreeMap<&'static str, u64>,
    /// Transactions that had to begin anew, by reason; whether the server or the client saw to that.
    pub restarts: BTreeMap<&'static str, u64>,
    /// Refreshes that found all reads unchanged.
    pub refreshes: u64,
    /// Those that found one changed.
    pub failed_refreshes: u64,
    /// Commits of writes that took one phase.
    pub one_phase_commits: u64,
    /// Those that were staged beside their writes.
    pub parallel_commits: u64,
    /// Those that followed their writes.
    pub two_phase_commits: u64,
    /// Transactions whose answer waited for the clock.
    pub commit_waits: u64,
    /// For how long they had to, in all.
    pub commit_wait_time: Duration,
}

/// Those counts as they change. It does not keep its gateway alive. Clones are the same.
#[derive(Clone, Debug, Default)]
pub struct SharedCounts(Arc<Mutex<Counts>>);

impl SharedCounts {
    /// What they are now.
    pub fn read(&self) -> Counts {
        self.lock().clone()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock()
    }
}
