//! Runs a locking query so that each fetch reads and locks only the rows that it returns.

use std::sync::Arc;

use sql_bind::tree::{Columns, LockWait, Traits};
use sql_plan::QueryPlan;
use sql_plan::physical::{PhysicalNode, PhysicalPlan};

use super::{inline_streamed_ctes, is_plain, streams};
use crate::executor::Result;
use crate::executor::demand::{Demand, is_recheck};
use crate::executor::lock::is_scan_of;
use crate::executor::query::execute_for;
use crate::{RowStream, Running};

/// Starts a query of which the opening statement fetches `first_rows`. `None` if it should lock all its rows now.
///
/// # Errors
/// Those of starting the query.
pub async fn execute_locking_on_demand(
    plan: &QueryPlan,
    running: &Running,
    first_rows: usize,
) -> Result<Option<RowStream>> {
    let Some(routines) = &running.routines else { return Ok(None) };
    let Some(plan) = paced_plan(plan, running, first_rows) else { return Ok(None) };

    *routines.rows_requested.lock() = Some(first_rows);
    execute_for(&plan, running, Demand::Incremental).await.map(Some)
}

fn paced_plan(plan: &QueryPlan, running: &Running, first_rows: usize) -> Option<Arc<QueryPlan>> {
    let mut rel = plan.root.clone();
    inline_streamed_ctes(&mut rel, &plan.outputs, plan);

    let mut locks = 0;
    let with_outputs = rel.clone().filter(plan.outputs.clone());
    with_outputs.walk_with_subplans(&plan.subplans, &mut |part| {
        locks += usize::from(matches!(part.node, PhysicalNode::Lock { .. }) && !is_recheck(part))
    });

    let mut lock = &mut rel;
    loop {
        lift_limit(lock);
        if rows_max(lock, running).is_some_and(|rows| rows <= first_rows) {
            return None;
        }
        if !streams(lock) && !is_recheck(lock) {
            break;
        }
        lock.lookahead_rows = 0;
        lock.is_vectorized = false;
        lock = &mut lock.inputs[0];
    }
    if locks != 1 || !may_wait(lock) {
        return None;
    }

    let mut columns = Columns::from_iter(lock.columns.iter().copied());
    lock.node.add_used(&mut columns);
    lock.columns = Vec::from_iter(columns);

    // Taking a lock is a side effect, and the transaction may write between two fetches.
    let traits = plan.traits | Traits::VOLATILE | Traits::EFFECTS | Traits::SEES_WRITES;
    Some(Arc::new(plan.part(rel, plan.outputs.clone(), traits)))
}

/// Whether an operator takes locks, and should leave them to later statements. Other queries lock their rows at once,
/// which takes fewer round trips and lets the statement run again after a conflict.
fn may_wait(lock: &PhysicalPlan) -> bool {
    let PhysicalNode::Lock { tables, .. } = &lock.node else { return false };
    let avoids_conflicts = tables.iter().all(|table| table.wait == LockWait::SkipLocked);

    // A changed row is evaluated again by itself, which would be wrong under a limit.
    let mut unseen = Vec::from_iter(tables);
    let mut pending = vec![lock];
    while let Some(rel) = pending.pop() {
        match &rel.node {
            PhysicalNode::Scan(scan) => unseen.retain(|locked| !is_scan_of(scan, locked)),
            PhysicalNode::Limit { .. } => {}
            _ => pending.extend(&rel.inputs),
        }
    }
    unseen.is_empty() && (avoids_conflicts || lock.traits().has_side_effects())
}

/// Moves a limit from below a lock to above it, so that it does not count skipped rows.
fn lift_limit(lock: &mut PhysicalPlan) {
    let PhysicalNode::Lock { wanted, .. } = &mut lock.node else { return };
    let limit = &mut lock.inputs[0];
    match &limit.node {
        PhysicalNode::Limit { counts, ties } if ties.is_empty() && counts.iter().all(is_plain) => {
            wanted.clone_from(counts)
        }
        _ => return,
    }
    std::mem::swap(&mut lock.node, &mut limit.node);
    limit.inputs[0].bound_sorts(&[]);
}

/// The most rows that a limit or a lock can return, if that is known.
fn rows_max(rel: &PhysicalPlan, running: &Running) -> Option<usize> {
    match &rel.node {
        PhysicalNode::Limit { counts, ties } if ties.is_empty() && is_plain(&counts[0]) => {
            counts[0].eval(&running.eval_context()).ok()?.as_i64()?.try_into().ok()
        }
        PhysicalNode::Lock { .. } if let PhysicalNode::Scan(scan) = &rel.inputs[0].unfiltered().1.node => {
            scan.access.is_point(&scan.table).then_some(1)
        }
        _ => None,
    }
}
