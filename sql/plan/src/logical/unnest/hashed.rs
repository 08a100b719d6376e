//! Finds the EXISTS subqueries on a join whose rows can be computed once, and then probed by each outer row.
//!
//! Such a subquery has remained an expression, for example below an OR. One on a single table needs no preparation.
//!
//! Source: PostgreSQL's hashed subplans.

use shortcuts::Shortcut;
use sql_bind::tree::{Columns, Comparison, Expr, Node, Op, Rel, Subquery, SubqueryKind, Traits};

use super::{decides_test, may_fail, pull_up, query_may_fail, reads_settings};

/// Splits a subquery into an uncorrelated join that cannot fail, and its equalities with outer columns.
pub(crate) fn split_exists(subquery: &Subquery) -> Option<(Rel, Vec<Expr>)> {
    let Subquery { kind, outer, traits, .. } = subquery;
    let is_plain = !traits.has(Traits::VOLATILE | Traits::EFFECTS | Traits::SYSTEM);
    if *kind != SubqueryKind::Exists || outer.is_empty() || !is_plain || !Shortcut::SubqueryUnnesting.is_enabled() {
        return None;
    }

    let mut rel = &subquery.rel;
    while !decides_test(&rel.node, SubqueryKind::Exists) {
        rel = &rel.inputs[0];
    }
    if !is_plain_join(rel) || reads_settings(rel) {
        return None;
    }

    let (mut rel, mut keys) = (rel.clone(), Vec::new());
    pull_up(&mut rel, &Columns::from_iter(outer.iter().copied()), &mut keys);
    let is_key = |key: &Expr| key.op == Op::Compare(Comparison::Equal) && !may_fail(key);
    let is_split = !keys.is_empty() && keys.iter().all(is_key) && rel.outer().is_empty();
    (is_split && !query_may_fail(&rel, &keys)).then_some((rel, keys))
}

/// Whether it has a join, reads only tables, and has no subquery.
fn is_plain_join(rel: &Rel) -> bool {
    let (mut has_join, mut is_plain) = (false, true);
    rel.walk(&mut |part| {
        has_join |= matches!(part.node, Node::Join(..));
        is_plain &= matches!(part.node, Node::Scan(_) | Node::Filter(_) | Node::Map(_) | Node::Join(..));
        part.node.for_each_expr(|expr| is_plain &= !expr.traits.has(Traits::SUBQUERY));
    });
    has_join && is_plain
}
