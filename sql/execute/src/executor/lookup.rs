//! The left side of a look-up join, read ahead so that the look-ups of many rows share their requests.
//!
//! ```text
//!   left    1 2 3 … 32 │ 33 … 160 │ …         each row is kept, with a scan of what it leads to
//!   right   one round  │ one round             or two, through a secondary index
//! ```
//!
//! The right side then runs for one row after the other as it would have, and finds its scan begun.
//!
//! Source: the batched key access of MySQL, and CockroachDB's lookup joiner.

use std::collections::VecDeque;

use sql_bind::tree::{Node, Rel, Scan};
use sql_context::memory::PIECE_BYTES;
use sql_error::SqlError;
use sql_types::{Datum, row_bytes};

use super::cursor::Cursor;
use super::scan::{self, TableScan};
use super::{Execution, Result, identity, is_row_error};

/// A range evaluates no more requests than these at once where they arrive.
const BATCH_ROWS_MAX: usize = 128;

/// By how much each batch is larger than the one before.
const GROWTH: usize = 4;

pub(super) struct ReadAhead<'p> {
    /// The operator of the right side that reads its table, and the probe that may come to stand in for it.
    table: (&'p Rel, &'p Scan),
    probe: Option<&'p Rel>,
    /// Of the next batch.
    rows: usize,
    waiting: VecDeque<(Vec<Datum>, Box<TableScan<'p>>)>,
    /// The error of the row after those, which may never be asked for.
    error: Option<SqlError>,
}

impl<'p> ReadAhead<'p> {
    /// For a join that the planner has chosen it for.
    pub fn of(join: &'p Rel) -> Option<Self> {
        let path = || join.inputs[1].lookup_path();
        let rows = Some(join.lookahead_rows).filter(|rows| *rows > 0)?;
        Some(ReadAhead {
            table: path().find_map(|rel| Some((rel, scan::of(rel)?)))?,
            probe: path().find(|rel| matches!(rel.node, Node::Probe(_))),
            rows,
            waiting: VecDeque::new(),
            error: None,
        })
    }

    /// As [`Cursor::next`] of the left side.
    pub async fn next(&mut self, left: &mut Cursor<'p>, run: &mut Execution<'p>) -> Result<bool> {
        if self.waiting.is_empty() && self.error.is_none() {
            if self.probe.is_some_and(|probe| run.is_hashed(probe)) {
                return left.next(run).await;
            }
            Box::pin(self.read_batch(left, run)).await?;
        }
        let Some((values, scan)) = self.waiting.pop_front() else { return self.error.take().map_or(Ok(false), Err) };
        // After the last row of a batch, the left side finds its columns as it left them.
        left.rel.columns.iter().zip(values).for_each(|(id, value)| run.row[*id] = value);
        run.looked_up = Some((identity(self.table.0), scan));
        Ok(true)
    }

    /// Advances the left side, and prepares the scan for its row.
    async fn next_scan(
        &mut self,
        left: &mut Cursor<'p>,
        run: &mut Execution<'p>,
    ) -> Result<Option<Box<TableScan<'p>>>> {
        if !left.next(run).await? {
            return Ok(None);
        }
        Ok(Some(Box::new(TableScan::new(self.table.0, self.table.1, run).await?)))
    }

    async fn read_batch(&mut self, left: &mut Cursor<'p>, run: &mut Execution<'p>) -> Result<()> {
        let (mut rows, mut scans, mut bytes) = (Vec::new(), Vec::new(), 0);
        while rows.len() < self.rows && bytes < PIECE_BYTES {
            match self.next_scan(left, run).await {
                Ok(Some(scan)) => scans.push(scan),
                Ok(None) => break,
                Err(error) if is_row_error(&error) => {
                    self.error = Some(error);
                    break;
                }
                Err(error) => return Err(error),
            }
            let values: Vec<Datum> = run.values(&left.rel.columns).cloned().collect();
            bytes += row_bytes(&values);
            rows.push(values);
        }
        let read = TableScan::begin_all(&mut scans, run.account.as_deref()).await?;
        self.rows =
            if read > PIECE_BYTES { self.rows.div_ceil(GROWTH) } else { BATCH_ROWS_MAX.min(self.rows * GROWTH) };
        self.waiting.extend(rows.into_iter().zip(scans));
        Ok(())
    }
}
