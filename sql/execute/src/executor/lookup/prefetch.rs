//! Predicts the index lookups that a correlated plan will make for a batch of outer rows, and fetches them together.
//!
//! ```text
//!   100 authors ─▶ one batch: their books ─▶ one batch: the reviews of all those books
//! ```
//!
//! The rows found at one level predict the lookups of the next, so the number of rounds follows the size of the plan.
//! Prediction evaluates only expressions without side effects, and drops a row for which one fails: execution reports
//! the error if it reaches that row.

use std::sync::Arc;

use futures::future::BoxFuture;
use sql_bind::tree::{ColumnId, Columns, Expr, JoinKind, Op, SetKind, Step, Traits};
use sql_context::interrupt::guarded;
use sql_context::memory::PIECE_BYTES;
use sql_error::stack::level_async;
use sql_plan::physical::{PhysicalNode, PhysicalPlan, Probe, Scan, SetOperation};
use sql_storage::out_of_line::missing_values;
use sql_types::Datum;
use txn::LockStrength;

use super::LookupCache;
use crate::executor::{Execution, Reader, Result, scan};

/// The memory for the predicted rows of one operator.
const PREDICTED_BYTES_MAX: usize = 4 * PIECE_BYTES;

type Rows = Vec<Arc<Binding>>;

/// A predicted row: the values of some columns, added to the row that it was derived from.
pub(super) struct Binding {
    parent: Option<Arc<Binding>>,
    values: Vec<(ColumnId, Datum)>,
}

impl Binding {
    /// Keeps the `used` columns of rows whose columns are `ids`.
    pub fn of_rows(ids: &[ColumnId], used: &Columns, rows: &[Vec<Datum>]) -> Rows {
        let kept = Vec::from_iter(ids.iter().copied().enumerate().filter(|(_, id)| used.contains(id)));
        let values = |row: &Vec<Datum>| kept.iter().filter_map(|(at, id)| Some((*id, row.get(*at)?.clone()))).collect();
        rows.iter().map(|row| Arc::new(Binding { parent: None, values: values(row) })).collect()
    }

    fn with(self: &Arc<Self>, values: impl IntoIterator<Item = (ColumnId, Datum)>) -> Arc<Self> {
        Arc::new(Binding { parent: Some(self.clone()), values: values.into_iter().collect() })
    }

    fn with_nulls(self: &Arc<Self>, ids: &[ColumnId]) -> Arc<Self> {
        self.with(ids.iter().map(|id| (*id, Datum::Null)))
    }

    fn load(&self, row: &mut [Datum]) {
        if let Some(parent) = &self.parent {
            sql_error::stack::level(|| parent.load(row));
        }
        self.values.iter().for_each(|(id, value)| row[*id].clone_from(value));
    }
}

/// Collects predicted rows, up to [`PREDICTED_BYTES_MAX`].
#[derive(Default)]
struct Predicted {
    rows: Rows,
    bytes: usize,
}

impl Predicted {
    /// Returns whether there is room for more.
    fn push(&mut self, parent: &Arc<Binding>, ids: &[ColumnId], row: &[Datum]) -> bool {
        self.bytes += size_of::<Binding>();
        self.bytes += ids.iter().map(|id| size_of::<Datum>() + row[*id].heap_bytes()).sum::<usize>();
        self.rows.push(parent.with(ids.iter().map(|id| (*id, row[*id].clone()))));
        self.bytes < PREDICTED_BYTES_MAX
    }
}

/// One pass over a plan. It overwrites the outer rows' columns and the plan's own, so the plan must not be running.
pub(super) struct Prefetch<'a, 'p> {
    run: &'a mut Execution<'p>,
    /// The most that one scan has fetched.
    pub fetched_bytes: usize,
}

impl<'a, 'p> Prefetch<'a, 'p> {
    pub fn new(run: &'a mut Execution<'p>) -> Self {
        Prefetch { run, fetched_bytes: 0 }
    }

    /// Prefetches for one run of `rel` per outer row. With `needs_rows`, returns the rows that it can predict.
    fn operator<'b>(
        &'b mut self,
        rel: &'p PhysicalPlan,
        outer: &'b Rows,
        needs_rows: bool,
    ) -> BoxFuture<'b, Result<Rows>> {
        Box::pin(async move {
            match &rel.node {
                _ if outer.is_empty() => Ok(Vec::new()),
                _ if let Some(scan) = rel.as_scan() => self.scan(rel, scan, outer, needs_rows).await,
                PhysicalNode::Unit => Ok(outer.clone()),
                PhysicalNode::Probe(probe) if self.run.is_hashed(rel) && needs_rows => {
                    self.hashed_rows(rel, probe, outer)
                }
                PhysicalNode::Probe(probe) if probe.is_indexed && !self.run.is_hashed(rel) => {
                    self.run.expect_batch(rel, probe, outer.len());
                    level_async(self.operator(&rel.inputs[1], outer, needs_rows)).await
                }
                PhysicalNode::Filter { .. } | PhysicalNode::Map { .. } | PhysicalNode::Join { .. } => {
                    let needs_input = needs_rows || rel.lookahead_rows > 0;
                    let rows = level_async(self.operator(&rel.inputs[0], outer, needs_input)).await?;
                    if needs_input { self.consume(rel, rows, needs_rows).await } else { Ok(rows) }
                }
                PhysicalNode::Sort { wanted: needed, .. } | PhysicalNode::IncrementalSort { wanted: needed, .. } => {
                    level_async(self.operator(&rel.inputs[0], outer, needs_rows && needed.is_empty())).await
                }
                PhysicalNode::Limit { .. } | PhysicalNode::Unique { .. } | PhysicalNode::Window(_) => {
                    level_async(self.operator(&rel.inputs[0], outer, needs_rows)).await
                }
                PhysicalNode::Aggregate(aggregate) | PhysicalNode::GroupAggregate(aggregate) => {
                    let needs_keys = needs_rows && !aggregate.keys.is_empty();
                    let rows = level_async(self.operator(&rel.inputs[0], outer, needs_keys)).await?;

                    // Each input row stands for its group, whose aggregates are not predicted.
                    let calls = Vec::from_iter(aggregate.calls.iter().map(|(id, _)| *id));
                    let groups = if needs_keys { &rows } else { outer };
                    Ok(groups.iter().filter(|_| needs_rows).map(|row| row.with_nulls(&calls)).collect())
                }
                PhysicalNode::SetOperation(set) => self.set_operation(rel, set, outer, needs_rows).await,
                _ => Ok(Vec::new()),
            }
        })
    }

    async fn set_operation(
        &mut self,
        rel: &'p PhysicalPlan,
        set: &SetOperation,
        outer: &Rows,
        needs_rows: bool,
    ) -> Result<Rows> {
        let mut found = Predicted::default();
        for (position, (input, sources)) in rel.inputs.iter().zip(&set.sources).enumerate() {
            let adds_rows =
                needs_rows && found.bytes < PREDICTED_BYTES_MAX && (position == 0 || set.kind == SetKind::Union);
            let rows = level_async(self.operator(input, outer, adds_rows)).await?;

            for row in rows.iter().filter(|_| adds_rows) {
                row.load(&mut self.run.row);
                for (id, source) in set.columns.iter().zip(sources) {
                    self.run.row[*id] = self.run.row[*source].clone();
                }
                found.push(row, &set.columns, &self.run.row);
            }
        }
        Ok(found.rows)
    }

    /// Prefetches for a filter, projection or join, given the rows of its first input.
    pub async fn consume(&mut self, rel: &'p PhysicalPlan, mut rows: Rows, needs_rows: bool) -> Result<Rows> {
        match &rel.node {
            PhysicalNode::Filter { conditions } => {
                for condition in conditions {
                    self.expression(condition, &rows).await?;
                    self.filter(condition, &mut rows);
                }
            }
            PhysicalNode::Map { values: columns } => {
                for (_, expr) in columns {
                    self.expression(expr, &rows).await?;
                }
                for row in rows.iter_mut().filter(|_| needs_rows) {
                    let cheap = |expr: &Expr| is_predictable(expr) && !expr.traits.has(Traits::COSTLY);
                    let mut value = |expr| cheap(expr).then(|| self.value(expr, row)).flatten().unwrap_or_default();
                    *row = row.with(columns.iter().map(|(id, expr)| (*id, value(expr))));
                }
            }
            PhysicalNode::Join { kind: JoinKind::Inner, .. } => {
                rows = self.operator(&rel.inputs[1], &rows, needs_rows).await?
            }
            PhysicalNode::Join { kind: JoinKind::Left, .. } if needs_rows => {
                let padded: Rows = rows.iter().map(|row| row.with_nulls(&rel.inputs[1].columns)).collect();
                rows = self.operator(&rel.inputs[1], &padded, true).await?;
                // A row without a match is nobody's parent.
                rows.extend(padded.into_iter().filter(|row| Arc::strong_count(row) == 1));
            }
            PhysicalNode::Join { kind: JoinKind::Left | JoinKind::Semi | JoinKind::Anti, .. } => {
                self.operator(&rel.inputs[1], &rows, false).await?;
            }
            _ => rows.clear(),
        }
        Ok(rows)
    }

    /// Prefetches for the subqueries that evaluating `expr` may reach.
    pub fn expression<'b>(&'b mut self, expr: &'p Expr, rows: &'b Rows) -> BoxFuture<'b, Result<()>> {
        Box::pin(async move {
            if rows.is_empty() || !expr.traits.has(Traits::SUBQUERY) {
                return Ok(());
            }

            for (position, arg) in expr.args.iter().enumerate() {
                if arg.traits.has(Traits::SUBQUERY) {
                    let reached: Rows =
                        rows.iter().filter(|row| self.may_reach(expr, position, row)).cloned().collect();
                    level_async(self.expression(arg, &reached)).await?;
                }
            }

            if let Op::Subquery(subquery) = &expr.op
                && !subquery.outer.is_empty()
                && !subquery.traits.has(Traits::VOLATILE)
            {
                let mut unanswered = rows.clone();
                unanswered.retain(|row| {
                    row.load(&mut self.run.row);
                    !self.run.is_answered(subquery)
                });
                level_async(self.operator(self.run.plan.subplan(subquery), &unanswered, false)).await?;
            }
            Ok(())
        })
    }

    /// Whether CASE, COALESCE, AND or OR may evaluate the argument at `position`.
    fn may_reach(&mut self, expr: &Expr, position: usize, row: &Binding) -> bool {
        let (mut next, mut met_null) = (0, false);
        while expr.is_conditional() && next < position {
            if expr.op == Op::Case && next % 2 == 1 {
                return false;
            }
            if !is_predictable(&expr.args[next]) {
                return true;
            }
            match self.value(&expr.args[next], row).map(|value| expr.step(next, value, &mut met_null)) {
                Some(Step::Next(following)) => next = following,
                _ => return false,
            }
        }
        next <= position
    }

    fn value(&mut self, expr: &Expr, row: &Binding) -> Option<Datum> {
        row.load(&mut self.run.row);
        guarded(|| expr.eval(&self.run.context(&[]))).ok()
    }

    fn filter(&mut self, condition: &Expr, rows: &mut Rows) {
        if is_predictable(condition) {
            rows.retain(|row| self.value(condition, row) == Some(Datum::Bool(true)));
        }
    }

    async fn scan(&mut self, rel: &'p PhysicalPlan, scan: &'p Scan, outer: &Rows, needs_rows: bool) -> Result<Rows> {
        if !scan.access.is_lookup() {
            return Ok(Vec::new());
        }
        let mut cache = self.run.lookups.remove(&rel.id).unwrap_or_else(|| LookupCache::new(rel, scan, self.run));

        let mut keyed = Vec::with_capacity(outer.len());
        for row in outer {
            self.run.spend(0)?;
            row.load(&mut self.run.row);
            keyed.extend(LookupCache::key(scan, self.run).map(|key| (row, key)));
        }

        if !keyed.iter().all(|(_, key)| cache.contains(key)) {
            cache.begin_batch(self.run);
            for (row, key) in &keyed {
                if !cache.contains(key) {
                    row.load(&mut self.run.row);
                    match Reader::new(scan, LockStrength::None, self.run).await {
                        Ok(reader) => cache.add(key.clone(), reader),
                        Err(error) if crate::executor::is_row_error(&error) => {}
                        Err(error) => return Err(error),
                    }
                }
            }
            self.fetched_bytes = self.fetched_bytes.max(cache.fetch().await?);
        }

        let mut found = Predicted::default();
        if needs_rows {
            let (conditions, PhysicalPlan { columns, .. }) = rel.unfiltered();
            let codec = scan::codec_of(scan, |id| columns.contains(id));
            let pages = keyed.iter().flat_map(|(row, key)| cache.page(key).iter().map(move |stored| (row, stored)));
            for (row, stored) in pages {
                // Large values are not loaded for a prediction.
                if !missing_values(&stored.value, |id| codec.has_column(id))?.is_empty() {
                    continue;
                }
                codec.decode_into(&stored.value, &mut self.run.row[scan.first..])?;
                if !found.push(row, columns, &self.run.row) {
                    break;
                }
            }
            conditions.iter().for_each(|condition| self.filter(condition, &mut found.rows));
        }
        self.run.lookups.insert(rel.id, cache);
        Ok(found.rows)
    }

    fn hashed_rows(&mut self, rel: &'p PhysicalPlan, probe: &Probe, outer: &Rows) -> Result<Rows> {
        let mut found = Predicted::default();
        for row in outer.iter().filter(|_| probe.outer.is_empty() && probe.values.iter().all(is_predictable)) {
            let values: Option<Vec<Datum>> = probe.values.iter().map(|value| self.value(value, row)).collect();
            let Some(mut matches) = values.and_then(|values| self.run.hashed_matches(rel, &values)) else { continue };
            while matches.load_next(&mut self.run.row)? {
                if !found.push(row, &rel.columns, &self.run.row) {
                    return Ok(found.rows);
                }
            }
        }
        Ok(found.rows)
    }
}

/// Whether an expression can be evaluated early, outside the expression that contains it.
fn is_predictable(expr: &Expr) -> bool {
    let mut has_operand = false;
    expr.walk(&mut |part| has_operand |= matches!(part.op, Op::Operand(_)));
    !has_operand && !expr.traits.has(Traits::WAITS | Traits::VOLATILE)
}
