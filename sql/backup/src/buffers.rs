//! Admits the work that holds data files in memory, and charges its buffers to the node's SQL memory pool.
//!
//! Work queues in a *lane*, of which each store has one for each activity. It waits only for its own lane, so a store
//! that hangs delays no other. It never waits for queries, which may hold their memory indefinitely.
//!
//! Buffers may use half of the memory that queries leave. Beyond that, each lane admits one unit of work at a time.
//! The excess is not charged, since it would make queries fail for as long as a store hangs.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use shortcuts::Shortcut;
use sql_context::memory::{Pool, Reservation};
use sql_destination::Destination;
use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};

/// How many units of work a lane runs at a time, for all jobs together.
pub const LANE_WIDTH: usize = 2;

/// The buffers of a node's backups, restores and verifications.
pub struct Buffers {
    pool: Arc<Pool>,
    usage: Mutex<Usage>,
    lanes: Mutex<BTreeMap<(String, Activity), Weak<Lane>>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Activity {
    Export,
    Load,
    Verify,
    /// A load that runs user code, which may never return. Each job, given by its ID, has a lane of its own.
    Rebuild(u64),
}

struct Usage {
    /// The sum of all permits.
    bytes: usize,
    charged: Reservation,
}

struct Lane {
    slots: Arc<Semaphore>,
    /// Held by the permit that did not fit into the budget.
    overdraft: Arc<tokio::sync::Mutex<()>>,
}

/// A place in a lane, and its memory. REQUIRES: its holder does not wait for another permit.
pub(crate) struct Permit {
    buffers: Arc<Buffers>,
    bytes: usize,
    place: Option<Place>,
}

struct Place {
    _lane: Arc<Lane>,
    _slot: OwnedSemaphorePermit,
    _overdraft: Option<OwnedMutexGuard<()>>,
}

impl Buffers {
    /// Buffers that count toward this pool.
    pub fn new(pool: &Arc<Pool>) -> Arc<Buffers> {
        let usage = Mutex::new(Usage { bytes: 0, charged: Reservation::new(pool) });
        Arc::new(Buffers { pool: pool.clone(), usage, lanes: Mutex::default() })
    }

    /// Waits until work that holds this many bytes may start.
    pub(crate) async fn admit(self: &Arc<Self>, destination: &Destination, activity: Activity, bytes: u64) -> Permit {
        let _wait = sql_jobs::waiting_for(format!("other tasks that use the store of \"{destination}\""));
        let bytes = bytes as usize;
        let lane = self.lane(destination.store_name(), activity);
        let slot = lane.slots.clone().acquire_owned().await.expect("a lane is never closed");

        let mut overdraft = None;
        if !self.try_add(bytes) {
            overdraft = Some(lane.overdraft.clone().lock_owned().await);
            self.change(&mut self.usage.lock(), 0, bytes);
        }
        let place = Some(Place { _lane: lane, _slot: slot, _overdraft: overdraft });
        Permit { buffers: self.clone(), bytes, place }
    }

    fn lane(&self, store: String, activity: Activity) -> Arc<Lane> {
        let mut lanes = self.lanes.lock();
        lanes.retain(|_, lane| lane.strong_count() > 0);

        let known = lanes.entry((store, activity)).or_default();
        known.upgrade().unwrap_or_else(|| {
            let width = Shortcut::BackupPages.batch_rows(LANE_WIDTH);
            let lane = Arc::new(Lane { slots: Arc::new(Semaphore::new(width)), overdraft: Arc::default() });
            *known = Arc::downgrade(&lane);
            lane
        })
    }

    fn try_add(&self, bytes: usize) -> bool {
        let mut usage = self.usage.lock();
        let fits = usage.bytes + bytes <= self.budget(&usage);
        if fits {
            self.change(&mut usage, 0, bytes);
        }
        fits
    }

    fn change(&self, usage: &mut Usage, old_bytes: usize, new_bytes: usize) {
        usage.bytes = usage.bytes - old_bytes + new_bytes;
        let charge = usage.bytes.min(self.budget(usage));
        usage.charged.resize(charge);
    }

    fn budget(&self, usage: &Usage) -> usize {
        let others = self.pool.reserved_bytes().saturating_sub(usage.charged.bytes());
        self.pool.limit_bytes().saturating_sub(others) / 2
    }
}

impl Permit {
    /// Lets the next in the lane start. The memory stays charged.
    pub fn leave_lane(&mut self) {
        drop(self.place.take());
    }

    /// Replaces the estimate, without waiting.
    pub fn resize(&mut self, bytes: usize) {
        self.buffers.change(&mut self.buffers.usage.lock(), self.bytes, bytes);
        self.bytes = bytes;
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.resize(0);
    }
}
