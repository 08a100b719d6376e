//! Which replicas were lately asked for follower reads, or are GLOBAL, and so want closed timestamps.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{Held, Store};

/// By range: when it was last asked, in nanoseconds since the Unix epoch.
#[derive(Default)]
pub(super) struct FollowerReads {
    asked_ns: Mutex<BTreeMap<u64, u64>>,
    /// Ranges that were GLOBAL when they were last looked at.
    global: Mutex<BTreeSet<u64>>,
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

    /// Registers a replica if its range is GLOBAL.
    pub(crate) fn note_if_global(&self, held: &Held) {
        if held.replica.lead().is_some() && self.follower_reads.global.lock().insert(held.replica.range_id()) {
            self.follower_reads.added.notify_waiters();
        }
    }

    /// The replicas of GLOBAL ranges.
    pub(super) fn global_ranges(&self) -> Vec<Held> {
        let mut found = Vec::new();
        self.follower_reads.global.lock().retain(|range_id| {
            let held = self.held(*range_id).filter(|held| held.replica.lead().is_some());
            held.map(|held| found.push(held)).is_some()
        });
        found
    }

    /// The same, once there are any.
    pub(crate) async fn wait_for_global_ranges(&self) -> Vec<Held> {
        clock::wait_for(&self.follower_reads.added, || Some(self.global_ranges()).filter(|all| !all.is_empty())).await
    }
}
