//! Intercepts the syncs of a directory's files, for metrics and fault injection.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use raft_groups::disk::{Dir, File};

/// Called in place of a file's syncs. An implementation must sync the file.
pub(crate) trait SyncHook: Send + Sync + 'static {
    fn sync_data(&self, file: &dyn File) -> io::Result<()>;

    fn sync_all(&self, file: &dyn File) -> io::Result<()> {
        file.sync_all()
    }
}

/// Returns a directory whose files sync through `hook`.
pub(crate) fn hook_syncs(inner: Arc<dyn Dir>, hook: Arc<dyn SyncHook>) -> Arc<dyn Dir> {
    Arc::new(Hooked { inner, hook })
}

struct Hooked<T: ?Sized> {
    inner: Arc<T>,
    hook: Arc<dyn SyncHook>,
}

impl Hooked<dyn Dir> {
    fn wrap(&self, inner: Arc<dyn File>) -> Arc<dyn File> {
        Arc::new(Hooked { inner, hook: Arc::clone(&self.hook) })
    }
}

impl Dir for Hooked<dyn Dir> {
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

    fn capacity_bytes(&self) -> io::Result<u64> {
        self.inner.capacity_bytes()
    }
}

impl File for Hooked<dyn File> {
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
        self.hook.sync_data(&*self.inner)
    }

    fn sync_all(&self) -> io::Result<()> {
        self.hook.sync_all(&*self.inner)
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn simulated_sync_delay(&self) -> Duration {
        self.inner.simulated_sync_delay()
    }

    fn simulates_stall(&self) -> bool {
        self.inner.simulates_stall()
    }
}
