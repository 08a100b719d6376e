//! The optimizer rules that DataFusion lacks. They run after its own; each has a module below.

mod access;
mod bulk_reads;
mod index_order;
mod indexes;
mod join_order;
mod late_fetch;
mod min_max;
mod partitions;
mod unnest;

pub(crate) use partitions::rewrite as prune_partitions;
pub(crate) use unnest::to_existence;

use std::sync::Arc;

use shortcuts::Shortcut;
use sql_bind::tree::{Expr, Node, Rel, Traits};

use crate::logical::Context;
use crate::physical::Usage;

/// The query that a rule rewrites.
pub(crate) struct Query<'a> {
    pub rel: Rel,
    pub outputs: Vec<Expr>,
    pub context: &'a Arc<Context>,
    pub usage: Usage,
}

type Rewrite = fn(&mut Query<'_>);

/// The rules that can change this query, in their order.
fn applicable(query: &Query<'_>) -> impl Iterator<Item = (&'static str, Rewrite)> + use<> {
    let (mut sorts, mut limits, mut aggregates, mut has_subquery) = (false, false, false, false);
    let mut has_partitions = false;
    query.rel.walk(&mut |rel| match &rel.node {
        Node::Scan(scan) => has_partitions |= scan.membership.is_some(),
        Node::Sort(..) => sorts = true,
        Node::Limit(..) => limits = true,
        Node::Aggregate(_) => aggregates = true,
        Node::Filter(conditions) | Node::Join(_, conditions) => {
            has_subquery |= conditions.iter().any(|condition| condition.traits.has(Traits::SUBQUERY));
        }
        _ => {}
    });

    let rules: [(bool, &str, Rewrite); 8] = [
        (true, "order_joins", join_order::rewrite),
        (has_partitions, "prune_partitions", partitions::rewrite),
        (true, "choose_indexes", indexes::rewrite),
        (sorts || limits || query.usage.needs_one_row, "use_index_order", index_order::rewrite),
        (aggregates, "min_max_by_index", min_max::rewrite),
        (has_subquery, "unnest_subqueries", unnest::rewrite),
        ((sorts || aggregates) && Shortcut::BulkReads.is_enabled(), "read_in_bulk", bulk_reads::rewrite),
        (limits, "fetch_rows_late", late_fetch::rewrite),
    ];
    rules.into_iter().filter_map(|(applies, name, rewrite)| applies.then_some((name, rewrite)))
}

/// Applies the rules.
pub(crate) fn apply_directly(query: &mut Query<'_>) {
    applicable(query).for_each(|(_, rewrite)| rewrite(query));
}
