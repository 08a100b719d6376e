//! Chooses the physical operators of one query, from the top down.
//!
//! ```text
//!   Required   conditions, order, wanted rows    │  ▲
//!                                                ▼  │    Planned   plan, rows, cost, provided order
//! ```
//!
//! Each operator passes on the part of a request that its input can satisfy, and does the rest itself. Only [`sort`] adds
//! sorts.
//!
//! Source: Graefe and McKenna, "The Volcano Optimizer Generator" (1993).

mod grouping;
mod join;
mod limit;
mod nearest;
mod probe;
mod sort;
mod table;
mod union;

use std::cell::{Cell, OnceCell};
use std::sync::Arc;

use sql_bind::tree::{ColumnId, Columns, Expr, Op, SetKind, Traits};
use sql_error::checkpoint;
use sql_error::stack::level;

use super::estimate::Estimator;
use super::facts::Facts;
use super::memo::Group;
use super::order::{below_map, plain_column};
use super::plan::{PhysicalNode, PhysicalPlan};
use super::properties::{Planned, Required, row_count};
use super::{Planner, Usage};
use crate::logical::conditions::{as_hint, conjuncts, stays_above_effects, take, take_passing};
use crate::logical::{Context, LogicalNode};

/// After this many requests, the search stops comparing alternatives. Nested choices would take exponential time.
const REQUESTS_MAX: usize = 20_000;

/// So many requests for one limit or aggregate show such growth early: its plan hardly depends on the request.
const NODE_REQUESTS_MAX: usize = 64;

/// The state of the search for one query, subquery or WITH query.
pub(crate) struct Search<'a> {
    pub context: &'a Arc<Context>,
    pub estimator: Estimator<'a>,
    pub usage: Usage,
    planner: &'a Planner,
    root: &'a Group,
    outputs: &'a [Expr],
    used: OnceCell<Option<Columns>>,
    requests: Cell<usize>,
}

impl<'a> Search<'a> {
    pub fn new(planner: &'a Planner, root: &'a Group, outputs: &'a [Expr], usage: Usage) -> Self {
        let context = &planner.context;
        let estimator = Estimator::new(root);
        Search { context, estimator, usage, planner, root, outputs, used: OnceCell::new(), requests: Cell::new(0) }
    }

    /// The best plan for a request.
    pub fn plan(&self, group: &Group, required: Required) -> Planned {
        checkpoint::step();
        self.requests.set(self.requests.get() + 1);
        group.requests.set(group.requests.get() + 1);
        if matches!(group.node, LogicalNode::Limit { .. } | LogicalNode::Aggregate(_))
            && group.requests.get() > NODE_REQUESTS_MAX
        {
            self.requests.set(REQUESTS_MAX);
        }

        level(|| match &group.node {
            LogicalNode::Filter { conditions } => self.plan_filter(group, conditions, required),
            LogicalNode::Join { .. } => join::plan(self, group, required),
            _ => self.place_conditions(group, required),
        })
    }

    /// The same for a request with conditions on outer columns, whose rows may come from one hash table.
    pub fn probe(&self, group: &Group, required: Required) -> Planned {
        probe::plan(self, group, required)
    }

    /// An operator with its estimates.
    pub fn build(&self, node: PhysicalNode, inputs: Vec<PhysicalPlan>) -> PhysicalPlan {
        let mut plan = PhysicalPlan::new(node, inputs);
        self.estimator.annotate(&mut plan);
        plan
    }

    /// Tests conditions in their order, except that those without columns come first, and subqueries last. Drops hints.
    pub fn filter(&self, plan: PhysicalPlan, mut conditions: Vec<Expr>) -> PhysicalPlan {
        conditions.retain(|condition| as_hint(condition).is_none());
        conditions.sort_by_key(|condition| (condition.traits.has(Traits::SUBQUERY), condition.uses(|_| true)));
        if conditions.is_empty() { plan } else { self.build(PhysicalNode::Filter { conditions }, vec![plan]) }
    }

    /// Runs a plan only if its [gates](Facts) hold. Those with parameters usually do.
    fn gated(&self, plan: PhysicalPlan, gates: Vec<Expr>) -> PhysicalPlan {
        if gates.iter().any(|gate| gate.as_const().is_some()) { self.filter(plan, gates) } else { plan.filter(gates) }
    }

    /// Whether an input may be planned for more than one request.
    pub fn may_explore(&self) -> bool {
        self.requests.get() < REQUESTS_MAX
    }

    /// The columns that the query uses. `None` if it locks rows, which are then read whole.
    fn used_columns(&self) -> Option<&Columns> {
        let collect = || {
            let mut locks_rows = self.usage.locks_rows;
            self.root.walk(&mut |group| locks_rows |= matches!(group.node, LogicalNode::Lock { .. }));
            let selected = self.outputs.iter().flat_map(Expr::columns);
            (!locks_rows).then(|| selected.chain(self.root.used()).collect())
        };
        self.used.get_or_init(collect).as_ref()
    }

    pub fn map(&self, plan: PhysicalPlan, values: Vec<(ColumnId, Expr)>) -> PhysicalPlan {
        if values.is_empty() { plan } else { self.build(PhysicalNode::Map { values }, vec![plan]) }
    }

    /// An operator that keeps the order of its only input.
    fn above(&self, node: PhysicalNode, group: &Group, required: Required) -> Planned {
        let Planned { plan, sorted } = self.plan(&group.inputs[0], required);
        Planned { plan: self.build(node, vec![plan]), sorted }
    }

    fn plan_filter(&self, group: &Group, own: &[Expr], mut required: Required) -> Planned {
        let (volatile, mut conditions) = conjuncts(own.to_vec());
        let later = take(&mut required.conditions, |test| !volatile.is_empty() && stays_above_effects(test));
        required.may_reject |= !later.is_empty();

        // A duplicate would count twice in estimates.
        required.conditions.retain(|test| test.traits.has(Traits::SUBQUERY) || !conditions.contains(test));
        conditions.append(&mut required.conditions);
        required.conditions = conditions;
        if volatile.is_empty() {
            return self.plan(&group.inputs[0], required);
        }
        let required = Required { is_unordered: false, ..required };
        let Planned { plan, sorted } = self.above(PhysicalNode::Filter { conditions: volatile }, group, required);
        Planned { plan: self.filter(plan, later), sorted }
    }

    /// Divides the required conditions between an operator's inputs and a filter above it.
    fn place_conditions(&self, group: &Group, mut required: Required) -> Planned {
        let is_correlated = |conditions: &[Expr]| conditions.iter().any(|condition| group.is_correlated(condition));
        let is_union = matches!(&group.node, LogicalNode::SetOperation(set) if set.kind == SetKind::Union);
        if !required.is_lookup
            && !is_union
            && is_correlated(&required.conditions)
            && !is_correlated(&take_for_inputs(group, &mut required.conditions.clone(), false))
        {
            return probe::plan(self, group, required);
        }

        required.may_reject |= required.conditions.iter().any(|condition| condition.traits.has(Traits::SUBQUERY));
        if let LogicalNode::Scan(scan) = &group.node {
            return table::plan(self, scan, required);
        }

        let mut kept = std::mem::take(&mut required.conditions);
        required.conditions = take_for_inputs(group, &mut kept, required.is_lookup);
        required.is_lookup = required.is_lookup && is_correlated(&required.conditions);
        let Planned { plan, sorted } = self.plan_operator(group, required);
        let gates = if group.traits.has(Traits::VOLATILE) { Vec::new() } else { Facts::gates_of(&kept) };
        Planned { plan: self.gated(self.filter(plan, kept), gates), sorted }
    }

    /// REQUIRES: the required conditions may be applied to the operator's inputs.
    fn plan_operator(&self, group: &Group, mut required: Required) -> Planned {
        match &group.node {
            LogicalNode::Barrier => self.plan(&group.inputs[0], required),
            LogicalNode::Map { values } => {
                // Side effects happen in the order that a query below has asked for.
                required.is_unordered &= !values.iter().any(|(_, value)| value.is_volatile());
                required.order = below_map(required.order, values);
                self.above(PhysicalNode::Map { values: values.clone() }, group, required)
            }
            LogicalNode::Window(window) => {
                required.wanted.retain(|_| !window.partition.is_empty() || window.lookahead().is_some());
                self.above(PhysicalNode::Window(window.clone()), group, keeping_order(group, required))
            }
            LogicalNode::Unique { keys } => {
                self.above(PhysicalNode::Unique { keys: keys.clone() }, group, keeping_order(group, required))
            }
            LogicalNode::Sort { keys } => sort::plan(self, &group.inputs[0], keys, required),
            LogicalNode::Limit { counts, ties } => {
                limit::plan(self, &group.inputs[0], counts, ties, keeping_order(group, required))
            }
            LogicalNode::Lock { tables, is_limited } => {
                // The limit raises the batch size if it knows its count.
                let wanted = limit::lock_batch(is_limited.then(|| row_count(1)).as_slice(), &required.wanted);
                let required = Required { order: Vec::new(), is_unordered: false, ..required };
                self.above(PhysicalNode::Lock { tables: tables.clone(), wanted }, group, required)
            }
            LogicalNode::Aggregate(aggregate) => grouping::plan(self, &group.inputs[0], aggregate, required),
            LogicalNode::SetOperation(set) => union::plan(self, group, set, &required),
            source => self.build(self.source(source.clone()), Vec::new()).into(),
        }
    }

    fn source(&self, node: LogicalNode) -> PhysicalNode {
        match node {
            LogicalNode::Unit => PhysicalNode::Unit,
            LogicalNode::System { table, first } => PhysicalNode::System { table, first },
            LogicalNode::Values { columns, rows } => PhysicalNode::Values { columns, rows },
            LogicalNode::Functions { calls, ordinality } => PhysicalNode::Functions { calls, ordinality },
            LogicalNode::Cte { cte, columns } => self.planner.cte_reader(&cte, columns),
            LogicalNode::Supplied { source, name, columns } => PhysicalNode::Supplied { source, name, columns },
            LogicalNode::WorkTable { round, columns } => PhysicalNode::WorkTable { round, columns },
            _ => unreachable!("tables and operators with inputs have their own planners"),
        }
    }
}

/// Removes the conditions that may be applied to the inputs of an operator instead.
fn take_for_inputs(group: &Group, conditions: &mut Vec<Expr>, is_lookup: bool) -> Vec<Expr> {
    if conditions.is_empty() || group.inputs.is_empty() {
        return Vec::new();
    }

    let grouped_by: &[ColumnId] = match &group.node {
        LogicalNode::Lock { .. } if matches!(group.inputs[0].node, LogicalNode::Limit { .. }) => return Vec::new(),
        LogicalNode::SetOperation(set) if set.kind == SetKind::Union => return union::take_passing(group, conditions),
        _ if group.traits.has(Traits::VOLATILE) => &[],
        LogicalNode::SetOperation(set) if matches!(set.kind, SetKind::Intersect | SetKind::Except) => &set.columns,
        LogicalNode::Aggregate(aggregate) if aggregate.sets.is_none() => &aggregate.keys,
        LogicalNode::Window(window) => &window.partition,
        LogicalNode::Unique { keys } => keys,
        _ => &[],
    };

    // A comparison of a grouping column selects whole groups. An expression might tell their equal values apart.
    let is_key = |operand: &Expr| plain_column(operand).is_some_and(|id| grouped_by.contains(&id));
    let is_value = |operand: &Expr| {
        !operand.traits.has(Traits::WAITS) && !operand.uses(|id| !is_lookup || group.defined().contains(&id))
    };
    let mut passed = take_passing(&group.node, || group.defined().clone(), conditions);
    passed.extend(take(conditions, |condition| match (&condition.op, &condition.args[..]) {
        (Op::Compare(_), [key, value] | [value, key]) if is_key(key) => is_value(value),
        (Op::In { .. }, [key, list]) => is_key(key) && is_value(list),
        _ => false,
    }));
    passed
}

/// The request for the input of an operator whose result depends on the input's order. It can only use an existing sort.
fn keeping_order(group: &Group, mut required: Required) -> Required {
    required.order.retain(|_| group.is_sorted());
    Required { is_unordered: false, ..required }
}
