//! What an answer has cost. Only lock waits are timed; all else is counted.

use std::time::Duration;

/// What was waited for. Rounds are those that came one after the other: of what was under way together, the longest counts. Look-ups
/// in the directory, waits for locks, and requests that ended with an error are no rounds.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Cost {
    /// Round trips from the gateway to other nodes, redirected ones included.
    #[prost(uint32, tag = "1")]
    pub network_rounds: u32,
    /// Commands that a range replicated.
    #[prost(uint32, tag = "2")]
    pub consensus_rounds: u32,
    /// Syncs of logs, in all: a quorum for each command. Commands that reach a node together share one `fdatasync` there.
    #[prost(uint32, tag = "3")]
    pub log_syncs: u32,
    /// Times that a range had first to get or to extend its lease, as an idle one has. Each is a round of consensus more.
    #[prost(uint32, tag = "4")]
    pub lease_waits: u32,
    /// Batches that a follower served, in all.
    #[prost(uint32, tag = "5")]
    pub follower_reads: u32,
    /// Time spent waiting for locks on keys. Nodes of cluster version 5 do not report it.
    #[prost(uint64, tag = "6")]
    pub lock_wait_micros: u64,
}

impl Cost {
    /// Adds a wait that followed the others.
    pub fn add_lock_wait(&mut self, waited: Duration) {
        self.lock_wait_micros = self.lock_wait_micros.saturating_add(waited.as_micros() as u64);
    }

    /// Adds what something has `spent` that began when this stood at `begun`.
    pub fn add(&mut self, begun: Cost, spent: Cost) {
        self.network_rounds = self.network_rounds.max(begun.network_rounds.saturating_add(spent.network_rounds));
        self.consensus_rounds =
            self.consensus_rounds.max(begun.consensus_rounds.saturating_add(spent.consensus_rounds));
        self.lease_waits = self.lease_waits.max(begun.lease_waits.saturating_add(spent.lease_waits));
        self.lock_wait_micros =
            self.lock_wait_micros.max(begun.lock_wait_micros.saturating_add(spent.lock_wait_micros));
        self.log_syncs = self.log_syncs.saturating_add(spent.log_syncs);
        self.follower_reads = self.follower_reads.saturating_add(spent.follower_reads);
    }

    /// What was added since it stood at `begun`.
    #[must_use]
    pub fn since(self, begun: Cost) -> Cost {
        Cost {
            network_rounds: self.network_rounds.saturating_sub(begun.network_rounds),
            consensus_rounds: self.consensus_rounds.saturating_sub(begun.consensus_rounds),
            log_syncs: self.log_syncs.saturating_sub(begun.log_syncs),
            lease_waits: self.lease_waits.saturating_sub(begun.lease_waits),
            follower_reads: self.follower_reads.saturating_sub(begun.follower_reads),
            lock_wait_micros: self.lock_wait_micros.saturating_sub(begun.lock_wait_micros),
        }
    }
}
