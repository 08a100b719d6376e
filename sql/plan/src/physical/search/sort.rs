//! Enforces an order: by asking the input for it, by sorting runs of a partly ordered input, or by a full sort.
//!
//! The functions here sort by the first value of each key, which must be computable from the input's rows.

use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Expr, SetKind, SortKey};
use sql_error::stack::level;

use super::Search;
use crate::logical::LogicalNode;
use crate::physical::dependencies::reduce_order;
use crate::physical::memo::Group;
use crate::physical::order::{below_map, common_prefix, is_of_table};
use crate::physical::plan::{PhysicalNode, PhysicalPlan};
use crate::physical::properties::{OrderKey, Planned, Required};

/// A plan that can stop early is kept unless a sort saves this much. Small tables may have grown since they were analyzed.
const SAVED_COST_MIN: f64 = 1_000.0;

/// Plans a logical sort of `input`.
pub(super) fn plan(search: &Search<'_>, input: &Group, keys: &[SortKey], mut required: Required) -> Planned {
    let own = keys.iter().map(|key| OrderKey {
        values: vec![Expr::column(key.column, search.context.ty(key.column))],
        descending: key.descending,
        nulls_first: Some(key.nulls_first),
        is_approximate: false,
    });
    let own = reduce_order(input, &required.conditions, own.collect());
    let requested = std::mem::replace(&mut required.order, own);

    // Two sorts may compute the same key into different columns.
    let mut sorted = common_prefix(&requested, &required.order);
    if let LogicalNode::Map { values } = &input.node
        && sorted < requested.len()
    {
        sorted = sorted.max(common_prefix(&below_map(requested, values), &below_map(required.order.clone(), values)));
    }
    Planned { plan: cheapest(search, input, required), sorted }
}

/// A plan that has the whole required order without a full sort.
pub(super) fn streaming(search: &Search<'_>, group: &Group, mut required: Required) -> Option<PhysicalPlan> {
    required.order = reduce_order(group, &required.conditions, required.order);
    from_input_order(search, group, &required)
}

/// A plan that sorts all rows.
pub(super) fn full(search: &Search<'_>, group: &Group, required: Required) -> PhysicalPlan {
    let Required { conditions, is_lookup, order, .. } = required;
    let is_unordered = Shortcut::BulkReads.is_enabled();
    let input = search.plan(group, Required { is_lookup, is_unordered, ..Required::matching(conditions) }).plan;

    let (input, keys) = with_key_columns(search, input, &order);
    search.build(PhysicalNode::Sort { keys, wanted: Vec::new() }, vec![input])
}

/// Computes the keys that are not columns yet.
pub(super) fn with_key_columns(
    search: &Search<'_>,
    plan: PhysicalPlan,
    order: &[OrderKey],
) -> (PhysicalPlan, Vec<SortKey>) {
    let mut computed = Vec::new();
    let mut column_of = |value: &Expr| -> ColumnId {
        value.as_column().unwrap_or_else(|| {
            let id = search.context.new_column(value.ty.clone());
            computed.push((id, value.clone()));
            id
        })
    };

    let keys = Vec::from_iter(order.iter().map(|key| SortKey {
        column: column_of(&key.values[0]),
        descending: key.descending,
        nulls_first: key.nulls_first.unwrap_or(false),
    }));
    (search.map(plan, computed), keys)
}

/// The estimated number of rows that agree in these keys.
pub(super) fn rows_per_run(search: &Search<'_>, plan: &PhysicalPlan, keys: &[OrderKey]) -> f64 {
    let columns = Vec::from_iter(keys.iter().flat_map(|key| key.values[0].columns()));
    plan.rows / search.estimator.groups(&columns, plan.rows).max(1.0)
}

fn cheapest(search: &Search<'_>, group: &Group, required: Required) -> PhysicalPlan {
    let Some(ordered) = from_input_order(search, group, &required) else { return full(search, group, required) };
    unless_sorting_is_cheaper(search, group, required, ordered)
}

/// The `ordered` plan, or one that sorts all rows.
pub(super) fn unless_sorting_is_cheaper(
    search: &Search<'_>,
    group: &Group,
    required: Required,
    ordered: PhysicalPlan,
) -> PhysicalPlan {
    // The planner of a single table has already compared its indexes.
    let margin = if required.wanted.is_empty() { 0.0 } else { SAVED_COST_MIN };
    let cost = ordered.cost_of(required.wanted_rows()) - margin;
    let is_settled = required.order.is_empty() || group.scan_below().is_some() || group.is_sorted() || cost <= 0.0;
    if Shortcut::IndexOrder.select(is_settled, is_settled, true) || !search.may_explore() {
        return ordered;
    }

    let sorted = full(search, group, required);
    if sorted.cost.total < cost { sorted } else { ordered }
}

/// REQUIRES: the order is reduced.
fn from_input_order(search: &Search<'_>, group: &Group, required: &Required) -> Option<PhysicalPlan> {
    let is_affordable = search.may_explore() || group.scan_below().is_some();
    if required.order.first().is_some_and(|key| !is_affordable || !may_provide(group, key)) {
        return None;
    }

    let Planned { plan, sorted } = search.plan(group, Required { is_unordered: false, ..required.clone() });
    if sorted == required.order.len() {
        return Some(plan);
    }

    // If all rows are needed, a full sort is faster: it works in batches, and on several nodes.
    (sorted > 0 && Shortcut::IncrementalSort.is_taken_if(!required.wanted.is_empty())).then(|| {
        let (input, keys) = with_key_columns(search, plan, &required.order);
        let startup = input.cost_of(rows_per_run(search, &input, &required.order[..sorted]));
        let mut plan =
            search.build(PhysicalNode::IncrementalSort { keys, presorted: sorted, wanted: Vec::new() }, vec![input]);
        plan.cost.startup = startup;
        plan
    })
}

/// A quick test that spares most hopeless requests, such as one for the order of a sum.
fn may_provide(group: &Group, key: &OrderKey) -> bool {
    let of_inputs = |key: &OrderKey| group.inputs.iter().any(|input| level(|| may_provide(input, key)));
    match &group.node {
        LogicalNode::Scan(scan) => key.is_approximate || is_of_table(scan, key),
        LogicalNode::Map { values } => below_map(vec![key.clone()], values).first().is_some_and(of_inputs),
        LogicalNode::Filter { .. } | LogicalNode::Barrier | LogicalNode::Join { .. } | LogicalNode::Aggregate(_) => {
            of_inputs(key)
        }
        LogicalNode::SetOperation(set) => set.kind == SetKind::Union && key.value_over(group.defined()).is_some(),
        _ => group.is_sorted() && key.value_over(group.defined()).is_some(),
    }
}
