//! Correlated subqueries become joins, so that the look-ups of many outer rows share their requests.
//!
//! ```text
//!   WHERE x IN (SELECT y …)       ─▶ EXISTS (… AND y = x)                        ─▶ semi join
//!   WHERE x NOT IN (SELECT y …)   ─▶ NOT EXISTS (… AND (y = x) IS NOT FALSE)     ─▶ anti join
//!   SELECT (SELECT … by a key)                                                   ─▶ left join
//! ```
//!
//! The right side of such a join is planned as that of any other: its conditions on outer columns lead into an index, or into a hash table
//! that is built once. Where they do neither, or where the subquery stands within an expression that may not come to ask for it, it stays an
//! expression: the executor then runs it once for each distinct value of its outer columns, which is the domain that Neumann and Kemper
//! join with, found as it goes. An IN that stays is three-valued by a hash table that knows its NULLs.
//!
//! Source: Neumann and Kemper, "Unnesting Arbitrary Queries" (2015).

use std::sync::Arc;

use sql_bind::ColumnInfo;
use sql_bind::tree::{Comparison, Expr, JoinKind, Node, Op, Rel, Subquery, SubqueryKind, Traits};
use sql_error::stack::level;

use super::estimate::{TABLE_ROWS, estimate};
use super::joins::is_lookup;

/// Turns the correlated INs that a condition demands, or demands not to hold, into tests of existence. They are not planned yet.
pub(super) fn to_existence(condition: &mut Expr, columns: &[ColumnInfo]) {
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
            Expr::test(Op::Compare(Comparison::Equal), vec![Expr::column(column, columns[column].ty.clone()), value]);
        if is_negated { Expr::test(Op::Not, vec![Expr::test(Op::Is(false), vec![is_equal])]) } else { is_equal }
    });
    let tests = tests.collect();
    subquery.rel = std::mem::take(&mut subquery.rel).filter(tests);
    (subquery.kind, subquery.outer) = (SubqueryKind::Exists, subquery.rel.outer());
    // It is no longer what its text says, and equals no other.
    subquery.fingerprint = subquery.id as u64;
}

/// Turns the planned tests of existence among the conditions of all filters into joins above them.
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
    if conditions.is_empty() {
        *rel = rel.inputs.remove(0);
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

/// Joins the planned subqueries that are outputs and find their one row by a key. Answers whether there was one.
pub(super) fn join_scalars(rel: &mut Rel, outputs: &mut [Expr]) -> bool {
    // Expressions over rows that come from elsewhere have no input.
    if matches!(rel.node, Node::Unit) {
        return false;
    }
    let mut has_joined = false;
    for output in outputs {
        let Op::Subquery(subquery) = &output.op else { continue };
        let is_by_key = |rel: &Rel| matches!(&rel.node, Node::Scan(scan) if scan.access.is_point(&scan.table));
        let rows = &subquery.rel;
        if may_join(subquery, SubqueryKind::Scalar)
            && is_lookup(rows)
            && rows.lookup_path().any(is_by_key)
            && !needs_all_rows(rows)
        {
            *rel = std::mem::take(rel).join(JoinKind::Left, rows.clone(), Vec::new());
            (*output, has_joined) = (Expr::column(subquery.columns[0], output.ty.clone()), true);
        }
    }
    has_joined
}

fn may_join(subquery: &Subquery, kind: SubqueryKind) -> bool {
    subquery.kind == kind && !subquery.outer.is_empty() && !subquery.traits.has(Traits::VOLATILE)
}

/// Whether even the first row takes all that a look-up finds, so that it is better kept for the next outer row that is alike.
fn needs_all_rows(rel: &Rel) -> bool {
    rel.lookup_path().any(|rel| matches!(rel.node, Node::Sort(..) | Node::Aggregate(_)))
}
