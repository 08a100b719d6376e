//! What replicas tell their store, and ask of it.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_methods::async_methods;
use bytes::Bytes;
use raft_groups::{AppliedState, GroupStatus, SnapshotSink, SnapshotSource, StateMachineError};

use super::Store;
use super::cleanup::Cleanup;
use super::data::EngineSpan;
use super::lifecycle::Work;
use super::local::{Condemned, Leftover, Tombstone};
use super::sending::Outgoing;
use super::snapshot::{InstallHost, RangeSink, RangeSource, Replaced, SinkState};
use crate::command::Split;
use crate::descriptor::RangeDescriptor;
use crate::engine::{Engine, EngineError, WriteBatch};
use crate::lease::Lease;
use crate::mutation::{self, Mutant};
use crate::replica::{Proposer, Replica, ReplicaEvents, RequestCounts};
use crate::version::ClusterVersion;

#[async_methods]
impl ReplicaEvents for Store {
    async fn before_split(&self, right: &RangeDescriptor, batch: &mut WriteBatch) -> Result<bool, StateMachineError> {
        let own = right.replica_on(self.parts.node_id);
        let is_born = match own {
            Some(own) => self.begin_birth(right.range_id, own.replica_id).await.map_err(StateMachineError::new)?,
            None => false,
        };
        if !is_born {
            Leftover { descriptor: right.clone() }.save(batch);
        }
        Ok(is_born)
    }

    fn split_applied(&self, left: &Arc<Replica>, split: &Split, leaseholder: bool) {
        tracing::info!(left = left.range_id(), right = split.right.range_id, "range split");
        self.parts.router.learn(&split.left);
        self.parts.router.learn(&split.right);
        let right = split.right.clone();
        if self.claims.split(&split.left, &right, self.own_replica_id(&right)) {
            self.split_locks.keep(left, split);
            self.ask(Work::StartRight { range_id: right.range_id, campaign: leaseholder });
        } else {
            self.begin_cleanup(Cleanup::Leftover { range_id: right.range_id });
        }
        self.changed.notify_one();
    }

    async fn before_merge(
        &self,
        left_range_id: u64,
        right: &RangeDescriptor,
        batch: &mut WriteBatch,
    ) -> Result<(), StateMachineError> {
        self.claims.merge(left_range_id, right).await;
        let stored = self.stored(right.range_id).map_err(StateMachineError::new)?;
        assert!(stored.as_ref() == Some(right), "merge_caught_up: {right:?} is merged, and the store has {stored:?}");
        self.put_subsumed(right, batch);
        Ok(())
    }

    fn merge_applied(&self, left: &Arc<Replica>, right: &RangeDescriptor) {
        tracing::info!(left = left.range_id(), right = right.range_id, "ranges merged");
        self.destroy_merged(right.range_id, self.own_replica_id(right));
        self.descriptor_changed(left, &left.descriptor());
    }

    async fn clear(&self, _engine: &dyn Engine, start: Bytes, end: Bytes) -> Result<(), EngineError> {
        self.steps().clear(&[(start, end)]).await
    }

    fn descriptor_changed(&self, replica: &Arc<Replica>, descriptor: &RangeDescriptor) {
        if mutation::is(Mutant::RemovedWhileMoving)
            && descriptor.replicas.iter().any(|new| new.replaces == replica.replica_id())
        {
            let (range_id, replica_id) = (replica.range_id(), replica.replica_id());
            self.ask(Work::Destroy { range_id, replica_id, next_replica_id: descriptor.next_replica_id });
        }
        self.parts.router.learn(descriptor);
        self.changed.notify_one();
    }

    fn removed(&self, replica: &Arc<Replica>) {
        self.ask(Work::Destroy {
            range_id: replica.range_id(),
            replica_id: replica.replica_id(),
            next_replica_id: self.first_unspent(&replica.descriptor()),
        });
    }

    fn lease_changed(&self, _replica: &Arc<Replica>, _lease: &Lease, _ours: bool) {
        self.changed.notify_one();
    }

    fn leadership(&self, _replica: &Arc<Replica>, _status: &GroupStatus) {
        self.changed.notify_one();
    }

    fn open_snapshot(&self, replica: &Arc<Replica>) -> Result<Box<dyn SnapshotSource>, StateMachineError> {
        let (store, range_id) = (self.this.upgrade().expect("the replica holds its store"), replica.range_id());
        Ok(Box::new(Outgoing {
            store,
            range_id,
            source: RangeSource::open(&*self.parts.engine, range_id)?,
            turn: None,
        }))
    }

    async fn begin_install(
        &self,
        replica: &Arc<Replica>,
        _state: AppliedState,
    ) -> Result<Box<dyn SnapshotSink>, StateMachineError> {
        if let Some(words) = self.parts.disk.is_full() {
            return Err(StateMachineError::refused(words));
        }
        let store = self.this.upgrade().ok_or_else(|| StateMachineError::refused("the store is shutting down"))?;
        let install_id = self.parts.random.next_u64();
        Ok(Box::new(RangeSink {
            steps: self.steps(),
            host: Arc::new(Install { store, replica: replica.clone(), install_id, subsumed: OnceLock::new() }),
            replica_id: replica.replica_id(),
            range_id: replica.range_id(),
            install_id,
            batch_bytes: self.parts.settings.snapshot_batch_bytes,
            state: SinkState::default(),
        }))
    }

    fn condemn(&self, range_id: u64, words: &str, batch: &mut WriteBatch) {
        Condemned { range_id, words: words.to_owned() }.save(batch);
    }

    fn condemned(&self, range_id: u64, words: &str) {
        let words = Condemned { range_id, words: words.to_owned() }.in_words();
        // Without a store there is nothing that could serve.
        let Some(store) = self.this.upgrade() else { return };
        self.parts.tasks.spawn("condemned", async move {
            store.all().iter().for_each(|(_, held)| held.replica.drop_lease());
            // Its next life must know, whatever ends this one. Should that fail, it is told as well.
            let _ = store.sync_engine().await;
            store.failure.tell(|| words);
        });
    }

    fn follower_read_asked(&self, range_id: u64) {
        self.note_follower_read(range_id);
    }

    async fn yield_after(&self, worked: Duration) {
        self.load.yield_after(worked).await;
    }

    fn count(&self, count: fn(&mut RequestCounts)) {
        count(&mut self.counts.lock());
    }

    fn waited_for_lock(&self, range_id: u64, key: &[u8], waited: Duration) {
        self.key_sampler.note_wait(range_id, key, waited);
    }

    fn has_room(&self) -> bool {
        self.parts.disk.has_room()
    }

    fn engine_failed(&self, error: &EngineError) {
        // What does not decode is one record; what cannot be read may be anything.
        if matches!(error, EngineError::Storage(_)) {
            self.failure.tell_error("the storage engine cannot be read", error);
        }
    }

    fn cluster_version(&self) -> ClusterVersion {
        self.parts.gates.active()
    }

    fn protected_timestamp(&self, range: &RangeDescriptor) -> clock::Timestamp {
        self.protections.read().oldest_in(range)
    }

    fn disk_full(&self) -> Option<String> {
        self.parts.disk.is_full()
    }
}

impl Store {
    /// Whether a split may write the state of its right side's replica here.
    async fn begin_birth(&self, range_id: u64, replica_id: u64) -> Result<bool, EngineError> {
        if !self.claims.begin_birth(range_id, replica_id).await {
            return Ok(false);
        }
        // Only now, when nothing removes a replica of it any more.
        let is_spent = Tombstone::is_spent(&*self.parts.engine.snapshot(), range_id, replica_id)?;
        if is_spent {
            self.claims.give_up_birth(range_id);
        }
        Ok(!is_spent)
    }
}

/// An install in a store.
struct Install {
    store: Arc<Store>,
    replica: Arc<Replica>,
    install_id: u64,
    /// The right neighbour whose place it takes as well.
    subsumed: OnceLock<RangeDescriptor>,
}

impl InstallHost for Install {
    fn claim(&self, descriptor: &RangeDescriptor) -> Result<(), String> {
        let replica_id = self.replica.replica_id();
        if !descriptor.replicas.iter().any(|replica| replica.replica_id == replica_id) {
            return Err(format!("the snapshot of range {} knows no replica {replica_id}", descriptor.range_id));
        }
        let former = self.replica.descriptor();
        let mut claimed = descriptor.clone();
        if let Some(right) = self.store.subsumed_by(&former, descriptor) {
            // Until the switch the neighbour keeps its span, and its data: the merge may yet come by the log. Beyond it the snapshot does
            // not reach, since no further merge is made without this replica.
            claimed.end = right.start;
        }
        self.store.claims.begin_install(replica_id, former.is_initialized(), self.install_id, &claimed).inspect_err(
            |_| {
                // What is in the way may have been removed while it hibernated: awake, it finds out soon.
                let others =
                    self.store.all().into_iter().filter(|(_, held)| held.replica.descriptor().overlaps(&claimed));
                others.for_each(|(_, held)| held.log.wake());
            },
        )
    }

    fn reserve(&self, range_id: u64) -> bool {
        self.store.claims.reserve(range_id, self.install_id)
    }

    fn release(&self, range_id: u64) {
        if self.store.claims.release(range_id, self.install_id) {
            self.store.begin_cleanup(Cleanup::Leftover { range_id });
        }
    }

    fn begin_switch(&self, descriptor: &RangeDescriptor) -> Result<Replaced, String> {
        let mut replaced = Replaced { former: self.replica.descriptor(), ..Replaced::default() };
        let right = self.store.subsumed_by(&replaced.former, descriptor);
        self.store.claims.switch(self.install_id, descriptor, right.as_ref())?;
        if let Some(right) = right {
            self.store.put_subsumed(&right, &mut replaced.batch);
            replaced.former.end = self.subsumed.get_or_init(|| right).end.clone();
        }
        self.replica.begin_switch();
        Ok(replaced)
    }

    fn installed(&self, descriptor: &RangeDescriptor) -> Result<(), StateMachineError> {
        tracing::info!(range = descriptor.range_id, generation = descriptor.generation, "snapshot installed");
        self.replica.reload().map_err(StateMachineError::new)?;
        self.store.claims.installed(descriptor);
        if let Some(right) = self.subsumed.get() {
            self.store.merge_applied(&self.replica, right);
        }
        self.store.parts.router.learn(descriptor);
        self.store.changed.notify_one();
        Ok(())
    }

    fn abandoned(&self, range_id: u64, staged: Option<EngineSpan>) {
        self.store.claims.abandon(range_id, self.install_id);
        if let Some(staged) = staged {
            self.store.begin_cleanup(Cleanup::Staged { staged });
        }
    }
}
