//! `read_in_bulk`: plans for inputs whose rows are all needed, in any order, such as those of a sort or of `count`.
//!
//! A whole table is scanned, perhaps in parallel, instead of much of it through an index. A semi join, anti join or
//! `IN (SELECT …)` over many rows becomes a hash join.

use shortcuts::Shortcut;
use sql_bind::tree::{Equal, Expr, JoinKind, Node, Op, Probe, Rel, SubqueryKind, Traits};
use sql_error::stack::level;

use super::{Query, access, indexes, partitions};
use crate::estimate::{TABLE_ROWS, estimate};
use crate::logical::Context;
use crate::logical::conditions::{any_expr, may_fail};

/// The values of an `IN` subquery are looked up in an index unless they are expected to reach this fraction of the table.
const LOOKED_UP_FRACTION_MAX: f64 = 0.1;

pub(super) fn rewrite(query: &mut Query<'_>) {
    prefer_bulk(&mut query.rel, false, query.context);
}

/// Whether a probe's hash table may fail on a row that its lookups skip. Lookups also compute an only key for every row.
fn may_fail_on_unselected_rows(rel: &Rel) -> bool {
    let (Node::Probe(probe), [hashed, _]) = (&rel.node, &rel.inputs[..]) else { return false };
    any_expr(hashed, may_fail) || (probe.keys.len() > 1 && probe.keys.iter().any(may_fail))
}

/// `is_unordered`: nothing above relies on the order of the operator's rows, or stops before their end.
fn prefer_bulk(rel: &mut Rel, is_unordered: bool, context: &Context) {
    if is_unordered && let Some(right) = take_membership_test(rel, context) {
        let left = if rel.unfiltered().0.is_empty() { rel.inputs.remove(0) } else { std::mem::take(rel) };
        *rel = left.join(JoinKind::Semi, right, Vec::new());
    }

    let is_hierarchy = partitions::is_hierarchy(rel);
    let is_first_input_unordered = match &mut rel.node {
        Node::SetOperation(set) => is_unordered && is_hierarchy && set.merge_order.is_empty(),
        Node::Scan(scan) if is_unordered => {
            if scan.access.is_rechecked && matches!(&scan.access.paths[..], [path] if access::is_wide(scan, path)) {
                scan.access = access::whole_table(scan, &scan.access.paths[0]);
            }
            scan.access.is_unordered = Shortcut::BulkReads.is_taken();
            return;
        }
        Node::Join(JoinKind::Semi | JoinKind::Anti, _) if is_unordered => {
            // Only the row executor can fall back to lookups when the hash table meets an error.
            let may_fall_back = may_fail_on_unselected_rows(rel.inputs[1].unfiltered().1);
            rel.is_vectorized = !may_fall_back && indexes::is_hashed(&rel.inputs[0], &rel.inputs[1]) == Some(true);
            true
        }
        Node::Filter(_) | Node::Map(_) | Node::Join(..) | Node::Probe(_) => is_unordered,
        Node::Sort(..) => true,
        Node::Aggregate(aggregate) => aggregate
            .calls
            .iter()
            .all(|(_, call)| matches!(call.function.name, "count" | "sum" | "avg" | "min" | "max")),
        _ => false,
    };
    // What has effects has them in the order that a query below has asked for.
    let mut is_unordered = is_first_input_unordered;
    rel.node.for_each_expr(|expr| is_unordered &= !expr.is_volatile());
    let is_hash_join = rel.is_vectorized && matches!(rel.node, Node::Join(..));
    for (place, input) in rel.inputs.iter_mut().enumerate() {
        level(|| prefer_bulk(input, is_unordered && (place == 0 || is_hash_join || is_hierarchy), context));
    }
}

/// Removes a final uncorrelated `IN (SELECT …)` from the filter of a large scan. Returns the right side of its semi join.
fn take_membership_test(filter: &mut Rel, context: &Context) -> Option<Rel> {
    let (Node::Filter(conditions), [Rel { node: Node::Scan(scan), .. }]) = (&mut filter.node, &mut filter.inputs[..])
    else {
        return None;
    };
    let test = conditions.last().filter(|test| !test.traits.has(Traits::VOLATILE | Traits::EFFECTS))?;
    let (Op::Subquery(subquery), [path]) = (&test.op, &scan.access.paths[..]) else { return None };
    let rows = scan.statistics.as_ref()?.rows as f64;
    let has_keys = test.args.iter().all(|key| key.as_column().is_some_and(|id| scan.position(id).is_some()));
    if subquery.kind != SubqueryKind::In || !subquery.outer.is_empty() || !has_keys || rows <= TABLE_ROWS {
        return None;
    }

    match (path.equal_within_region(&scan.table), &path.bounds[..]) {
        ([], []) => {}
        ([Equal::Rows(own)], []) if own == test && estimate(&subquery.rel) >= rows * LOOKED_UP_FRACTION_MAX => {
            scan.access = access::whole_table(scan, &scan.access.paths[0]);
        }
        _ => return None,
    }

    let keys = subquery.columns.iter().map(|id| Expr::column(*id, context.ty(*id))).collect();
    let hashed = subquery.rel.clone();
    let probe = Probe { keys, values: conditions.pop()?.args, is_indexed: false, outer: Vec::new() };
    Some(hashed.then(Node::Probe(Box::new(probe))))
}
