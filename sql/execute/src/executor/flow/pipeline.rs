//! The leaf of a distributed plan: a table scan with its filters and computed columns. It is sent as JSON, and becomes an
//! ordinary plan again on the node that reads the table.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_bind::tree::{ColumnId, Columns, Expr, Traits};
use sql_catalog::{Catalog, Table};
use sql_error::SqlError;
use sql_plan::QueryPlan;
use sql_plan::physical::{Access, NodeId, PhysicalNode, PhysicalPlan, Scan};
use sql_types::{PgType, Type};

use super::expression::{EXPRESSION_LEVELS_MAX, WireExpr};
use crate::column_cache::ColumnKey;
use crate::executor::{Execution, Result};

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Pipeline {
    #[serde(rename = "table_id")]
    table_id: u32,
    /// The table's columns are numbered from this one.
    #[serde(rename = "first")]
    first: ColumnId,
    /// Those that are read. A node whose catalog would have them decoded otherwise refuses.
    #[serde(rename = "stored")]
    stored: BTreeMap<ColumnId, ColumnKey>,
    /// Of these and of all that it computes.
    #[serde(rename = "types")]
    types: BTreeMap<ColumnId, Type>,
    /// From the scan upwards, each with the columns that it gives.
    #[serde(rename = "steps")]
    steps: Vec<(PipelineStep, Vec<ColumnId>)>,
}

#[derive(Clone, Serialize, Deserialize)]
enum PipelineStep {
    #[serde(rename = "Scan")]
    Scan,
    #[serde(rename = "Filter")]
    Filter(Vec<WireExpr>),
    #[serde(rename = "Map")]
    Map(Vec<(ColumnId, WireExpr)>),
}

impl Pipeline {
    /// Of these operators, from a scan upwards; `None` unless all of them can travel.
    pub fn of(operators: &[&PhysicalPlan], scan: &Scan, run: &Execution<'_>) -> Option<Self> {
        let read = &operators.first()?.columns;
        let mut pipeline = Pipeline {
            table_id: scan.table.id,
            first: scan.first,
            stored: stored(&scan.table, scan.first, |id| read.contains(id))?,
            types: read.iter().map(|id| (*id, run.plan.columns[*id].ty.clone())).collect(),
            steps: Vec::new(),
        };
        operators.iter().try_for_each(|rel| pipeline.add(rel, run))?;
        (pipeline.stored.len() == read.len()).then_some(pipeline)
    }

    fn add(&mut self, rel: &PhysicalPlan, run: &Execution<'_>) -> Option<()> {
        let mut used = Columns::new();
        rel.node.add_used(&mut used);
        if used.iter().any(|id| !self.types.contains_key(id)) {
            // It depends on an outer row.
            return None;
        }
        let wire = |expr: &Expr| WireExpr::of(expr, &run.running.eval_context(), EXPRESSION_LEVELS_MAX);
        let step = match &rel.node {
            PhysicalNode::Scan(_) => PipelineStep::Scan,
            PhysicalNode::Filter { conditions } => {
                PipelineStep::Filter(conditions.iter().map(wire).collect::<Option<_>>()?)
            }
            PhysicalNode::Map { values: list } => {
                self.types.extend(list.iter().map(|(id, _)| (*id, run.plan.columns[*id].ty.clone())));
                PipelineStep::Map(list.iter().map(|(id, expr)| Some((*id, wire(expr)?))).collect::<Option<_>>()?)
            }
            _ => return None,
        };
        self.steps.push((step, rel.columns.clone()));
        Some(())
    }

    /// The columns that it gives.
    pub fn columns(&self) -> impl Iterator<Item = (ColumnId, Type)> {
        self.steps.last().into_iter().flat_map(|(_, ids)| ids).map(|id| (*id, self.types[id].clone()))
    }

    /// Its plan, over the table as this node has it.
    pub fn plan_in(&self, catalog: &Catalog) -> Result<QueryPlan> {
        let table = catalog.table(self.table_id).ok_or_else(|| SqlError::internal("no such table is known here"))?;
        if stored(table, self.first, |id| self.stored.contains_key(id)).as_ref() != Some(&self.stored) {
            return Err(SqlError::internal("the table has other columns here"));
        }
        let mut below = None;
        for ((step, columns), id) in self.steps.iter().zip(1..) {
            let rel = PhysicalPlan::new(self.node(step, table)?, Vec::from_iter(below));
            below = Some(PhysicalPlan { id: NodeId(id), columns: columns.clone(), ..rel });
        }
        let width = self.types.last_key_value().map_or(0, |(id, _)| id + 1);
        let column = |id| self.types.get(&id).cloned().unwrap_or_else(|| PgType::Unknown.into()).into();
        let (root, columns) = (below.unwrap_or_default(), (0..width).map(column).collect());
        Ok(QueryPlan {
            root,
            subplans: BTreeMap::new(),
            outputs: Vec::new(),
            columns,
            traits: Traits::default(),
            ..QueryPlan::default()
        })
    }

    fn node(&self, step: &PipelineStep, table: &Arc<Table>) -> Result<PhysicalNode> {
        let exprs = |list: &[WireExpr]| list.iter().map(WireExpr::to_expr).collect::<Result<Vec<_>>>();
        Ok(match step {
            PipelineStep::Scan => PhysicalNode::Scan(Box::new(Scan {
                access: Access::default(),
                source: sql_bind::tree::Scan {
                    table: table.clone(),
                    first: self.first,
                    statistics: None,
                    analyzed_expressions: Vec::new(),
                    virtual_columns: Arc::default(),
                    generated_region: None,
                    membership: None,
                },
            })),
            PipelineStep::Filter(conditions) => PhysicalNode::Filter { conditions: exprs(conditions)? },
            PipelineStep::Map(list) => PhysicalNode::Map {
                values: list.iter().map(|(id, expr)| Ok((*id, expr.to_expr()?))).collect::<Result<_>>()?,
            },
        })
    }
}

/// How some columns of a table are decoded; `None` if one is of a user's type.
fn stored(
    table: &Table,
    first: ColumnId,
    is_read: impl Fn(&ColumnId) -> bool,
) -> Option<BTreeMap<ColumnId, ColumnKey>> {
    let columns = table.codec.columns().map(|(column, position)| (first + position, column));
    columns.filter(|(id, _)| is_read(id)).map(|(id, column)| Some((id, ColumnKey::of(column)?))).collect()
}

#[cfg(test)]
mod formats;
