//! Which operators can work on batches.

use datafusion::common::JoinType;
use sql_bind::tree::{Aggregate, Expr, JoinKind, SetKind, Traits};

use super::Statement;
use super::reducer::Reducer;
use crate::arrow_type::has_exact_equality;
use crate::physical::{BatchForm, PhysicalNode, PhysicalPlan};

/// DataFusion numbers grouping sets with a bit for each column.
const GROUPING_COLUMNS_MAX: usize = 32;

/// A join and its probe, as one operator that hashes the smaller input.
pub struct HashJoin<'p> {
    /// The build side counts as the left one.
    pub kind: JoinType,
    /// The input that is hashed.
    pub build: JoinSide<'p>,
    /// The input that is streamed.
    pub probe: JoinSide<'p>,
    /// The conditions on pairs of rows with equal keys.
    pub conditions: &'p [Expr],
}

/// An input of a [`HashJoin`].
#[derive(Clone, Copy)]
pub struct JoinSide<'p> {
    /// Produces its rows.
    pub plan: &'p PhysicalPlan,
    /// Its join keys.
    pub keys: &'p [Expr],
}

impl<'p> HashJoin<'p> {
    /// `None` unless `plan` is a join whose inner side can be hashed once.
    pub fn of(plan: &'p PhysicalPlan) -> Option<Self> {
        let PhysicalNode::Join { kind, .. } = &plan.node else { return None };
        let (conditions, probed) = plan.inputs[1].unfiltered();
        let PhysicalNode::Probe(probe) = &probed.node else { return None };
        if probe.keys.is_empty() || !probe.outer.is_empty() {
            return None;
        }

        let kind = match kind {
            JoinKind::Inner | JoinKind::Expand => JoinType::Inner,
            JoinKind::Left => JoinType::Left,
            JoinKind::Semi => JoinType::LeftSemi,
            JoinKind::Anti => JoinType::LeftAnti,
            JoinKind::Full => return None,
        };
        let left = JoinSide { plan: &plan.inputs[0], keys: &probe.values };
        let right = JoinSide { plan: &probed.inputs[0], keys: &probe.keys };
        Some(match left.plan.rows <= right.plan.rows {
            true => HashJoin { kind, build: left, probe: right, conditions },
            false => HashJoin { kind: kind.swap(), build: right, probe: left, conditions },
        })
    }

    /// Its keys and conditions.
    pub fn exprs(&self) -> impl Iterator<Item = &'p Expr> + use<'p> {
        [self.build.keys, self.probe.keys, self.conditions].into_iter().flatten()
    }
}

/// The operators of the DataFusion plan that starts at `top`, each before those below it, and the leaves of that plan.
pub fn outline(top: &PhysicalPlan) -> (Vec<&PhysicalPlan>, Vec<&PhysicalPlan>) {
    let (mut operators, mut leaves) = (Vec::new(), Vec::new());
    let mut pending = vec![top];
    while let Some(plan) = pending.pop() {
        if plan.modes.form.is_in_datafusion() {
            operators.push(plan);
            pending.extend(batch_inputs(plan).rev());
        } else {
            leaves.push(plan);
        }
    }
    (operators, leaves)
}

/// The inputs of an operator in DataFusion. A join reads the input of its probe.
pub(super) fn batch_inputs(plan: &PhysicalPlan) -> impl DoubleEndedIterator<Item = &PhysicalPlan> {
    let inner = plan.inputs.get(1).and_then(|inner| inner.unfiltered().1.inputs.first());
    plan.inputs.first().into_iter().chain(inner)
}

/// Whether an expression depends on settings that a statement with these traits may change from row to row.
pub fn sees_changing_settings(expr: &Expr, statement: Traits) -> bool {
    let mut depends = false;
    if statement.has(Traits::SEES_WRITES) {
        expr.walk(&mut |part| depends |= sql_bind::depends_on_session(part));
    }
    depends
}

/// The form of an operator that runs once. REQUIRES: its inputs have their modes.
pub(super) fn of(plan: &PhysicalPlan, needs_rows: bool, statement: Statement<'_>) -> BatchForm {
    let has_batch_inputs = plan.inputs.iter().all(|input| input.modes.form != BatchForm::None);
    let (form, is_possible) = match &plan.node {
        PhysicalNode::Filter { .. } | PhysicalNode::Map { .. } => {
            let form =
                if plan.inputs[0].modes.form.is_in_datafusion() { BatchForm::Fused } else { BatchForm::Projection };
            // A condition without columns is tested before the input starts.
            (form, has_batch_inputs && !needs_rows && plan.unfiltered().0.iter().all(|test| test.uses(|_| true)))
        }
        PhysicalNode::Sort { .. } => (BatchForm::DataFusion, true),
        PhysicalNode::Aggregate(aggregate) => {
            // Totals over rows that are no batches yet gain nothing by becoming batches.
            let gains = !aggregate.keys.is_empty()
                || aggregate.calls.iter().any(|(_, call)| call.is_distinct)
                || (!aggregate.calls.is_empty() && !needs_rows && has_batch_inputs);
            (BatchForm::DataFusion, gains && is_supported(aggregate))
        }
        PhysicalNode::Join { .. } => (BatchForm::DataFusion, is_hash_join(plan, statement)),
        PhysicalNode::Window(window) => {
            let is_drained = window.partition.is_empty()
                || matches!(plan.inputs[0].node, PhysicalNode::Sort { .. } | PhysicalNode::Window(_));
            let is_plain = plan.node.user_aggregates().is_empty() && !any_expr(plan, Expr::is_volatile);
            (BatchForm::Custom, is_drained && is_plain && has_batch_inputs)
        }
        PhysicalNode::SetOperation(set) => {
            let is_supported = match set.kind {
                SetKind::Union => set.all && set.merge_order.is_empty() && has_batch_inputs,
                SetKind::Intersect | SetKind::Except => {
                    // With ALL, one row stands for all that equal it.
                    let are_identical = set.columns.iter().all(|id| has_exact_equality(&statement.columns[*id].ty));
                    !set.columns.is_empty() && (!set.all || are_identical)
                }
                SetKind::Recursive(_) => false,
            };
            (BatchForm::Custom, is_supported && may_read_ahead(plan, statement))
        }
        _ => return BatchForm::None,
    };
    if is_possible { form } else { BatchForm::None }
}

/// Whether the planner has chosen a hash join, and DataFusion can run it.
pub(super) fn is_hash_join(plan: &PhysicalPlan, statement: Statement<'_>) -> bool {
    plan.is_vectorized
        && HashJoin::of(plan).is_some_and(|join| !join.exprs().any(|expr| expr.traits.has(Traits::WAITS)))
        && may_read_ahead(plan, statement)
}

pub(super) fn needs_rows(plan: &PhysicalPlan, statement: Statement<'_>) -> bool {
    let traits = Traits::WAITS | Traits::COSTLY | Traits::VOLATILE;
    any_expr(plan, |expr| expr.traits.has(traits) || sees_changing_settings(expr, statement.traits))
}

/// Operators that do not drain their input read a batch ahead.
fn may_read_ahead(plan: &PhysicalPlan, statement: Statement<'_>) -> bool {
    !statement.traits.has_side_effects() || !plan.traits().has_side_effects()
}

fn is_supported(Aggregate { keys, sets, calls }: &Aggregate) -> bool {
    let distinct = calls.iter().filter(|(_, call)| call.is_distinct).count();
    // DISTINCT makes the other calls add up partial results.
    let fits = |reducer| distinct == 0 || reducer != Reducer::OrderedSum;
    sets.is_none()
        && calls.iter().all(|(_, call)| Reducer::of(call).is_some_and(fits))
        && (distinct <= 1 || keys.len() + distinct <= GROUPING_COLUMNS_MAX)
}

fn any_expr(plan: &PhysicalPlan, is_such: impl Fn(&Expr) -> bool) -> bool {
    let mut found = false;
    plan.node.for_each_expr(|expr| found |= is_such(expr));
    found
}
