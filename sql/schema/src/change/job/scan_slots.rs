//! Limits the jobs that scan tables on one node at a time.
//!
//! A scan can wait for a lock whose holder waits for a job that has no slot yet. So a job waits for a slot only while
//! some scan is not blocked, and that wait is never part of a deadlock.

use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;
use sql_catalog::CatalogManager;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

const SLOTS: usize = 4;

/// How often a waiting job checks whether all scans are blocked.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct ScanSlots {
    free: Semaphore,
    /// The process IDs of the scanning jobs.
    scanning: Mutex<Vec<u32>>,
}

/// The right to scan, until it is dropped.
pub(super) struct ScanSlot<'a> {
    slots: &'a ScanSlots,
    process: u32,
    _permit: Option<SemaphorePermit<'a>>,
}

impl ScanSlots {
    pub fn new() -> Self {
        ScanSlots { free: Semaphore::new(SLOTS), scanning: Mutex::default() }
    }

    pub async fn acquire(&self, manager: &CatalogManager, process: u32) -> ScanSlot<'_> {
        let _wait = sql_jobs::waiting_for(format!("one of the node's {SLOTS} slots for table scans"));
        let mut freed = pin!(self.free.acquire());
        let permit = loop {
            if let Ok(permit) = timeout(CHECK_INTERVAL, &mut freed).await {
                break permit.ok();
            }

            let scanning = self.scanning.lock().clone();
            let are_blocked = manager.are_all_blocked(&scanning).await;
            if are_blocked && *self.scanning.lock() == scanning {
                break None;
            }
        };

        self.scanning.lock().push(process);
        ScanSlot { slots: self, process, _permit: permit }
    }
}

impl Drop for ScanSlot<'_> {
    fn drop(&mut self) {
        self.slots.scanning.lock().retain(|process| *process != self.process);
    }
}
