//! Expressions over rows that come from no query: defaults, assignments, RETURNING.

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::ColumnInfo;
use sql_bind::dml::RowExprs;
use sql_bind::tree::{ColumnId, EvalContext, Expr, Rel, Traits};
use sql_context::{Row, interrupt};
use sql_error::stack::contained_async;
use sql_plan::QueryPlan;
use sql_types::Datum;

use super::expression::values_of;
use super::lookup::prefetch_subqueries;
use super::{Execution, Result};
use crate::Running;

/// The number of rows whose subqueries share a batch of lookups.
const PREFETCHED_ROWS: usize = 256;

/// Makes one row of each.
#[derive(Clone, Debug)]
pub struct Projection {
    /// The columns that the values of a given row are.
    inputs: Vec<ColumnId>,
    /// The columns that the first outputs of the plan are, for the later ones to use.
    computed: Vec<ColumnId>,
    plan: Arc<QueryPlan>,
}

impl From<RowExprs> for Projection {
    fn from(RowExprs { inputs, computed, outputs, columns }: RowExprs) -> Self {
        let (computed, mut all): (_, Vec<_>) = computed.into_iter().unzip();
        all.extend(outputs);
        Projection { inputs, computed, plan: QueryPlan::new(Rel::default(), all, columns) }
    }
}

impl Projection {
    /// Computes `outputs` of rows whose values are the columns `inputs`, among a statement's `columns`.
    pub fn new(inputs: Vec<ColumnId>, outputs: Vec<Expr>, columns: &[ColumnInfo]) -> Self {
        RowExprs { inputs, computed: Vec::new(), outputs, columns: columns.to_vec() }.into()
    }

    pub(crate) fn plan(&self) -> &QueryPlan {
        &self.plan
    }

    /// What is costly is computed on a thread of its own, which writes nothing, so that it can be left behind at any time.
    pub async fn apply(&self, running: &Running, rows: Vec<Row>) -> Result<Vec<Row>> {
        match self.plan.traits.has(Traits::WAITS | Traits::COSTLY) || !self.computed.is_empty() {
            true => futures::FutureExt::boxed(self.execute(running, rows)).await,
            false => self.evaluate(running, rows),
        }
    }

    /// The outputs for a row as far as they are cheap and have no effects. The others, and those that fail, are NULL.
    pub(crate) fn preview(&self, running: &Running, row: &[Datum]) -> Row {
        let mut columns = vec![Datum::Null; self.plan.columns.len()];
        self.inputs.iter().zip(row).for_each(|(id, value)| columns[*id] = value.clone());

        let context = EvalContext { row: &columns, ..running.eval_context() };
        let value = |output: &Expr| {
            let is_plain = !output.traits.has(Traits::WAITS | Traits::COSTLY | Traits::VOLATILE | Traits::EFFECTS);
            is_plain.then(|| output.eval(&context).ok()).flatten().unwrap_or_default()
        };
        self.plan.outputs[self.computed.len()..].iter().map(value).collect()
    }

    /// Plain expressions of the given values need no execution.
    fn evaluate(&self, running: &Running, mut rows: Vec<Row>) -> Result<Vec<Row>> {
        let mut columns = vec![Datum::Null; self.plan.columns.len()];
        for row in &mut rows {
            self.inputs.iter().zip(row.drain(..)).for_each(|(id, value)| columns[*id] = value);
            *row = values_of(&self.plan.outputs, &EvalContext { row: &columns, ..running.eval_context() })?;
            interrupt::check()?;
        }
        Ok(rows)
    }

    async fn execute(&self, running: &Running, rows: Vec<Row>) -> Result<Vec<Row>> {
        if rows.len() > 1 {
            Box::pin(running.prepare_sequences(&self.plan.outputs, rows.len())).await?;
        }
        let is_step_of_routine = rows.len() == 1 && !running.is_outermost && !self.plan.traits.has(Traits::SUBQUERY);
        if rows.is_empty() || is_step_of_routine || !self.plan.traits.has(Traits::COSTLY | Traits::SUBQUERY) {
            return self.apply_in(Execution::new(running, &self.plan), rows).await;
        }
        let (projection, owned) = (self.clone(), running.clone());
        let apart = Box::pin(async move {
            let work = owned.apart().work(interrupt::current());
            let applied = projection.apply_in(super::query::apart(&projection.plan, &owned, &work), rows);
            interrupt::scope(work, contained_async(owned.levels, Box::pin(applied))).await
        });
        running.apart().run(apart).await
    }

    /// Whether it is not volatile, and all routines that it calls are IMMUTABLE.
    pub(crate) fn calls_only_immutable(&self) -> bool {
        let mut is_immutable = !self.plan.traits.has(Traits::VOLATILE);
        for output in &self.plan.outputs {
            output.walk(&mut |part| {
                if let sql_bind::tree::Op::Routine(call) = &part.op {
                    is_immutable &= call.routine.volatility == sql_catalog::RoutineVolatility::Immutable;
                }
            });
        }
        is_immutable
    }

    async fn apply_in<'p>(&'p self, mut run: Execution<'p>, mut rows: Vec<Row>) -> Result<Vec<Row>> {
        run.subqueries = run.running.plan_states.take(&self.plan).unwrap_or_default();
        let prefetches = rows.len() > 1 && self.plan.traits.has(Traits::SUBQUERY) && Shortcut::LookupBatches.is_taken();
        for position in 0..rows.len() {
            if prefetches && position % PREFETCHED_ROWS == 0 {
                let batch = &rows[position..rows.len().min(position + PREFETCHED_ROWS)];
                Box::pin(prefetch_subqueries(&self.plan.outputs, &self.inputs, batch, &mut run)).await?;
            }

            let row = &mut rows[position];
            self.inputs.iter().zip(row.drain(..)).for_each(|(id, value)| run.row[*id] = value);
            let (computed, outputs) = self.plan.outputs.split_at(self.computed.len());
            for (id, value) in self.computed.iter().zip(computed) {
                run.row[*id] = run.eval(value).await?;
            }
            *row = run.eval_all(outputs).await?;
        }

        run.subqueries.retain(|_, cache| cache.runs_once);
        if !run.subqueries.is_empty() {
            run.running.plan_states.keep(&self.plan, run.subqueries);
        }
        Ok(rows)
    }
}
