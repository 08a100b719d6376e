//! Inlines the CTEs that PostgreSQL inlines: those that are read once, are not MATERIALIZED and have no side effects.

use std::sync::Arc;

use sql_bind::tree::{Cte, CteBody, Expr, Node, Op, Rel, Traits};
use sql_error::stack::level;

use super::context::Context;
use super::unnest::locks_rows;

/// Inlines throughout a statement. REQUIRES: no part of it has been copied, because readers are counted by their references.
pub(super) fn inline_ctes(rel: &mut Rel, outputs: &mut [Expr], context: &Context) {
    outputs.iter_mut().for_each(|output| inline_in_subqueries(output, context));
    inline_in_query(rel, false, context);
}

fn inline_in_query(rel: &mut Rel, is_correlated: bool, context: &Context) {
    if matches!(&rel.node, Node::Cte(cte, _) if is_inlined(cte, is_correlated))
        && let Node::Cte(cte, ids) = std::mem::take(&mut rel.node)
        && let Cte { body: CteBody::Query(query), columns, .. } = Arc::unwrap_or_clone(cte)
    {
        let sources = columns.into_iter().map(|id| Expr::column(id, context.ty(id)));
        *rel = query.then(Node::Map(ids.into_iter().zip(sources).collect()));
    }

    rel.node.for_each_expr_mut(|expr| inline_in_subqueries(expr, context));
    rel.inputs.iter_mut().for_each(|input| level(|| inline_in_query(input, is_correlated, context)));
}

fn inline_in_subqueries(expr: &mut Expr, context: &Context) {
    if !expr.traits.has(Traits::SUBQUERY) {
        return;
    }
    expr.walk_mut(&mut |part| {
        if let Op::Subquery(shared) = &mut part.op
            && let Some(subquery) = Arc::get_mut(shared)
        {
            level(|| inline_in_query(&mut subquery.rel, !subquery.outer.is_empty(), context));
        }
    });
}

/// A CTE that locks rows runs once, even if its reader is correlated.
fn is_inlined(cte: &Arc<Cte>, is_correlated: bool) -> bool {
    Arc::strong_count(cte) == 1
        && !cte.is_fenced
        && !cte.traits.has(Traits::VOLATILE)
        && cte.query().is_some_and(|query| if is_correlated { !locks_rows(query) } else { !locks_without_limit(query) })
}

/// Whether conditions from above could change which rows are locked. Those of a CTE's reader must not, as in PostgreSQL.
fn locks_without_limit(rel: &Rel) -> bool {
    match &rel.node {
        Node::Limit(..) => false,
        Node::Lock(..) => !matches!(rel.inputs[0].node, Node::Limit(..)),
        _ => rel.inputs.iter().any(|input| level(|| locks_without_limit(input))),
    }
}
