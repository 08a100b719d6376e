//! The numbers that a node is started with, each with its unit last, and what they start from.
//!
//! Durations that guard timestamps (`lease_duration_ms`, `record_retention_ms`, `closed_timestamp_lag_ms`) must be the same on all
//! nodes; the others may differ. Those that the whole cluster goes by are only where [`cluster`] begins from.

pub mod cluster;

use std::time::Duration;

use clock::{Interval, Timestamp};

pub use cluster::{ClusterSettings, ClusterValues, InvalidSetting, SettingInfo, SettingRow};

use crate::api::CLOSED_TIMESTAMP_LAG;
use crate::descriptor::RangeDescriptor;
use crate::keys;
use crate::version::ClusterVersion;

/// How many voters the ranges of the directory and the system have at least, where there are nodes enough.
pub const SYSTEM_REPLICAS: usize = 5;

/// Every number that somebody may want to change.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// How many voters a range should have in a cluster that this node founds. Odd.
    pub replication_target: usize,
    /// How many voters the system's ranges should have where there are nodes enough: without them nothing is found any more, so they
    /// should survive what no table does. Never fewer than the others.
    pub system_replication_target: usize,
    /// A range larger than this, in bytes of keys and values, is split in the middle, where its zone does not say.
    pub range_split_bytes: u64,
    /// A range that serves more requests a second is split where that divides them, if the cluster does not say; 0 for never.
    pub load_split_requests: u64,
    /// The same of milliseconds a second that go into evaluating its requests.
    pub load_split_busy_ms: u64,
    /// How many bytes a second a node sends in snapshots at most, where the cluster does not say.
    pub snapshot_bytes_a_second: u64,
    /// For how long a running transaction keeps what it reads from garbage collection, where the cluster does not say.
    pub protection_ms_max: u64,
    /// For how long a small range is cold before it is merged, at least, where the cluster does not say; 0 for never.
    pub merge_after_ms: u64,
    /// For how long a range's lease has run out before the range hibernates, where the cluster does not say; 0 for never.
    pub hibernate_after_ms: u64,
    /// With more groups running on a node, ranges hibernate sooner: with twice as many, after a quarter of the time. Waking costs an
    /// election, so a range that is used now and then should run on as long as there is memory for it.
    pub awake_replicas: u64,
    /// How long a lease lasts; it is renewed at half of it while the range is used.
    pub lease_duration_ms: u64,
    /// How long a request waits for locks and quorums when its batch does not say.
    pub request_timeout_ms: u64,
    /// How far closed timestamps trail true time. A transaction that writes after longer than that is pushed, where they are closed.
    pub closed_timestamp_lag_ms: u64,
    /// How often a follower asks for the closed timestamps of the ranges that are read there.
    pub closed_timestamp_interval_ms: u64,
    /// For how long after the last such read it goes on asking.
    pub follower_reads_idle_ms: u64,
    /// How long versions that were overwritten stay readable, where their zone does not say.
    pub gc_ttl_ms: u64,
    /// How often a leaseholder looks for garbage to collect.
    pub gc_interval_ms: u64,
    /// Garbage of a range below this, in bytes, is left alone.
    pub gc_garbage_bytes_min: u64,
    /// How long the record of a finished transaction stays.
    pub record_retention_ms: u64,
    /// How often a coordinator says that its transaction lives; a record silent for five of these may be aborted.
    pub txn_heartbeat_ms: u64,
    /// How long a request waits for a lock before it pushes the holder.
    pub push_delay_ms: u64,
    /// While so many proposals of the node are in flight, new ones gather for a moment: see `kv::replica::GroupCommit`.
    pub commit_siblings: usize,
    /// Bytes of a range's bulk writes that a live replica may lack before further ones wait for it.
    pub bulk_window_bytes: usize,
    /// Bytes of the rows that were read or written by key lately, which a node keeps at hand.
    pub row_cache_bytes: u64,
    /// How often a node says that it lives, and what room it has.
    pub liveness_interval_ms: u64,
    /// A node silent for longer is not given replicas, and not asked first.
    pub node_suspect_after_ms: u64,
    /// A node silent for longer is taken for dead, and its replicas are replaced.
    pub node_dead_after_ms: u64,
    /// Whether leases move only because they are better elsewhere, where the cluster does not say.
    pub lease_rebalancing: bool,
    /// How many leases a node transfers at a time for placement. Each transfer costs an election, and hundreds at once, as after
    /// a region has returned, would delay heartbeats and cause further elections.
    pub lease_transfers_max: usize,
    /// How often a leaseholder looks at its ranges' size and placement when no event makes it look earlier.
    pub placement_interval_ms: u64,
    /// A learner may go this long without progress before another node is tried in its place. Longer than any one
    /// step of a snapshot may take: one whose answer was lost is sent anew.
    pub learner_patience_ms: u64,
    /// How often a leaseholder compares its ranges' directory entries with what it knows.
    pub directory_interval_ms: u64,
    /// How long after its start a replica that does not lead asks whether it was removed meanwhile; then ever more rarely.
    pub replica_silent_after_ms: u64,
    /// Writes are refused when less than this is free on the disk, in bytes.
    pub disk_floor_bytes: u64,
    /// Size of the file that is given up when the disk is full, so that there is room to recover, in bytes.
    pub disk_ballast_bytes: u64,
    /// How often the free room is looked at.
    pub disk_interval_ms: u64,
    /// Snapshots up to this many bytes are installed in one batch, larger ones as sorted runs.
    pub snapshot_batch_bytes: usize,
    /// How often the replicas of each range are compared, where the cluster does not say; 0 for never.
    pub check_interval_ms: u64,
    /// How many bytes a second a node reads for that at most, where the cluster does not say; 0 to derive it.
    pub check_bytes_a_second: u64,
    /// The newest cluster version that the node supports. Simulated nodes lower it to act as the previous release.
    pub newest_version: ClusterVersion,
    /// The session defaults of a cluster that this node founds, as lines of `name=value`. Only SQL interprets them.
    pub cluster_defaults: String,
    /// How long all nodes must have run a newer binary before the upgrade is finalized automatically.
    pub finalize_after_ms: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            replication_target: 3,
            system_replication_target: SYSTEM_REPLICAS,
            range_split_bytes: 256 << 20,
            load_split_requests: 2_500,
            load_split_busy_ms: 500,
            snapshot_bytes_a_second: 64 << 20,
            protection_ms_max: 86_400_000,
            merge_after_ms: 300_000,
            hibernate_after_ms: 300_000,
            awake_replicas: 2_048,
            lease_duration_ms: 2_000,
            request_timeout_ms: 10_000,
            closed_timestamp_lag_ms: CLOSED_TIMESTAMP_LAG.as_millis() as u64,
            closed_timestamp_interval_ms: 200,
            follower_reads_idle_ms: 30_000,
            gc_ttl_ms: 4 * 3_600_000,
            gc_interval_ms: 60_000,
            gc_garbage_bytes_min: 64 << 10,
            record_retention_ms: 600_000,
            txn_heartbeat_ms: 500,
            push_delay_ms: 50,
            commit_siblings: 3,
            bulk_window_bytes: 16 << 20,
            row_cache_bytes: 32 << 20,
            liveness_interval_ms: 1_000,
            node_suspect_after_ms: 4_000,
            node_dead_after_ms: 300_000,
            lease_rebalancing: true,
            lease_transfers_max: 4,
            placement_interval_ms: 1_000,
            learner_patience_ms: 45_000,
            directory_interval_ms: 30_000,
            replica_silent_after_ms: 5_000,
            disk_floor_bytes: 256 << 20,
            disk_ballast_bytes: 128 << 20,
            disk_interval_ms: 1_000,
            snapshot_batch_bytes: 4 << 20,
            check_interval_ms: 86_400_000,
            check_bytes_a_second: 0,
            newest_version: ClusterVersion::NEWEST,
            cluster_defaults: String::new(),
            finalize_after_ms: 15_000,
        }
    }
}

impl Settings {
    /// How long a batch that names no timeout waits.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_millis(self.request_timeout_ms)
    }

    /// How many voters a range should have, where there are nodes enough, in a cluster of this replication factor.
    pub fn voters_of(&self, range: &RangeDescriptor, replication_factor: usize) -> usize {
        match keys::is_system(&range.start) {
            true => self.system_replication_target.max(replication_factor),
            false => replication_factor,
        }
    }

    /// How many voters a range lacks something without, in a cluster of so many nodes and this replication factor.
    pub fn voters_wanted(&self, range: &RangeDescriptor, replication_factor: usize, nodes: usize) -> usize {
        let most = if nodes.is_multiple_of(2) { nodes.saturating_sub(1) } else { nodes };
        self.voters_of(range, replication_factor).min(most).max(replication_factor)
    }

    /// How long a learner may go without progress.
    pub fn learner_patience(&self) -> Duration {
        Duration::from_millis(self.learner_patience_ms)
    }

    /// The newest timestamp that may be closed when a clock reads so.
    pub fn closable(&self, now: Interval) -> Timestamp {
        Timestamp::new(now.earliest_ns, 0).minus(Duration::from_millis(self.closed_timestamp_lag_ms))
    }

    /// How long a lease lasts.
    pub fn lease_duration(&self) -> Duration {
        Duration::from_millis(self.lease_duration_ms)
    }
}
