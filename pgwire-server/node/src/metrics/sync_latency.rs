//! Measures the syncs that commits wait for. Preallocating a segment uses `sync_all`, and is left out.

use std::io;
use std::sync::Arc;

use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use raft_groups::disk::{Dir, File};
use tokio::time::Instant;

use crate::sync_hook::{SyncHook, hook_syncs};

#[derive(Clone)]
pub(super) struct SyncLatency(Histogram);

impl Default for SyncLatency {
    /// From 0.1 ms to 13 s.
    fn default() -> Self {
        SyncLatency(Histogram::new(exponential_buckets(0.000_1, 2.0, 18)))
    }
}

impl SyncLatency {
    pub fn register(&self, registry: &mut Registry) {
        registry.register("raft_log_sync_seconds", "Latency of disk syncs of the Raft log", self.0.clone());
    }

    pub fn wrap(&self, inner: Arc<dyn Dir>) -> Arc<dyn Dir> {
        hook_syncs(inner, Arc::new(self.clone()))
    }
}

impl SyncHook for SyncLatency {
    fn sync_data(&self, file: &dyn File) -> io::Result<()> {
        let begun = Instant::now();
        let synced = file.sync_data();
        self.0.observe(begun.elapsed().as_secs_f64());
        synced
    }
}
