//! A Grace hash join: both inputs are partitioned on disk by the hash of their keys.
//!
//! A partition may still be too large, for example if most rows have one key. It is then hashed a chunk at a time, and the other
//! side is read once for each chunk. In an outer, semi or anti join the chunks come from the preserved side, so that each of its
//! rows meets all candidates in one pass.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::interleave_record_batch;
use datafusion::common::JoinType;
use datafusion::common::hash_utils::{QualityRandomState, create_hashes};
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use futures::{StreamExt, TryStreamExt, stream};
use sql_context::interrupt;

use super::{ENTRY_BYTES, with_inputs};
use crate::columns::batch_bytes;
use crate::engine::batch_size::fitted;
use crate::engine::streams::{Batches, Plan, stream_plan};
use crate::engine::{to_datafusion, with_early_exit};
use crate::spill::{BatchFile, SpillSpace, SpilledBatch};

const PARTITIONS: usize = 32;

/// Input is gathered up to this size before it is split, so that the pieces are not tiny.
const GATHERED_BYTES_MAX: usize = 8 << 20;

/// Keeps the pieces of a skewed partition small enough to be chunks.
const PIECE_ROWS_MAX: usize = 2048;

/// One in-memory join.
struct Pass {
    left: Vec<SpilledBatch>,
    right: Vec<SpilledBatch>,
    hashes_right: bool,
}

/// The output of `join`, with `left` in place of its first input.
pub(super) async fn join(
    join: Arc<HashJoinExec>,
    left: Batches,
    space: &SpillSpace,
    context: Arc<TaskContext>,
) -> Result<Batches> {
    let mut file = BatchFile::create(space).map_err(to_datafusion)?;
    let (left_keys, right_keys): (Vec<_>, Vec<_>) = join.on().iter().cloned().unzip();
    let left = partition(left, &left_keys, &mut file, space).await?;

    let streams = 0..join.right().properties().partitioning.partition_count();
    let streams = streams.map(|index| join.right().execute(index, context.clone())).collect::<Result<Vec<_>>>()?;
    let right = partition(stream::select_all(streams).boxed(), &right_keys, &mut file, space).await?;

    // The operators above have yet to take their share of memory.
    let chunk_bytes = space.threshold_bytes() / 2;
    let kind = *join.join_type();
    let passes = left.into_iter().zip(right).flat_map(move |(left, right)| passes(kind, left, right, chunk_bytes));
    let file = Arc::new(file);
    let execute = move |pass: Pass| {
        let context = fitted(&context, row_bytes(&pass.left) + row_bytes(&pass.right));
        let inputs = vec![read(&file, pass.left, join.left())?, read(&file, pass.right, join.right())?];
        let join = with_inputs(&join, inputs)?;
        let join = if pass.hashes_right { join.swap_inputs(PartitionMode::CollectLeft)? } else { Arc::new(join) };
        with_early_exit(join)?.execute(0, context)
    };
    Ok(stream::iter(passes).map(execute).try_flatten().boxed())
}

async fn partition(
    mut input: Batches,
    keys: &[PhysicalExprRef],
    file: &mut BatchFile,
    space: &SpillSpace,
) -> Result<Vec<Vec<SpilledBatch>>> {
    let mut partitions = vec![Vec::new(); PARTITIONS];
    let mut gathered = Vec::new();
    let mut bytes = 0;
    while let Some(batch) = input.try_next().await? {
        bytes += batch_bytes(&batch) + ENTRY_BYTES * batch.num_rows();
        gathered.push(batch);
        if bytes >= GATHERED_BYTES_MAX.min(space.threshold_bytes() / 2) {
            split(&std::mem::take(&mut gathered), keys, file, &mut partitions)?;
            bytes = 0;
        }
    }
    split(&gathered, keys, file, &mut partitions)?;
    Ok(partitions)
}

fn split(
    batches: &[RecordBatch],
    keys: &[PhysicalExprRef],
    file: &mut BatchFile,
    partitions: &mut [Vec<SpilledBatch>],
) -> Result<()> {
    let mut rows = vec![Vec::new(); PARTITIONS];
    for (index, batch) in batches.iter().enumerate() {
        let keys = keys.iter().map(|key| key.evaluate(batch)?.into_array(batch.num_rows()));
        let mut hashes = vec![0; batch.num_rows()];
        create_hashes(&keys.collect::<Result<Vec<_>>>()?, &QualityRandomState::with_seed(1), &mut hashes)?;
        for (row, hash) in hashes.into_iter().enumerate() {
            rows[hash as usize % PARTITIONS].push((index, row));
        }
    }

    let batches = Vec::from_iter(batches);
    for (rows, partition) in rows.iter().zip(partitions) {
        for piece in rows.chunks(PIECE_ROWS_MAX) {
            partition.push(file.write(&interleave_record_batch(&batches, piece)?).map_err(to_datafusion)?);
        }
    }
    Ok(())
}

fn row_bytes(batches: &[SpilledBatch]) -> usize {
    let rows: usize = batches.iter().map(|batch| batch.rows).sum();
    batches.iter().map(|batch| batch.bytes).sum::<usize>() / rows.max(1)
}

/// The memory for a batch, its copy in the hash join, and its entries in the hash table.
fn hashed_bytes(batch: &SpilledBatch) -> usize {
    2 * batch.bytes + ENTRY_BYTES * batch.rows
}

fn passes(kind: JoinType, left: Vec<SpilledBatch>, right: Vec<SpilledBatch>, chunk_bytes: usize) -> Vec<Pass> {
    let [left_bytes, right_bytes] = [&left, &right].map(|side| side.iter().map(hashed_bytes).sum::<usize>());
    if left_bytes.min(right_bytes) <= chunk_bytes {
        return vec![Pass { left, right, hashes_right: right_bytes < left_bytes }];
    }

    let hashes_right = matches!(kind, JoinType::Right | JoinType::RightSemi | JoinType::RightAnti);
    let mut bytes = 0;
    let ends_chunk = |batch: &SpilledBatch| {
        bytes = if bytes < chunk_bytes { bytes } else { 0 } + hashed_bytes(batch);
        bytes >= chunk_bytes
    };
    let pass = |chunk: &[SpilledBatch]| match hashes_right {
        true => Pass { left: left.clone(), right: chunk.to_vec(), hashes_right },
        false => Pass { left: chunk.to_vec(), right: right.clone(), hashes_right },
    };
    let chunked = if hashes_right { &right } else { &left };
    chunked.split_inclusive(ends_chunk).map(pass).collect()
}

/// A plan that gives spilled batches of `source`.
fn read(file: &Arc<BatchFile>, batches: Vec<SpilledBatch>, source: &Plan) -> Result<Plan> {
    let file = file.clone();
    let read = move |batch| interrupt::check().and_then(|()| file.read(batch)).map_err(to_datafusion);
    stream_plan(source.schema(), stream::iter(batches).map(read).boxed())
}
