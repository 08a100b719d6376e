//! Decodes one node of a logical plan, restoring the PostgreSQL types of its expressions.

use std::sync::Arc;

use datafusion::common::{JoinType, Result, internal_err};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::{Expr as LogicalExpr, Join, LogicalPlan, Projection, TableScan, Union};
use sql_bind::tree::{Aggregate, ColumnId, Expr, JoinKind, Scan, SetKind, SetOperation};
use sql_error::stack::level;
use sql_types::{Datum, PgType};

use super::calls::{lift_aggregate, lift_window};
use super::context::{Context, Scope, column_ids};
use super::expression::{lift_column, lift_literal, lift_sort_keys};
use super::fallible::order_by_cost;
use super::node::LogicalNode;
use super::operator::Operator;
use super::table::StoredTable;

type Opened = (LogicalNode, Vec<Arc<LogicalPlan>>);

impl Context {
    /// The topmost operator of a plan, and its inputs. Projections that compute nothing are skipped.
    pub(crate) fn open(self: &Arc<Self>, plan: LogicalPlan) -> Result<(LogicalNode, Vec<LogicalPlan>)> {
        if let Some(operator) = Operator::of(&plan) {
            let (node, inputs) = (operator.node.clone(), operator.inputs.clone());
            drop(plan);
            return Ok((Arc::unwrap_or_clone(node), inputs.into_iter().map(Arc::unwrap_or_clone).collect()));
        }

        let (node, inputs) = self.open_native(plan)?;
        let mut inputs = Vec::from_iter(inputs.into_iter().map(Arc::unwrap_or_clone));
        match node {
            LogicalNode::Map { values: list } if list.is_empty() => level(|| self.open(inputs.remove(0))),
            LogicalNode::Filter { conditions } if conditions.is_empty() => level(|| self.open(inputs.remove(0))),
            node => Ok((node, inputs)),
        }
    }

    fn open_native(self: &Arc<Self>, plan: LogicalPlan) -> Result<Opened> {
        Ok(match plan {
            LogicalPlan::EmptyRelation(empty) if empty.produce_one_row => (LogicalNode::Unit, Vec::new()),
            LogicalPlan::EmptyRelation(empty) => {
                (LogicalNode::Values { columns: column_ids(&empty.schema)?, rows: Vec::new() }, Vec::new())
            }
            LogicalPlan::Values(values) => {
                let rows = values.values.iter().map(|row| self.lift_exprs(row)).collect::<Result<_>>()?;
                (LogicalNode::Values { columns: column_ids(&values.schema)?, rows }, Vec::new())
            }
            LogicalPlan::TableScan(scan) => self.open_scan(scan)?,
            LogicalPlan::Filter(filter) => {
                (LogicalNode::Filter { conditions: self.lift_conditions([&filter.predicate])? }, vec![filter.input])
            }
            LogicalPlan::Projection(projection) => {
                (LogicalNode::Map { values: self.computed_columns(&projection)? }, vec![projection.input])
            }
            LogicalPlan::Join(join) => self.open_join(join)?,
            LogicalPlan::Aggregate(aggregate) => {
                let keys = aggregate.group_expr.iter().map(lift_column).collect::<Result<_>>()?;
                let calls = aggregate.aggr_expr.iter().map(|call| lift_aggregate(self, call)).collect::<Result<_>>()?;
                (
                    LogicalNode::Aggregate(Box::new(Aggregate { keys, calls, ..Aggregate::default() })),
                    vec![aggregate.input],
                )
            }
            LogicalPlan::Window(window) => {
                (LogicalNode::Window(Box::new(lift_window(self, &window.window_expr)?)), vec![window.input])
            }
            // One pass of `push_down_limit` leaves the limit above the sort.
            LogicalPlan::Sort(sort) => (LogicalNode::Sort { keys: lift_sort_keys(&sort.expr)? }, vec![sort.input]),
            LogicalPlan::Limit(limit) => {
                let count = |count: Option<Box<LogicalExpr>>| {
                    let value = count.map_or(Ok(Datum::Null), |count| lift_literal(&count, PgType::Int8));
                    value.map(|value| Expr::constant(value, PgType::Int8))
                };
                (
                    LogicalNode::Limit { counts: vec![count(limit.fetch)?, count(limit.skip)?], ties: Vec::new() },
                    vec![limit.input],
                )
            }
            LogicalPlan::Union(union) => self.open_union(union)?,
            other => return internal_err!("unexpected node in an optimized plan: {}", other.display()),
        })
    }

    fn open_scan(&self, mut scan: TableScan) -> Result<Opened> {
        if !scan.filters.is_empty() {
            let mut conditions = self.lift_conditions(&std::mem::take(&mut scan.filters))?;
            order_by_cost(&mut conditions);
            return Ok((LogicalNode::Filter { conditions }, vec![Arc::new(LogicalPlan::TableScan(scan))]));
        }

        Ok((LogicalNode::Scan(Box::new(bound_scan(&scan)?)), Vec::new()))
    }

    fn open_join(&self, Join { left, right, on, filter, join_type, .. }: Join) -> Result<Opened> {
        let (kind, inputs) = match (join_type, &on[..]) {
            (JoinType::Inner, []) => (JoinKind::Inner, vec![left, right]),
            (JoinType::Left, []) => (JoinKind::Left, vec![left, right]),
            (JoinType::Right, []) => (JoinKind::Left, vec![right, left]),
            (JoinType::LeftSemi, []) => (JoinKind::Semi, vec![left, right]),
            (JoinType::LeftAnti, []) => (JoinKind::Anti, vec![left, right]),
            (JoinType::Full, []) => (JoinKind::Full, vec![left, right]),
            _ => return internal_err!("unexpected {join_type} join with {} keys", on.len()),
        };
        Ok((LogicalNode::Join { kind, on: self.lift_conditions(&filter)? }, inputs))
    }

    /// Undoes the renaming of each input's columns, so that a column is defined in one place again.
    fn open_union(self: &Arc<Self>, Union { mut inputs, schema }: Union) -> Result<Opened> {
        let mut sources = Vec::new();
        for input in &mut inputs {
            let LogicalPlan::Projection(projection) = &**input else {
                sources.push(column_ids(input.schema())?);
                continue;
            };

            let scope = Scope::new(&[projection.input.schema()])?;
            let mut ids = Vec::new();
            let mut computed = Vec::new();
            for value in self.lift_exprs(&projection.expr)? {
                ids.push(value.as_column().filter(|id| scope.contains(*id) && !ids.contains(id)).unwrap_or_else(
                    || {
                        let id = self.new_column(value.ty.clone());
                        computed.push((id, value));
                        id
                    },
                ));
            }

            sources.push(ids);
            *input = match computed.is_empty() {
                true => projection.input.clone(),
                false => {
                    Arc::new(self.operator(LogicalNode::Map { values: computed }, vec![(*projection.input).clone()])?)
                }
            };
        }

        let set = SetOperation { kind: SetKind::Union, all: true, columns: column_ids(&schema)?, sources };
        Ok((LogicalNode::SetOperation(Box::new(set)), inputs))
    }

    fn computed_columns(&self, projection: &Projection) -> Result<Vec<(ColumnId, Expr)>> {
        let mut list = Vec::new();
        for expr in projection.expr.iter().filter(|expr| !matches!(expr, LogicalExpr::Column(_))) {
            list.push((lift_column(expr)?, self.lift_expr(expr)?));
        }
        list.retain(|(id, value)| value.as_column() != Some(*id));
        Ok(list)
    }
}

/// The table that a scan reads.
pub(crate) fn bound_scan(scan: &TableScan) -> Result<Scan> {
    match source_as_provider(&scan.source)?.downcast_ref::<StoredTable>() {
        Some(table) => Ok(table.scan.clone()),
        None => internal_err!("{} is not a stored table", scan.table_name),
    }
}
