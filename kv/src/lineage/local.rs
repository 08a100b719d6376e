//! Checks that a store's log and engine belong together, and rebuilds the log if an operator accepts the loss.
//!
//! The engine holds a mark of the log. Each replica's applied state is also compared with its log, which needs no mark
//! and so covers stores of earlier releases. An engine that lags is accepted if the log can replay the difference, as
//! it does after a power loss.

use prost::Message;
use raft_groups::group::recovery::{has_vote_for, restart_log};
use raft_groups::{GroupId, Wal};

use super::error::LineageError;
use super::records::{ENGINE_MARK_KEY, HISTORY_CELL, History, Mark, PEERS_CELL};
use crate::engine::{Engine, EngineError, Reader, WriteBatch};
use crate::replica::RangeState;
use crate::store::{self, StoreIdentity};

/// A mark that no history contains. The engine holds it while the log is rebuilt, so an interrupted rebuild is refused.
const REBUILDING: Mark = Mark { run: u64::MAX, segment: 0, offset: 0 };

/// Checks a store whose replicas are not running. Changes nothing.
pub(crate) fn check(reader: &dyn Reader, wal: &Wal) -> Result<(), LineageError> {
    let history = History::load(wal)?;
    let Some(identity) = StoreIdentity::load(reader)? else {
        let is_new = history.run == 0 && wal.groups().is_empty();
        return if is_new { Ok(()) } else { Err(LineageError::EngineMissing) };
    };

    let is_own_log = match engine_mark(reader)? {
        Some(mark) => history.contains(mark, wal),
        None if history.run == 0 => true,
        None => (history.node_id, history.cluster_id_low) == (identity.node_id, identity.cluster_id_low),
    };
    if !is_own_log {
        return Err(LineageError::LogMismatch);
    }

    let ranges = store::range_ids(reader)?;
    for GroupId(range) in wal.groups() {
        if ranges.binary_search(&range).is_err() && purged_index(wal, range) > 0 {
            return Err(LineageError::EngineBehind { range });
        }
    }
    ranges.into_iter().try_for_each(|range| check_replica(reader, wal, range))
}

fn check_replica(reader: &dyn Reader, wal: &Wal, range: u64) -> Result<(), LineageError> {
    let Some((_, state)) = RangeState::load(reader, range)? else { return Ok(()) };
    if !state.descriptor.is_initialized() || store::is_half_installed(reader, range)? {
        return Ok(());
    }
    if purged_index(wal, range) > state.applied_index() {
        return Err(LineageError::EngineBehind { range });
    }

    // A snapshot can put the engine ahead of the log, but only if the range has ever had a second replica.
    let log = wal.group(GroupId(range));
    let is_short = log.state().last.map_or(0, |last| last.index) < state.applied_index();
    if !has_vote_for(&log, &state.applied) || (is_short && state.descriptor.next_replica_id <= 2) {
        return Err(LineageError::LogMismatch);
    }
    Ok(())
}

fn purged_index(wal: &Wal, range: u64) -> u64 {
    wal.group(GroupId(range)).state().purged.map_or(0, |purged| purged.index)
}

pub(super) fn engine_mark(reader: &dyn Reader) -> Result<Option<Mark>, LineageError> {
    Ok(reader.get(ENGINE_MARK_KEY)?.map(Mark::decode).transpose()?)
}

/// Replaces the engine's mark durably. Blocks.
pub(super) fn set_engine_mark(engine: &dyn Engine, mark: Option<Mark>) -> Result<(), EngineError> {
    let mut batch = WriteBatch::new();
    match mark {
        Some(mark) => batch.put(ENGINE_MARK_KEY, mark.encode_to_vec()),
        None => batch.delete(ENGINE_MARK_KEY),
    }
    engine.write(batch)?;
    engine.sync()
}

/// Replaces the log by one that continues from the engine. Its history is empty, so every witness refuses the store.
pub(crate) async fn rebuild_log(engine: &dyn Engine, wal: &Wal) -> Result<(), LineageError> {
    set_engine_mark(engine, Some(REBUILDING))?;
    for group in wal.groups() {
        wal.group(group).destroy().await?;
    }
    wal.cell(HISTORY_CELL).write(Vec::new()).await?;
    wal.cell(PEERS_CELL).write(Vec::new()).await?;

    let reader = engine.snapshot();
    for range in store::range_ids(&*reader)? {
        if let Some((record, state)) = RangeState::load(&*reader, range)? {
            restart_log(&wal.group(GroupId(range)), &state.applied, record.replica_id.into()).await?;
        }
    }
    Ok(set_engine_mark(engine, None)?)
}

/// Removes the record that a peer has refused this store. Returns whether there was one.
pub(crate) async fn clear_refusal(wal: &Wal) -> Result<bool, LineageError> {
    let mut history = History::load(wal)?;
    let was_refused = history.refused_by.take().is_some();
    if was_refused {
        wal.cell(HISTORY_CELL).write(history.encode_to_vec()).await?;
    }
    Ok(was_refused)
}

/// Makes the survivors of a lost quorum accept each other as they are, under any cluster ID.
pub(crate) async fn forget_peers(engine: &dyn Engine, wal: &Wal) -> Result<(), LineageError> {
    clear_refusal(wal).await?;
    wal.cell(PEERS_CELL).write(Vec::new()).await?;

    let history = History::load(wal)?;
    Ok(set_engine_mark(engine, (history.run != 0).then(|| history.head(wal)))?)
}
