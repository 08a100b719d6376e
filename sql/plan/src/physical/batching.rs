//! Marks the operators that read their input ahead, so that the index lookups of many rows share their requests.
//!
//! Joins, filters and projections can do that. A correlated subquery elsewhere moves into a projection first.

use shortcuts::Shortcut;
use sql_bind::tree::{ColumnId, Expr, JoinKind, Op, Traits};
use sql_error::stack::level;

use super::plan::{PhysicalNode, PhysicalPlan, Subplans};
use super::properties::row_count;
use crate::logical::Context;

/// The rows in the first batch: without a limit, and below a limit that is not a constant.
const FIRST_BATCH_ROWS: usize = 128;
const UNKNOWN_LIMIT_ROWS: usize = 8;

/// The first page of a lookup holds at least this multiple of its estimated rows, and at least so many.
const FIRST_PAGE_MARGIN: f64 = 4.0;
const FIRST_PAGE_ROWS_MIN: f64 = 16.0;

/// Whether the executor can prefetch index lookups for a plan, given its outer rows. REQUIRES: the plan is marked.
fn makes_lookups(plan: &PhysicalPlan) -> bool {
    let below = |input| level(|| makes_lookups(input));
    match &plan.node {
        PhysicalNode::Scan(scan) => scan.access.is_lookup(),
        PhysicalNode::Probe(probe) => probe.is_indexed && below(&plan.inputs[1]),
        PhysicalNode::SetOperation(_) => plan.inputs.iter().any(below),
        PhysicalNode::Lock { .. } => false,
        _ => plan.lookahead_rows > 0 || plan.inputs.first().is_some_and(below),
    }
}

fn has_lookups(expr: &Expr, subplans: &Subplans) -> bool {
    let is_batched = |op: &Op| match op {
        Op::Subquery(subquery) => {
            !subquery.outer.is_empty()
                && !subquery.traits.has(Traits::VOLATILE)
                && makes_lookups(&subplans[&subquery.id])
        }
        _ => false,
    };
    expr.traits.has(Traits::SUBQUERY)
        && (is_batched(&expr.op) || expr.args.iter().any(|arg| level(|| has_lookups(arg, subplans))))
}

/// Gives subqueries operators of their own. Returns whether the plan has changed.
pub(super) fn isolate_subqueries(
    plan: &mut PhysicalPlan,
    outputs: &mut [Expr],
    subplans: &Subplans,
    context: &Context,
) -> bool {
    let has_changed = isolate_in_operators(plan, subplans, context);
    let Some(last) = outputs.iter().rposition(|output| has_lookups(output, subplans)) else { return has_changed };
    if plan.is_one_row() || outputs.iter().any(|output| output.traits.has(Traits::SEES_WRITES)) {
        return has_changed;
    }

    // The outputs before it move too, which keeps the order of evaluation.
    let moved = outputs[..=last].iter_mut().filter(|output| !output.is_leaf());
    *plan = std::mem::take(plan).map(moved.map(|output| to_column(output, context)).collect());
    true
}

fn isolate_in_operators(plan: &mut PhysicalPlan, subplans: &Subplans, context: &Context) -> bool {
    let mut has_changed = false;
    for input in &mut plan.inputs {
        has_changed |= level(|| isolate_in_operators(input, subplans, context));
    }

    let added = match (&mut plan.node, &plan.inputs[..]) {
        (PhysicalNode::Aggregate(aggregate) | PhysicalNode::GroupAggregate(aggregate), _) => {
            let unfiltered = aggregate.calls.iter_mut().filter(|(_, call)| call.filter.is_none());
            let args = unfiltered
                .flat_map(|(_, call)| &mut call.args)
                .filter(|arg| has_lookups(arg, subplans) && !arg.is_volatile());
            let columns: Vec<_> = args.map(|arg| to_column(arg, context)).collect();
            (!columns.is_empty()).then_some(PhysicalNode::Map { values: columns })
        }
        // The scan tests the conditions before the first subquery itself, on its stored rows or cached columns.
        (PhysicalNode::Filter { conditions }, [input @ PhysicalPlan { node: PhysicalNode::Scan(_), .. }])
            if !input.is_one_row() =>
        {
            let is_plain = |condition: &&Expr| !condition.traits.has(Traits::WAITS) && condition.uses(|_| true);
            let plain = conditions.iter().take_while(is_plain).count();
            let splits = plain > 0 && conditions.get(plain).is_some_and(|next| next.traits.has(Traits::SUBQUERY));
            splits.then(|| PhysicalNode::Filter { conditions: conditions.drain(..plain).collect() })
        }
        _ => None,
    };

    let Some(node) = added else { return has_changed };
    plan.inputs[0] = std::mem::take(&mut plan.inputs[0]).then(node);
    true
}

/// Replaces an expression with a new column, and returns the column's definition.
fn to_column(expr: &mut Expr, context: &Context) -> (ColumnId, Expr) {
    let id = context.new_column(expr.ty.clone());
    (id, std::mem::replace(expr, Expr::column(id, expr.ty.clone())))
}

/// The rows of its first input that an operator needs to return so many. Fewer suffice if statistics promise many matches.
fn left_rows_for(plan: &PhysicalPlan, wanted: usize) -> usize {
    /// Another round of lookups takes longer than a few needless ones.
    const MARGIN: f64 = 2.0;

    let (PhysicalNode::Join { .. }, [left, right]) = (&plan.node, &plan.inputs[..]) else { return wanted };
    let expected = wanted as f64 * MARGIN * left.rows.max(1.0) / plan.rows.max(1.0);
    if right.is_analyzed() { wanted.min(expected.ceil() as usize) } else { wanted }
}

/// Bounds the first page of a lookup below a limit. A common key may have far more rows than are estimated or wanted.
fn limit_first_page(plan: &mut PhysicalPlan, wanted: usize) {
    if let PhysicalNode::Scan(scan) = &mut plan.node
        && scan.access.wanted.is_empty()
        && scan.access.is_lookup()
        && scan.statistics.is_some()
        && !scan.access.is_point(&scan.table)
        && !scan.table.is_regional()
        && Shortcut::GradualGrowth.is_taken()
    {
        let rows = (wanted as f64).max(plan.rows * FIRST_PAGE_MARGIN).max(FIRST_PAGE_ROWS_MIN);
        scan.access.wanted = vec![row_count(rows as i64)];
    }
}

/// What reading an operator's rows early would do.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effects {
    None,
    /// It locks rows or runs another statement, which matters if a limit would have stopped it.
    BeyondLimit,
    Visible,
}

/// Sets [`PhysicalPlan::lookahead_rows`]. `wanted` is the number of rows after which the reader is likely to stop.
pub(super) fn mark(plan: &mut PhysicalPlan, wanted: Option<usize>, subplans: &Subplans) -> Effects {
    if let Some(wanted) = wanted {
        limit_first_page(plan, wanted);
    }

    let wanted_left = wanted.map(|rows| left_rows_for(plan, rows));
    let wanted_of_input = |position: usize, node: &PhysicalNode| match node {
        PhysicalNode::Limit { counts, .. } if counts[0].as_const().is_none_or(|count| !count.is_null()) => {
            let rows = |count: &Expr| Some(count.as_const()?.as_i64().unwrap_or(0).clamp(0, u16::MAX.into()) as usize);
            Some(counts.iter().map(rows).sum::<Option<usize>>().unwrap_or(UNKNOWN_LIMIT_ROWS))
        }
        PhysicalNode::Sort { .. } | PhysicalNode::Aggregate(_) => None,
        // Only the next row shows that a run has ended.
        PhysicalNode::IncrementalSort { .. } | PhysicalNode::GroupAggregate(_) => wanted.map(|rows| rows + 1),
        PhysicalNode::Join { kind: JoinKind::Semi | JoinKind::Anti, .. } if position == 1 => Some(1),
        _ if position == 0 => wanted_left,
        _ => wanted,
    };
    let inputs = plan.inputs.iter_mut().enumerate();
    let inputs: Vec<_> =
        inputs.map(|(at, input)| level(|| mark(input, wanted_of_input(at, &plan.node), subplans))).collect();

    let (mut traits, mut has_subquery_lookups) = (Traits::default(), false);
    plan.node.for_each_expr(|expr| {
        traits = traits | expr.traits;
        has_subquery_lookups |= has_lookups(expr, subplans);
    });
    let gains = match plan.node {
        PhysicalNode::Join { kind: JoinKind::Inner | JoinKind::Left | JoinKind::Semi | JoinKind::Anti, .. } => {
            makes_lookups(&plan.inputs[1])
        }
        PhysicalNode::Filter { .. } | PhysicalNode::Map { .. } => {
            has_subquery_lookups && !traits.has(Traits::SEES_WRITES)
        }
        _ => false,
    };
    let tolerated = if wanted.is_some() { Effects::None } else { Effects::BeyondLimit };
    plan.lookahead_rows = match gains && inputs[0] <= tolerated && Shortcut::LookupBatches.is_taken() {
        true => wanted_left.unwrap_or(FIRST_BATCH_ROWS).clamp(1, Shortcut::LookupBatches.batch_rows(FIRST_BATCH_ROWS)),
        false => 0,
    };

    let own = match &plan.node {
        PhysicalNode::Cte { cte, .. } if cte.traits.has(Traits::VOLATILE | Traits::EFFECTS) => Effects::Visible,
        _ if traits.has(Traits::VOLATILE | Traits::EFFECTS) => Effects::Visible,
        PhysicalNode::Lock { .. } | PhysicalNode::SharedCte { .. } | PhysicalNode::Supplied { .. } => {
            Effects::BeyondLimit
        }
        _ => Effects::None,
    };
    inputs.into_iter().fold(own, Effects::max)
}
