//! Carries a statement's [`RegionTrace`] to the tasks that use its transaction.

use futures::future::BoxFuture;
use kv_types::api::{RegionTrace, RegionTrips};

use super::Transaction;

impl Transaction {
    /// Starts or stops recording the regions that its requests wait for.
    pub fn set_region_trace(&self, trace: Option<RegionTrace>) {
        *self.region_trace.lock() = trace;
    }

    /// The trace that its requests are recorded in.
    pub fn region_trace(&self) -> Option<RegionTrace> {
        self.region_trace.lock().clone()
    }

    /// Records a wait that did not go through the router, if it is traced. See [`RegionTrace::record`].
    pub fn record_region_wait(&self, begun: u32, wait: RegionTrips) {
        if let Some(trace) = self.region_trace() {
            trace.record(begun, wait);
        }
    }

    /// Records the requests of `work` as this transaction's, if it is traced.
    pub(super) fn traced<'a, T: 'a>(&self, work: BoxFuture<'a, T>) -> BoxFuture<'a, T> {
        match self.region_trace() {
            Some(trace) => Box::pin(trace.scope(work)),
            None => work,
        }
    }
}
