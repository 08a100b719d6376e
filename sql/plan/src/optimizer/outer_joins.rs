//! DataFusion's `eliminate_outer_join`, applied with all the conditions that a join's rows must satisfy.
//!
//! By itself the rule sees only a filter directly above a join. It would need a pass for each join of a chain, and miss the
//! conditions of the joins above.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{JoinType, Result, internal_err};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr as LogicalExpr, Join, LogicalPlan, binary_expr};
use datafusion::optimizer::eliminate_outer_join::EliminateOuterJoin;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use shortcuts::Shortcut;
use sql_bind::tree::JoinKind;
use sql_error::stack::level;

use crate::logical::{Context, LogicalNode, Operator, filter, native_join, tested_value};

/// Only the nearest conditions are considered, so that long chains of joins take linear time.
const CONDITIONS_MAX: usize = 128;

#[derive(Debug)]
pub(super) struct ReduceOuterJoins(pub Arc<Context>);

impl OptimizerRule for ReduceOuterJoins {
    fn name(&self) -> &str {
        EliminateOuterJoin.name()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        self.reduce(plan, &[], config).map(Transformed::yes)
    }
}

impl ReduceOuterJoins {
    /// Rows of `plan` that fail a condition in `above` do not affect the result.
    fn reduce(
        &self,
        mut plan: LogicalPlan,
        above: &[&LogicalExpr],
        config: &dyn OptimizerConfig,
    ) -> Result<LogicalPlan> {
        let renamed = below_aliases(&plan, above)?;
        let above = &renamed.as_ref().map_or_else(|| above.to_vec(), |renamed| renamed.iter().collect())[..];

        // Filters and projections pass conditions on as inner joins do. Other nodes pass none, like full joins.
        let (kind, own) = match &mut plan {
            LogicalPlan::Filter(filter) => (JoinType::Inner, vec![filter.predicate.clone()]),
            LogicalPlan::Projection(_) => (JoinType::Inner, Vec::new()),
            LogicalPlan::Join(join) => {
                join.join_type = reduced_type(join, above, config)?;
                (join.join_type, Vec::from_iter(join.filter.clone()))
            }
            other => self.reduce_dependent_join(other, above, config)?,
        };

        let own = Vec::from_iter(own.iter().flat_map(split_conjunction).map(expose_strictness));
        let own = Vec::from_iter(own.iter().take(CONDITIONS_MAX));
        let all = Vec::from_iter(own.iter().chain(above).copied().take(CONDITIONS_MAX));
        let passed: [&[&LogicalExpr]; 2] = match kind {
            JoinType::Inner => [&all, &all],
            JoinType::LeftSemi => [&all, &own],
            JoinType::Left | JoinType::LeftAnti => [above, &own],
            JoinType::Right => [&own, above],
            _ => [&[], &[]],
        };

        let mut passed = passed.into_iter();
        let reduce =
            |input| level(|| self.reduce(input, passed.next().unwrap_or_default(), config)).map(Transformed::yes);
        Ok(plan.map_children(reduce)?.data)
    }

    fn reduce_dependent_join(
        &self,
        plan: &mut LogicalPlan,
        above: &[&LogicalExpr],
        config: &dyn OptimizerConfig,
    ) -> Result<(JoinType, Vec<LogicalExpr>)> {
        let Some((operator, LogicalNode::Join { kind: kind @ (JoinKind::Inner | JoinKind::Left), on })) =
            Operator::of(plan).map(|operator| (operator, &*operator.node))
        else {
            return Ok((JoinType::Full, Vec::new()));
        };

        let own = self.0.lower_conditions(on, &operator.scope()?);
        if *kind == JoinKind::Left {
            let inputs = [operator.inputs[0].clone(), operator.inputs[1].clone()];
            if reduced_type(&native_join(JoinType::Left, inputs, Vec::new())?, above, config)? == JoinType::Left {
                return Ok((JoinType::Left, own));
            }
            *plan = operator
                .rebuild(LogicalNode::Join { kind: JoinKind::Inner, on: on.clone() }, operator.cloned_inputs())?;
        }
        Ok((JoinType::Inner, own))
    }
}

/// The conditions in terms of a projection's input, if it renames columns, as that of an inlined WITH query does.
fn below_aliases(plan: &LogicalPlan, above: &[&LogicalExpr]) -> Result<Option<Vec<LogicalExpr>>> {
    let LogicalPlan::Projection(projection) = plan else { return Ok(None) };
    let sources = BTreeMap::from_iter(projection.expr.iter().filter_map(|value| match value {
        LogicalExpr::Alias(alias) if matches!(*alias.expr, LogicalExpr::Column(_)) => Some((&alias.name, &*alias.expr)),
        _ => None,
    }));
    if sources.is_empty() {
        return Ok(None);
    }

    let rename = |part: LogicalExpr| match &part {
        LogicalExpr::Column(column) if let Some(source) = sources.get(&column.name) => {
            Ok(Transformed::yes((*source).clone()))
        }
        _ => Ok(Transformed::no(part)),
    };
    above.iter().map(|condition| Ok(Some((*condition).clone().transform_up(rename)?.data))).collect()
}

fn reduced_type(join: &Join, above: &[&LogicalExpr], config: &dyn OptimizerConfig) -> Result<JoinType> {
    if above.is_empty() || !join.join_type.is_outer() {
        return Ok(join.join_type);
    }

    let filtered = filter(above.iter().copied().cloned().collect(), LogicalPlan::Join(join.clone()));
    match EliminateOuterJoin.rewrite(filtered, config)?.data.inputs()[..] {
        [LogicalPlan::Join(reduced)] => {
            Shortcut::OuterJoinReduction.reached_if(reduced.join_type != join.join_type);
            Ok(reduced.join_type)
        }
        _ => internal_err!("eliminate_outer_join removed a join"),
    }
}

/// A consequence of `condition` in which DataFusion recognizes the rejection of NULLs.
fn expose_strictness(condition: &LogicalExpr) -> LogicalExpr {
    match condition {
        LogicalExpr::IsTrue(inner) => expose_strictness(inner),
        LogicalExpr::BinaryExpr(BinaryExpr { left, op, right }) if op.is_logic_operator() => {
            level(|| binary_expr(expose_strictness(left), *op, expose_strictness(right)))
        }
        // `NULL = ANY (array)` is never true, but is not strict either: it is false for an empty array.
        _ => tested_value(condition).map_or_else(|| condition.clone(), |value| value.clone().is_not_null()),
    }
}
