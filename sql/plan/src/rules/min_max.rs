//! `min_max_by_index`: reads each `min` and `max` from the end of an index, if all aggregates of a query allow it.
//!
//! ```text
//!   Aggregate max(a), min(b)          Join
//!     Scan                      ─▶      Aggregate max(a) ─ Limit 1 ─ Scan of the index on a, backward
//!                                       Aggregate min(b) ─ Limit 1 ─ Scan of the index on b
//! ```

use shortcuts::Shortcut;
use sql_bind::tree::{Aggregate, AggregateCall, ColumnId, Expr, JoinKind, Node, Op, Rel, SortKey, Traits};
use sql_error::stack::level;

use super::Query;
use super::index_order::{Need, count, expect_few, provide, without_text_cast};
use super::indexes::scan_below;
use super::partitions::is_hierarchy;
use crate::estimate::{estimate, is_one_row, rows_read};
use crate::logical::Context;

/// Several indexes are walked only if a row is expected among this many entries of each, and a scan would read more.
const WALKED_ROWS_MAX: f64 = 64.0;

/// More aggregates than this share one scan.
const CALLS_MAX: usize = 32;

pub(super) fn rewrite(query: &mut Query<'_>) {
    visit(&mut query.rel, query.context);
}

fn visit(rel: &mut Rel, context: &Context) {
    rel.inputs.iter_mut().for_each(|input| level(|| visit(input, context)));
    let (Node::Aggregate(aggregate), [input]) = (&rel.node, &rel.inputs[..]) else { return };
    let Aggregate { keys, sets, calls } = &**aggregate;
    let is_extreme = |(_, call): &(ColumnId, AggregateCall)| {
        matches!((call.function.name, &call.filter, &call.args[..]), ("min" | "max", None, [_]))
    };
    if !keys.is_empty() || sets.is_some() || calls.len() > CALLS_MAX || !calls.iter().all(is_extreme) {
        return;
    }
    if !is_worthwhile(input, calls.len()) {
        return;
    }

    // The copies of the input define the same columns, but each has finished before the next starts.
    let parts: Option<Vec<Rel>> = calls.iter().map(|call| from_index(call.clone(), input.clone(), context)).collect();
    if let Some(joined) =
        parts.into_iter().flatten().reduce(|left, right| left.join(JoinKind::Inner, right, Vec::new()))
        && Shortcut::MinMaxByIndex.is_taken()
    {
        *rel = joined;
    }
}

fn is_worthwhile(input: &Rel, calls: usize) -> bool {
    if is_hierarchy(input) {
        return calls == 1 || input.inputs.iter().all(|member| is_worthwhile(member, calls));
    }
    let Some(scan) = input.lookup_path().find_map(scan_below) else { return false };
    calls == 1
        || (!is_one_row(input)
            && !input.traits().has(Traits::VOLATILE | Traits::EFFECTS)
            && (scan.statistics.is_none() || rows_read(scan) > WALKED_ROWS_MAX)
            && rows_read(scan) <= estimate(input) * WALKED_ROWS_MAX)
}

fn from_index((id, call): (ColumnId, AggregateCall), mut rows: Rel, context: &Context) -> Option<Rel> {
    let value = without_text_cast(&call.args[0]).clone();

    // The projection only names the sort key, which may be an indexed expression.
    let column = context.new_column(value.ty.clone());
    let key = SortKey { descending: call.function.name == "max", ..SortKey::ascending(column) };
    rows = rows.map(vec![(column, value.clone())]);
    if !provide(&mut rows, &[key], Need::Extreme) {
        return None;
    }

    let counts = vec![count(1), count(0)];
    let mut rows = rows.inputs.remove(0).filter(vec![Expr::test(Op::Not, vec![Expr::test(Op::IsNull, vec![value])])]);
    expect_few(&mut rows, &counts);
    let aggregate = Aggregate { calls: vec![(id, call)], ..Aggregate::default() };
    Some(rows.then(Node::Limit(counts, Vec::new())).then(Node::Aggregate(Box::new(aggregate))))
}
