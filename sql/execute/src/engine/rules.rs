//! The physical optimizer rules in use. `docs/internals/vectorized.md` explains why DataFusion's other rules are off.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::config::ConfigOptions;
use datafusion::error::Result;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::combine_partial_final_agg::CombinePartialFinalAggregate;
use datafusion::physical_optimizer::ensure_coop::EnsureCooperative;
use datafusion::physical_optimizer::sanity_checker::SanityCheckPlan;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::projection::{ProjectionExec, all_alias_free_columns, remove_unnecessary_projections};

use super::batch_size::fit_operators;
use super::hash_join::SpillingJoinExec;
use super::streams::Plan;

/// The rules for a whole plan.
pub(super) fn before_gathering() -> Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>> {
    vec![Arc::new(SpillHashJoins), Arc::new(ColumnProjectionPushdown), Arc::new(EnsureCooperative::new())]
}

/// Applies the rules that must know where partitions are gathered.
pub(super) fn after_gathering(plan: Plan) -> Result<Plan> {
    let options = ConfigOptions::new();
    let plan = CombinePartialFinalAggregate::new().optimize(plan, &options)?;
    fit_operators(SanityCheckPlan::new().optimize(plan, &options)?)
}

/// Wraps each hash join in a [`SpillingJoinExec`].
#[derive(Debug)]
struct SpillHashJoins;

impl PhysicalOptimizerRule for SpillHashJoins {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        let wrap = |plan: Plan| match plan.downcast_ref::<HashJoinExec>() {
            Some(join) => Ok(Transformed::yes(Arc::new(SpillingJoinExec::new(join.builder().build()?)) as Plan)),
            None => Ok(Transformed::no(plan)),
        };
        plan.transform_up(wrap).data()
    }

    fn name(&self) -> &str {
        "SpillHashJoins"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// DataFusion's `ProjectionPushdown`, for projections that compute nothing. Unrestricted, it would move `1 / x` below `x <> 0`.
#[derive(Debug)]
struct ColumnProjectionPushdown;

impl PhysicalOptimizerRule for ColumnProjectionPushdown {
    fn optimize(&self, plan: Plan, _: &ConfigOptions) -> Result<Plan> {
        // Merging two projections could drop a volatile expression, and would move the lower one's expressions further down.
        let is_safe = |projection: &ProjectionExec| {
            all_alias_free_columns(projection.expr()) && !projection.input().is::<ProjectionExec>()
        };
        let push = |plan: Plan| match plan.downcast_ref().is_some_and(is_safe) {
            true => remove_unnecessary_projections(plan),
            false => Ok(Transformed::no(plan)),
        };
        plan.transform_up(push).data()
    }

    fn name(&self) -> &str {
        "ColumnProjectionPushdown"
    }

    fn schema_check(&self) -> bool {
        true
    }
}
