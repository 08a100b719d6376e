//! A replica whose range nobody uses stops its Raft group: no heartbeats, no timers, none of its memory.
//!
//! ```text
//!   running ── told, at the index that it has applied ──▶ hibernating ─┬─ a request ──────▶ running, stands for election
//!                                                         (marked)     └─ a peer's message ▶ running, answers it
//! ```
//!
//! To Raft this is a crash and a restart, so it is safe at any moment. The mark lets a store start without starting such groups; it counts
//! only while neither the applied state nor the log has moved past it, and so need never be taken back.

use std::time::Duration;

use raft_groups::{Group, GroupId};

use super::Store;
use super::log::LogState;
use crate::engine::{EngineError, WriteBatch};
use crate::keys::{self, RangeLocal};
use crate::replica::Replica;

/// A longer log is purged first, since nobody compacts it afterwards. That costs a sync of the engine.
const KEPT_ENTRIES: u64 = 32;
const KEPT_BYTES: u64 = 16 << 10;

/// How long that may take: the leader is silent by then, and followers that wait longer elect another.
const PURGE_TIMEOUT: Duration = Duration::from_millis(300);

impl Store {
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
        batch.put(keys::range_local(range_id, RangeLocal::Hibernated), index.to_be_bytes().to_vec());
        let _lifecycle = self.lifecycle.lock().await;
        let Some((_, held)) = running() else { return false };
        held.log.set(LogState::Hibernating);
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

    fn is_at(&self, replica: &Replica, index: u64) -> bool {
        replica.applied_position().is_some_and(|applied| applied.index == index)
            && self.parts.host.last_index(GroupId(replica.range_id())) <= Some(index)
    }
}

/// Returns once a group's log is short.
async fn purge(group: Group) {
    while group.log_size().entries > KEPT_ENTRIES || group.log_size().bytes > KEPT_BYTES {
        // One that has stopped is not purged, and the time runs out.
        let _ = group.compact().await;
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}
