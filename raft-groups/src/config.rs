//! The numbers that the groups of a node run by: timers, how long the log is kept, and snapshots.

use std::time::Duration;

/// How the groups of a node behave.
#[derive(Clone, Debug)]
pub struct GroupConfig {
    /// How often a leader is heard of.
    pub heartbeat_ms: u64,
    /// A follower that has not heard of a leader for a random time in `[min, max)` stands for election.
    pub election_ms_min: u64,
    /// See `election_ms_min`.
    pub election_ms_max: u64,
    /// On a node that leads more groups than this, those with nothing to replicate are quiescent.
    pub quiesce_above_leaders: usize,
    /// The log is compacted after this many entries were applied since the last time.
    pub compact_after_entries: u64,
    /// The same in bytes of entries.
    pub compact_after_bytes: u64,
    /// Applied entries kept where it is not known that every replica has them.
    pub keep_entries: u64,
    /// The same in bytes of entries; whichever is less.
    pub keep_bytes: u64,
    /// Bytes of applied entries that a leader keeps for a replica that answers and lags, before it is sent a snapshot instead.
    pub lag_bytes: u64,
    /// Largest number of entries in one message between replicas.
    pub entries_per_message: u64,
    /// How long one chunk of a snapshot may go without progress. Then it is sent again: the answer may be lost.
    pub snapshot_chunk_timeout_ms: u64,
    /// How long the installation at its end may take.
    pub snapshot_install_timeout_ms: u64,
}

impl GroupConfig {
    /// The longest that one step of a snapshot may go without progress.
    pub fn longest_snapshot_step(&self) -> Duration {
        Duration::from_millis(self.snapshot_chunk_timeout_ms.max(self.snapshot_install_timeout_ms))
    }
}

impl Default for GroupConfig {
    fn default() -> Self {
        GroupConfig {
            heartbeat_ms: 200,
            election_ms_min: 600,
            election_ms_max: 1_200,
            quiesce_above_leaders: 64,
            compact_after_entries: 10_000,
            compact_after_bytes: 4 << 20,
            keep_entries: 5_000,
            keep_bytes: 2 << 20,
            lag_bytes: 128 << 20,
            entries_per_message: 256,
            snapshot_chunk_timeout_ms: 10_000,
            snapshot_install_timeout_ms: 30_000,
        }
    }
}
