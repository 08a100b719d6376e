//! Sorts the rows of an UPDATE or DELETE by key, if a subquery of its condition has become the outer side of a join.
//!
//! Locks, triggers and volatile expressions follow the order of the rows. Two statements that took their locks in the
//! orders of their subqueries could deadlock.

use sql_bind::tree::{ColumnId, Expr, SortKey, Traits};
use sql_error::stack::level;

use super::plan::{PhysicalNode, PhysicalPlan};
use super::search::Search;

/// `key` identifies a target row. It is empty for other queries.
pub(super) fn restore(search: &Search<'_>, plan: PhysicalPlan, key: &[Expr]) -> PhysicalPlan {
    let key = Vec::from_iter(key.iter().filter_map(Expr::as_column));
    if !key.is_empty() && is_reordered(&plan, &key) { sorted(search, plan, &key) } else { plan }
}

fn is_reordered(plan: &PhysicalPlan, key: &[ColumnId]) -> bool {
    std::iter::successors(Some(plan), |plan| plan.inputs.first())
        .filter(|plan| matches!(plan.node, PhysicalNode::Join { .. }))
        .any(|join| join.is_vectorized || defines(&join.inputs[1], key))
}

/// Volatile conditions stay above the sort, so that each is tested just before its row is written.
fn sorted(search: &Search<'_>, mut plan: PhysicalPlan, key: &[ColumnId]) -> PhysicalPlan {
    if matches!(plan.node, PhysicalNode::Filter { .. } | PhysicalNode::Map { .. })
        && plan.traits().has(Traits::VOLATILE | Traits::EFFECTS)
        && defines(&plan.inputs[0], key)
    {
        let input = level(|| sorted(search, plan.inputs.remove(0), key));
        return search.build(plan.node, vec![input]);
    }

    let keys = key.iter().map(|&column| SortKey { column, descending: false, nulls_first: false }).collect();
    search.build(PhysicalNode::Sort { keys, wanted: Vec::new() }, vec![plan])
}

fn defines(plan: &PhysicalPlan, key: &[ColumnId]) -> bool {
    let defined = plan.defined();
    key.iter().all(|id| defined.contains(id))
}
