//! Turns the chosen join tree into operators, and decides which hash joins may run in batches.

use sql_bind::tree::JoinKind;
use sql_error::stack::level;

use super::enumerate::{Choice, Right, Shape, Tree};
use super::graph::{Condition, ItemSet};
use super::inputs::Inputs;
use crate::logical::conditions::may_fail;
use crate::physical::plan::{Cost, PhysicalNode, PhysicalPlan};
use crate::physical::properties::Planned;
use crate::physical::search::probe;

pub(super) fn plan(inputs: Inputs<'_>, choice: &Choice) -> Planned {
    let graph = inputs.graph;
    let mut builder = Builder { inputs, fraction: choice.fraction, costly: graph.costly.iter().collect() };
    let Planned { plan, sorted } = builder.tree(&choice.tree);
    Planned { plan: builder.test_costly(plan, graph.all()).filter(graph.volatile.clone()), sorted }
}

struct Builder<'a> {
    inputs: Inputs<'a>,
    fraction: f64,
    /// The costly conditions that are not placed yet.
    costly: Vec<&'a Condition>,
}

impl Builder<'_> {
    fn tree(&mut self, tree: &Tree) -> Planned {
        let Inputs { search, graph, .. } = self.inputs;
        let (left, right, is_hashed) = match &tree.shape {
            Shape::Start(start) => {
                return Planned { plan: self.inputs.take_start(*start), sorted: self.inputs.starts[*start].sorted };
            }
            Shape::Join { left, right, is_hashed } => (left, right, *is_hashed),
        };

        let Planned { plan: mut outer, sorted } = level(|| self.tree(left));
        if tree.rows > left.rows {
            outer = self.test_costly(outer, left.items);
        }

        let (kind, inner, rows, above, may_fall_back) = match right {
            Right::Side(position) => {
                let inner = self.inputs.take_side(*position);
                let side = &mut self.inputs.sides[*position];
                let item = &graph.items[side.item];
                // Only the row executor can fall back to lookups when the hash table meets an error.
                let may_fall_back = item.is_dependent && may_fail_on_unselected_rows(inner.unfiltered().1);
                (item.kind, inner, left.rows * side.estimate.joined, std::mem::take(&mut side.above), may_fall_back)
            }
            Right::Tree(right) => (JoinKind::Inner, self.hashed_tree(left, right), tree.rows, Vec::new(), false),
        };

        let is_vectorized = is_hashed && !may_fall_back && self.may_vectorize(kind, &outer, &inner);
        let mut join = search.build(PhysicalNode::Join { kind, on: Vec::new() }, vec![outer, inner]);
        join.is_vectorized = is_vectorized;
        join.rows = search.estimator.bounded(rows);
        join.cost = self.cost(tree, join.cost.startup);

        let mut plan = search.filter(join, above);
        plan.rows = search.estimator.bounded(tree.rows);
        Planned { plan, sorted }
    }

    fn hashed_tree(&mut self, left: &Tree, right: &Tree) -> PhysicalPlan {
        let graph = self.inputs.graph;
        let whole = level(|| self.tree(right)).plan;
        let defined = whole.defined();

        let mut conditions = graph.exprs(&graph.ready(left.items | right.items, &[left.items, right.items]));
        probe::guard_keys(&mut conditions, &defined);
        probe::assemble(self.inputs.search, &defined, whole, None, conditions)
    }

    fn test_costly(&mut self, plan: PhysicalPlan, joined: ItemSet) -> PhysicalPlan {
        let ready = self.costly.extract_if(.., |condition| condition.needs & !joined == 0);
        self.inputs.search.filter(plan, ready.map(|condition| condition.expr.clone()).collect())
    }

    /// The first lookups of a join cost more than its average row. The startup cost makes up for the difference.
    fn cost(&self, &Tree { cost, total, shared, .. }: &Tree, startup: f64) -> Cost {
        let startup =
            if self.fraction < 1.0 { (cost - total * self.fraction) / (1.0 - self.fraction) } else { startup };
        Cost { startup: startup.max(0.0).min(total), total, shared }
    }

    /// A vectorized join keeps no order, and may read either side first and whole.
    fn may_vectorize(&self, kind: JoinKind, left: &PhysicalPlan, right: &PhysicalPlan) -> bool {
        let Inputs { graph, required, leading, .. } = &self.inputs;
        let PhysicalPlan { node: PhysicalNode::Probe(probe), inputs, .. } = right.unfiltered().1 else { return false };
        if probe.keys.is_empty() || !probe.outer.is_empty() || *leading != 0 || !required.order.is_empty() {
            return false;
        }

        let is_streamed = graph.keeps_filtered_order || !graph.volatile.is_empty() || !required.wanted.is_empty();
        if graph.may_be_endless || (is_streamed && matches!(kind, JoinKind::Semi | JoinKind::Anti)) {
            return required.is_unordered;
        }
        self.fraction >= 1.0 || (!probe.is_indexed && inputs[0].rows >= left.rows)
    }
}

/// Whether a probe's hash table may fail on a row that its lookups skip. Lookups also compute an only key for every row.
fn may_fail_on_unselected_rows(plan: &PhysicalPlan) -> bool {
    let (PhysicalNode::Probe(probe), [hashed, _]) = (&plan.node, &plan.inputs[..]) else { return false };
    hashed.any_expr(may_fail) || (probe.keys.len() > 1 && probe.keys.iter().any(may_fail))
}
