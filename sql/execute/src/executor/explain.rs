//! EXPLAIN: a plan in the shape and the words of PostgreSQL's, and what executing it came to.
//!
//! `rows` and `cost` are the planner's estimates, and `width` follows from the types.

mod describe;
mod expression;
mod modes;
mod statement;

pub use statement::Explanation;

use std::collections::{BTreeMap, BTreeSet};

use sql_bind::tree::{ColumnId, Expr, Op, SetKind};
use sql_error::stack::level;
use sql_plan::physical::{NodeId, PhysicalNode, PhysicalPlan};

use super::Execution;
use crate::profile::Statistics;
use crate::report::{Actual, Constants, Guess, PlanNode, Property};

/// The displayed cost of scanning one row, like PostgreSQL's `cpu_tuple_cost`.
const ROW_COST: f64 = 0.01;

/// The bytes that are guessed for a value whose length varies.
const VARYING_WIDTH: usize = 32;

struct Printer<'a, 'p> {
    run: &'a Execution<'p>,
    /// Of all executions of the plan.
    statistics: BTreeMap<NodeId, Statistics>,
    constants: Constants,
    nodes: Vec<PlanNode>,
    /// The subqueries and WITH queries so far.
    printed: BTreeSet<usize>,
    /// What the columns are called that no table has.
    names: BTreeMap<ColumnId, String>,
}

impl Printer<'_, '_> {
    /// Adds an operator and its inputs, and returns its place. Filters and computed columns are told as part of the operator below them.
    fn operator(&mut self, top: &PhysicalPlan, depth: usize, is_within_batches: bool) -> usize {
        let (mut rel, mut exprs, mut conditions) = (top, Vec::new(), Vec::new());
        let mut counted = self.statistics(top);
        let mut batches_subplans = false;
        while matches!(rel.node, PhysicalNode::Filter { .. } | PhysicalNode::Map { .. }) {
            batches_subplans |= rel.lookahead_rows > 0;
            rel.node.for_each_expr(|expr| exprs.push(expr));
            conditions.splice(..0, rel.unfiltered().0);
            rel = &rel.inputs[0];
            // A vectorized projection has no counts of its own.
            counted = counted.or_else(|| self.statistics(rel).filter(|below| below.loops > 0));
        }
        rel.node.for_each_expr(|expr| exprs.push(expr));
        let is_vectorized = self.is_vectorized(rel, is_within_batches);
        let mut node = self.describe(rel, is_vectorized);
        node.depth = depth;
        node.output = top.columns.iter().map(|id| self.column(*id)).collect();
        node.detail("Filter", self.list(conditions, " AND "));
        if batches_subplans {
            node.detail("SubPlan Lookups", "Batched".to_owned());
        }
        node.actual = match counted {
            Some(Statistics { loops, rows, until_first, total, .. }) => Some(Actual {
                startup: until_first / loops.max(1),
                total: total / loops.max(1),
                rows: rows as f64 / f64::from(loops.max(1)),
                loops,
            }),
            // DataFusion's operators and the probes that they stand in for are not counted one by one.
            None if is_within_batches || matches!(rel.node, PhysicalNode::Probe(_)) => None,
            None => self.run.statistics.as_ref().map(|_| Actual::default()),
        };
        if matches!(rel.node, PhysicalNode::Scan(_)) && node.actual.as_ref().is_some_and(|actual| actual.loops > 0) {
            let read = self.statistics(rel).unwrap_or_default();
            node.details.push(("Rows Read", Property::Number(read.rows_read.to_string())));
            if read.rows_cached > 0 {
                node.details.push(("Rows From Column Cache", Property::Number(read.rows_cached.to_string())));
            }
        }
        if let Some(Statistics { workers: workers @ 1.., .. }) = self.statistics(rel) {
            node.details.push(("Workers Launched", Property::Number(workers.to_string())));
        }
        self.describe_mode(&mut node, top, rel, is_vectorized);
        let at = self.nodes.len();
        self.nodes.push(node);
        self.inputs(rel, depth + 1, is_vectorized, is_within_batches);
        self.nodes[at].guess = self.guess(top);
        if let PhysicalNode::Cte { cte, .. } = &rel.node {
            self.subplan(cte.id, format!("CTE {}", cte.name), "InitPlan", &cte.root, depth + 1);
        }
        exprs.into_iter().for_each(|expr| self.subplans(expr, depth + 1));
        at
    }

    fn statistics(&self, rel: &PhysicalPlan) -> Option<Statistics> {
        self.statistics.get(&rel.id).copied()
    }

    /// Adds the inputs of an operator.
    fn inputs(&mut self, rel: &PhysicalPlan, depth: usize, is_vectorized: bool, is_within_batches: bool) {
        for (place, input) in rel.inputs.iter().enumerate() {
            // Without an index both inputs of a probe read the same.
            if place > 0
                && matches!(&rel.node, PhysicalNode::Probe(probe) if !probe.is_indexed)
                && self.statistics(input).is_none()
            {
                continue;
            }
            let is_hashed = is_within_batches && place == 0 && matches!(rel.node, PhysicalNode::Probe(_));
            let at = level(|| self.operator(input, depth, is_vectorized || is_hashed));
            self.nodes[at].relationship = match (&rel.node, place) {
                (PhysicalNode::SetOperation(set), _) if set.kind == SetKind::Union => "Member",
                (_, 0) => "Outer",
                _ => "Inner",
            };
        }
    }

    fn guess(&self, top: &PhysicalPlan) -> Guess {
        let width =
            |id: &ColumnId| usize::try_from(self.run.plan.columns[*id].ty.base.typlen()).unwrap_or(VARYING_WIDTH);
        Guess {
            startup: ROW_COST * top.cost.startup,
            total: ROW_COST * top.cost.total,
            rows: top.rows,
            width: top.columns.iter().map(width).sum(),
        }
    }

    fn subplans(&mut self, expr: &Expr, depth: usize) {
        expr.walk(&mut |part| {
            if let Op::Subquery(subquery) = &part.op {
                self.subplan(
                    subquery.id,
                    expression::subplan_name(subquery),
                    "SubPlan",
                    self.run.plan.subplan(subquery),
                    depth,
                );
            }
        });
    }

    fn subplan(&mut self, id: usize, name: String, relationship: &'static str, rel: &PhysicalPlan, depth: usize) {
        if self.printed.insert(id) {
            self.name_columns(rel);
            let at = level(|| self.operator(rel, depth, false));
            (self.nodes[at].subplan_name, self.nodes[at].relationship) = (Some(name), relationship);
        }
    }
}
