//! Which replicas were lately asked for follower reads, and so want closed timestamps.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{Held, Store};

/// By range: when it was last asked, in nanoseconds since the Unix epoch.
#[derive(Default)]
pub(super) struct FollowerReads {
    asked_ns: Mutex<BTreeMap<u64, u64>>,
    added: Notify,
}

impl Store {
    pub(super) fn note_follower_read(&self, range_id: u64) {
        let now_ns = self.parts.hlc.interval().latest_ns;
        if self.follower_reads.asked_ns.lock().insert(range_id, now_ns).is_none() {
            self.follower_reads.added.notify_waiters();
        }
    }

    /// Those replicas, once there are any.
    pub(crate) async fn read_as_followers(&self) -> Vec<Held> {
        let lately = || {
            let now_ns = self.parts.hlc.interval().latest_ns;
            let mut asked = self.follower_reads.asked_ns.lock();
            asked.retain(|_, at_ns| now_ns.abs_diff(*at_ns) / 1_000_000 < self.settings.follower_reads_idle_ms);
            (!asked.is_empty()).then(|| asked.keys().copied().collect::<Vec<_>>())
        };
        let range_ids = clock::wait_for(&self.follower_reads.added, lately).await;
        range_ids.into_iter().filter_map(|range_id| self.held(range_id)).collect()
    }
}
