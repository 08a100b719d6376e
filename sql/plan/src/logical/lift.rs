//! Reads an optimized plan back as bound operators, for the choice of joins and indexes.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::logical_expr::LogicalPlan;
use sql_bind::tree::{Node, Rel};
use sql_error::stack::level;

use super::context::Context;
use super::node::LogicalNode;

impl Context {
    /// The whole plan as a bound tree.
    pub(crate) fn lift(self: &Arc<Self>, plan: LogicalPlan) -> Result<Rel> {
        let (node, inputs) = self.open(plan)?;
        let node = match node {
            LogicalNode::Unit => Node::Unit,
            LogicalNode::Barrier => Node::Barrier,
            LogicalNode::Scan(scan) => Node::Scan(scan),
            LogicalNode::Aggregate(aggregate) => Node::Aggregate(aggregate),
            LogicalNode::Window(window) => Node::Window(window),
            LogicalNode::SetOperation(set) => Node::SetOperation(set),
            LogicalNode::System { table, first } => Node::System(table, first),
            LogicalNode::Values { columns, rows } => Node::Values(columns, rows),
            LogicalNode::Functions { calls, ordinality } => Node::Functions(calls, ordinality),
            LogicalNode::Cte { cte, columns } => Node::Cte(cte, columns),
            LogicalNode::Step { source, name, columns } => Node::Step(source, name, columns),
            LogicalNode::WorkTable { round, columns } => Node::WorkTable(round, columns),
            LogicalNode::Filter { conditions } => Node::Filter(conditions),
            LogicalNode::Map { values } => Node::Map(values),
            LogicalNode::Join { kind, on } => Node::Join(kind, on),
            LogicalNode::Sort { keys, wanted } => Node::Sort(keys, wanted),
            LogicalNode::Unique { keys } => Node::Unique(keys),
            LogicalNode::Limit { counts, ties } => Node::Limit(counts, ties),
            LogicalNode::Lock { tables, wanted } => Node::Lock(tables, wanted),
        };
        Ok(Rel::new(node, inputs.into_iter().map(|input| level(|| self.lift(input))).collect::<Result<_>>()?))
    }
}
