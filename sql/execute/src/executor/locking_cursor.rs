//! A locking query whose rows are fetched over time, by a cursor, a portal or a loop.
//!
//! It locks rows [on demand](on_demand) if its plan allows. Above READ COMMITTED, a row that changes before it is fetched
//! would then fail the transaction. So unless the query skips such rows, or choosing them has side effects, it runs like this:
//!
//! ```text
//!   when it opens    scan ─▶ WHERE ─▶ lock ─▶ kept rows
//!   at each fetch                             kept rows ─▶ skip the changed ones ─▶ select list with side effects
//! ```

mod on_demand;

use std::sync::Arc;

use futures::stream;
use sql_bind::tree::{ColumnId, Expr, JoinKind, LockPhase, LockedTable, Supplier, Traits};
use sql_plan::QueryPlan;
use sql_plan::physical::{PhysicalNode, PhysicalPlan};

use super::demand::{Demand, has_effects, is_recheck};
use super::lock::row_keys;
use super::query::execute_for;
use super::{Result, is_row_error};
use crate::{Batch, KeptRows, RowStream, Running};
pub use on_demand::execute_locking_on_demand;

/// Whether a part of a locking query runs only when its rows are fetched.
pub fn reads_after_locking(plan: &QueryPlan) -> bool {
    split(plan).is_some()
}

/// Locks the rows of a query. The stream then gives one row per request.
///
/// # Errors
/// Those of the query; 53200.
pub async fn execute_locking(plan: &QueryPlan, running: &Running) -> Result<RowStream> {
    let Some(Split { locked, rest, counts }) = split(plan) else {
        return lock_all(plan, plan.root.clone(), plan.outputs.clone(), Demand::Incremental, running).await;
    };

    let mut demand = Demand::Incremental;
    if let [count, offset] = &counts[..]
        && let Some(count) = count.eval(&running.eval_context())?.as_i64()
    {
        let offset = offset.eval(&running.eval_context())?.as_i64().unwrap_or(0);
        demand = Demand::First(usize::try_from(count.saturating_add(offset)).unwrap_or(0));
    }

    let outputs = references(plan, &locked.columns);
    let rows = lock_all(plan, locked, outputs, demand, running).await?;
    let running = Running { steps: vec![rows.into_step(&running.memory)], ..running.clone() };
    execute_for(&part_of(plan, rest, plan.outputs.clone()), &running, Demand::Incremental).await
}

/// A query in two parts.
struct Split {
    locked: PhysicalPlan,
    /// The operators above, which read the locked rows as a step.
    rest: PhysicalPlan,
    /// The count and offset of a limit in `rest` that also bounds the locks.
    counts: Vec<Expr>,
}

/// Splits off the top operators and the select list, if they have side effects and lock nothing.
fn split(plan: &QueryPlan) -> Option<Split> {
    let mut rest = has_effects(plan).then(|| plan.root.clone())?;
    let mut counts = Vec::new();

    let mut rel = &mut rest;
    loop {
        match &rel.node {
            PhysicalNode::Limit { counts: own, ties }
                if ties.is_empty() && own.iter().all(is_plain) && is_recheck(&rel.inputs[0]) =>
            {
                counts.clone_from(own);
            }
            PhysicalNode::Map { .. } | PhysicalNode::Filter { .. } => {}
            _ if is_recheck(rel) => {}
            _ => break,
        }
        rel.lookahead_rows = 0;
        rel = &mut rel.inputs[0];
    }
    let step = PhysicalPlan::leaf(PhysicalNode::Supplied {
        source: Supplier::Source,
        name: String::new(),
        columns: rel.columns.clone(),
    });
    let step = PhysicalPlan { id: rel.id, rows: rel.rows, columns: rel.columns.clone(), ..step };
    let locked = std::mem::replace(rel, step);

    let with_outputs = rest.clone().filter(plan.outputs.clone());
    let mut must_run_now = false;
    with_outputs.walk_with_subplans(&plan.subplans, &mut |rel| match &rel.node {
        PhysicalNode::Lock { .. } => must_run_now |= !is_recheck(rel),
        // Both parts might read it, and it must run once.
        PhysicalNode::Cte { cte, .. } => must_run_now |= cte.traits.has(Traits::VOLATILE),
        _ => {}
    });
    (with_outputs.traits().has_side_effects() && !must_run_now).then_some(Split { locked, rest, counts })
}

/// Whether the count of a limit can be evaluated ahead.
fn is_plain(count: &Expr) -> bool {
    !count.traits.has(Traits::WAITS | Traits::VOLATILE)
}

/// Runs a part of a plan to its end. The stream skips the rows that have changed by the time they are requested.
async fn lock_all(
    plan: &QueryPlan,
    mut rel: PhysicalPlan,
    mut outputs: Vec<Expr>,
    demand: Demand,
    running: &Running,
) -> Result<RowStream> {
    inline_streamed_ctes(&mut rel, &outputs, plan);
    let (tables, keys) = expose_keys(&mut rel);
    let width = outputs.len();
    outputs.extend(references(plan, &keys));
    let part = part_of(plan, rel, outputs);

    let mut kept = KeptRows::new(&running.memory);
    let read = async {
        let mut rows = execute_for(&part, running, demand).await?;
        while let Some(batch) = rows.next().await? {
            batch.into_iter().try_for_each(|row| kept.push(row))?;
        }
        Ok(())
    };
    let outcome: Result<()> = Box::pin(read).await;
    let error = match outcome {
        Err(error) if !is_row_error(&error) || has_effects(&part) => return Err(error),
        outcome => outcome.err(),
    };

    let (rows, hold) = kept.into_parts();
    let changed = running.routines.as_ref().and_then(|routines| routines.changed_rows.clone());
    let memory = running.memory.clone();
    let batches = rows.into_iter().map(move |mut row| {
        let values = row.split_off(width);
        let value = |id| &values[keys.iter().position(|key| *key == id).expect("the key columns were added")];
        let stored = row_keys(&tables, value)?;
        let is_changed = changed.as_ref().is_some_and(|changed| changed.includes_any(&stored));
        Batch::counted(if is_changed { Vec::new() } else { vec![row] }, &memory)
    });
    Ok(RowStream::stream(stream::iter(batches.chain(error.map(Err)))).holding(hold))
}

/// Whether an operator passes on the rows of its first input as they are requested.
fn streams(rel: &PhysicalPlan) -> bool {
    match rel.node {
        PhysicalNode::Join { kind, .. } => kind != JoinKind::Full,
        _ => matches!(rel.node, PhysicalNode::Filter { .. } | PhysicalNode::Map { .. } | PhysicalNode::Limit { .. }),
    }
}

/// Replaces the WITH queries whose rows stream to the top, and that have no other reader, with their plans.
fn inline_streamed_ctes(top: &mut PhysicalPlan, outputs: &[Expr], plan: &QueryPlan) {
    let mut reads = Vec::new();
    top.clone().filter(outputs.to_vec()).walk_with_subplans(&plan.subplans, &mut |rel| {
        if let PhysicalNode::Cte { cte, .. } = &rel.node {
            reads.push(cte.id);
        }
    });

    let mut next = Some(top);
    while let Some(rel) = next {
        if let PhysicalNode::Cte { cte, columns: ids } = &rel.node
            && reads.iter().filter(|id| **id == cte.id).count() == 1
        {
            let renamed = ids.iter().copied().zip(references(plan, &cte.columns)).collect();
            rel.inputs = vec![cte.root.clone()];
            rel.node = PhysicalNode::Map { values: renamed };
        }
        next = if streams(rel) { rel.inputs.first_mut() } else { None };
    }
}

/// Finds the lock whose rows stream to the top of a plan, and passes its key columns up. Returns its tables and those columns.
fn expose_keys(top: &mut PhysicalPlan) -> (Vec<LockedTable>, Vec<ColumnId>) {
    let source = std::iter::successors(Some(&*top), |rel| rel.inputs.first().filter(|_| streams(rel))).last();
    let tables = match source.map(|rel| &rel.node) {
        Some(PhysicalNode::Lock { tables, .. }) if tables[0].phase != LockPhase::Acquire => tables.clone(),
        _ => Vec::new(),
    };
    let keys = Vec::from_iter(tables.iter().flat_map(|table| &table.key).copied());

    let mut next = Some(top);
    while let Some(rel) = next {
        let missing = Vec::from_iter(keys.iter().filter(|key| !rel.columns.contains(key)));
        rel.columns.extend(missing);
        next = if streams(rel) { rel.inputs.first_mut() } else { None };
    }
    (tables, keys)
}

fn references(plan: &QueryPlan, ids: &[ColumnId]) -> Vec<Expr> {
    ids.iter().map(|id| Expr::column(*id, plan.columns[*id].ty.clone())).collect()
}

fn part_of(plan: &QueryPlan, rel: PhysicalPlan, outputs: Vec<Expr>) -> Arc<QueryPlan> {
    let traits = outputs.iter().fold(rel.traits(), |traits, output| traits | output.traits);
    Arc::new(plan.part(rel, outputs, traits))
}
