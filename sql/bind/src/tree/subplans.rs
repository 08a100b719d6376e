//! Traversal of a query together with its subqueries and WITH queries.

use std::collections::BTreeSet;

use super::{Node, Op, Rel, Traits};

impl Rel {
    /// As [`Rel::walk`], but also visits each subquery and WITH query once.
    pub fn walk_with_subplans<'a>(&'a self, visit: &mut impl FnMut(&'a Rel)) {
        let mut seen = BTreeSet::new();
        let mut pending = vec![self];

        while let Some(rel) = pending.pop() {
            visit(rel);
            pending.extend(&rel.inputs);
            if let Node::Cte(cte, _) = &rel.node {
                pending.extend(cte.query().filter(|_| seen.insert(cte.id)));
            }

            rel.node.for_each_expr(|expr| {
                if expr.traits.has(Traits::SUBQUERY) {
                    expr.walk(&mut |part| {
                        if let Op::Subquery(subquery) = &part.op {
                            pending.extend(seen.insert(subquery.id).then_some(&subquery.rel));
                        }
                    });
                }
            });
        }
    }
}
