//! A replica whose range nobody uses stops its Raft group: no heartbeats, no timers, none of its memory.
//!
//! ```text
//!   running ── told, at the index that it has applied ──▶ hibernating ─┬─ a request ──────▶ running, stands for election
//!                                                         (marked)     └─ a peer's message ▶ running, answers it
//! ```
//!
//! To Raft this is a crash and a restart, so it is safe at any moment. The mark lets a store start without starting such groups; it counts
//! only while neither the applied state nor the log has moved past it, and so need never be taken back.
//!
//! A range that is split off by hand is born hibernating, and so costs no election. It gets no mark before the node has seen to what a
//! first leader would have: that the directory has it, and that every other node has its replica.

use std::time::Duration;

use parking_lot::Mutex;
use raft_groups::{Group, GroupId};
use tokio::sync::Notify;

use super::Store;
use super::lifecycle::Work;
use super::log::LogState;
use super::merge::{CATCH_UP_PAUSE, CATCH_UP_TIMEOUT};
use crate::descriptor::RangeDescriptor;
use crate::engine::{EngineError, WriteBatch};
use crate::keys::{self, RangeLocal};
use crate::replica::Replica;

/// A longer log is purged first, since nobody compacts it afterwards. That costs a sync of the engine.
const KEPT_ENTRIES: u64 = 32;
const KEPT_BYTES: u64 = 16 << 10;

/// How long that may take: the leader is silent by then, and followers that wait longer elect another.
const PURGE_TIMEOUT: Duration = Duration::from_millis(300);

/// The ranges that were born hibernating, and that the node has not taken yet.
#[derive(Default)]
pub(super) struct Newborn {
    ranges: Mutex<Vec<RangeDescriptor>>,
    added: Notify,
}

impl Newborn {
    pub fn add(&self, range: RangeDescriptor) {
        self.ranges.lock().push(range);
        self.added.notify_waiters();
    }
}

impl Store {
    /// Ranges that were born hibernating, once there are some; at most so many. Each is to be confirmed, or started.
    pub(crate) async fn take_newborn(&self, most: usize) -> Vec<RangeDescriptor> {
        let take = || {
            let mut ranges = self.newborn.ranges.lock();
            let count = ranges.len().min(most);
            (count > 0).then(|| ranges.drain(..count).collect())
        };
        clock::wait_for(&self.newborn.added, take).await
    }

    /// Returns once there are replicas of these ranges here, with data, and will be after a power loss.
    ///
    /// # Errors
    /// In words, when they are not here within [`CATCH_UP_TIMEOUT`].
    pub(crate) async fn wait_for_replicas(&self, range_ids: &[u64]) -> Result<(), String> {
        let all_here = async {
            for range_id in range_ids {
                while !self.held(*range_id).is_some_and(|held| held.is_initialized()) {
                    tokio::time::sleep(CATCH_UP_PAUSE).await;
                }
            }
        };
        tokio::time::timeout(CATCH_UP_TIMEOUT, all_here).await.map_err(|_| "its replicas lag")?;
        self.sync_engine().await.map_err(|error| error.to_string())
    }

    /// Lets newborn ranges hibernate on, over a restart too.
    pub(crate) async fn confirm_newborn(&self, range_ids: &[u64]) {
        let (_lifecycle, mut batch) = (self.lifecycle.lock().await, WriteBatch::new());
        for held in range_ids.iter().filter_map(|range_id| self.held(*range_id)) {
            if self.is_at(&held.replica, 0) && self.parts.disk.has_room() {
                put_mark(held.replica.range_id(), 0, &mut batch);
            }
        }
        if !batch.is_empty() {
            // The store takes note of a failure by itself.
            let _ = self.write(batch).await;
        }
    }

    /// Starts the group of a newborn range, which stands for election in its own time: the other nodes do the same.
    pub(crate) fn start_newborn(&self, range: &RangeDescriptor) {
        self.ask(Work::Wanted { range_id: range.range_id, replica_id: self.own_replica_id(range) });
    }

    /// Stops the group of a replica that is idle, and has applied its whole log up to exactly this index. Answers whether it did.
    pub(crate) async fn hibernate(&self, range_id: u64, index: u64) -> bool {
        let running = || {
            let held = self.held(range_id).filter(|held| held.replica.is_idle() && self.is_at(&held.replica, index))?;
            Some((held.log.group().filter(|_| self.parts.disk.has_room())?, held))
        };
        let Some((group, _)) = running() else { return false };
        if tokio::time::timeout(PURGE_TIMEOUT, purge(group)).await.is_err() {
            return false;
        }
        let mut batch = WriteBatch::new();
        put_mark(range_id, index, &mut batch);
        let _lifecycle = self.lifecycle.lock().await;
        let Some((_, held)) = running() else { return false };
        held.log.set(LogState::Hibernating);
        held.log.set_used(false);
        self.stop_group(range_id).await;
        held.replica.log_ended();
        // The store takes note of a failure by itself.
        self.write(batch).await.is_ok()
    }

    /// Whether a replica that is being opened hibernated when its store stopped.
    pub(super) fn was_hibernating(&self, replica: &Replica) -> Result<bool, EngineError> {
        let mark = self.parts.engine.snapshot().get(&keys::range_local(replica.range_id(), RangeLocal::Hibernated))?;
        let index = mark.and_then(|mark| mark[..].try_into().ok()).map(u64::from_be_bytes);
        Ok(index.is_some_and(|index| self.is_at(replica, index)))
    }

    /// Whether a replica has applied exactly this index, and its log has nothing newer.
    pub(crate) fn is_at(&self, replica: &Replica, index: u64) -> bool {
        replica.applied_position().is_some_and(|applied| applied.index == index)
            && self.parts.multi_raft.last_index(GroupId(replica.range_id())) <= Some(index)
    }
}

fn put_mark(range_id: u64, index: u64, batch: &mut WriteBatch) {
    batch.put(keys::range_local(range_id, RangeLocal::Hibernated), index.to_be_bytes().to_vec());
}

/// Returns once a group's log is short.
async fn purge(group: Group) {
    while group.log_size().entries > KEPT_ENTRIES || group.log_size().bytes > KEPT_BYTES {
        // One that has stopped is not purged, and the time runs out.
        let _ = group.compact().await;
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}
