//! Hands out the keys on which a node's transactions write their heads.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use txn::{Database, Timestamp};

/// Beyond this number, a lane is reused however recent its last version is. The sequencer visits every lane.
const LANES_MAX: u32 = 1_024;

/// How long after a commit its intents are usually resolved.
const REST: Duration = Duration::from_millis(200);

/// The lanes of one node.
pub(crate) struct Lanes {
    database: Database,
    pool: Mutex<Pool>,
}

#[derive(Default)]
struct Pool {
    created: u32,
    /// Each with the time of its release, the oldest first.
    free: VecDeque<(u32, Timestamp)>,
}

/// A lane that one transaction uses. Dropping it releases the lane.
pub(crate) struct Lane {
    pub number: u32,
    lanes: Arc<Lanes>,
}

impl Lanes {
    pub fn new(database: Database) -> Arc<Lanes> {
        Arc::new(Lanes { database, pool: Mutex::default() })
    }

    /// Prefers a lane whose last version is older than the snapshot, because a newer one would force a refresh.
    pub fn take(self: &Arc<Self>, snapshot: Timestamp) -> Lane {
        let mut pool = self.pool.lock();
        let is_full = pool.created >= LANES_MAX;
        let reused = pool.free.pop_front_if(|(_, released)| is_full || released.plus(REST) < snapshot);
        let number = reused.map(|(number, _)| number).unwrap_or_else(|| {
            pool.created += 1;
            pool.created - 1
        });
        Lane { number, lanes: self.clone() }
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        let now = self.lanes.database.now().unwrap_or_default();
        self.lanes.pool.lock().free.push_back((self.number, now));
    }
}
