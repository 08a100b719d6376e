//! Counts the round trips between regions that one statement waits for, for EXPLAIN ANALYZE.
//!
//! The router records every attempt that runs within [`RegionTrace::scope`], including redirects, refused requests and
//! directory lookups. A wait extends the chain of waits that had ended when it began, so parallel requests count once.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

tokio::task_local! {
    static CURRENT: RegionTrace;
}

/// The regions that a statement has waited for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegionTrips {
    /// The longest chain of sequential round trips between regions.
    pub rounds: u32,
    /// The regions of the nodes that were sent requests.
    pub regions: BTreeSet<String>,
    /// The regions with voters of those writes whose quorum had to cross regions.
    pub quorum_regions: BTreeSet<String>,
}

/// Collects [`RegionTrips`]. Clones share their contents.
#[derive(Clone, Debug, Default)]
pub struct RegionTrace(Arc<Mutex<RegionTrips>>);

impl RegionTrace {
    /// The trace of the enclosing [`RegionTrace::scope`]. Spawned tasks do not inherit it.
    pub fn current() -> Option<RegionTrace> {
        CURRENT.try_with(Clone::clone).ok()
    }

    /// Runs `work` with this trace as the current one.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, work)
    }

    /// The round trips so far.
    pub fn rounds(&self) -> u32 {
        self.0.lock().rounds
    }

    /// Everything recorded so far.
    pub fn trips(&self) -> RegionTrips {
        self.0.lock().clone()
    }

    /// Records a wait that began when [`RegionTrace::rounds`] was `begun`.
    pub fn record(&self, begun: u32, wait: RegionTrips) {
        let mut trips = self.0.lock();
        trips.rounds = trips.rounds.max(begun.saturating_add(wait.rounds));
        trips.regions.extend(wait.regions);
        trips.quorum_regions.extend(wait.quorum_regions);
    }
}
