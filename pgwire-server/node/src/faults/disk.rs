//! A disk whose syncs can be slowed down.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use raft_groups::disk::{Dir, File};

use super::delay::Delay;
use crate::sync_hook::{SyncHook, hook_syncs};

/// Delays the syncs of files. There is no delay at first.
#[derive(Clone, Default)]
pub struct FaultyDisk {
    sync_delay: Arc<Delay>,
}

impl FaultyDisk {
    /// Returns a directory whose files are subject to the delay.
    pub fn wrap(&self, inner: Arc<dyn Dir>) -> Arc<dyn Dir> {
        hook_syncs(inner, Arc::new(self.clone()))
    }

    /// Sets the delay, also for files that are already open. Zero releases waiting syncs.
    pub fn set_sync_delay_us(&self, delay_us: u64) {
        self.sync_delay.set(Duration::from_micros(delay_us));
    }
}

impl SyncHook for FaultyDisk {
    fn sync_data(&self, file: &dyn File) -> io::Result<()> {
        self.sync_delay.wait();
        file.sync_data()
    }

    fn sync_all(&self, file: &dyn File) -> io::Result<()> {
        self.sync_delay.wait();
        file.sync_all()
    }
}
