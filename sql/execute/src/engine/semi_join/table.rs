//! The hash table of a semi or anti join. Rows with the same hash form a chain, and pairs of rows are tested in batches.
//!
//! If the join returns probe rows, each tries twice as many candidates in every round until one matches. If it returns
//! build rows, each leaves its chain once it has matched.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::{AcqRel, Relaxed};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize};

use arrow::array::{ArrayRef, AsArray, BooleanArray, RecordBatch, RecordBatchOptions, UInt32Array};
use arrow::compute::kernels::cmp::eq;
use arrow::compute::{concat_batches, filter, take};
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use datafusion::common::hash_utils::{QualityRandomState, create_hashes};
use datafusion::common::{JoinSide, JoinType, resources_datafusion_err};
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::HashJoinExec;
use foldhash::fast::FixedState;
use futures::TryStreamExt;
use sql_context::interrupt;

use crate::columns::batch_bytes;
use crate::engine::{ENTRY_BYTES, to_datafusion};

/// Ends a chain.
const END: u32 = u32::MAX;

#[derive(Debug)]
pub(super) struct Table {
    join: Arc<HashJoinExec>,
    build: Keyed,
    /// The first row of the chain for each hash.
    heads: HashMap<u64, u32, FixedState>,
    next: Vec<AtomicU32>,
    /// Set only if the join returns build rows.
    is_matched: Vec<AtomicBool>,
    /// The partitions of the probe side that have not ended.
    readers: AtomicUsize,
    _memory: MemoryReservation,
}

/// Rows and their join keys.
#[derive(Debug)]
struct Keyed {
    rows: RecordBatch,
    keys: Vec<ArrayRef>,
}

impl Keyed {
    fn new<'k>(rows: RecordBatch, keys: impl Iterator<Item = &'k PhysicalExprRef>) -> Result<Self> {
        let keys = keys.map(|key| key.evaluate(&rows)?.into_array(rows.num_rows())).collect::<Result<_>>()?;
        Ok(Keyed { rows, keys })
    }

    /// The position and hash of each row that has no NULL key.
    fn hashes(&self) -> Result<impl DoubleEndedIterator<Item = (u32, u64)>> {
        let count =
            u32::try_from(self.rows.num_rows()).map_err(|_| resources_datafusion_err!("too many rows to hash"))?;
        let mut hashes = vec![0; self.rows.num_rows()];
        create_hashes(&self.keys, &QualityRandomState::with_seed(2), &mut hashes)?;

        let nulls = Vec::from_iter(self.keys.iter().filter_map(|key| key.nulls()));
        Ok((0..count).zip(hashes).filter(move |(row, _)| nulls.iter().all(|nulls| nulls.is_valid(*row as usize))))
    }
}

impl Table {
    /// Hashes a partition of the build side, for `readers` partitions of the probe side.
    pub async fn build(
        join: Arc<HashJoinExec>,
        partition: usize,
        readers: usize,
        context: Arc<TaskContext>,
    ) -> Result<Self> {
        let memory = MemoryConsumer::new("semi join").register(context.memory_pool());
        let reserve = |batch: RecordBatch| {
            std::future::ready(memory.try_grow(batch_bytes(&batch) + ENTRY_BYTES * batch.num_rows()).map(|()| batch))
        };
        let batches: Vec<_> = join.left().execute(partition, context)?.and_then(reserve).try_collect().await?;
        let build = Keyed::new(concat_batches(&join.left().schema(), &batches)?, join.on().iter().map(|(key, _)| key))?;
        drop(batches);

        let rows = build.rows.num_rows();
        let mut heads = HashMap::with_capacity_and_hasher(rows, FixedState::default());
        let mut next = vec![END; rows];
        for (row, hash) in build.hashes()?.rev() {
            next[row as usize] = heads.insert(hash, row).unwrap_or(END);
        }

        let next = next.into_iter().map(AtomicU32::new).collect();
        Ok(Table { join, build, heads, next, is_matched: flags(rows), readers: readers.into(), _memory: memory })
    }

    /// Looks up a batch, testing at most `pairs_max` pairs at a time. Returns its part of the result, if any.
    pub fn probe(&self, batch: &RecordBatch, pairs_max: usize) -> Result<Option<RecordBatch>> {
        let probe = Keyed::new(batch.clone(), self.join.on().iter().map(|(_, key)| key))?;
        let mut cursors =
            Vec::from_iter(probe.hashes()?.filter_map(|(row, hash)| Some((row, *self.heads.get(&hash)?))));

        let is_matched = flags(batch.num_rows());
        let test =
            |pairs: &mut [Vec<u32>; 2]| self.mark(&std::mem::take(pairs).map(UInt32Array::from), &probe, &is_matched);

        let mut pairs = [Vec::new(), Vec::new()];
        let mut round_size = if self.returns_build_rows() { usize::MAX } else { 1 };
        while !cursors.is_empty() {
            for (row, candidate) in &mut cursors {
                for _ in 0..round_size {
                    if !self.is_matched[*candidate as usize].load(Relaxed) {
                        pairs[0].push(*candidate);
                        pairs[1].push(*row);
                    }
                    if pairs[0].len() >= pairs_max {
                        test(&mut pairs)?;
                    }
                    *candidate = self.unmatched_after(*candidate);
                    if *candidate == END {
                        break;
                    }
                }
            }
            test(&mut pairs)?;
            cursors.retain(|(row, candidate)| *candidate != END && !is_matched[*row as usize].load(Relaxed));
            round_size = round_size.saturating_mul(2);
        }

        if self.returns_build_rows() { Ok(None) } else { self.output(batch, &is_matched) }
    }

    /// Ends a partition of the probe side. The last one gets the build rows that are in the result.
    pub fn finish(self: Arc<Self>, batch_rows: usize) -> impl Iterator<Item = Result<RecordBatch>> {
        let is_last = self.readers.fetch_sub(1, AcqRel) == 1;
        let rows = if is_last && self.returns_build_rows() { self.is_matched.len() } else { 0 };
        (0..rows).step_by(batch_rows).filter_map(move |start| {
            let count = batch_rows.min(rows - start);
            self.output(&self.build.rows.slice(start, count), &self.is_matched[start..][..count]).transpose()
        })
    }

    fn returns_build_rows(&self) -> bool {
        matches!(self.join.join_type(), JoinType::LeftSemi | JoinType::LeftAnti)
    }

    /// The next row of a chain that has no match yet. Threads may race to unlink the rows between, which is harmless
    /// because a matched row stays matched.
    fn unmatched_after(&self, row: u32) -> u32 {
        let link = &self.next[row as usize];
        let mut next = link.load(Relaxed);
        while next != END && self.is_matched[next as usize].load(Relaxed) {
            next = self.next[next as usize].load(Relaxed);
            link.store(next, Relaxed);
        }
        next
    }

    /// Tests pairs of build and probe rows, and flags the matches on the side whose rows the join returns.
    fn mark(&self, pairs: &[UInt32Array; 2], probe: &Keyed, probe_flags: &[AtomicBool]) -> Result<()> {
        let (side, flags) = if self.returns_build_rows() { (0, &self.is_matched[..]) } else { (1, probe_flags) };
        let test = |pairs| {
            let found = self.matches(pairs, probe)?;
            found[side].values().iter().for_each(|row| flags[*row as usize].store(true, Relaxed));
            Ok(())
        };

        // An error counts only if it comes before its row's first match.
        test(pairs.clone()).or_else(|_| {
            let mut open = (0..pairs[side].len()).filter(|at| !flags[pairs[side].value(*at) as usize].load(Relaxed));
            open.try_for_each(|at| test(pairs.each_ref().map(|rows| rows.slice(at, 1))))
        })
    }

    /// The pairs of build and probe rows that have equal keys and satisfy the join's conditions.
    fn matches(&self, mut pairs: [UInt32Array; 2], probe: &Keyed) -> Result<[UInt32Array; 2]> {
        interrupt::check().map_err(to_datafusion)?;
        for (built, probed) in self.build.keys.iter().zip(&probe.keys) {
            pairs = retain(&pairs, &eq(&take(built, &pairs[0], None)?, &take(probed, &pairs[1], None)?)?)?;
        }
        let Some(condition) = self.join.filter().filter(|_| !pairs[0].is_empty()) else { return Ok(pairs) };

        let columns = condition.column_indices().iter().map(|column| match column.side {
            JoinSide::Left => take(self.build.rows.column(column.index), &pairs[0], None),
            _ => take(probe.rows.column(column.index), &pairs[1], None),
        });
        let operands = assemble(condition.schema().clone(), columns, pairs[0].len())?;
        retain(&pairs, condition.expression().evaluate(&operands)?.into_array(operands.num_rows())?.as_boolean())
    }

    /// The rows of a batch that the join returns, given which of them have a match.
    fn output(&self, batch: &RecordBatch, is_matched: &[AtomicBool]) -> Result<Option<RecordBatch>> {
        let wanted = matches!(self.join.join_type(), JoinType::LeftSemi | JoinType::RightSemi);
        let rows = is_matched.iter().zip(0..).filter(|(flag, _)| flag.load(Relaxed) == wanted);
        let rows = UInt32Array::from(Vec::from_iter(rows.map(|(_, row): (_, u32)| row)));
        if rows.is_empty() {
            return Ok(None);
        }

        let batch =
            self.join.projection.as_ref().map_or_else(|| Ok(batch.clone()), |columns| batch.project(columns))?;
        let columns = batch.columns().iter().map(|column| take(column, &rows, None));
        assemble(self.join.schema(), columns, rows.len()).map(Some)
    }
}

fn flags(count: usize) -> Vec<AtomicBool> {
    (0..count).map(|_| AtomicBool::new(false)).collect()
}

fn retain(pairs: &[UInt32Array; 2], holds: &BooleanArray) -> Result<[UInt32Array; 2]> {
    Ok([filter(&pairs[0], holds)?, filter(&pairs[1], holds)?].map(|rows| rows.as_primitive().clone()))
}

/// A batch that has `rows` rows even if it has no columns.
fn assemble(
    schema: SchemaRef,
    columns: impl Iterator<Item = Result<ArrayRef, ArrowError>>,
    rows: usize,
) -> Result<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    Ok(RecordBatch::try_new_with_options(schema, columns.collect::<Result<_, _>>()?, &options)?)
}
