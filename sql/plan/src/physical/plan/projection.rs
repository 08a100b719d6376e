//! Expressions over rows that the writer supplies: defaults, assignments, checks and conditions.

use std::ops::Deref;
use std::sync::Arc;

use sql_bind::tree::{ColumnId, Expr, Op, Traits};
use sql_catalog::RoutineVolatility;

use super::query::QueryPlan;
use super::{PhysicalNode, PhysicalPlan};

/// A plan that computes one output row from each supplied row. Its leaf lists the columns of the supplied rows.
#[derive(Clone, Debug)]
pub struct Projection(pub(crate) Arc<QueryPlan>);

impl Deref for Projection {
    type Target = Arc<QueryPlan>;

    fn deref(&self) -> &Arc<QueryPlan> {
        &self.0
    }
}

impl Projection {
    /// Whether it is not volatile, and all routines that it calls are IMMUTABLE.
    pub fn calls_only_immutable(&self) -> bool {
        let mut is_immutable = !self.traits.has(Traits::VOLATILE) && self.subplans.is_empty();
        for output in &self.outputs {
            output.walk(&mut |part| {
                if let Op::Routine(call) = &part.op {
                    is_immutable &= call.routine.volatility == RoutineVolatility::Immutable;
                }
            });
        }
        is_immutable
    }
}

impl QueryPlan {
    /// Whether a projection uses the value at a position of its input rows, or a RETURNING list one of the written rows.
    pub fn reads_input(&self, position: usize) -> bool {
        let (computed, leaf) = self.root.unmapped();
        let mut exprs = computed.iter().map(|(_, value)| value).chain(&self.outputs);
        leaf.columns.get(position).is_some_and(|input| exprs.any(|expr| expr.uses(|id| id == *input)))
    }
}

impl PhysicalPlan {
    /// Its computed columns if it is a map, and the operator below them.
    pub fn unmapped(&self) -> (&[(ColumnId, Expr)], &PhysicalPlan) {
        match &self.node {
            PhysicalNode::Map { values } => (values, &self.inputs[0]),
            _ => (&[], self),
        }
    }
}
