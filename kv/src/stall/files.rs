//! A directory whose calls, and those of its files, are tracked.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use raft_groups::disk::{Dir, File};

use super::calls::Operation;
use super::monitor::StallMonitor;

pub(crate) struct MonitoredDir {
    inner: Arc<dyn Dir>,
    operation: Operation,
    monitor: Arc<StallMonitor>,
}

struct MonitoredFile {
    inner: Arc<dyn File>,
    operation: Operation,
    monitor: Arc<StallMonitor>,
}

impl MonitoredDir {
    /// Reads, writes and data syncs of its files count as `operation`, everything else as maintenance.
    pub fn wrap(inner: Arc<dyn Dir>, operation: Operation, monitor: &Arc<StallMonitor>) -> Arc<dyn Dir> {
        Arc::new(MonitoredDir { inner, operation, monitor: Arc::clone(monitor) })
    }

    fn wrap_file(&self, inner: Arc<dyn File>) -> Arc<dyn File> {
        Arc::new(MonitoredFile { inner, operation: self.operation, monitor: Arc::clone(&self.monitor) })
    }
}

impl Dir for MonitoredDir {
    fn open(&self, name: &str) -> io::Result<Arc<dyn File>> {
        self.monitor.calls.track(Operation::FileMaintenance, || self.inner.open(name)).map(|file| self.wrap_file(file))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn File>> {
        self.monitor
            .calls
            .track(Operation::FileMaintenance, || self.inner.create(name))
            .map(|file| self.wrap_file(file))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.monitor.calls.track(Operation::FileMaintenance, || self.inner.list())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.monitor.calls.track(Operation::FileMaintenance, || self.inner.remove(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.monitor.calls.track(Operation::FileMaintenance, || self.inner.rename(from, to))
    }

    fn sync(&self) -> io::Result<()> {
        self.monitor.calls.track(Operation::FileMaintenance, || self.inner.sync())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        self.monitor.calls.track(Operation::FileMaintenance, || self.inner.free_bytes())
    }

    fn capacity_bytes(&self) -> io::Result<u64> {
        self.monitor.calls.track(Operation::FileMaintenance, || self.inner.capacity_bytes())
    }
}

impl File for MonitoredFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.monitor.calls.track(self.operation, || self.inner.read_at(offset, buffer))
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.monitor.calls.track(self.operation, || self.inner.write_at(offset, bytes))
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.monitor.calls.track(Operation::FileMaintenance, || self.inner.allocate(len))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.monitor.calls.track(self.operation, || self.inner.sync_data())
    }

    fn sync_all(&self) -> io::Result<()> {
        self.monitor.calls.track(Operation::FileMaintenance, || self.inner.sync_all())
    }

    fn len(&self) -> io::Result<u64> {
        self.monitor.calls.track(Operation::FileMaintenance, || self.inner.len())
    }

    fn simulated_sync_delay(&self) -> Duration {
        self.inner.simulated_sync_delay()
    }

    fn simulates_stall(&self) -> bool {
        let is_waiting = self.inner.simulates_stall();
        self.monitor.calls.record_poll(self.operation, is_waiting);
        is_waiting
    }
}
