//! Which operators can run vectorized. Whether they do is decided by [`crate::executor::physical`].

use sql_bind::tree::{Aggregate, JoinKind, SetKind, Traits};
use sql_error::stack::level;
use sql_plan::QueryPlan;
use sql_plan::arrow_type::has_exact_equality;
use sql_plan::physical::{PhysicalNode, PhysicalPlan};

use super::grouping;
use crate::executor::kernels::sees_changing_settings;

/// Whether an operator can run vectorized.
pub(in crate::executor) fn takes(rel: &PhysicalPlan, plan: &QueryPlan) -> bool {
    // Operators that do not drain their input read a batch ahead.
    let is_pure = || !plan.traits.has_side_effects() || !rel.traits().has_side_effects();
    rel.is_vectorized
        && match &rel.node {
            PhysicalNode::Sort { .. } => true,
            PhysicalNode::Aggregate(aggregate) => {
                let Aggregate { keys, calls, .. } = &**aggregate;
                // Totals over rows that are no batches yet gain nothing by becoming batches.
                let gains = !keys.is_empty()
                    || calls.iter().any(|(_, call)| call.is_distinct)
                    || (!calls.is_empty() && !needs_rows(rel, plan) && is_columnar(&rel.inputs[0], plan));
                gains && grouping::supports(aggregate)
            }
            PhysicalNode::Join { kind, .. } => {
                let right = [&rel.inputs[1], rel.inputs[1].unfiltered().1];
                *kind != JoinKind::Full && !right.iter().any(|rel| has(rel, Traits::WAITS)) && is_pure()
            }
            PhysicalNode::Window(window) => {
                let input = &rel.inputs[0];
                let is_drained = window.partition.is_empty()
                    || matches!(input.node, PhysicalNode::Sort { .. } | PhysicalNode::Window(_));
                is_drained
                    && rel.node.user_aggregates().is_empty()
                    && !has(rel, Traits::VOLATILE)
                    && level(|| is_columnar(input, plan))
            }
            PhysicalNode::SetOperation(set) => match set.kind {
                SetKind::Union => {
                    set.all
                        && set.merge_order.is_empty()
                        && rel.inputs.iter().all(|input| is_columnar(input, plan))
                        && is_pure()
                }
                SetKind::Intersect | SetKind::Except => {
                    // With ALL, one row stands for all that equal it.
                    let are_identical = set.columns.iter().all(|id| has_exact_equality(&plan.columns[*id].ty));
                    !set.columns.is_empty() && (!set.all || are_identical) && is_pure()
                }
                SetKind::Recursive(_) => false,
            },
            _ => false,
        }
}

/// Whether an operator is a sort, aggregate or join that DataFusion can execute, or a filter or projection of one.
pub(in crate::executor) fn gives_batches(rel: &PhysicalPlan, plan: &QueryPlan) -> bool {
    let source = source_of(rel, plan);
    !matches!(source.node, PhysicalNode::Window(_) | PhysicalNode::SetOperation(_)) && level(|| takes(source, plan))
}

/// Whether an operator's batches can be computed without making rows first.
pub(super) fn is_columnar(rel: &PhysicalPlan, plan: &QueryPlan) -> bool {
    let source = source_of(rel, plan);
    source.as_scan().is_some() || level(|| takes(source, plan))
}

/// The operator below the filters and projections that can be evaluated a batch at a time.
pub(super) fn source_of<'p>(mut rel: &'p PhysicalPlan, plan: &QueryPlan) -> &'p PhysicalPlan {
    let is_batched = |rel: &PhysicalPlan| match &rel.node {
        // A condition without columns is tested before the input starts.
        PhysicalNode::Filter { conditions } => {
            rel.as_scan().is_none() && conditions.iter().all(|test| test.uses(|_| true))
        }
        node => matches!(node, PhysicalNode::Map { .. }),
    };
    while is_batched(rel) && !needs_rows(rel, plan) {
        rel = &rel.inputs[0];
    }
    rel
}

/// Whether the row executor must evaluate an operator's own expressions.
pub(super) fn needs_rows(rel: &PhysicalPlan, plan: &QueryPlan) -> bool {
    let mut found = has(rel, Traits::WAITS | Traits::COSTLY | Traits::VOLATILE);
    rel.node.for_each_expr(|expr| found |= sees_changing_settings(expr, plan));
    found
}

/// The operators of DataFusion's plan for one that it takes, each before those below it; and the leaves of that plan.
pub(in crate::executor) fn outline<'p>(
    rel: &'p PhysicalPlan,
    plan: &QueryPlan,
) -> (Vec<&'p PhysicalPlan>, Vec<&'p PhysicalPlan>) {
    let (mut operators, mut leaves, mut todo) = (Vec::new(), Vec::new(), vec![rel]);
    while let Some(rel) = todo.pop() {
        if !gives_batches(rel, plan) {
            leaves.push(rel);
            continue;
        }
        operators.push(rel);
        // A join reads what its probe would have built a table of.
        todo.extend(rel.inputs.get(1).and_then(|right| right.unfiltered().1.inputs.first()));
        todo.push(&rel.inputs[0]);
    }
    (operators, leaves)
}

pub(super) fn has(rel: &PhysicalPlan, traits: Traits) -> bool {
    let mut found = false;
    rel.node.for_each_expr(|expr| found |= expr.traits.has(traits));
    found
}
