//! The rules of DataFusion that are enabled, in their order.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{JoinType, Result};
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::eliminate_filter::EliminateFilter;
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
use crate::logical::{Context, Features};

/// The rules that can apply to a plan with these features.
pub(super) fn rules(context: &Arc<Context>, features: Features) -> Vec<Rule> {
    let rules: [(bool, Rule); 9] = [
        (features.empty, Arc::new(EliminateFilter)),
        (features.empty, Arc::new(EliminateLimit)),
        (features.empty, Arc::new(PropagateEmpty)),
        (features.nested_unions, Arc::new(OptimizeUnions)),
        // The first pushdown brings conditions to the outer joins, and the second through those that became inner joins.
        (features.condition, Arc::new(PushFilters(context.clone()))),
        (features.outer_join && Shortcut::OuterJoinReduction.is_enabled(), Arc::new(ReduceOuterJoins(context.clone()))),
        (features.outer_join, Arc::new(PushFilters(context.clone()))),
        (features.limit && Shortcut::LimitPushdown.is_taken(), Arc::new(PushDownLimit::new())),
        (true, Arc::new(OptimizeProjections::new())),
    ];
    rules.into_iter().filter_map(|(applies, rule)| applies.then_some(rule)).collect()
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
            LogicalPlan::Join(join) if join.join_type != JoinType::Inner => Ok(Transformed::no(plan)),
            _ => PropagateEmptyRelation.rewrite(plan, config),
        }
    }
}
