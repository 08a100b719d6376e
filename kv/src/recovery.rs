//! Loss-of-quorum recovery: the last resort, when most replicas of a range are gone for good. It may lose acknowledged writes.
//!
//! ```text
//!   every surviving store, stopped ─ survey ─▶ Survey ─┐
//!                                                      ├ Plan::make ─▶ Plan ─ apply, to every surviving store ─▶ start them
//!                                            Survey ───┘
//! ```
//!
//! Of each range without a quorum the survivor that knows most becomes the only voter, and placement copies it from there. It keeps its
//! whole log: the end of it may have been committed without its knowledge. Ranges that have a quorum are left alone.
//!
//! What only the lost nodes knew must never be met again:
//! - The cluster gets a new ID, so a lost node that returns is refused like any stranger.
//! - A recovered descriptor skips generations and replica IDs, so it outranks whatever the directory or another replica has heard of. A
//!   split, merge or change of replicas that is still in its log no longer fits, and is rejected.
//! - Where a range of the system is recovered, its counters skip IDs, and all ranges wake to enter themselves in the directory.
//!
//! Sources: CockroachDB's `debug recover`; TiKV's unsafe recovery.

mod plan;

use bytes::Bytes;
use clock::Timestamp;
use raft_groups::group::recovery::{force_sole_voter, last_position, voter_sets};
use raft_groups::{GroupId, Wal};

pub use plan::{Plan, PlanError, Survey, SurveyedReplica, Voters};

use crate::descriptor::{RangeDescriptor, ReplicaDescriptor};
use crate::engine::{Engine, EngineError, Overlay, Reader, WriteBatch};
use crate::keys::{self, RangeLocal};
use crate::lineage::{self, LineageError};
use crate::liveness::NODE_ID_COUNTER;
use crate::mvcc::{self, ReadAt, WriteMode, WriteOutcome};
use crate::replica::RangeState;
use crate::replica::admin::RANGE_ID_COUNTER;
use crate::store::{self, Condemned, Hints, StoreIdentity};

/// How many generations and IDs are skipped: more than the lost nodes can have used without any survivor's knowledge.
const SKIPPED: u64 = 1_000_000;
/// The same of node IDs, which people read.
const SKIPPED_NODES: u64 = 10;

/// Why a store was not surveyed, or a plan not applied to it.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The engine failed.
    #[error("the storage engine failed")]
    Engine(#[from] EngineError),
    /// The log failed.
    #[error("the write-ahead log failed")]
    Log(#[from] std::io::Error),
    /// The log and the engine do not belong together.
    #[error(transparent)]
    Lineage(#[from] LineageError),
    /// The store is not fit for it; nothing was changed.
    #[error("{0}")]
    Refused(String),
}

/// Lets a stopped store that was refused start with the data that it has. A log that does not match the engine is
/// discarded. Nodes that know of the lost writes still refuse the store. Returns false if there was nothing to change.
///
/// # Errors
/// When the engine is missing; when the store fails, after which this must be repeated.
pub async fn accept_data_loss(engine: &dyn Engine, wal: &Wal) -> Result<bool, RecoveryError> {
    let checked = lineage::local::check(&*engine.snapshot(), wal);
    match checked {
        Ok(()) => Ok(lineage::local::clear_refusal(wal).await?),
        Err(LineageError::LogMismatch | LineageError::EngineBehind { .. }) => {
            lineage::local::rebuild_log(engine, wal).await?;
            Ok(true)
        }
        Err(error) => Err(error.into()),
    }
}

/// What a stopped store has.
///
/// # Errors
/// When it cannot be read, belongs to no cluster, or is not to be trusted.
pub fn survey(engine: &dyn Engine, wal: &Wal) -> Result<Survey, RecoveryError> {
    let reader = engine.snapshot();
    lineage::local::check(&*reader, wal)?;
    let identity = StoreIdentity::load(&*reader)?;
    let identity = identity.ok_or_else(|| RecoveryError::Refused("the store belongs to no cluster".to_owned()))?;
    if let Some(condemned) = Condemned::load(&*reader)? {
        return Err(RecoveryError::Refused(condemned.in_words()));
    }
    let mut replicas = Vec::new();
    for range_id in store::range_ids(&*reader)? {
        let Some((record, state)) = RangeState::load(&*reader, range_id)? else { continue };
        if !state.descriptor.is_initialized() || store::is_half_installed(&*reader, range_id)? {
            continue;
        }
        let log = wal.group(GroupId(range_id));
        let (last, sets) = (last_position(&log, &state.applied), voter_sets(&log, &state.applied)?);
        replicas.push(SurveyedReplica {
            node_id: identity.node_id,
            replica_id: record.replica_id,
            descriptor: state.descriptor,
            last_term: last.term,
            last_index: last.index,
            voters: sets.iter().map(|set| Voters { nodes: set.iter().map(|node| node.0).collect() }).collect(),
            lease_expiration: state.lease.expiration,
        });
    }
    let known_nodes = Hints::load(&*reader)?.nodes.iter().map(|node| node.node_id).collect();
    Ok(Survey { identity, known_nodes, replicas })
}

/// Carries out a stopped store's part of a plan, durably. Answers false if that was done before. `id_counters` are the keys
/// by which higher layers count IDs; `now` lies above all that the store has.
///
/// # Errors
/// When the plan is not for this store, or no longer; when the store fails, after which it must be applied again before the node starts.
pub async fn apply(
    plan: &Plan,
    engine: &dyn Engine,
    wal: &Wal,
    id_counters: &[Bytes],
    now: Timestamp,
) -> Result<bool, RecoveryError> {
    let Survey { identity, .. } = survey(engine, wal)?;
    let node_id = identity.node_id;
    if identity.cluster_id() == plan.new_cluster.cluster_id() {
        return Ok(false);
    } else if identity.cluster_id() != plan.cluster.cluster_id() {
        return Err(RecoveryError::Refused("the plan is for another cluster".to_owned()));
    } else if !plan.survivors.contains(&node_id) {
        return Err(RecoveryError::Refused(format!(
            "the plan treats n{node_id} as lost: run make-plan again with its collect-info file"
        )));
    }
    let (reader, mut batch, mut logs) = (engine.snapshot(), WriteBatch::new(), Vec::new());
    for chosen in plan.recovered.iter().filter(|chosen| chosen.node_id == node_id) {
        let (range_id, replica_id) = (chosen.descriptor.range_id, chosen.replica_id);
        let found = RangeState::load(&*reader, range_id)?.filter(|(_, state)| state.descriptor == chosen.descriptor);
        let Some((_, mut state)) = found else {
            return Err(RecoveryError::Refused(format!(
                "range {range_id} has changed since collect-info: run it again on all nodes"
            )));
        };
        state.descriptor = RangeDescriptor {
            generation: plan.newest_generation + SKIPPED,
            replicas: vec![ReplicaDescriptor { replica_id, node_id, ..ReplicaDescriptor::default() }],
            next_replica_id: state.descriptor.next_replica_id + SKIPPED,
            freeze: None,
            ..state.descriptor
        };
        batch.append(skip_ids(plan, &*reader, &mut state, id_counters, now)?);
        // The counters are written outside the log, and the rows of a lost entry may have been ingested already.
        state.newest_write = None;
        state.write_all(replica_id, &mut batch);
        logs.push((wal.group(GroupId(range_id)), state.applied, replica_id));
    }
    if plan.recovers_system() {
        for range_id in store::range_ids(&*reader)? {
            batch.delete(keys::range_local(range_id, RangeLocal::Hibernated));
        }
    }
    let StoreIdentity { cluster_id_high, cluster_id_low, .. } = plan.new_cluster;
    StoreIdentity { cluster_id_high, cluster_id_low, ..identity }.save(&mut batch);
    batch.delete(store::RECOVERING_KEY);
    let mut begun = WriteBatch::new();
    begun.put(store::RECOVERING_KEY, Bytes::new());
    engine.write(begun)?;
    engine.sync()?;
    for (log, applied, replica_id) in logs {
        force_sole_voter(&log, &applied, replica_id.into(), node_id.into()).await?;
    }
    lineage::local::forget_peers(engine, wal).await?;
    // Last, since it says that all is done.
    engine.write(batch)?;
    engine.sync()?;
    Ok(true)
}

/// Moves the counters that a range holds past every ID that may be in use.
fn skip_ids(
    plan: &Plan,
    reader: &dyn Reader,
    RangeState { descriptor, stats, .. }: &mut RangeState,
    id_counters: &[Bytes],
    now: Timestamp,
) -> Result<WriteBatch, RecoveryError> {
    let newest_node = plan.survivors.iter().chain(&plan.lost_nodes).copied().max().unwrap_or(0);
    let own =
        [(keys::counter(NODE_ID_COUNTER), newest_node, SKIPPED_NODES), (keys::counter(RANGE_ID_COUNTER), 0, SKIPPED)];
    let mut overlay = Overlay::new(reader);
    let counters = own.into_iter().chain(id_counters.iter().map(|key| (key.clone(), 0, SKIPPED)));
    for (key, known, skipped) in counters.filter(|(key, ..)| descriptor.contains(key)) {
        let counted = mvcc::get(&overlay, &key, &ReadAt::timestamp(Timestamp::MAX))?.value;
        let counted = counted.and_then(|bytes| bytes[..].try_into().ok()).map_or(0, u64::from_be_bytes);
        let value = Bytes::copy_from_slice(&(counted.max(known) + skipped).to_be_bytes());
        let mode = WriteMode::Committed { commit_timestamp: now, relaxed: false, txn: None };
        if !matches!(mvcc::write(&mut overlay, stats, &key, Some(value), mode)?, WriteOutcome::Written { .. }) {
            return Err(RecoveryError::Refused(
                "this machine's clock is behind the store's newest timestamp".to_owned(),
            ));
        }
    }
    Ok(overlay.into_batch())
}
