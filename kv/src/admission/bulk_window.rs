//! Flow control for one range's bulk writes, by its slowest live replica.
//!
//! Raft needs only a quorum, so a load would leave the slowest replica ever further behind, until it needs a snapshot or
//! the loss of another node stalls the range. A bulk write therefore waits until every live replica has synced all but the
//! newest window of earlier ones. The wait is bounded, so a stuck replica slows a load down but cannot stop it.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use raft_groups::{GroupStatus, PeerProgress};

use crate::mutation::{self, Mutant};
use crate::pace::now;

/// A replica that has been silent for this long is not waited for.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// A batch waits no longer than it would take at this rate: the guaranteed minimum.
const BYTES_A_SECOND_MIN: f64 = 1_048_576.0;
/// Small batches may wait this long all the same.
const PATIENCE_MIN: Duration = Duration::from_millis(100);
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// See the module.
#[derive(Debug)]
pub(crate) struct BulkWindow {
    node: u64,
    range: u64,
    replica: u64,
    window_bytes: usize,
    writes: Mutex<Writes>,
}

#[derive(Debug, Default)]
struct Writes {
    /// The log index and size of the writes in the window, oldest first.
    recent: VecDeque<(u64, usize)>,
    recent_bytes: usize,
    /// The highest index of a write that has left the window.
    required_index: u64,
}

impl BulkWindow {
    pub fn new(node: u64, range: u64, replica: u64, window_bytes: usize) -> Self {
        BulkWindow { node, range, replica, window_bytes, writes: Mutex::default() }
    }

    /// The longest that a write of this size is delayed. Most of its timeout is left for replicating it.
    pub fn patience(bytes: usize, timeout: Duration) -> Duration {
        Duration::from_secs_f64(bytes as f64 / BYTES_A_SECOND_MIN).max(PATIENCE_MIN).min(timeout / 4)
    }

    /// Waits until no live replica is more than the window behind, or for `patience`.
    pub async fn wait(&self, status: impl Fn() -> GroupStatus, patience: Duration) {
        let begun = now();
        let (synced, required) = loop {
            let synced = slowest_live_index(&status());
            let required = self.writes.lock().required_index;
            if synced >= required || begun.elapsed() >= patience || mutation::is(Mutant::FollowersUnpaced) {
                break (synced, required);
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        };

        if begun.elapsed() < patience {
            let BulkWindow { node, range, replica, window_bytes, .. } = *self;
            tracing::trace!(target: "audit", event = "bulk_admitted", node, range, replica, synced, bytes = window_bytes);
            assert!(
                synced >= required,
                "background_yields: range {range} admitted a bulk write while a live replica is at {synced} of {required}"
            );
        }
    }

    /// Records a bulk write that is in the log at or before `index`.
    pub fn record(&self, index: u64, bytes: usize) {
        let BulkWindow { node, range, replica, window_bytes, .. } = *self;
        tracing::trace!(target: "audit", event = "bulk_written", node, range, replica, index, bytes);

        let mut writes = self.writes.lock();
        writes.recent.push_back((index, bytes));
        writes.recent_bytes += bytes;
        while writes.recent_bytes > window_bytes
            && let Some((index, bytes)) = writes.recent.pop_front()
        {
            writes.recent_bytes -= bytes;
            writes.required_index = writes.required_index.max(index);
        }
    }
}

/// How far the slowest live replica has synced; `u64::MAX` if none is behind. One that awaits its first snapshot is ignored.
fn slowest_live_index(status: &GroupStatus) -> u64 {
    let is_live = |peer: &&PeerProgress| peer.heard_ago.is_some_and(|ago| ago < SILENCE_MAX);
    let behind = status.peers.values().filter(is_live).filter(|peer| peer.matched < status.last_log);
    behind.filter_map(|peer| peer.matched).min().unwrap_or(u64::MAX)
}
