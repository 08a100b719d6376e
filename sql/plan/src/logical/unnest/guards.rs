//! Finds the subquery tests that keep rows from a condition which may fail. As joins they could run after it.
//!
//! ```text
//!   FROM t WHERE id IN (SELECT …) AND a::int > 0                  the index on id reads only the selected rows
//!   FROM (SELECT *, a::int AS n FROM t) s WHERE EXISTS (…) AND n > 0    the test sinks below the computation of n
//! ```

use std::collections::BTreeMap;

use sql_bind::tree::{Columns, Expr, Node, Op, Rel, Scan, SubqueryKind, Traits};

use super::{Test, any_scan, may_fail, without_time_cast};

/// Whether a condition has no subquery, and may fail for some rows.
pub(crate) fn is_fallible_condition(condition: &Expr) -> bool {
    match condition.op {
        _ if condition.traits.has(Traits::SUBQUERY) => false,
        Op::Compare(_) => condition.args.iter().map(without_time_cast).any(may_fail),
        _ => may_fail(condition),
    }
}

/// Whether these conditions use a column of `input` whose computation may fail.
pub(super) fn uses_fallible_column(conditions: &[Expr], input: &Rel) -> bool {
    let mut computed = BTreeMap::new();
    input.walk(&mut |part| {
        if let Node::Map(values) = &part.node {
            computed.extend(values.iter().map(|(id, value)| (*id, value)));
        }
    });

    // A column's ID is higher than those of the columns that it is computed from.
    let mut fallible = Columns::new();
    for (id, value) in computed {
        if may_fail(value) || value.uses(|used| fallible.contains(&used)) {
            fallible.insert(id);
        }
    }
    conditions.iter().any(|condition| condition.uses(|id| fallible.contains(&id)))
}

impl Test<'_> {
    /// Whether it is an uncorrelated IN whose values a scan in `left` can look up.
    pub(super) fn selects_by_index(&self, left: &Rel) -> bool {
        let has_index = |scan: &Scan| {
            let mut parts = scan.table.all_indexes().flat_map(|index| &index.columns);
            parts.any(|part| self.values.iter().any(|value| scan.is_column(part.column_id, value)))
        };
        !self.is_negated
            && self.subquery.kind == SubqueryKind::In
            && self.subquery.outer.is_empty()
            && any_scan(std::slice::from_ref(left), has_index)
    }
}
