//! Which columns each operator must give. What nobody uses is not computed, not decoded and not kept.

use sql_bind::tree::{Columns, Expr};
use sql_error::stack::level;

use super::plan::{PhysicalNode, PhysicalPlan};

/// Removes unused columns, and sets [`PhysicalPlan::columns`].
pub(super) fn prune_columns(plan: &mut PhysicalPlan, outputs: &[Expr]) {
    let mut needed = Columns::new();
    outputs.iter().for_each(|output| output.for_each_column(|id| _ = needed.insert(id)));
    prune(plan, &needed);
}

/// `needed` may name columns of other operators too.
fn prune(plan: &mut PhysicalPlan, needed: &Columns) {
    match &mut plan.node {
        PhysicalNode::Map { values: list } => list.retain(|(id, expr)| needed.contains(id) || expr.is_volatile()),
        PhysicalNode::Aggregate(aggregate) | PhysicalNode::GroupAggregate(aggregate) => aggregate
            .calls
            .retain(|(id, call)| needed.contains(id) || call.args.iter().chain(&call.filter).any(Expr::is_volatile)),
        _ => {}
    }
    if matches!(&plan.node, PhysicalNode::Map { values: list } if list.is_empty()) {
        *plan = plan.inputs.remove(0);
        return level(|| prune(plan, needed));
    }
    let mut columns = Vec::new();
    if let PhysicalNode::SetOperation(set) = &plan.node {
        for (input, sources) in plan.inputs.iter_mut().zip(&set.sources) {
            level(|| prune(input, &sources.iter().copied().collect()));
        }
    } else if !plan.inputs.is_empty() {
        let mut below = needed.clone();
        plan.node.add_used(&mut below);
        if let [_, second] = &mut plan.inputs[..] {
            level(|| prune(second, &below));
            if matches!(plan.node, PhysicalNode::Join { .. }) {
                below.extend(second.outer());
                columns.extend(&second.columns);
            }
        }
        level(|| prune(&mut plan.inputs[0], &below));
        columns.extend(&plan.inputs[0].columns);
    }
    plan.node.add_defined(&mut columns);
    columns.retain(|id| needed.contains(id));
    plan.columns = columns;
}
