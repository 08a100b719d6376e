//! Index lookups into a view or subquery that groups or unites tables, so that a join of few rows need not compute all of it.
//!
//! ```text
//!   Filter g.k = outer.id                 Aggregate by k
//!     Aggregate by k              ─▶        Index Scan k = outer.id
//!       Scan
//! ```

use sql_bind::tree::{ColumnId, Columns, Expr, Node, Rel, SetKind, Traits};
use sql_error::stack::level;

use super::{direct, filtered, key_side, scan_below, take_passing};
use crate::logical::conditions::{compared_column, is_leakproof, rename, take};

/// The rows of `rel` that satisfy the equalities with outer columns, if those can be applied to its tables. With
/// `needs_index`, an index of each table must serve them.
pub(super) fn lookup(rel: &Rel, conditions: &[Expr], defined: &Columns, needs_index: bool) -> Option<Rel> {
    let keys = Vec::from_iter(conditions.iter().filter(|condition| key_side(condition, defined).is_some()).cloned());
    if keys.is_empty() || keys.iter().any(|key| key.traits.has(Traits::WAITS)) {
        return None;
    }

    let mut has_join = false;
    rel.walk(&mut |part| has_join |= matches!(part.node, Node::Join(..)));
    if has_join || rel.traits().has(Traits::VOLATILE) || (needs_index && rel.traits().has(Traits::EFFECTS)) {
        return None;
    }
    push_keys(rel.clone(), keys, defined, needs_index)
}

fn push_keys(mut rel: Rel, mut keys: Vec<Expr>, defined: &Columns, needs_index: bool) -> Option<Rel> {
    if keys.is_empty() {
        return None;
    }
    if scan_below(&rel).is_some() {
        return Some(direct(rel, keys))
            .filter(|rows| !needs_index || scan_below(rows).is_some_and(|scan| scan.access.is_lookup()));
    }

    // An equality on a grouping column selects whole groups. An expression might tell their equal values apart.
    let mut on_groups = |columns: &[ColumnId]| {
        let column = |key: &Expr| compared_column(&key.args[key_side(key, defined)?]);
        take(&mut keys, |key| column(key).is_some_and(|id| columns.contains(&id)))
    };
    let passed = match &rel.node {
        Node::Aggregate(aggregate) if aggregate.sets.is_none() => on_groups(&aggregate.keys),
        Node::Window(window) => on_groups(&window.partition),
        Node::Unique(columns) => on_groups(columns),
        Node::SetOperation(set) if set.kind == SetKind::Union => on_groups(&set.columns),
        Node::Filter(_) => take(&mut keys, |key| is_leakproof(key, defined)),
        Node::Map(_) | Node::Sort(..) | Node::Barrier => take_passing(&rel, &mut keys),
        _ => return None,
    };

    for (position, input) in rel.inputs.iter_mut().enumerate() {
        let mut passed = passed.clone();
        if let Node::SetOperation(set) = &rel.node {
            rename(&mut passed, |id| Some(set.sources[position][set.columns.iter().position(|own| *own == id)?]));
        }
        *input = level(|| push_keys(std::mem::take(input), passed, defined, needs_index))?;
    }
    Some(filtered(rel, keys))
}
