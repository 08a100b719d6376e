//! The enabled rules, DataFusion's and ours, in their order.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::eliminate_filter::EliminateFilter;
use datafusion::optimizer::eliminate_join::EliminateJoin;
use datafusion::optimizer::eliminate_limit::EliminateLimit;
use datafusion::optimizer::optimize_projections::OptimizeProjections;
use datafusion::optimizer::optimize_unions::OptimizeUnions;
use datafusion::optimizer::propagate_empty_relation::PropagateEmptyRelation;
use datafusion::optimizer::push_down_limit::PushDownLimit;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use shortcuts::Shortcut;

use super::Rule;
use super::filters::PushFilters;
use super::outer_joins::ReduceOuterJoins;
use super::unused_joins::{RemoveUnusedJoins, has_effects};
use super::windows::LimitWindows;
use crate::logical::{Context, Features};

/// `eliminate_join` recurses without growing the stack, so it skips deeper plans.
const UNCHECKED_DEPTH_MAX: usize = 16;

/// The rules that can apply to a plan with these features.
pub(super) fn rules(context: &Arc<Context>, features: Features) -> Vec<Rule> {
    let bounds_window = features.window && features.condition;
    let ignores_duplicates = features.outer_join && features.distinct && Shortcut::JoinRemoval.is_enabled();
    let rules: [(bool, Rule); 14] = [
        (features.empty, Arc::new(EliminateFilter)),
        (features.empty, Arc::new(EliminateLimit)),
        (features.empty, Arc::new(PropagateEmpty)),
        (features.nested_unions, Arc::new(OptimizeUnions)),
        // The first pushdown brings conditions to the outer joins, and the second through those that became inner joins.
        (features.condition, Arc::new(PushFilters(context.clone()))),
        (features.outer_join && Shortcut::OuterJoinReduction.is_enabled(), Arc::new(ReduceOuterJoins(context.clone()))),
        (features.outer_join, Arc::new(PushFilters(context.clone()))),
        (features.outer_join, Arc::new(RemoveUnusedJoins(context.clone()))),
        (bounds_window, Arc::new(LimitWindows(context.clone()))),
        // A condition on a constant column may have emptied a branch.
        (features.union && features.condition, Arc::new(PropagateEmpty)),
        ((features.limit || bounds_window) && Shortcut::LimitPushdown.is_taken(), Arc::new(PushDownLimit::new())),
        (true, Arc::new(OptimizeProjections::new())),
        (ignores_duplicates, Arc::new(EliminatePureJoins)),
        (ignores_duplicates, Arc::new(OptimizeProjections::new())),
    ];
    rules.into_iter().filter_map(|(applies, rule)| applies.then_some(rule)).collect()
}

/// DataFusion's rule, in plans where a removed input can have no side effects.
#[derive(Debug)]
struct EliminatePureJoins;

impl OptimizerRule for EliminatePureJoins {
    fn name(&self) -> &str {
        EliminateJoin.name()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        if !is_shallow(&plan, UNCHECKED_DEPTH_MAX) || has_effects(&plan)? {
            return Ok(Transformed::no(plan));
        }
        EliminateJoin.rewrite(plan, config)
    }
}

fn is_shallow(plan: &LogicalPlan, depth_max: usize) -> bool {
    depth_max > 0 && plan.inputs().into_iter().all(|input| is_shallow(input, depth_max - 1))
}

/// DataFusion's rule, except where it would pad an outer join with NULLs that have no PostgreSQL type.
#[derive(Debug)]
struct PropagateEmpty;

impl OptimizerRule for PropagateEmpty {
    fn name(&self) -> &str {
        PropagateEmptyRelation.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        PropagateEmptyRelation.apply_order()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        match &plan {
            LogicalPlan::Join(join) if join.join_type.is_outer() => Ok(Transformed::no(plan)),
            _ => PropagateEmptyRelation.rewrite(plan, config),
        }
    }
}
