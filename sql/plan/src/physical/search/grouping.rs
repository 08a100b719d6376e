//! Plans GROUP BY, DISTINCT and aggregates: by hashing, from ordered input, or not at all if the rows are unique.
//!
//! `min` and `max` each ask for the first row of an order:
//!
//! ```text
//!   Aggregate max(a), min(b)          Join
//!     Scan                      ─▶      Aggregate max(a) ─ Limit 1 ─ Scan of the index on a, backward
//!                                       Aggregate min(b) ─ Limit 1 ─ Scan of the index on b
//! ```

use shortcuts::Shortcut;
use sql_bind::tree::{Aggregate, AggregateCall, ColumnId, Columns, Expr, JoinKind, Op, Traits};

use super::{Search, sort};
use crate::logical::LogicalNode;
use crate::physical::dependencies::is_unique;
use crate::physical::estimate::rows_read;
use crate::physical::memo::Group;
use crate::physical::order::distinguished_column;
use crate::physical::plan::{PhysicalNode, PhysicalPlan};
use crate::physical::properties::{OrderKey, Planned, Required, row_count};

/// Several indexes are walked only if a row is expected among this many entries of each, and a scan would read more.
const WALKED_ROWS_MAX: f64 = 64.0;

/// More calls of `min` and `max` than this share one scan.
const EXTREMES_MAX: usize = 32;

/// Hashing works in batches and on several nodes, so groups are streamed only if at most this fraction is wanted.
const STREAMED_FRACTION_MAX: f64 = 0.5;

pub(super) fn plan(search: &Search<'_>, input: &Group, aggregate: &Aggregate, required: Required) -> Planned {
    let Aggregate { keys, sets, calls } = aggregate;
    let is_volatile = calls.iter().flat_map(|(_, call)| call.args.iter().chain(&call.filter)).any(Expr::is_volatile);
    let has_choice = sets.is_none() && !is_volatile;
    let may_stream = has_choice && !keys.is_empty() && !input.traits.has(Traits::VOLATILE);
    if may_stream && calls.is_empty() && is_unique(input, &keys.iter().copied().collect()) {
        return search.plan(input, required);
    }

    let streamed = may_stream.then(|| streamed(search, input, aggregate, &required)).flatten();
    let wanted_rows = required.wanted_rows();
    let hashed = || {
        let ignores_order =
            |call: &AggregateCall| matches!(call.function.name, "count" | "sum" | "avg" | "min" | "max");
        let is_unordered =
            !is_volatile && calls.iter().all(|(_, call)| ignores_order(call)) && Shortcut::BulkReads.is_enabled();
        let required =
            Required { is_unordered, is_lookup: required.is_lookup, ..Required::matching(required.conditions) };
        search.build(PhysicalNode::Aggregate(Box::new(aggregate.clone())), vec![search.plan(input, required).plan])
    };

    match streamed {
        Some(streamed) if streamed.sorted > 0 || Shortcut::StreamingAggregate.select(false, false, true) => streamed,
        Some(streamed) => {
            let hashed = hashed();
            if streamed.plan.cost_of(wanted_rows) < hashed.cost.total { streamed } else { hashed.into() }
        }
        None if has_choice && keys.is_empty() => {
            let plain = hashed();
            extremes(search, input, calls, &plain).unwrap_or(plain).into()
        }
        None => hashed().into(),
    }
}

/// Asks the input for an order that keeps each group together, and begins like the required one.
fn streamed(search: &Search<'_>, input: &Group, aggregate: &Aggregate, required: &Required) -> Option<Planned> {
    // Forcing it for every request would double the work at each level of nested groupings.
    let is_limited = !required.wanted.is_empty();
    if !Shortcut::StreamingAggregate.select(false, is_limited, is_limited || input.requests.get() == 0)
        || !search.may_explore()
    {
        return None;
    }

    let grouped = |value: &Expr| distinguished_column(value).filter(|id| aggregate.keys.contains(id));
    let own = |key: &OrderKey| {
        let value = key.values.iter().find(|value| grouped(value).is_some())?;
        Some(OrderKey { values: vec![value.clone()], is_approximate: false, ..*key })
    };
    let mut order = Vec::from_iter(required.order.iter().map_while(own));
    let sorted = order.len();

    let covered: Columns = order.iter().filter_map(|key| grouped(&key.values[0])).collect();
    let descending = order.last().is_some_and(|key| key.descending);
    for id in aggregate.keys.iter().filter(|id| !covered.contains(id)) {
        let values = vec![Expr::column(*id, search.context.ty(*id))];
        order.push(OrderKey { values, descending, nulls_first: Some(descending), is_approximate: false });
    }

    let rows = sort::streaming(search, input, Required { order, ..required.clone() })?;
    let node = match aggregate.calls.is_empty() {
        true => PhysicalNode::Unique { keys: aggregate.keys.clone() },
        false => PhysicalNode::GroupAggregate(Box::new(aggregate.clone())),
    };
    let plan = search.build(node, vec![rows]);
    let stops_early = required.wanted_rows() <= plan.rows * STREAMED_FRACTION_MAX;
    Shortcut::StreamingAggregate.is_taken_if(stops_early).then_some(Planned { plan, sorted })
}

/// Reads each `min` and `max` from one end of an order, if all calls allow it and that beats the `plain` plan.
fn extremes(
    search: &Search<'_>,
    input: &Group,
    calls: &[(ColumnId, AggregateCall)],
    plain: &PhysicalPlan,
) -> Option<PhysicalPlan> {
    let is_extreme = |(_, call): &(ColumnId, AggregateCall)| {
        matches!((call.function.name, &call.user, &call.filter, &call.args[..]), ("min" | "max", None, None, [_]))
            && !call.args[0].traits.has(Traits::SUBQUERY)
    };
    let may_repeat = || !input.traits.has(Traits::VOLATILE | Traits::EFFECTS) && is_worth_repeating(&plain.inputs[0]);
    if calls.len() > EXTREMES_MAX || !calls.iter().all(is_extreme) || (calls.len() > 1 && !may_repeat()) {
        return None;
    }
    if input.scan_below().is_none() && (!search.may_explore() || must_run_whole(input)) {
        return None;
    }

    // The copies of the input define the same columns, but each has finished before the next starts.
    let parts = calls.iter().map(|call| extreme(search, input, call.clone())).collect::<Option<Vec<_>>>()?;
    let pays = input.scan_below().is_some() || parts.iter().map(|part| part.cost.total).sum::<f64>() < plain.cost.total;
    let join =
        |left, right| search.build(PhysicalNode::Join { kind: JoinKind::Inner, on: Vec::new() }, vec![left, right]);
    parts.into_iter().reduce(join).filter(|_| Shortcut::MinMaxByIndex.is_taken_if(pays))
}

/// Whether stopping early or running twice could change its side effects. A WITH query may lock rows too.
fn must_run_whole(input: &Group) -> bool {
    let mut may_lock = false;
    input.walk(&mut |group| may_lock |= matches!(group.node, LogicalNode::Lock { .. } | LogicalNode::Cte { .. }));
    may_lock || input.traits.has(Traits::VOLATILE)
}

fn is_worth_repeating(rows: &PhysicalPlan) -> bool {
    !rows.is_one_row()
        && rows.lookup_path().find_map(PhysicalPlan::scan_below).is_none_or(|scan| {
            (scan.statistics.is_none() || rows_read(scan) > WALKED_ROWS_MAX)
                && rows_read(scan) <= rows.rows.max(1.0) * WALKED_ROWS_MAX
        })
}

fn extreme(search: &Search<'_>, input: &Group, (id, call): (ColumnId, AggregateCall)) -> Option<PhysicalPlan> {
    let values = call.args.clone();
    let is_present = Expr::test(Op::Not, vec![Expr::test(Op::IsNull, values.clone())]);
    let order =
        vec![OrderKey { values, descending: call.function.name == "max", nulls_first: None, is_approximate: false }];
    let counts = vec![row_count(1), row_count(0)];

    let rows = sort::streaming(search, input, Required { order, wanted: counts.clone(), ..Required::default() })?;
    let first =
        search.build(PhysicalNode::Limit { counts, ties: Vec::new() }, vec![search.filter(rows, vec![is_present])]);
    let aggregate = Aggregate { calls: vec![(id, call)], ..Aggregate::default() };
    Some(search.build(PhysicalNode::Aggregate(Box::new(aggregate)), vec![first]))
}
