//! When a leader's large appends and snapshots last made progress, for those who wait for them.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// After this many failures in a row, sending the data again is not progress. A replica may receive everything and be
/// unable to store it.
const FAILURES_MAX: u32 = 3;

/// The transfers to each other replica.
#[derive(Debug, Default)]
pub(crate) struct Transfers(BTreeMap<u64, Transfer>);

#[derive(Debug, Default)]
struct Transfer {
    moved_at: Option<Instant>,
    /// Whether the current attempt has made progress.
    has_moved: bool,
    failures: u32,
}

impl Transfers {
    /// Data has reached a replica.
    pub fn moved(&mut self, replica: u64) {
        let transfer = self.0.entry(replica).or_default();
        transfer.has_moved = true;
        if transfer.failures < FAILURES_MAX {
            transfer.moved_at = Some(Instant::now());
        }
    }

    /// An attempt has ended. A failure without any progress has kept nobody waiting, and is not counted.
    pub fn ended(&mut self, replica: u64, is_success: bool) {
        let Some(transfer) = self.0.get_mut(&replica) else { return };
        let has_moved = std::mem::take(&mut transfer.has_moved);
        transfer.failures = if is_success { 0 } else { transfer.failures.saturating_add(has_moved.into()) };
    }

    /// The time since the last progress.
    pub fn moved_ago(&self, replica: u64) -> Option<Duration> {
        Some(self.0.get(&replica)?.moved_at?.elapsed())
    }
}
