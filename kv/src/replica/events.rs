//! What a replica tells whoever holds it, and asks of it.

use std::sync::Arc;
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use raft_groups::{AppliedState, GroupStatus, SnapshotSink, SnapshotSource, StateMachineError};

use super::Replica;
use crate::admission::AdmissionCounts;
use crate::command::Split;
use crate::descriptor::RangeDescriptor;
use crate::engine::{Engine, EngineError, WriteBatch};
use crate::lease::Lease;
use crate::version::ClusterVersion;

/// What the replicas of a store have done since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestCounts {
    /// Pushes of transactions that are anchored here.
    pub pushes: u64,
    /// Recoveries of staging transactions whose coordinators were silent.
    pub recoveries: u64,
    /// Batches that were served without the lease.
    pub follower_reads: u64,
    /// Those that could not be, and went on to the leaseholder.
    pub follower_redirects: u64,
    /// Current reads of GLOBAL ranges that were served below the closed timestamp.
    pub global_reads: u64,
    /// Those that a follower sent on to the leaseholder.
    pub global_redirects: u64,
    /// The longest lead time of the store's GLOBAL ranges.
    pub global_lead: Duration,
    /// What admission control has done.
    pub admission: AdmissionCounts,
}

/// The holder of a replica: the store. Calls come from application, in log order; none may block.
#[async_methods]
pub trait ReplicaEvents: Send + Sync + 'static {
    /// A split is about to apply: whether its batch may write the right side's state here. Not when this node already has a
    /// later replica of it, or had one and removed it: then the batch gets what the holder must remember of that instead. Waits while a
    /// replica of it comes into being here by a message.
    /// [`ReplicaEvents::split_applied`] follows, unless the engine fails.
    ///
    /// # Errors
    /// When the engine fails.
    async fn before_split(&self, _right: &RangeDescriptor, _batch: &mut WriteBatch) -> Result<bool, StateMachineError> {
        Ok(true)
    }

    /// A split has applied, and the right side's state is in the engine (unless [`ReplicaEvents::before_split`] said no).
    /// Creates the right replica, gives it the timestamp-cache low-water mark and starts its group, which stands for
    /// election at once when `leaseholder`.
    fn split_applied(&self, _left: &Arc<Replica>, _split: &Split, _leaseholder: bool) {}

    /// A merge is about to apply: the right replica gives its data up to the left one, by what is added to the batch.
    /// [`ReplicaEvents::merge_applied`] follows, unless the engine fails.
    ///
    /// # Errors
    /// When the engine fails, or does not hold the right range as it was frozen.
    async fn before_merge(
        &self,
        _left_range_id: u64,
        _right: &RangeDescriptor,
        _batch: &mut WriteBatch,
    ) -> Result<(), StateMachineError> {
        Err(StateMachineError::new("this replica's holder merges no ranges"))
    }

    /// A merge has applied: what is left of the right replica is to be destroyed.
    fn merge_applied(&self, _left: &Arc<Replica>, _right: &RangeDescriptor) {}

    /// Deletes everything in a span of the replica's engine; a holder that can does so piece by piece.
    ///
    /// # Errors
    /// When the engine fails.
    async fn clear(&self, engine: &dyn Engine, start: Bytes, end: Bytes) -> Result<(), EngineError> {
        let (reader, mut batch) = (engine.snapshot(), WriteBatch::new());
        let mut cursor = reader.cursor(&start, &end, false);
        while cursor.advance()? {
            batch.delete(cursor.key().to_vec());
        }
        engine.write(batch)
    }

    /// A new descriptor has applied.
    fn descriptor_changed(&self, _replica: &Arc<Replica>, _descriptor: &RangeDescriptor) {}

    /// A descriptor without this replica has applied: it is to be destroyed.
    fn removed(&self, _replica: &Arc<Replica>) {}

    /// A change of the lease (not an extension) has applied.
    fn lease_changed(&self, _replica: &Arc<Replica>, _lease: &Lease, _ours: bool) {}

    /// The group's term, leader or membership changed.
    fn leadership(&self, _replica: &Arc<Replica>, _status: &GroupStatus) {}

    /// Opens a view of the replica's data for a peer that is far behind.
    ///
    /// # Errors
    /// When the engine fails, or the holder sends no snapshots.
    fn open_snapshot(&self, _replica: &Arc<Replica>) -> Result<Box<dyn SnapshotSource>, StateMachineError> {
        Err(StateMachineError::new("this replica's holder sends no snapshots"))
    }

    /// Stages a snapshot. The holder calls [`Replica::begin_switch`] before it replaces any data, and [`Replica::reload`] when it is
    /// through.
    ///
    /// # Errors
    /// When the engine fails, or the holder takes no snapshots.
    async fn begin_install(
        &self,
        _replica: &Arc<Replica>,
        _state: AppliedState,
    ) -> Result<Box<dyn SnapshotSink>, StateMachineError> {
        Err(StateMachineError::new("this replica's holder takes no snapshots"))
    }

    /// A replica is found to hold what its peers do not: the batch gets what the holder must remember of that, for ever.
    fn condemn(&self, _range_id: u64, _words: &str, _batch: &mut WriteBatch) {}

    /// The holder has remembered that. It serves nothing any more.
    fn condemned(&self, _range_id: u64, _words: &str) {}

    /// The replica was asked for a follower read: the holder is to keep its closed timestamp fresh for a while.
    fn follower_read_asked(&self, _range_id: u64) {}

    /// A step of background work took this long: pauses if short statements need the CPU. Never called while applying.
    async fn yield_after(&self, _worked: Duration) {}

    /// Something is to be counted.
    fn count(&self, _count: fn(&mut RequestCounts)) {}

    /// A request has stopped waiting for a lock.
    fn waited_for_lock(&self, _range_id: u64, _key: &[u8], _waited: Duration) {}

    /// Whether the engine has room for a write. Without, what is committed waits to be applied.
    fn has_room(&self) -> bool {
        true
    }

    /// The engine could not be read: nothing the holder keeps in it can be relied on.
    fn engine_failed(&self, _error: &EngineError) {}

    /// The cluster version whose formats new commands may use. Never read while applying a command.
    fn cluster_version(&self) -> ClusterVersion {
        ClusterVersion::NEWEST
    }

    /// The oldest timestamp that a durable record protects in a range; `MAX` if there is none.
    fn protected_timestamp(&self, _range: &RangeDescriptor) -> clock::Timestamp {
        clock::Timestamp::MAX
    }

    /// Whether too little disk space is left to take writes; the sentence says where.
    fn disk_full(&self) -> Option<String> {
        None
    }
}

/// A holder that cares for nothing.
#[derive(Debug)]
pub struct NoEvents;

impl ReplicaEvents for NoEvents {}
