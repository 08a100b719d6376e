//! Evaluates the projection of a plan whose rows the writer supplies: defaults, assignments, checks, RETURNING.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt;
use shortcuts::Shortcut;
use sql_bind::tree::{EvalContext, Expr, Traits};
use sql_context::{Row, interrupt};
use sql_error::stack::contained_async;
use sql_plan::physical::{PlanId, Projection, QueryPlan};
use sql_types::Datum;

use super::expression::values_of;
use super::lookup::prefetch_subqueries;
use super::{Execution, FirstCalls, Result, subquery};
use crate::Running;

/// The number of rows whose subqueries share a batch of lookups.
const PREFETCHED_ROWS: usize = 256;

/// The results of one plan that later batches reuse.
#[derive(Default)]
struct Answers {
    /// By subquery ID.
    subqueries: BTreeMap<usize, subquery::Cache>,
    first_calls: FirstCalls,
}

/// The results of uncorrelated subqueries and calls. An operator keeps them between batches, so that each runs once in a statement.
#[derive(Default)]
pub(crate) struct InitPlans(BTreeMap<PlanId, Answers>);

impl std::fmt::Debug for InitPlans {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl InitPlans {
    /// Like [`project`], for one of several batches.
    pub async fn project(&mut self, plan: &Arc<QueryPlan>, running: &Running, rows: Vec<Row>) -> Result<Vec<Row>> {
        if !plan.traits.has(Traits::WAITS | Traits::COSTLY) && plan.root.inputs.is_empty() {
            return evaluate(plan, running, rows);
        }

        let known = self.0.remove(&plan.id).unwrap_or_default();
        let (rows, known) = execute(plan, running, rows, known).boxed().await?;
        if !known.subqueries.is_empty() || !known.first_calls.is_empty() {
            self.0.insert(plan.id, known);
        }
        Ok(rows)
    }
}

/// Computes an output row for each row.
pub async fn project(projection: &Projection, running: &Running, rows: Vec<Row>) -> Result<Vec<Row>> {
    InitPlans::default().project(projection, running, rows).await
}

/// The outputs for a row as far as they are cheap and have no effects. The others, and those that fail, are NULL.
pub(crate) fn preview(projection: &Projection, running: &Running, row: &[Datum]) -> Row {
    let mut columns = vec![Datum::Null; projection.columns.len()];
    projection.root.columns.iter().zip(row).for_each(|(id, value)| columns[*id] = value.clone());

    let context = EvalContext { row: &columns, ..running.eval_context() };
    let value = |output: &Expr| {
        let is_plain = !output.traits.has(Traits::WAITS | Traits::COSTLY | Traits::VOLATILE | Traits::EFFECTS);
        is_plain.then(|| output.eval(&context).ok()).flatten().unwrap_or_default()
    };
    projection.outputs.iter().map(value).collect()
}

/// Plain expressions of the given values need no execution.
fn evaluate(plan: &QueryPlan, running: &Running, mut rows: Vec<Row>) -> Result<Vec<Row>> {
    let mut columns = Vec::new();
    for row in &mut rows {
        columns.resize_with(plan.columns.len(), Datum::default);
        plan.root.columns.iter().zip(row.drain(..)).for_each(|(id, value)| columns[*id] = value);
        *row = values_of(&plan.outputs, &EvalContext { row: &columns, ..running.eval_context() })?;
        interrupt::check()?;
    }
    Ok(rows)
}

/// Costly expressions run on a query thread, which writes nothing and so can be abandoned at any time.
async fn execute(
    plan: &Arc<QueryPlan>,
    running: &Running,
    rows: Vec<Row>,
    known: Answers,
) -> Result<(Vec<Row>, Answers)> {
    if rows.len() > 1 {
        Box::pin(running.prepare_sequences(&plan.outputs, rows.len())).await?;
    }
    // Within a routine, a row is computed where its simple expressions are, whatever it costs.
    let is_brief = rows.len() == 1
        && !plan.traits.has(Traits::SUBQUERY)
        && !(running.is_outermost && plan.traits.has(Traits::UNBOUNDED));
    if rows.is_empty() || is_brief || !plan.traits.has(Traits::COSTLY | Traits::SUBQUERY) {
        return execute_in(Execution::new(running, plan), rows, known).await;
    }

    let (plan, owned) = (plan.clone(), running.clone());
    let apart = Box::pin(async move {
        let work = owned.apart().work(interrupt::current());
        let projected = execute_in(super::query::apart(&plan, &owned, &work), rows, known);
        interrupt::scope(work, contained_async(owned.levels, Box::pin(projected))).await
    });
    running.apart().run(apart).await
}

async fn execute_in(mut run: Execution<'_>, mut rows: Vec<Row>, known: Answers) -> Result<(Vec<Row>, Answers)> {
    let plan = run.plan;
    let (computed, leaf) = plan.root.unmapped();
    (run.subqueries, run.first_calls) = (known.subqueries, known.first_calls);

    let prefetches = rows.len() > 1 && plan.traits.has(Traits::SUBQUERY) && Shortcut::LookupBatches.is_taken();
    for position in 0..rows.len() {
        if prefetches && position % PREFETCHED_ROWS == 0 {
            let batch = &rows[position..rows.len().min(position + PREFETCHED_ROWS)];
            for (_, value) in computed {
                Box::pin(prefetch_subqueries(std::slice::from_ref(value), &leaf.columns, batch, &mut run)).await?;
            }
            Box::pin(prefetch_subqueries(&plan.outputs, &leaf.columns, batch, &mut run)).await?;
        }

        let row = &mut rows[position];
        leaf.columns.iter().zip(row.drain(..)).for_each(|(id, value)| run.row[*id] = value);
        for (id, value) in computed {
            run.row[*id] = run.eval(value).await?;
        }
        *row = run.eval_all(&plan.outputs).await?;
    }

    run.subqueries.retain(|_, cache| cache.runs_once);
    Ok((rows, Answers { subqueries: run.subqueries, first_calls: run.first_calls }))
}
