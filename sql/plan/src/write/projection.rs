//! Plans expressions over written or supplied rows.

use std::sync::Arc;

use sql_bind::ColumnInfo;
use sql_bind::dml::{BoundQuery, RowExprs};
use sql_bind::tree::{ColumnId, Expr, Rel};

use crate::physical::{PhysicalNode, PhysicalPlan, Projection, QueryPlan, Usage};

impl Projection {
    /// Computes `outputs` of rows whose values are the columns `inputs`, among a statement's `columns`.
    pub fn new(inputs: Vec<ColumnId>, outputs: Vec<Expr>, columns: &[ColumnInfo]) -> Self {
        RowExprs { inputs, computed: Vec::new(), outputs, columns: columns.to_vec() }.into()
    }
}

impl From<RowExprs> for Projection {
    fn from(exprs: RowExprs) -> Self {
        Projection(Arc::new(project(PhysicalNode::Unit, 1.0, exprs)))
    }
}

/// Plans expressions above a leaf that produces about so many rows.
pub(super) fn project(leaf: PhysicalNode, rows: f64, exprs: RowExprs) -> QueryPlan {
    let RowExprs { inputs, computed, outputs, columns } = exprs;
    let (computed, mut all): (Vec<_>, Vec<_>) = computed.into_iter().unzip();
    all.extend(outputs);

    let mut plan = QueryPlan::plan(BoundQuery { rel: Rel::default(), outputs: all, columns }, Usage::default(), &[]);
    assert!(matches!(plan.root.node, PhysicalNode::Unit), "expressions over one row need no operators");
    plan.root = PhysicalPlan { node: leaf, columns: inputs, rows, ..plan.root };

    if !computed.is_empty() {
        let values = computed.iter().copied().zip(plan.outputs.drain(..computed.len())).collect();
        plan.root = PhysicalPlan { rows, ..plan.root.then(PhysicalNode::Map { values }) };
    }
    plan
}
