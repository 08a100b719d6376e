//! Correlated subqueries become joins, so that the look-ups of many outer rows share their requests.
//!
//! ```text
//!   WHERE x IN (SELECT y …)       ─▶ EXISTS (… AND y = x)                        ─▶ semi join
//!   WHERE x NOT IN (SELECT y …)   ─▶ NOT EXISTS (… AND (y = x) IS NOT FALSE)     ─▶ anti join
//!   (SELECT … by a key), (SELECT count(*) …), (SELECT … LIMIT 1)                 ─▶ left join
//! ```
//!
//! The right side of such a join is planned as that of any other: its conditions on outer columns lead into an index, or into a hash table
//! that is built once. Where they do neither, or where the subquery stands within an expression that may not come to ask for it, it stays an
//! expression: the executor then runs it once for each distinct value of its outer columns, which is the domain that Neumann and Kemper
//! join with, found as it goes. An IN that stays is three-valued by a hash table that knows its NULLs.
//!
//! Source: Neumann and Kemper, "Unnesting Arbitrary Queries" (2015).

use std::sync::Arc;

use sql_bind::tree::{ColumnId, Comparison, Expr, JoinKind, Node, Op, Rel, Subquery, SubqueryKind, Traits};
use sql_catalog::IndexColumn;
use sql_error::stack::level;
use sql_types::Datum;

use super::estimate::{TABLE_ROWS, estimate};
use super::joins::is_lookup;

/// Turns the correlated INs that a condition demands, or demands not to hold, into tests of existence. They are not planned yet.
pub(super) fn to_existence(condition: &mut Expr, columns: &crate::logical::Context) {
    let is_negated = condition.op == Op::Not;
    let test = match &condition.op {
        Op::And => return condition.args.iter_mut().for_each(|part| level(|| to_existence(part, columns))),
        Op::Not => &mut condition.args[0],
        _ => condition,
    };
    let is_plain = test.args.iter().all(|value| !value.traits.has(Traits::VOLATILE | Traits::SUBQUERY));
    let Op::Subquery(shared) = &mut test.op else { return };
    // One that is shared is planned once for all its places.
    let Some(subquery) = Arc::get_mut(shared).filter(|subquery| is_plain && may_join(subquery, SubqueryKind::In))
    else {
        return;
    };
    let pairs = std::mem::take(&mut subquery.columns).into_iter().zip(std::mem::take(&mut test.args));
    let tests = pairs.map(|(column, value)| {
        subquery.traits = subquery.traits | value.traits;
        let is_equal =
            Expr::test(Op::Compare(Comparison::Equal), vec![Expr::column(column, columns.ty(column)), value]);
        if is_negated { Expr::test(Op::Not, vec![Expr::test(Op::Is(false), vec![is_equal])]) } else { is_equal }
    });
    let tests = tests.collect();
    subquery.rel = std::mem::take(&mut subquery.rel).filter(tests);
    (subquery.kind, subquery.outer) = (SubqueryKind::Exists, subquery.rel.outer());
    // It is no longer what its text says, and equals no other.
    subquery.fingerprint = subquery.id as u64;
}

/// Turns the planned tests of existence among the conditions of all filters into joins above them, and scalar subqueries too.
pub(super) fn join_tests(rel: &mut Rel) {
    rel.inputs.iter_mut().for_each(|input| level(|| join_tests(input)));
    let Node::Filter(conditions) = &mut rel.node else { return };
    // Those of a hash join belong to it.
    if matches!(rel.inputs[0].node, Node::Probe(_)) {
        return;
    }
    let mut joins = Vec::new();
    while let Some(join) = conditions.last().and_then(as_join) {
        joins.push(join);
        conditions.pop();
    }
    // Only the last is asked for all rows that the others leave.
    let mut lookups = Vec::new();
    let gains = |subquery: &Subquery| differ_in(&rel.inputs[0], &subquery.outer);
    conditions.last_mut().into_iter().for_each(|last| take_scalars(last, &gains, &mut lookups));
    let last = conditions.pop_if(|_| !lookups.is_empty());
    if conditions.is_empty() {
        *rel = rel.inputs.remove(0);
    }
    if let Some(last) = last {
        join_left(rel, lookups);
        *rel = std::mem::take(rel).filter(vec![last]);
    }
    for (kind, right) in joins.into_iter().rev() {
        *rel = std::mem::take(rel).join(kind, right, Vec::new());
    }
}

fn as_join(condition: &Expr) -> Option<(JoinKind, Rel)> {
    let (kind, test) =
        if condition.op == Op::Not { (JoinKind::Anti, &condition.args[0]) } else { (JoinKind::Semi, condition) };
    let Op::Subquery(subquery) = &test.op else { return None };
    let rows = &subquery.rel;
    let gains = (is_lookup(rows) && !needs_all_rows(rows)) || is_large_hash_table(rows);
    (may_join(subquery, SubqueryKind::Exists) && gains).then(|| (kind, rows.clone()))
}

/// A join may hash its other side instead. Only statistics tell of so many rows.
fn is_large_hash_table(rel: &Rel) -> bool {
    matches!(&rel.node, Node::Probe(probe) if !probe.keys.is_empty() && probe.outer.is_empty())
        && estimate(&rel.inputs[0]) > TABLE_ROWS
}

/// Joins the planned scalar subqueries of outputs. Answers whether there was one.
pub(super) fn join_scalars(rel: &mut Rel, outputs: &mut [Expr]) -> bool {
    // Expressions over rows that come from elsewhere have no input.
    if matches!(rel.node, Node::Unit) {
        return false;
    }
    let mut lookups = Vec::new();
    let is_by_key = |rel: &Rel| matches!(&rel.node, Node::Scan(scan) if scan.access.is_point(&scan.table));
    let gains = |Subquery { rel: found, outer, .. }: &Subquery| {
        (found.lookup_path().any(is_by_key) && !needs_all_rows(found)) || differ_in(rel, outer)
    };
    outputs.iter_mut().for_each(|output| take_scalars(output, &gains, &mut lookups));
    let has_joined = !lookups.is_empty();
    join_left(rel, lookups);
    has_joined
}

/// Takes those scalar subqueries out of an expression that it always asks for, and that gain by being looked up for many rows at once.
/// Their columns stand in their places.
fn take_scalars(expr: &mut Expr, gains: &impl Fn(&Subquery) -> bool, lookups: &mut Vec<Rel>) {
    let asked = match &expr.op {
        _ if !expr.traits.has(Traits::SUBQUERY) => return,
        Op::Subquery(subquery) => {
            let found = &subquery.rel;
            if may_join(subquery, SubqueryKind::Scalar)
                && is_lookup(found)
                && has_one_row_at_most(found)
                && gains(subquery)
            {
                lookups.push(found.clone());
                *expr = Expr::column(subquery.columns[0], expr.ty.clone());
            }
            return;
        }
        Op::Arithmetic(_) | Op::Compare(_) | Op::Cast(_) | Op::IsNull => expr.args.len(),
        Op::Coalesce => 1,
        _ => return,
    };
    let (mut args, before) = (std::mem::take(&mut expr.args), lookups.len());
    args.iter_mut().take(asked).for_each(|arg| level(|| take_scalars(arg, gains, lookups)));
    if lookups.len() == before {
        expr.args = args;
    } else {
        *expr = Expr::new(expr.op.clone(), args, expr.ty.clone());
    }
}

fn join_left(rel: &mut Rel, lookups: Vec<Rel>) {
    lookups.into_iter().for_each(|found| *rel = std::mem::take(rel).join(JoinKind::Left, found, Vec::new()));
}

fn has_one_row_at_most(lookup: &Rel) -> bool {
    lookup.lookup_path().any(|rel| match &rel.node {
        Node::Scan(scan) => scan.access.is_point(&scan.table),
        Node::Aggregate(aggregate) => aggregate.keys.is_empty() && aggregate.sets.is_none(),
        Node::Limit(counts, ties) => ties.is_empty() && counts[0].as_const().and_then(Datum::as_i64) == Some(1),
        _ => false,
    }) && lookup.lookup_path().all(|rel| !matches!(&rel.node, Node::Aggregate(aggregate) if aggregate.sets.is_some()))
}

/// Whether there may be many rows, and no two agree in these columns: no answer of a subquery would be used twice then.
fn differ_in(rows: &Rel, columns: &[ColumnId]) -> bool {
    match &rows.node {
        Node::Scan(scan) => {
            let is_among = |part: &IndexColumn| {
                let mut positions = columns.iter().filter_map(|id| scan.position(*id));
                positions.any(|position| scan.table.columns[position].id == part.column_id)
            };
            scan.table.primary.columns.iter().all(is_among) && !scan.access.is_point(&scan.table)
        }
        Node::Join(JoinKind::Inner | JoinKind::Left, _) if !has_one_row_at_most(&rows.inputs[1]) => false,
        Node::Join(JoinKind::Inner | JoinKind::Left | JoinKind::Semi | JoinKind::Anti, _)
        | Node::Filter(_)
        | Node::Map(_)
        | Node::Sort(..)
        | Node::Limit(..) => level(|| differ_in(&rows.inputs[0], columns)),
        _ => false,
    }
}

fn may_join(subquery: &Subquery, kind: SubqueryKind) -> bool {
    subquery.kind == kind && !subquery.outer.is_empty() && !subquery.traits.has(Traits::VOLATILE)
}

/// Whether even the first row takes all that a look-up finds, so that it is better kept for the next outer row that is alike.
fn needs_all_rows(rel: &Rel) -> bool {
    rel.lookup_path().any(|rel| matches!(rel.node, Node::Sort(..) | Node::Aggregate(_)))
}
