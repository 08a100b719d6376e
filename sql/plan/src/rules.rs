//! The optimizer rules that DataFusion lacks. They run after its own; each has a module below.
//!
//! They need PostgreSQL's types and the tables' indexes, so each reads the logical plan as bound operators, and returns its
//! result as extension nodes.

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

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use shortcuts::Shortcut;
use sql_bind::tree::{Expr, Node, Rel, Traits};

use crate::logical::{Context, Output};
use crate::optimizer::Rule;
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

/// The rules to run after DataFusion's.
pub(crate) fn for_optimizer(query: &Query<'_>) -> Vec<Rule> {
    applicable(query).map(|(name, rewrite)| TreeRule::of(name, query, rewrite)).collect()
}

/// Applies the same rules to a statement that bypasses the optimizer.
pub(crate) fn apply_directly(query: &mut Query<'_>) {
    applicable(query).for_each(|(_, rewrite)| rewrite(query));
}

/// An optimizer rule that rewrites a whole plan.
pub(crate) struct TreeRule {
    name: &'static str,
    context: Arc<Context>,
    usage: Usage,
    rewrite: Box<dyn Fn(&mut Query<'_>) + Send + Sync>,
}

impl TreeRule {
    /// A rule for the logical plan of `query`.
    pub fn of(name: &'static str, query: &Query<'_>, rewrite: impl Fn(&mut Query<'_>) + Send + Sync + 'static) -> Rule {
        Arc::new(TreeRule { name, context: query.context.clone(), usage: query.usage, rewrite: Box::new(rewrite) })
    }
}

impl fmt::Debug for TreeRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl OptimizerRule for TreeRule {
    fn name(&self) -> &str {
        self.name
    }

    fn rewrite(&self, plan: LogicalPlan, _: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        let (outputs, input) = Output::take(plan)?;
        let mut query = Query { rel: self.context.lift(input)?, outputs, context: &self.context, usage: self.usage };
        (self.rewrite)(&mut query);
        Ok(Transformed::yes(Output::plan(query.outputs, self.context.embed(query.rel))))
    }
}
