//! Protects a row operator from an input that the plan did not know to be large.
//!
//! ```text
//!   input ─▶ buffer ─┬─ the input ended ──▶ the row operator reads the buffer
//!                    └─ the buffer is full ─▶ DataFusion reads the buffer, then the rest of the input
//! ```
//!
//! Every row is read once. Source: the statistics collectors of Oracle's adaptive plans.

use std::collections::VecDeque;

use futures::future::BoxFuture;
use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, SetKind, Traits};
use sql_error::SqlError;
use sql_plan::modes::LARGE_ROWS;
use sql_plan::physical::{PhysicalNode, PhysicalPlan};
use sql_types::{Datum, row_bytes};

use crate::executor::cursor::{Batches, Cursor, Opened, Operator};
use crate::executor::{Execution, Result, is_row_error, vectorized};

/// Wide rows fill the buffer sooner.
const BUFFER_BYTES_MAX: usize = 1 << 20;

/// Whether a row operator has a vectorized form, and may read its inputs ahead.
pub(super) fn applies(rel: &PhysicalPlan, run: &Execution<'_>) -> bool {
    if !rel.modes.form.is_operator() || !run.vectorizes || run.modes.is_streamed(rel) {
        return false;
    }
    let may_read_ahead = match &rel.node {
        // Index lookups cost more than the operator above them, which can spill by itself.
        PhysicalNode::Sort { .. } | PhysicalNode::Aggregate(_) => {
            buffered_input(&rel.inputs[0]).is_some_and(|input| !is_lookup_join(input))
        }
        PhysicalNode::SetOperation(set) if set.kind == SetKind::Union => false,
        _ => !run.plan.traits.has(Traits::EFFECTS) && run.running.routines.is_none(),
    };
    may_read_ahead
        && !(run.plan.traits.has(Traits::SYSTEM) && sorts_or_joins_catalog(rel))
        && Shortcut::OperatorOverflow.is_enabled()
}

/// System tables have no batches and few rows, so reading them ahead would only copy them once more for each operator.
fn sorts_or_joins_catalog(top: &PhysicalPlan) -> bool {
    let (mut has_system, mut has_other) = (false, false);
    top.walk(&mut |rel| match rel.node {
        PhysicalNode::System { .. } => has_system = true,
        PhysicalNode::Functions { .. } => {}
        _ => has_other |= rel.inputs.is_empty(),
    });
    has_system && !has_other && matches!(top.node, PhysicalNode::Sort { .. } | PhysicalNode::Join { .. })
}

pub(super) async fn open<'p>(rel: &'p PhysicalPlan, run: &mut Execution<'p>) -> Result<Opened<'p>> {
    for input in rel.inputs.iter().filter_map(buffered_input) {
        let buffered = Buffered::fill(input, run).await?;
        let (rows, is_full, has_failed) = (buffered.rows, buffered.is_full, buffered.error.is_some());
        run.started.insert(input.id, Box::new(buffered));

        if is_full {
            if let Some(statistics) = &mut run.statistics {
                statistics.entry(rel.id).or_default().overflowed_after = Some(rows);
            }
            run.scale_up().await;
            return Box::pin(vectorized::open(rel, run)).await;
        }
        // The operator may never start its next input.
        if has_failed || (rows == 0 && matches!(rel.node, PhysicalNode::Join { .. })) {
            break;
        }
    }
    super::open_rows(rel, run).await
}

fn is_lookup_join(rel: &PhysicalPlan) -> bool {
    matches!(rel.node, PhysicalNode::Join { .. }) && !rel.modes.form.is_operator() && rel.lookahead_rows > 0
}

/// The operator whose rows tell the size of an input. None for an index lookup, which adapts by itself.
fn buffered_input(input: &PhysicalPlan) -> Option<&PhysicalPlan> {
    let unfiltered = input.unfiltered().1;
    let mut rel = match &unfiltered.node {
        PhysicalNode::Probe(probe) if probe.is_indexed || !probe.outer.is_empty() => return None,
        PhysicalNode::Probe(_) => &unfiltered.inputs[0],
        _ => input,
    };
    while matches!(rel.node, PhysicalNode::Map { .. }) {
        rel = &rel.inputs[0];
    }
    Some(rel)
}

/// An operator whose first rows have been read.
struct Buffered<'p> {
    ids: &'p [ColumnId],
    rows: usize,
    values: VecDeque<Datum>,
    is_full: bool,
    /// Raised only if the row after the buffered ones is asked for.
    error: Option<SqlError>,
    /// `None` if it has ended.
    rest: Option<Opened<'p>>,
}

impl<'p> Buffered<'p> {
    async fn fill(rel: &'p PhysicalPlan, run: &mut Execution<'p>) -> Result<Self> {
        let mut input = Cursor::new(rel);
        let mut values = Vec::new();
        let (mut rows, mut bytes, mut error) = (0, 0, None);

        let is_full =
            |rows, bytes| Shortcut::OperatorOverflow.is_taken_at(rows, LARGE_ROWS) || bytes >= BUFFER_BYTES_MAX;
        while !is_full(rows, bytes) && error.is_none() {
            // A short scan knows its size from its first page, which saves copying its rows.
            if input.rows_left_max().is_some_and(|left| rows + left < Shortcut::OperatorOverflow.threshold(LARGE_ROWS))
            {
                break;
            }
            match input.next(run).await {
                Ok(true) => {
                    values.extend(run.values(&rel.columns).cloned());
                    bytes += row_bytes(&values[rows * rel.columns.len()..]);
                    rows += 1;
                }
                Ok(false) => break,
                Err(failure) if is_row_error(&failure) => error = Some(failure),
                Err(failure) => return Err(failure),
            }
        }

        // The cursor that takes over counts these rows.
        if let Some(statistics) = &mut run.statistics {
            statistics.entry(rel.id).or_default().uncount(rows);
        }
        let rest = input.into_operator().filter(|_| error.is_none());
        Ok(Buffered { ids: &rel.columns, rows, values: values.into(), is_full: is_full(rows, bytes), error, rest })
    }
}

impl<'p> Operator<'p> for Buffered<'p> {
    fn next<'a>(&'a mut self, run: &'a mut Execution<'p>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            match &mut self.rest {
                Some(rest) if self.rows == 0 => rest.next(run).await,
                _ => Ok(self.next_now(run)? == Some(true)),
            }
        })
    }

    fn next_now(&mut self, run: &mut Execution<'p>) -> Result<Option<bool>> {
        if self.rows > 0 {
            self.rows -= 1;
            self.ids.iter().zip(self.values.drain(..self.ids.len())).for_each(|(id, value)| run.row[*id] = value);
            return Ok(Some(true));
        }
        match &mut self.rest {
            Some(rest) => rest.next_now(run),
            None => self.error.take().map_or(Ok(Some(false)), Err),
        }
    }

    fn batches(&mut self) -> Option<&mut dyn Batches<'p>> {
        self.rest.as_mut().filter(|_| self.rows == 0)?.batches()
    }
}
