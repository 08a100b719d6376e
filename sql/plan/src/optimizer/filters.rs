//! DataFusion's `push_down_filter`, applied to the conditions that may move.
//!
//! The rule assumes that a condition never fails and is free to copy. At each node, this wrapper withholds the conditions for which
//! that matters. It also moves conditions through extension nodes, including security barriers: DataFusion would decide that by
//! column names alone.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{JoinType, Result};
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{BinaryExpr, EmptyRelation, Expr as LogicalExpr, Join, LogicalPlan, Projection};
use datafusion::optimizer::extract_equijoin_predicate::ExtractEquijoinPredicate;
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use sql_bind::tree::{Expr, JoinKind, Op, SetKind, SetOperation, Traits};
use sql_error::checkpoint;

use crate::logical::conditions::{
    is_indexed, is_leakproof, may_fail, may_substitute, rename, stays_above_effects, take, take_passing,
};
use crate::logical::{Context, LogicalNode, Operator, Scope, Simplifier, bound_scan, filter, has_subquery};

#[derive(Debug)]
pub(super) struct PushFilters(pub Arc<Context>);

impl OptimizerRule for PushFilters {
    fn name(&self) -> &str {
        PushDownFilter {}.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::TopDown)
    }

    fn rewrite(&self, mut plan: LogicalPlan, config: &dyn OptimizerConfig) -> Result<Transformed<LogicalPlan>> {
        checkpoint::step();
        let mut conditions = Vec::new();
        while let LogicalPlan::Filter(lower) = plan {
            let upper = std::mem::replace(&mut conditions, split_conjunction_owned(lower.predicate));
            append_new(&mut conditions, upper);
            plan = Arc::unwrap_or_clone(lower.input);
        }
        conditions.iter_mut().for_each(put_literal_last);

        let pushed = match plan {
            LogicalPlan::Join(join) => self.push_join(conditions, join, config),
            _ if let Some(operator) = Operator::of(&plan)
                && let LogicalNode::Join { kind, on } = &*operator.node =>
            {
                self.push_dependent_join(&conditions, operator, *kind, on.clone())
            }
            _ if conditions.is_empty() => return Ok(Transformed::no(plan)),
            _ if let Some(operator) = Operator::of(&plan) => match (&*operator.node, &operator.inputs[..]) {
                (LogicalNode::SetOperation(set), _) if matches!(set.kind, SetKind::Intersect | SetKind::Except) => {
                    self.push_set_operation(&conditions, operator, set)
                }
                (_, [_]) => self.push_operator(&conditions, operator),
                _ => Ok(filter(conditions, plan.clone())),
            },
            _ => self.push_native(conditions, plan, config),
        };
        pushed.map(Transformed::yes)
    }
}

impl PushFilters {
    fn push_native(
        &self,
        conditions: Vec<LogicalExpr>,
        input: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<LogicalPlan> {
        let mut offered = Vec::new();
        let mut withheld = Vec::new();
        for condition in conditions {
            let may_move = match &input {
                LogicalPlan::Projection(projection) => self.may_substitute(&condition, projection)?,
                LogicalPlan::Union(_) => !has_subquery(&condition)?,
                // It returns a row even if the condition rejects its whole input.
                LogicalPlan::Aggregate(aggregate) if aggregate.group_expr.is_empty() => false,
                // The result is computed once and probed, rather than computed again for each outer row.
                LogicalPlan::Aggregate(_) | LogicalPlan::Window(_) => !condition.contains_outer(),
                _ => true,
            };
            if may_move { offered.push(condition) } else { withheld.push(condition) }
        }

        let is_substituted = matches!(&input, LogicalPlan::Projection(projection)
            if offered.iter().flat_map(|condition| definitions(condition, projection)).any(|value| value.try_as_col().is_none()));
        let mut pushed = PushDownFilter::new().rewrite(filter(offered, input), config)?.data;
        if is_substituted && let LogicalPlan::Projection(projection) = &mut pushed {
            self.simplify(Arc::make_mut(&mut projection.input))?;
        }

        Ok(match pushed {
            // The traversal continues below the returned node, and must not meet the same conditions again.
            LogicalPlan::Filter(kept) => {
                filter([vec![kept.predicate], withheld].concat(), Arc::unwrap_or_clone(kept.input))
            }
            _ => filter(withheld, pushed),
        })
    }

    /// Whether the computed columns of a condition may be replaced by their expressions.
    fn may_substitute(&self, condition: &LogicalExpr, projection: &Projection) -> Result<bool> {
        if has_subquery(condition)?
            && projection.expr.iter().any(LogicalExpr::is_volatile)
            && stays_above_effects(&self.0.lift_expr(condition)?)
        {
            return Ok(false);
        }

        for definition in definitions(condition, projection) {
            let value = self.0.lift_expr(definition)?;
            let is_safe_cast = matches!(value.op, Op::Cast(_))
                && value.args[0].as_column().is_some()
                && is_leakproof(&value, &value.columns());
            let may_replace = match value.is_leaf() || is_safe_cast {
                true => !has_subquery(condition)?,
                false => {
                    may_substitute(&self.0.lift_expr(condition)?, &value, || has_index_on(&value, &projection.input))
                }
            };
            if !may_replace {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Simplifies a filter in which columns were replaced by their values.
    fn simplify(&self, plan: &mut LogicalPlan) -> Result<()> {
        let LogicalPlan::Filter(own) = plan else { return Ok(()) };
        let conditions = Simplifier::default().conditions(self.0.lift_conditions([&own.predicate])?, &|_| false);
        *plan = match conditions == [Expr::boolean(false)] {
            true => {
                LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema: own.input.schema().clone() })
            }
            false => self.filter(&conditions, (*own.input).clone())?,
        };
        Ok(())
    }

    fn push_join(
        &self,
        mut conditions: Vec<LogicalExpr>,
        mut join: Join,
        config: &dyn OptimizerConfig,
    ) -> Result<LogicalPlan> {
        let mut on = join.filter.take().map_or_else(Vec::new, split_conjunction_owned);
        let mut withheld = Vec::new();
        if join.join_type == JoinType::Inner {
            // DataFusion would put WHERE before ON, which may guard it.
            append_new(&mut on, std::mem::take(&mut conditions));
        } else {
            let is_subquery = !join.join_type.is_outer();
            for condition in std::mem::take(&mut on) {
                // The hash table of the right side would be rebuilt for each outer row. The conditions of an unnested subquery
                // may fail only for the rows that its keys select.
                let stays = condition.contains_outer() || (is_subquery && may_fail(&self.0.lift_expr(&condition)?));
                if stays { withheld.push(condition) } else { on.push(condition) }
            }
        }
        on.iter_mut().chain(&mut conditions).try_for_each(|condition| self.keep_whole_if_fallible(condition))?;

        join.filter = conjunction(on);
        let mut pushed = PushDownFilter::new().rewrite(filter(conditions, self.with_keys(join, config)?), config)?.data;

        let joined = match &mut pushed {
            LogicalPlan::Filter(kept) => Arc::make_mut(&mut kept.input),
            joined => joined,
        };
        let LogicalPlan::Join(join) = joined else {
            return datafusion::common::internal_err!("pushdown removed a join");
        };
        let keys = join.on.drain(..).map(|(left, right)| left.eq(right));
        join.filter = conjunction(keys.chain(join.filter.take()).chain(withheld));
        Ok(pushed)
    }

    /// Extracts the keys of an inner join to a grouping, so that DataFusion copies conditions on a key to the other side. It would
    /// also copy those that may fail, and ignores that two Arrow types which are equal may differ in PostgreSQL.
    fn with_keys(&self, join: Join, config: &dyn OptimizerConfig) -> Result<LogicalPlan> {
        let is_copied = join.join_type == JoinType::Inner
            && (is_grouping(&join.left) || is_grouping(&join.right))
            && self.0.lift_conditions(&join.filter)?.iter().all(|condition| {
                let mixes_types = matches!(&condition.args[..], [one, other]
                    if one.as_column().is_some() && other.as_column().is_some() && one.ty != other.ty);
                !mixes_types && !may_fail(condition) && !condition.traits.has(Traits::WAITS)
            });
        let join = LogicalPlan::Join(join);
        Ok(if is_copied { ExtractEquijoinPredicate.rewrite(join, config)?.data } else { join })
    }

    /// Comparisons treat equal values alike, so they remove the same rows from both inputs of an INTERSECT or EXCEPT.
    fn push_set_operation(
        &self,
        conditions: &[LogicalExpr],
        operator: &Operator,
        set: &SetOperation,
    ) -> Result<LogicalPlan> {
        let mut conditions = self.0.lift_conditions(conditions)?;
        let passed = take(&mut conditions, |condition| {
            !condition.uses(|id| !set.columns.contains(&id)) && is_leakproof(condition, &condition.columns())
        });

        let inputs = operator.cloned_inputs().into_iter().zip(&set.sources).map(|(input, sources)| {
            let mut passed = passed.clone();
            rename(&mut passed, |id| Some(sources[set.columns.iter().position(|own| *own == id)?]));
            self.filter(&passed, input)
        });
        self.filter(&conditions, operator.rebuild((*operator.node).clone(), inputs.collect::<Result<_>>()?)?)
    }

    /// From `(a AND x) OR (b AND y)`, DataFusion derives `x OR y` for one side of a join, although `a` may guard `x`. It does not look
    /// into IS TRUE.
    fn keep_whole_if_fallible(&self, condition: &mut LogicalExpr) -> Result<()> {
        if matches!(condition, LogicalExpr::BinaryExpr(binary) if binary.op == datafusion::logical_expr::Operator::Or) {
            let bound = self.0.lift_expr(condition)?;
            if bound.traits.has(Traits::SUBQUERY) || !is_leakproof(&bound, &bound.columns()) {
                *condition = std::mem::take(condition).is_true();
            }
        }
        Ok(())
    }

    fn push_operator(&self, conditions: &[LogicalExpr], operator: &Operator) -> Result<LogicalPlan> {
        let node = &*operator.node;
        let input = LogicalPlan::clone(&operator.inputs[0]);
        let scope = operator.scope()?;

        let mut conditions = self.0.lift_conditions(conditions)?;
        let passed = match node {
            // The rows that a LIMIT has counted are locked even if a later condition rejects them.
            LogicalNode::Lock { .. }
                if Operator::of(&input).is_some_and(|below| matches!(*below.node, LogicalNode::Limit { .. })) =>
            {
                Vec::new()
            }
            _ => take_passing(node, || scope.ids(), &mut conditions),
        };
        self.filter(&conditions, operator.rebuild(node.clone(), vec![self.filter(&passed, input)?])?)
    }

    fn push_dependent_join(
        &self,
        conditions: &[LogicalExpr],
        join: &Operator,
        kind: JoinKind,
        mut on: Vec<Expr>,
    ) -> Result<LogicalPlan> {
        let left = Scope::new(&[join.inputs[0].schema()])?;
        let right = Scope::new(&[join.inputs[1].schema()])?;
        let is_left = |condition: &Expr| !condition.is_volatile() && !condition.uses(|id| right.contains(id));
        let is_right = |condition: &Expr| !condition.is_volatile() && !condition.uses(|id| left.contains(id));

        let mut conditions = self.0.lift_conditions(conditions)?;
        let passed = match kind {
            JoinKind::Inner => {
                on.append(&mut conditions);
                [take(&mut on, is_left), take(&mut on, is_right)]
            }
            JoinKind::Left => [take(&mut conditions, is_left), take(&mut on, is_right)],
            JoinKind::Expand | JoinKind::Semi | JoinKind::Anti => [take(&mut conditions, is_left), Vec::new()],
            JoinKind::Full => Default::default(),
        };

        let inputs = passed.iter().zip(join.cloned_inputs()).map(|(passed, input)| self.filter(passed, input));
        self.filter(&conditions, join.rebuild(LogicalNode::Join { kind, on }, inputs.collect::<Result<_>>()?)?)
    }

    fn filter(&self, conditions: &[Expr], input: LogicalPlan) -> Result<LogicalPlan> {
        let conditions = self.0.lower_conditions(conditions, &Scope::new(&[input.schema()])?);
        Ok(filter(conditions, input))
    }
}

/// The values of the computed columns that a condition uses.
fn definitions<'p>(condition: &LogicalExpr, projection: &'p Projection) -> impl Iterator<Item = &'p LogicalExpr> {
    let used = condition.column_refs();
    projection.expr.iter().filter_map(move |expr| match expr {
        LogicalExpr::Alias(alias) if used.iter().any(|column| column.name == alias.name) => Some(&*alias.expr),
        _ => None,
    })
}

fn has_index_on(value: &Expr, plan: &LogicalPlan) -> bool {
    let found =
        plan.exists(|part| Ok(matches!(part, LogicalPlan::TableScan(scan) if is_indexed(value, &bound_scan(scan)?))));
    found.unwrap_or(false)
}

fn is_grouping(mut plan: &LogicalPlan) -> bool {
    while let LogicalPlan::Projection(_) | LogicalPlan::Filter(_) = plan {
        plan = plan.inputs()[0];
    }
    matches!(plan, LogicalPlan::Aggregate(_) | LogicalPlan::Window(_))
}

fn append_new(conditions: &mut Vec<LogicalExpr>, mut more: Vec<LogicalExpr>) {
    more.retain(|condition| !conditions.contains(condition));
    conditions.append(&mut more);
}

/// DataFusion takes `a = 1 AND 1 = a` for a contradiction, and reduces `a >= 1 AND 1 < a` to `a >= 1`.
fn put_literal_last(condition: &mut LogicalExpr) {
    if let LogicalExpr::BinaryExpr(BinaryExpr { left, op, right }) = condition
        && let (LogicalExpr::Literal(..), LogicalExpr::Column(_), Some(swapped)) = (&**left, &**right, op.swap())
    {
        std::mem::swap(left, right);
        *op = swapped;
    }
}
