//! Measures the syncs that commits wait for. Preallocating a segment uses `sync_all`, and is left out.

use std::io;
use std::sync::Arc;

use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use raft_groups::disk::{Dir, File};
use tokio::time::Instant;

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
        Arc::new(Timed { inner, seconds: self.0.clone() })
    }
}

struct Timed<T: ?Sized> {
    inner: Arc<T>,
    seconds: Histogram,
}

impl Timed<dyn Dir> {
    fn wrap(&self, inner: Arc<dyn File>) -> Arc<dyn File> {
        Arc::new(Timed { inner, seconds: self.seconds.clone() })
    }
}

impl Dir for Timed<dyn Dir> {
    fn open(&self, name: &str) -> io::Result<Arc<dyn File>> {
        self.inner.open(name).map(|file| self.wrap(file))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn File>> {
        self.inner.create(name).map(|file| self.wrap(file))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn sync(&self) -> io::Result<()> {
        self.inner.sync()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.inner.free_bytes()
    }
}

impl File for Timed<dyn File> {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.inner.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.inner.write_at(offset, bytes)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.inner.allocate(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        let begun = Instant::now();
        let synced = self.inner.sync_data();
        self.seconds.observe(begun.elapsed().as_secs_f64());
        synced
    }

    fn sync_all(&self) -> io::Result<()> {
        self.inner.sync_all()
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }
}
