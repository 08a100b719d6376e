//! Everything a node keeps on one disk: its replicas, by range.
//!
//! ```text
//!   start ─▶ engine: records of replicas ─▶ finish what a crash interrupted (installs, removals) ─▶ replica + group each
//!
//!   message for an absent group ─▶ a replica without data, which its leader sends a snapshot
//!   split applied               ─▶ the right replica, on top of the votes already cast for it
//!   merge applied               ─▶ the right replica gives up its data, and is destroyed
//!   descriptor without us       ─▶ log stopped, data cleared, tombstone: that replica ID never returns
//! ```
//!
//! Replicas come and go one at a time (`lifecycle`), by a worker of their own, since application asks for it and may
//! not wait. What they leave is cleared beside that ([`cleanup`]), and nobody else's until it is ([`claims`]).
//!
//! Invariants: `one_replica_per_range`; `replica_ids_never_return` (a replica ID below the tombstone's is refused);
//! `range_tiling` on this store (replicas with data do not overlap); `span_claimed`.
//!
//! It knows nothing of other nodes but that its replicas have peers there.

mod admit;
mod claims;
mod cleanup;
mod data;
mod disk;
mod events;
mod failure;
mod follower_reads;
mod hibernation;
mod hot_keys;
mod lifecycle;
mod local;
mod log;
mod merge;
mod sending;
mod snapshot;
mod split_locks;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use async_methods::async_methods;
use clock::{Hlc, Random, Tasks};
use parking_lot::{Mutex, RwLock};
use raft_groups::MultiRaft;
use tokio::sync::{Notify, mpsc};

pub use disk::DiskGuard;
pub use hot_keys::HotKey;
pub use lifecycle::StoreError;
pub(crate) use local::{Condemned, RECOVERING_KEY, range_ids};
pub use local::{FORMAT_VERSION, Fencings, Hints, StoreIdentity};
pub use log::Log;
pub(crate) use merge::CATCH_UP_TIMEOUT;
pub use snapshot::is_half_installed;

use self::claims::Claims;
use self::failure::Failure;
use self::lifecycle::Work;
use self::log::LogState;
use crate::Settings;
use crate::admission::{BatchQueue, NodeLoad, classify};
use crate::api::{BatchRequest, BatchResponse, KvError, RegionTrace, WorkClass, error_detail};
use crate::consistency::CheckLimits;
use crate::descriptor::{RangeDescriptor, ReplicaRole};
use crate::engine::{Engine, EngineError, EngineWriter, WriteBatch};
use crate::protection::Protections;
use crate::replica::{GroupCommit, Replica, RequestCounts};
use crate::router::{LocalRanges, Router, span_of};
use crate::settings::ClusterSettings;

/// What a store is made of.
pub struct StoreParts {
    /// The node it belongs to.
    pub node_id: u64,
    /// Where data is kept.
    pub engine: Arc<dyn Engine>,
    /// Where logs are kept.
    pub multi_raft: Arc<MultiRaft>,
    /// The way to other ranges; it learns what the replicas here know.
    pub router: Arc<Router>,
    /// The node's clock.
    pub hlc: Arc<Hlc>,
    /// Where its tasks run.
    pub tasks: Tasks,
    /// Where its Raft groups run. Proposals are handed to them there, which wakes no other thread.
    pub raft_tasks: Tasks,
    /// Its stream of random numbers.
    pub random: Random,
    /// The numbers.
    pub settings: Settings,
    /// The room that is left.
    pub disk: Arc<DiskGuard>,
    /// The numbers of the cluster.
    pub cluster: Arc<ClusterSettings>,
    /// The cluster version.
    pub gates: Arc<crate::gates::Gates>,
}

/// The replicas of one node. Share it in an `Arc`.
pub struct Store {
    parts: StoreParts,
    /// The way of all replicas to the engine.
    writer: Arc<EngineWriter>,
    group_commit: GroupCommit,
    held: RwLock<BTreeMap<u64, Held>>,
    /// Those of them whose groups run. Locked before `held`.
    awake: RwLock<BTreeSet<u64>>,
    claims: Claims,
    /// What all replicas share.
    settings: Arc<Settings>,
    limits: Arc<CheckLimits>,
    load: Arc<NodeLoad>,
    queue: Arc<BatchQueue>,
    sending: sending::Sending,
    newborn: hibernation::Newborn,
    split_locks: split_locks::SplitLocks,
    follower_reads: follower_reads::FollowerReads,
    counts: Mutex<RequestCounts>,
    key_sampler: hot_keys::KeySampler,
    /// Where what is cleared is cleared.
    cleanups: Tasks,
    /// Why the store cannot go on, once it cannot.
    failure: Failure,
    work: mpsc::UnboundedSender<Work>,
    /// REQUIRES to be held while a replica is created, replaced or destroyed, and to be open for that.
    lifecycle: tokio::sync::Mutex<Lifecycle>,
    /// Told when placement or the directory may have something to do.
    pub(crate) changed: Notify,
    /// The durable protected timestamps, as the node last read them.
    pub(crate) protections: RwLock<Protections>,
    this: Weak<Store>,
}

/// Whether replicas may come and go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lifecycle {
    Open,
    /// The store has stopped, for good.
    Closed,
}

/// A replica with its log.
#[derive(Clone)]
pub struct Held {
    /// The replica.
    pub replica: Arc<Replica>,
    /// Its group.
    pub log: Arc<Log>,
}

impl Held {
    /// Whether it is still on its way here, by its own descriptor.
    pub fn is_receiving(&self) -> bool {
        let descriptor = self.replica.descriptor();
        descriptor.replica_on(self.replica.node_id()).is_none_or(|own| own.role() == ReplicaRole::Learner)
    }

    /// Whether it has data; one without waits for a snapshot.
    pub fn is_initialized(&self) -> bool {
        self.replica.is_initialized()
    }
}

impl Store {
    /// The node it belongs to.
    pub fn node_id(&self) -> u64 {
        self.parts.node_id
    }

    /// The engine below it.
    pub fn engine(&self) -> &Arc<dyn Engine> {
        &self.parts.engine
    }

    /// Writes to the engine from where nothing may block.
    pub(crate) async fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.writer.write(batch).await
    }

    /// The room that is left.
    pub fn disk(&self) -> &Arc<DiskGuard> {
        &self.parts.disk
    }

    /// The replica of a range.
    pub fn held(&self, range_id: u64) -> Option<Held> {
        self.held.read().get(&range_id).cloned()
    }

    /// All replicas, by range ID.
    pub fn all(&self) -> Vec<(u64, Held)> {
        self.held.read().iter().map(|(range, held)| (*range, held.clone())).collect()
    }

    /// So many replicas from a range ID on.
    pub fn some(&self, from: u64, count: usize) -> Vec<(u64, Held)> {
        self.held.read().range(from..).take(count).map(|(range, held)| (*range, held.clone())).collect()
    }

    /// The replicas that do not hibernate, by range ID.
    pub fn awake(&self) -> Vec<(u64, Held)> {
        self.awake.read().iter().filter_map(|range| Some((*range, self.held(*range)?))).collect()
    }

    /// How many replicas there are.
    pub fn count(&self) -> usize {
        self.held.read().len()
    }

    /// What they have done.
    pub fn request_counts(&self) -> RequestCounts {
        let global_lead = self.global_ranges().iter().filter_map(|held| held.replica.lead()).max().unwrap_or_default();
        RequestCounts { admission: self.load.read_counts(), global_lead, ..*self.counts.lock() }
    }

    /// The CPU load of its node.
    pub fn load(&self) -> &Arc<NodeLoad> {
        &self.load
    }

    /// Bytes of their keys and values.
    pub fn bytes(&self) -> u64 {
        self.held.read().values().map(|held| u64::try_from(held.replica.stats().total_bytes()).unwrap_or(0)).sum()
    }

    /// The keys that have lately taken most of the replicas' requests and lock waits.
    pub(crate) fn hot_keys(&self) -> Vec<HotKey> {
        self.key_sampler.hot_keys()
    }

    /// The limits that the replicas' consistency checks share.
    pub(crate) fn check_limits(&self) -> &CheckLimits {
        &self.limits
    }

    /// How many of them do not hibernate.
    pub fn count_awake(&self) -> usize {
        self.awake.read().len()
    }

    /// A peer says that a range has this descriptor. If it has none of our replica of it, that one goes.
    pub fn told_of_removal(&self, descriptor: &RangeDescriptor) {
        let Some(held) = self.held(descriptor.range_id) else { return };
        let replica_id = held.replica.replica_id();
        let is_member = descriptor.replicas.iter().any(|replica| replica.replica_id == replica_id);
        if !is_member && replica_id < descriptor.next_replica_id {
            let next_replica_id = self.first_unspent(descriptor);
            self.ask(Work::Destroy { range_id: descriptor.range_id, replica_id, next_replica_id });
        }
    }

    /// The lowest replica ID that may still come here: that of this node's replica, if the range has one here again. Were that
    /// spent too, its messages would be dropped for ever.
    fn first_unspent(&self, descriptor: &RangeDescriptor) -> u64 {
        let own = descriptor.replica_on(self.parts.node_id);
        own.map_or(descriptor.next_replica_id, |replica| replica.replica_id)
    }

    /// Stops all replicas, and starts none any more. What they hold stays.
    pub async fn shutdown(&self) {
        self.parts.disk.close();
        let mut lifecycle = self.lifecycle.lock().await;
        *lifecycle = Lifecycle::Closed;
        self.cleanups.stop().await;
        // First no more requests, then no more log.
        let held = std::mem::take(&mut *self.held.write());
        held.values().for_each(|held| held.replica.shut_down());
        self.parts.multi_raft.shutdown().await;
        held.values().for_each(|held| held.log.set(LogState::Detached));
    }

    /// Why the store cannot go on: its engine failed, or one of its replicas' groups did. `None` while it can.
    pub fn failure(&self) -> Option<String> {
        self.failure.told()
    }

    /// Returns once the store cannot go on, with the reason: its process must end.
    pub async fn failed(&self) -> String {
        self.failure.wait().await
    }

    /// The node that the store belongs to cannot go on.
    pub(crate) fn fail(&self, words: String) {
        self.failure.tell(|| words);
    }

    fn ask(&self, work: Work) {
        // Without a worker the store is shutting down.
        let _ = self.work.send(work);
    }
}

impl Store {
    /// Has the replica here serve a batch that came through a node, this one or another.
    ///
    /// # Errors
    /// Any [`KvError`].
    pub async fn serve(&self, from: u64, batch: &BatchRequest) -> Result<BatchResponse, KvError> {
        let range_id = batch.header.range_id;
        match self.held(range_id) {
            Some(held) if held.is_initialized() => {
                held.log.set_used(true);
                held.replica.count_requests(from, batch);
                self.key_sampler.note_batch(batch);
                match admit::delay_of(self, from, batch) {
                    None => held.replica.serve(batch).await,
                    Some(delay) => Box::pin(admit::serve(self, &held, batch, delay)).await,
                }
            }
            _ => {
                let (node, descriptor) = (self.parts.node_id, self.range_in_place_of(batch));
                Err(KvError::NotLeaseholder(error_detail::NotLeaseholder { range_id, node, holder: 0, descriptor }))
            }
        }
    }

    /// Adds the current descriptor of the range that gave the response.
    pub fn attach_descriptor(&self, response: &mut BatchResponse) {
        if let Some(held) = response.ranges.first().and_then(|id| self.held(*id)).filter(Held::is_initialized) {
            response.descriptor = Some(Box::new(held.replica.descriptor()));
        }
    }

    /// The range that has the first key of a batch here. After a merge the directory may not name it yet.
    fn range_in_place_of(&self, batch: &BatchRequest) -> Option<RangeDescriptor> {
        let key = span_of(&batch.header, batch.requests.first()?).ok()?.start;
        let held = self.held(self.claims.range_at(&key)?).filter(Held::is_initialized)?;
        Some(held.replica.descriptor())
    }
}

#[async_methods]
impl LocalRanges for Store {
    async fn send_local(&self, batch: &BatchRequest) -> Result<BatchResponse, KvError> {
        let mut response = self.serve(self.parts.node_id, batch).await?;
        if response.cost.consensus_rounds > 0 && RegionTrace::current().is_some() {
            self.attach_descriptor(&mut response);
        }
        Ok(response)
    }

    fn note_peer_delay(&self, batch: &BatchRequest, delay: std::time::Duration) {
        if classify(batch).is_some_and(|class| class != WorkClass::Bulk) {
            self.load.note_peer_delay(delay);
        }
    }
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store").field("node_id", &self.parts.node_id).finish_non_exhaustive()
    }
}
