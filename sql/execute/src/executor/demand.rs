//! How many rows of a query are needed. Rows that nobody asks for must cause neither effects nor errors.

use shortcuts::Shortcut;
use sql_bind::tree::{JoinKind, LockPhase, Traits};
use sql_plan::QueryPlan;
use sql_plan::physical::{PhysicalNode, PhysicalPlan};

/// The rows that the caller of a query will take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// All of them.
    All,
    /// At most so many.
    First(usize),
    /// An unknown number, as of a cursor. A query with effects computes one row per request. Any other may read ahead, and reports an
    /// error after the rows before it.
    Incremental,
}

impl Demand {
    pub(super) fn rows_max(self) -> usize {
        if let Demand::First(rows) = self { rows } else { usize::MAX }
    }
}

/// The size of the next page or batch, after one of so many rows was not enough. It grows more slowly in the range of common
/// limits, which are mostly missed by a few rows, because the excess multiplies through each join.
pub(super) fn next_batch_rows(rows: u64) -> u64 {
    rows.saturating_mul(if Shortcut::GradualGrowth.is_taken_if((8..128).contains(&rows)) { 2 } else { 4 })
}

/// Whether computing a query's rows may change anything.
pub fn has_effects(plan: &QueryPlan) -> bool {
    plan.traits.has_side_effects()
}

/// Whether a query may have more effects after it has given its first row.
pub fn has_effects_after_first_row(plan: &QueryPlan) -> bool {
    let mut per_row = plan.outputs.iter().fold(Traits::default(), |traits, output| traits | output.traits);
    let mut rel = &plan.root;
    while passes_rows(rel) {
        rel.node.for_each_expr(|expr| per_row = per_row | expr.traits);
        rel = &rel.inputs[0];
    }
    match &rel.node {
        PhysicalNode::Unit => false,
        PhysicalNode::Scan(scan) if scan.access.is_point(&scan.table) => false,
        PhysicalNode::Functions { .. } | PhysicalNode::Sort { .. } | PhysicalNode::Aggregate(_) => {
            per_row.has_side_effects()
        }
        _ => has_effects(plan),
    }
}

/// Whether a query that runs to its end reads all rows of the shared WITH item at this position.
pub(crate) fn drains_cte(plan: &QueryPlan, cte: usize) -> bool {
    let mut drained = vec![&plan.root];
    while let Some(rel) = drained.pop() {
        match &rel.node {
            PhysicalNode::SharedCte { position, .. } if *position == cte => return true,
            PhysicalNode::Limit { .. } => {}
            PhysicalNode::Filter { conditions } if conditions.iter().any(|condition| !condition.uses(|_| true)) => {}
            PhysicalNode::Join { kind, .. } if *kind != JoinKind::Full => drained.push(&rel.inputs[0]),
            _ => drained.extend(&rel.inputs),
        }
    }
    false
}

/// Whether some operator of a query may be left before its end.
pub(super) fn may_stop_early(plan: &QueryPlan, demand: Demand) -> bool {
    let mut found = demand != Demand::All || plan.traits.has(Traits::SUBQUERY);
    plan.root.walk_with_subplans(&plan.subplans, &mut |rel| found |= matches!(rel.node, PhysicalNode::Limit { .. }));
    found
}

/// Whether an operator's rows go straight to the result, so that the demand applies to it too.
pub(super) fn feeds_result(operator: &PhysicalPlan, plan: &QueryPlan) -> bool {
    let mut pipeline = std::iter::successors(Some(&plan.root), |rel| rel.inputs.first().filter(|_| passes_rows(rel)));
    pipeline.any(|rel| rel.id == operator.id)
}

fn passes_rows(rel: &PhysicalPlan) -> bool {
    matches!(rel.node, PhysicalNode::Filter { .. } | PhysicalNode::Map { .. } | PhysicalNode::Limit { .. })
        || is_recheck(rel)
}

/// Whether an operator only skips the changed rows among those that another has locked.
pub(super) fn is_recheck(rel: &PhysicalPlan) -> bool {
    matches!(&rel.node, PhysicalNode::Lock { tables, .. } if tables[0].phase == LockPhase::Recheck)
}
