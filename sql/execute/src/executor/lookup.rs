//! Reads an operator's input ahead, so that the index lookups of many rows share their requests.
//!
//! ```text
//!   input     1 2 3 … 128 │ 129 … 640 │ …      buffered, then returned one by one
//!   lookups   prefetch    │ prefetch  │        of a join's right side, or of correlated subqueries
//! ```
//!
//! The operator still processes one row at a time. Its scans find their first pages in the [`LookupCache`].
//!
//! Source: the batched key access of MySQL, and CockroachDB's lookup joiner.

mod cache;
mod prefetch;

pub(super) use cache::LookupCache;

use std::collections::VecDeque;

use sql_bind::tree::{ColumnId, Columns, Expr};
use sql_context::memory::PIECE_BYTES;
use sql_error::SqlError;
use sql_plan::physical::PhysicalPlan;
use sql_types::Datum;

use super::cursor::Cursor;
use super::{Execution, Result, demand, is_row_error};
use prefetch::{Binding, Prefetch};

const BATCH_ROWS_MAX: usize = 1024;

/// Batches are sized so that their lookups return about this much.
const BATCH_BYTES: usize = 2 * PIECE_BYTES;

/// The first input of a join, filter or projection. It reads ahead only if the planner has set [`PhysicalPlan::lookahead_rows`].
pub(super) struct ReadAhead<'p> {
    consumer: &'p PhysicalPlan,
    pub cursor: Cursor<'p>,
    /// The size of the next batch.
    batch_rows: usize,
    has_started: bool,
    buffered: VecDeque<Vec<Datum>>,
    /// The error of the row after the buffered ones, which may never be requested.
    error: Option<SqlError>,
}

impl<'p> ReadAhead<'p> {
    pub fn below(consumer: &'p PhysicalPlan) -> Self {
        let cursor = Cursor::below(consumer);
        ReadAhead {
            consumer,
            cursor,
            batch_rows: consumer.lookahead_rows,
            has_started: false,
            buffered: VecDeque::new(),
            error: None,
        }
    }

    /// As [`Cursor::next`].
    pub async fn next(&mut self, run: &mut Execution<'p>) -> Result<bool> {
        if self.buffered.is_empty() && self.error.is_none() {
            if self.batch_rows == 0 || self.consumer.inputs.get(1).is_some_and(|right| is_in_memory(right, run)) {
                return self.cursor.next(run).await;
            }
            self.read_batch(run).await?;
        }

        let Some(values) = self.buffered.pop_front() else { return self.error.take().map_or(Ok(false), Err) };
        // After the last row of a batch, the input finds its columns as it left them.
        self.cursor.rel.columns.iter().zip(values).for_each(|(id, value)| run.row[*id] = value);
        Ok(true)
    }

    async fn read_batch(&mut self, run: &mut Execution<'p>) -> Result<()> {
        let is_first = !std::mem::replace(&mut self.has_started, true);
        if is_first && run.rows_left < self.batch_rows && demand::feeds_result(self.consumer, run.plan) {
            self.batch_rows = run.rows_left.max(1);
        }

        let mut bytes = 0;
        while self.buffered.len() < self.batch_rows && bytes < PIECE_BYTES {
            match self.cursor.next(run).await {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) if is_row_error(&error) => {
                    self.error = Some(error);
                    break;
                }
                Err(error) => return Err(error),
            }
            let values: Vec<Datum> = run.values(&self.cursor.rel.columns).cloned().collect();
            bytes += sql_types::row_bytes(&values);
            self.buffered.push_back(values);
        }

        let fetched = if self.buffered.len() > 1 { Box::pin(self.prefetch(run)).await? } else { 0 };
        let fitting = (self.buffered.len() * BATCH_BYTES).div_ceil(fetched.max(1));
        self.batch_rows =
            fitting.clamp(1, BATCH_ROWS_MAX).min(demand::next_batch_rows(self.batch_rows as u64) as usize);
        Ok(())
    }

    /// Returns the number of bytes fetched.
    async fn prefetch(&mut self, run: &mut Execution<'p>) -> Result<usize> {
        let mut used = Columns::new();
        self.consumer.node.add_used(&mut used);
        used.extend(self.consumer.inputs.get(1).into_iter().flat_map(PhysicalPlan::outer));
        let rows = Binding::of_rows(&self.cursor.rel.columns, &used, self.buffered.make_contiguous());

        let mut prefetch = Prefetch::new(run);
        prefetch.consume(self.consumer, rows, false).await?;
        Ok(prefetch.fetched_bytes)
    }
}

/// Whether the right side of a join needs no more lookups, because its hash table is complete.
fn is_in_memory(right: &PhysicalPlan, run: &Execution<'_>) -> bool {
    right.lookahead_rows == 0 && run.is_hashed(right.unfiltered().1)
}

/// Prefetches the lookups that the subqueries in `exprs` will make for these rows, whose columns are `ids`.
pub(super) async fn prefetch_subqueries<'p>(
    exprs: &'p [Expr],
    ids: &[ColumnId],
    rows: &[Vec<Datum>],
    run: &mut Execution<'p>,
) -> Result<()> {
    let rows = Binding::of_rows(ids, &exprs.iter().flat_map(Expr::columns).collect(), rows);
    let mut prefetch = Prefetch::new(run);
    for expr in exprs {
        prefetch.expression(expr, &rows).await?;
    }
    Ok(())
}
