//! `unnest_subqueries`: turns correlated tests of existence into joins.
//!
//! ```text
//!   WHERE x IN (SELECT y …)       ─▶ EXISTS (… AND y = x)                        ─▶ semi join
//!   WHERE x NOT IN (SELECT y …)   ─▶ NOT EXISTS (… AND (y = x) IS NOT FALSE)     ─▶ anti join
//! ```
//!
//! The join looks its right side up in an index, or hashes either side. Any other subquery stays an expression, which runs once
//! for each distinct value of its outer columns, with batched lookups. An IN that stays uses a hash table that tracks NULLs.
//!
//! Source: Neumann and Kemper, "Unnesting Arbitrary Queries" (2015).

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::{Comparison, Expr, JoinKind, Node, Op, Rel, Subquery, SubqueryKind, Traits};
use sql_error::stack::level;

use super::Query;
use crate::estimate::{TABLE_ROWS, estimate};
use crate::logical::Context;

pub(super) fn rewrite(query: &mut Query<'_>) {
    join_tests(&mut query.rel);
}

/// Turns the correlated INs that a condition demands, or demands not to hold, into tests of existence. They are not planned yet.
pub(crate) fn to_existence(condition: &mut Expr, columns: &Context) {
    let is_negated = condition.op == Op::Not;
    let test = match &condition.op {
        Op::And => return condition.args.iter_mut().for_each(|part| level(|| to_existence(part, columns))),
        Op::Not => &mut condition.args[0],
        _ => condition,
    };
    let is_plain = test.args.iter().all(|value| !value.traits.has(Traits::VOLATILE | Traits::SUBQUERY));
    let Op::Subquery(shared) = &mut test.op else { return };
    // One that is shared is planned once for all its places.
    let Some(subquery) = Arc::get_mut(shared).filter(|subquery| {
        is_plain && may_join(subquery, SubqueryKind::In) && Shortcut::SubqueryUnnesting.is_enabled()
    }) else {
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

/// Turns the planned tests of existence among the conditions of all filters into joins above them.
fn join_tests(rel: &mut Rel) {
    rel.inputs.iter_mut().for_each(|input| level(|| join_tests(input)));
    let Node::Filter(conditions) = &mut rel.node else { return };
    // Those of a hash join belong to it.
    if matches!(rel.inputs[0].node, Node::Probe(_)) {
        return;
    }
    let mut joins = Vec::new();
    while let Some(join) = conditions.last().and_then(|last| as_join(last, &rel.inputs[0])) {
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

fn as_join(condition: &Expr, input: &Rel) -> Option<(JoinKind, Rel)> {
    let (kind, test) =
        if condition.op == Op::Not { (JoinKind::Anti, &condition.args[0]) } else { (JoinKind::Semi, condition) };
    let Op::Subquery(subquery) = &test.op else { return None };
    let rows = &subquery.rel;
    let is_lookup = rows.lookup_path().any(|rel| matches!(&rel.node, Node::Scan(scan) if scan.access.is_lookup()));
    let gains = (is_lookup && !needs_all_rows(rows)) || is_large_hash_table(rows);

    // A filter evaluates a test that uses none of its input's columns only once.
    let uses_input = || input.defined().iter().any(|id| subquery.outer.contains(id));
    (may_join(subquery, SubqueryKind::Exists) && uses_input() && Shortcut::SubqueryUnnesting.is_taken_if(gains))
        .then(|| (kind, rows.clone()))
}

/// A join may hash its other side instead. Only statistics tell of so many rows.
fn is_large_hash_table(rel: &Rel) -> bool {
    matches!(&rel.node, Node::Probe(probe) if !probe.keys.is_empty() && probe.outer.is_empty())
        && estimate(&rel.inputs[0]) > TABLE_ROWS
}

fn may_join(subquery: &Subquery, kind: SubqueryKind) -> bool {
    subquery.kind == kind && !subquery.outer.is_empty() && !subquery.traits.has(Traits::VOLATILE)
}

/// Whether even the first row takes all that a look-up finds, so that it is better kept for the next outer row that is alike.
fn needs_all_rows(rel: &Rel) -> bool {
    rel.lookup_path().any(|rel| matches!(rel.node, Node::Sort(..) | Node::Aggregate(_)))
}
