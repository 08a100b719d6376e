//! Lets a subquery select rows by index, although it cannot become the first input of a join.
//!
//! ```text
//!   EXISTS (SELECT FROM r WHERE r.k = l.k AND r.a > l.a AND 1 / r.b > 0)
//!     ─▶  the same, and the hint  l.k IN (SELECT r.k FROM r WHERE 1 / r.b > 0)
//! ```
//!
//! A hint is never tested. The scan of `l` may look its keys up, and reads its whole index if computing them fails. The
//! original test then raises that error only if a row reaches it.

use std::sync::Arc;

use sql_bind::tree::{Columns, Comparison, Expr, LockWait, Node, Op, Rel, SetKind, Subquery, SubqueryKind, Traits};

use super::{Unnesting, locks_rows, may_fail, pull_up};

impl Unnesting<'_> {
    /// The hint that follows from a correlated EXISTS or IN on the rows of `left`.
    pub(super) fn key_hint(&self, condition: &Expr, left: &Rel) -> Option<Expr> {
        let test = self.test(condition).filter(|test| !test.is_negated && !test.subquery.outer.is_empty())?;
        // The hint sinks to the scan, so the rows that it skips must have no effects on their way up.
        let has_effects = left.traits().has(Traits::VOLATILE) || locks_rows(left);
        if self.changes_settings || has_effects || !may_run_early(&test.subquery.rel) {
            return None;
        }

        let mut rel = self.matching_rows(&test, left);
        let outer = Columns::from_iter(rel.outer());
        let mut pulled = Vec::new();
        pull_up(&mut rel, &outer, &mut pulled);
        // The executor cannot recover from a routine's error.
        pulled.retain(|condition| !condition.traits.has(Traits::EFFECTS));

        let columns = left.defined();
        let is_own = |expr: &Expr| !expr.uses(|id| outer.contains(&id));
        let is_key = |expr: &Expr| !is_own(expr) && !expr.uses(|id| !columns.contains(&id)) && !may_fail(expr);
        let pairs = pulled.iter().filter_map(|condition| match (&condition.op, &condition.args[..]) {
            (Op::Compare(Comparison::Equal), [key, value] | [value, key]) if is_key(key) && is_own(value) => {
                Some((key.clone(), (self.context.new_column(value.ty.clone()), value.clone())))
            }
            _ => None,
        });
        let (keys, values): (Vec<_>, Vec<_>) = pairs.unzip();

        pulled.retain(is_own);
        let columns = values.iter().map(|(id, _)| *id).collect();
        let rel = rel.filter(pulled).then(Node::Map(values));
        let traits = rel.traits();
        if keys.is_empty() || traits.has(Traits::EFFECTS | Traits::SYSTEM) || !rel.outer().is_empty() {
            return None;
        }

        let id = !test.subquery.id;
        let kind = SubqueryKind::Keys;
        let subquery =
            Subquery { id, fingerprint: id as u64, kind, rel, columns, outer: Vec::new(), traits, ..*test.subquery };
        Some(Expr::test(Op::Subquery(Arc::new(subquery)), keys))
    }
}

/// Whether a query may be read whole before any row needs it. A WITH query that claims rows runs only once, and never waits.
fn may_run_early(rel: &Rel) -> bool {
    let mut claims = Vec::new();
    let mut is_safe = true;
    rel.walk_with_subplans(&mut |part| match &part.node {
        Node::Cte(cte, _) if let Some(query) = cte.query() => query.walk(&mut |inner| {
            if matches!(&inner.node, Node::Lock(tables, _) if tables.iter().all(|table| table.wait == LockWait::SkipLocked)) {
                claims.push(std::ptr::from_ref(inner));
            }
        }),
        Node::Lock(..) => is_safe &= claims.contains(&std::ptr::from_ref(part)),
        Node::SetOperation(set) => is_safe &= !matches!(set.kind, SetKind::Recursive(_)),
        _ => {}
    });
    is_safe
}
