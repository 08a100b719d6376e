//! Copies indexes from the backup on all nodes. Entries get a new key prefix, and are not decoded.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesOrdered;
use prost::Message;
use sql_backup::{Access, LANE_WIDTH, Node, Piece, Rows, Store};
use sql_error::{SqlError, code};
use sql_jobs::JobId;
use sql_peers::{Dispatcher, Service};
use tokio::time::Instant;
use txn::Timestamp;

use super::attempt::Attempt;
use super::loader::Loader;
use super::rebuild::is_rebuilt;
use super::state::RestoreState;
use crate::mutation::{self, Mutant};

const CHECKPOINT_INTERVAL: Duration = Duration::from_millis(250);

/// Ranges are split off for this much data while they are still empty, and so cheap to split and to move.
const RANGE_BYTES: u64 = 96 << 20;

/// The copy of one piece. The response is its number of entries.
#[derive(Clone, PartialEq, Message)]
pub(super) struct CopyTask {
    #[prost(uint64, tag = "1")]
    pub job: u64,
    #[prost(message, required, tag = "2")]
    pub access: Access,
    #[prost(message, required, tag = "3")]
    pub piece: Piece,
    #[prost(bytes = "bytes", tag = "4")]
    pub old_prefix: Bytes,
    #[prost(bytes = "bytes", tag = "5")]
    pub new_prefix: Bytes,
    #[prost(message, required, tag = "6")]
    pub write_timestamp: Timestamp,
    /// Whether its entries are rows.
    #[prost(bool, tag = "7")]
    pub is_primary: bool,
}

/// Copies the pieces that the checkpoint does not cover.
pub(super) async fn copy_indexes(attempt: &Attempt<'_>, state: &mut RestoreState) -> Result<(), SqlError> {
    let tasks = tasks(attempt)?;
    let layout = tasks.iter().fold(0, |sum, task| crc32c::crc32c_append(sum, &task.piece.span.start));
    if (state.pieces, state.layout) != (tasks.len(), layout) {
        // This is the first attempt, or another release or a concurrent incremental backup has changed the pieces.
        *state = RestoreState { pieces: tasks.len(), layout, copied: 0, rebuilt: 0, rows: 0, ..state.clone() };
    }
    let total = attempt.plan.tables.iter().map(|table| attempt.estimated_rows(table)).sum::<Result<u64, _>>()?;
    attempt.job.checkpoint(move |progress| progress.total = total).await?;
    if state.copied == 0 {
        split_ranges(attempt, &tasks).await;
    }

    let dispatcher = Dispatcher::new(&attempt.node.resources.peers, Service::Restore);
    let mut waiting = tasks[state.copied..].iter();
    let mut running = FuturesOrdered::new();
    let mut saved_at = Instant::now();
    loop {
        while running.len() < dispatcher.node_count() * LANE_WIDTH
            && let Some(task) = waiting.next()
        {
            running.push_back(dispatcher.call::<u64>(&[], task));
        }
        let entries = match running.next().await {
            Some(Ok(entries)) => entries,
            Some(Err(error)) => {
                // Otherwise the other tasks could still write while the job reverts.
                while running.next().await.is_some() {}
                return attempt.checkpoint(state.clone()).await.and(Err(error));
            }
            None => return attempt.checkpoint(state.clone()).await,
        };

        state.rows += if tasks[state.copied].is_primary { entries } else { 0 };
        state.copied += 1;
        if saved_at.elapsed() >= CHECKPOINT_INTERVAL {
            attempt.checkpoint(state.clone()).await?;
            saved_at = Instant::now();
        }
    }
}

/// Runs on any node, and may be repeated.
pub(super) async fn run_task(node: Arc<Node>, mut task: CopyTask) -> Result<u64, SqlError> {
    let mut rows = Rows::new(Store::open(&node, &task.access)?, std::mem::take(&mut task.piece));
    let mut loader = Loader::new(&node, JobId(task.job), task.write_timestamp).await?;
    let mut key = task.new_prefix.to_vec();
    let mut entries = 0;

    while let Some(batch) = rows.next().await? {
        for (old_key, value) in batch.iter() {
            let misplaced = || SqlError::new(code::DATA_CORRUPTED, "the backup has an entry outside its index");
            key.truncate(task.new_prefix.len());
            key.extend_from_slice(old_key.strip_prefix(&task.old_prefix[..]).ok_or_else(misplaced)?);
            if entries == 0 && mutation::is(Mutant::EntryMisplaced) {
                key.push(0);
            }
            loader.batch.push(&key, value);
            entries += 1;

            if loader.is_full() {
                loader.flush().await?;
            }
        }
    }
    loader.finish().await.map(|()| entries)
}

/// The tasks in the order of their new keys.
fn tasks(attempt: &Attempt<'_>) -> Result<Vec<CopyTask>, SqlError> {
    let mut tasks = Vec::new();
    for table in &attempt.plan.tables {
        let indexes = table.old.all_indexes().zip(table.new.all_indexes());
        let copied = indexes.filter(|(_, new)| !is_rebuilt(&attempt.plan.catalog, table, new));
        for (old, new) in copied.flat_map(|(old, new)| table.keys_of(old, new)) {
            tasks.extend(attempt.snapshot.pieces(table.old.id, old.id())?.into_iter().map(|piece| CopyTask {
                job: attempt.job.id().0,
                access: attempt.payload.access.clone(),
                piece,
                old_prefix: old.prefix().into(),
                new_prefix: new.prefix().into(),
                write_timestamp: attempt.write_timestamp,
                is_primary: new.id() == table.new.primary.index_id,
            }));
        }
    }
    tasks.sort_by(|one, other| one.new_prefix.cmp(&other.new_prefix));
    Ok(tasks)
}

async fn split_ranges(attempt: &Attempt<'_>, tasks: &[CopyTask]) {
    let mut bytes = 0;
    // Right to left, so that the range being split keeps its leader.
    for task in tasks.iter().rev() {
        bytes += task.piece.raw_bytes;
        let Some(columns) = task.piece.span.start.strip_prefix(&task.old_prefix[..]).filter(|_| bytes >= RANGE_BYTES)
        else {
            continue;
        };

        bytes = 0;
        if let Err(error) = attempt.node.cluster.split_at([&task.new_prefix[..], columns].concat().into()).await {
            return tracing::info!(job = %attempt.job.id(), %error, "a restore's ranges will split as they grow");
        }
    }
}
