//! A DataFusion plan under construction, whose columns are found by ID. Column 7 is called `c7` there.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::error::Result;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{Column, col};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::projection::ProjectionExec;
use sql_bind::tree::ColumnId;

use crate::engine::Plan;
use crate::executor::function::column_name;

#[derive(Clone)]
pub(super) struct Fragment {
    pub plan: Plan,
    /// The number of nodes that each provide a part of its rows: all of a flow's, or only the gateway.
    pub nodes: usize,
}

impl Fragment {
    pub fn at_gateway(plan: Plan) -> Self {
        Fragment { plan, nodes: 1 }
    }

    pub fn schema(&self) -> SchemaRef {
        self.plan.schema()
    }

    pub fn partitions(&self) -> usize {
        self.plan.properties().partitioning.partition_count()
    }

    pub fn column(&self, id: ColumnId) -> Result<PhysicalExprRef> {
        col(&column_name(id), &self.schema())
    }

    /// Columns with their names, as projections and groupings take them.
    pub fn named(&self, ids: &[ColumnId]) -> Result<Vec<(PhysicalExprRef, String)>> {
        ids.iter().map(|id| Ok((self.column(*id)?, column_name(*id)))).collect()
    }

    /// An operator over this plan, on the same nodes.
    pub fn then(&self, operator: impl ExecutionPlan) -> Self {
        Fragment { plan: Arc::new(operator), nodes: self.nodes }
    }

    /// Keeps these columns, in this order.
    pub fn project(self, ids: &[ColumnId]) -> Result<Self> {
        let schema = self.schema();
        if positions(&schema, ids)?.into_iter().eq(0..schema.fields().len()) {
            return Ok(self);
        }
        Ok(self.then(ProjectionExec::try_new(self.named(ids)?, self.plan.clone())?))
    }

    /// Adds columns after the existing ones.
    pub fn extend(self, added: Vec<(ColumnId, PhysicalExprRef)>) -> Result<Self> {
        if added.is_empty() {
            return Ok(self);
        }
        let schema = self.schema();
        let kept = schema.fields().iter().enumerate();
        let kept =
            kept.map(|(at, field)| (Arc::new(Column::new(field.name(), at)) as PhysicalExprRef, field.name().clone()));
        let added = added.into_iter().map(|(id, value)| (value, column_name(id)));
        Ok(self.then(ProjectionExec::try_new(kept.chain(added), self.plan.clone())?))
    }
}

/// The positions of columns in a schema.
pub(super) fn positions(schema: &Schema, ids: &[ColumnId]) -> Result<Vec<usize>> {
    ids.iter().map(|id| Ok(schema.index_of(&column_name(*id))?)).collect()
}
