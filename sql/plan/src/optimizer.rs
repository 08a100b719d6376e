//! Runs DataFusion's optimizer. docs/internals/optimizer.md lists each rule, and why the others are off.

mod builtin;
mod filters;
mod outer_joins;
#[cfg(test)]
mod tests;
mod trace;
mod unused_joins;
mod windows;

use std::sync::{Arc, LazyLock};

use datafusion::common::Result;
use datafusion::config::ConfigOptions;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{Optimizer, OptimizerContext, OptimizerRule};
use sql_bind::tree::{Expr, Node, Rel, Traits};

use crate::logical::{Context, Output, lower};

pub use trace::explain_logical;

type Rule = Arc<dyn OptimizerRule + Send + Sync>;

/// The rules are ordered so that one pass suffices.
static OPTIONS: LazyLock<Arc<ConfigOptions>> = LazyLock::new(|| {
    let mut options = ConfigOptions::default();
    options.optimizer.max_passes = 1;
    Arc::new(options)
});

/// Whether a statement bypasses the optimizer. It reads one source without grouping or subqueries, and its conditions are directly
/// above that source, so only the index remains to be chosen.
pub(crate) fn is_simple(rel: &Rel, outputs: &[Expr]) -> bool {
    let mut source = rel;
    while let Node::Map(_) | Node::Sort(..) | Node::Limit(..) | Node::Lock(..) = source.node {
        source = &source.inputs[0];
    }
    while let Node::Filter(_) = source.node {
        source = &source.inputs[0];
    }

    let has_subquery = || outputs.iter().fold(rel.traits(), |all, output| all | output.traits).has(Traits::SUBQUERY);
    matches!(rel.node, Node::Unit)
        || (source.inputs.is_empty() && !matches!(source.node, Node::Cte(..)) && !has_subquery())
}

/// Lowers a normalized query, and applies the rules. Returns the plan and its outputs.
pub(crate) fn optimize(context: &Arc<Context>, rel: Rel, outputs: Vec<Expr>) -> Result<(LogicalPlan, Vec<Expr>)> {
    let (plan, features) = lower(context, rel, outputs)?;
    let config = OptimizerContext::new_with_config_options(OPTIONS.clone()).without_query_execution_start_time();
    let plan = Optimizer::with_rules(builtin::rules(context, features)).optimize(plan, &config, |_, _| {})?;

    trace::record(&plan);
    Output::take(plan)
}
